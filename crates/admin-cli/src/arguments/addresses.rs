//! Accounts, addresses and domains on the command line.

use clap::Args;
use mailstore::AccountId;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::pasted::{naming_character, plain_address};
use mailstore::ports::AccountSelector;

/// The account that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct AccountArgument {
    /// Account address or ID
    #[arg(value_parser = parse_account)]
    pub(crate) account: AccountSelector,
}

pub(crate) fn parse_address(text: &str) -> Result<Address, &'static str> {
    Address::parse(text).ok_or("invalid address")
}

/// Parses an address for a new account.
pub(crate) fn parse_new_address(text: &str) -> Result<Address, String> {
    Address::for_new_account(parse_new_alias(text)?.as_str())
        .ok_or("*@DOMAIN is a catch-all, not an account; add it with `facteur alias add`".to_owned())
}

pub(crate) fn parse_new_alias(text: &str) -> Result<Address, String> {
    Address::for_new_alias(&plain_address(text)).ok_or_else(|| naming_character(
        "invalid account address: it may contain at most one @, which a host name must follow, and no spaces, \
         quotes, brackets, commas, colons, backslashes or the path segments . and ..", text))
}

/// Parses an account ID or address. An account whose address looks like an ID can only be selected by its ID.
pub(crate) fn parse_account(text: &str) -> Result<AccountSelector, &'static str> {
    match AccountId::from_hex(text) {
        Some(id) => Ok(AccountSelector::Id(id)),
        None => {
            parse_address(text).map(AccountSelector::Address).map_err(|_| "expected an account address or ID")
        }
    }
}

pub(crate) fn parse_domain(text: &str) -> Result<DomainName, &'static str> {
    DomainName::parse(text).ok_or("expected a domain name such as example.org")
}

pub(crate) fn parse_target(text: &str) -> Result<Address, String> {
    mailstore::forwarding::parse_target(&plain_address(text))
        .ok_or_else(|| naming_character("expected a mail address such as anna@example.org", text))
}

pub(crate) fn parse_member(text: &str) -> Result<Address, String> {
    Address::prepared(&plain_address(text))
        .ok_or_else(|| naming_character("expected the address of an account", text))
}
