//! Command-line definitions of `domain` and `acl`.

use clap::{Args, Subcommand};
use mailstore::AccountId;
use mailstore::address::Address;
use mailstore::domain::{DomainChange, DomainField, DomainName, DomainSettings};
use mailstore::name::MailboxName;
use mailstore::ports::AccountSelector;
use mailstore::rights::Rights;
use mailstore::sharing::SharingPolicy;

use crate::arguments::{AccountArgument, account};
use crate::consent::ConsentArguments;
use crate::size::{Limit, count_limit, storage_limit};

/// The value that leaves a setting to the site.
const SITE: &str = "site";

/// Subcommands of `domain`.
#[derive(Clone, Debug, Subcommand)]
pub enum DomainCommand {
    /// Create a domain ahead of its accounts, or an alias domain; `account add` also creates it
    Add {
        /// Domain name, e.g. example.org
        #[arg(value_parser = new_domain)]
        domain: DomainName,
        #[command(flatten)]
        settings: SettingArguments,
    },
    /// List all domains
    List,
    /// Show a domain
    Show(DomainArgument),
    /// Change a domain's settings; omitted ones are unchanged
    Set {
        #[command(flatten)]
        domain: DomainArgument,
        #[command(flatten)]
        settings: SettingArguments,
    },
    /// Suspend all accounts of a domain and refuse new ones; mail is still delivered
    Suspend(DomainArgument),
    /// Lift a domain's suspension; accounts that were suspended individually stay so
    Resume(DomainArgument),
    /// Remove a domain that has neither accounts nor alias domains
    Remove {
        #[command(flatten)]
        domain: DomainArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
}

/// The domain that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct DomainArgument {
    /// Domain name
    #[arg(value_parser = domain)]
    pub(crate) domain: DomainName,
}

/// A value that an option sets or clears.
#[derive(Clone, Debug)]
struct Setting<T>(Option<T>);

/// Settings of a domain.
#[derive(Clone, Debug, Args)]
pub struct SettingArguments {
    /// Storage quota of new accounts, e.g. 2GiB, or `site` for the configured default
    #[arg(long, value_name = "SIZE", value_parser = default_storage)]
    default_storage: Option<Limit>,
    /// Message quota of new accounts, or `site`
    #[arg(long, value_name = "COUNT", value_parser = default_count)]
    default_messages: Option<Limit>,
    /// Mailbox quota of new accounts, or `site`
    #[arg(long, value_name = "COUNT", value_parser = default_count)]
    default_mailboxes: Option<Limit>,
    /// Maximum number of accounts, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    max_accounts: Option<Limit>,
    /// Maximum sum of the accounts' storage quotas, e.g. 500GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = storage_limit)]
    max_storage: Option<Limit>,
    /// With whom its users share mailboxes: `off`, `domain`, `anywhere`, or `site` for the configured policy
    #[arg(long, value_name = "POLICY", value_parser = sharing)]
    sharing: Option<Setting<SharingPolicy>>,
    /// Deliver its mail to the same users in this other domain, or `none`
    #[arg(long, value_name = "DOMAIN", value_parser = alias_target)]
    alias_of: Option<Setting<DomainName>>,
}

impl SettingArguments {
    /// Converts the given options to a change.
    pub(crate) fn change_of(&self, name: &DomainName) -> DomainChange {
        let limit = |given: Option<Limit>| given.and_then(|limit| limit.0);
        let mut settings = DomainSettings {
            accounts_max: limit(self.max_accounts),
            assigned_bytes_max: limit(self.max_storage),
            sharing: self.sharing.clone().and_then(|setting| setting.0),
            alias_of: self.alias_of.clone().and_then(|setting| setting.0),
            ..DomainSettings::default()
        };
        settings.default_limits.storage_bytes = limit(self.default_storage);
        settings.default_limits.messages = limit(self.default_messages);
        settings.default_limits.mailboxes = limit(self.default_mailboxes);
        let given = [
            self.default_storage.map(|_| DomainField::DefaultStorage),
            self.default_messages.map(|_| DomainField::DefaultMessages),
            self.default_mailboxes.map(|_| DomainField::DefaultMailboxes),
            self.max_accounts.map(|_| DomainField::AccountsMax),
            self.max_storage.map(|_| DomainField::AssignedMax),
            self.sharing.as_ref().map(|_| DomainField::Sharing),
            self.alias_of.as_ref().map(|_| DomainField::AliasOf),
        ];
        DomainChange {
            name: name.clone(),
            settings,
            fields: given.into_iter().flatten().collect(),
        }
    }
}

/// Arguments of `account list`.
#[derive(Clone, Debug, Args)]
pub struct AccountListArguments {
    /// Only the accounts of this domain, ordered by ID and without removed ones
    #[arg(long, value_parser = domain)]
    pub(crate) domain: Option<DomainName>,
    /// List at most this many accounts of the domain
    #[arg(long, value_name = "COUNT", requires = "domain", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Continue after the account with this ID, the last one of the previous page
    #[arg(long, value_name = "ID", requires = "domain", value_parser = account_id)]
    pub(crate) after: Option<AccountId>,
}

/// Subcommands of `acl`.
#[derive(Clone, Debug, Subcommand)]
pub enum AclCommand {
    /// List who has rights in the mailboxes of one account or of all accounts
    List {
        /// Address or ID of the owner
        #[arg(value_parser = account)]
        account: Option<AccountSelector>,
    },
    /// Replace a grantee's rights in a mailbox
    Set {
        #[command(flatten)]
        entry: EntryArguments,
        /// Letters of RFC 4314, e.g. lrs
        #[arg(value_parser = rights)]
        rights: Rights,
        /// Replace the negative rights instead, which override every grant
        #[arg(long)]
        deny: bool,
    },
    /// Remove a grantee's rights and negative rights in a mailbox
    Delete(EntryArguments),
}

/// The ACL entry that a command operates on.
#[derive(Clone, Debug, Args)]
pub struct EntryArguments {
    #[command(flatten)]
    pub(crate) account: AccountArgument,
    /// Mailbox name, with / as the hierarchy separator
    #[arg(value_parser = MailboxName::parse)]
    pub(crate) mailbox: MailboxName,
    /// A user's address, '*@example.org' for the users of a domain, or `anyone`
    #[arg(value_parser = grantee)]
    pub(crate) grantee: Address,
}

impl EntryArguments {
    /// Returns the grantee's address, or `None` for `anyone`.
    pub(crate) fn to(&self) -> Option<Address> {
        Some(self.grantee.clone()).filter(|grantee| grantee.as_str() != "anyone")
    }
}

pub(crate) fn domain(text: &str) -> Result<DomainName, &'static str> {
    DomainName::parse(text).ok_or("expected a domain name such as example.org")
}

fn new_domain(text: &str) -> Result<DomainName, &'static str> {
    DomainName::for_new_domain(text).ok_or("expected a domain name such as example.org")
}

fn default_storage(text: &str) -> Result<Limit, &'static str> {
    default_limit(text, storage_limit)
        .ok_or("expected a number above 0 with B, KiB, MiB, GiB or TiB, or `site`")
}

fn default_count(text: &str) -> Result<Limit, &'static str> {
    default_limit(text, count_limit).ok_or("expected a number above 0, or `site`")
}

/// Refuses `none` and 0, which would be read as unlimited.
fn default_limit(text: &str, parse: fn(&str) -> Result<Limit, &'static str>) -> Option<Limit> {
    match text.eq_ignore_ascii_case(SITE) {
        true => Some(Limit(None)),
        false => parse(text).ok().filter(|limit| limit.0 > Some(0)),
    }
}

fn sharing(text: &str) -> Result<Setting<SharingPolicy>, &'static str> {
    let text = text.to_ascii_lowercase();
    match SharingPolicy::parse(&text) {
        None if text != SITE => Err("expected `off`, `domain`, `anywhere` or `site`"),
        policy => Ok(Setting(policy)),
    }
}

fn alias_target(text: &str) -> Result<Setting<DomainName>, &'static str> {
    match text.eq_ignore_ascii_case("none") {
        true => Ok(Setting(None)),
        false => domain(text).map(|name| Setting(Some(name))),
    }
}

fn account_id(text: &str) -> Result<AccountId, &'static str> {
    AccountId::from_hex(text).ok_or("expected an account ID")
}

fn rights(text: &str) -> Result<Rights, &'static str> {
    // These words consist of letters of rights, and would grant far more than they say.
    let is_word = [
        "all",
        "create",
        "delete",
        "edit",
        "list",
        "read",
        "readwrite",
        "write",
    ]
    .contains(&text);
    let rights = Rights::parse(text).filter(|_| !is_word);
    rights.ok_or("expected letters from lrswipkxtea, such as lrs for reading")
}

fn grantee(text: &str) -> Result<Address, &'static str> {
    Address::prepared(text).ok_or("expected an address, '*@DOMAIN' or `anyone`")
}
