//! Parses the account list of a bulk migration.

use std::collections::BTreeSet;

use mailstore::address::{Address, split_address};
use sasl::Secret;

use crate::user_map::UserMap;

/// An account to migrate.
#[derive(Clone, Debug)]
pub struct AccountEntry {
    /// The user name on the remote server.
    pub user: String,
    /// The remote password, unless a master user logs in.
    pub password: Option<Secret<String>>,
    /// The local login address.
    pub address: Address,
    /// The line number, if the address may be a password in the wrong column. Such an address must not be printed
    /// unless an account has it.
    pub doubtful_line: Option<usize>,
}

/// Parses a list with one account per line: the remote name, an optional password and the local address, separated by
/// spaces or tabs. A name alone is also the address. Blank lines and lines starting with `#` are ignored.
///
/// Returns the deduplicated accounts and the numbers of the invalid lines.
#[must_use]
pub fn read_accounts(text: &str) -> (Vec<AccountEntry>, Vec<usize>) {
    let mut accounts = Vec::new();
    let mut invalid = Vec::new();
    let mut known = BTreeSet::new();
    let lines = text.lines().map(str::trim).zip(1..);
    for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
        match account(line, number) {
            Some(account) if known.insert((account.user.clone(), account.address.clone())) => {
                accounts.push(account)
            }
            Some(_) => {}
            None => invalid.push(number),
        }
    }
    let domains: BTreeSet<String> = accounts.iter().filter_map(evident_domain).collect();
    for account in &mut accounts {
        let address = Address::for_new_account(account.address.as_str());
        let domain = address.as_ref().and_then(Address::domain);
        if domain.is_some_and(|domain| domains.contains(domain)) {
            account.doubtful_line = None;
        }
    }
    (accounts, invalid)
}

fn account(line: &str, number: usize) -> Option<AccountEntry> {
    let (user, rest) = line.split_once([' ', '\t']).unwrap_or((line, line));
    let (password, address) = match rest.rsplit_once([' ', '\t']) {
        Some((password, address)) => (Some(password.trim().to_owned().into()), address),
        None => (None, rest.trim()),
    };
    // `name:password` would end up in paths, the state file and the remote server's log.
    if user != address && user.contains([':', ',', ';', '|']) {
        return None;
    }
    Some(AccountEntry {
        user: user.to_owned(),
        password: password.filter(|password: &Secret<String>| !password.expose().is_empty()),
        address: Address::parse(address)?,
        doubtful_line: Some(number),
    })
}

/// Returns the domain of an address that repeats the user name and ends in a top-level domain, as no password does.
fn evident_domain(account: &AccountEntry) -> Option<String> {
    let address = account.address.as_str();
    let (local, domain) = Address::for_new_account(address).and(split_address(address))?;
    let (_, top) = domain.rsplit_once('.')?;
    let is_named = account.user.split('@').next()?.to_lowercase() == local;
    (is_named && top.chars().all(char::is_alphabetic)).then(|| domain.to_owned())
}

/// Returns the map from remote user names to local addresses, used to translate ACLs.
#[must_use]
pub fn user_map_of(accounts: &[AccountEntry]) -> UserMap {
    accounts.iter().map(|account| (account.user.clone(), account.address.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, expected: Option<(&str, Option<&str>, &str)>) {
        let read = read_accounts(line).0;
        let read = read.first().map(|account| {
            let password = account.password.as_ref().map(|password| password.expose().as_str());
            (account.user.as_str(), password, account.address.as_str())
        });
        assert_eq!(read, expected, "{line:?}");
    }

    #[test]
    fn address_that_may_be_a_password_is_marked() {
        let list = "anna pw anna@example.org\nu7 eve@example.org\nbob secret\nbob bob@2024\nbob p@ss.word\n\
                    bob bob@example.org hunter2\nbob,secret,bob@example.org\nbob:secret";
        let lines: Vec<_> =
            read_accounts(list).0.iter().filter_map(|account| account.doubtful_line).collect();
        assert_eq!(lines, [3, 4, 5, 6, 7, 8]);
    }

    #[test]
    fn line_has_name_password_and_address() {
        check("anna@example.org", Some(("anna@example.org", None, "anna@example.org")));
        check("anna anna@example.org", Some(("anna", None, "anna@example.org")));
        check("anna\t a # secret  anna@example.org", Some(("anna", Some("a # secret"), "anna@example.org")));
        check("# anna", None);
        check("anna:hunter2 anna@example.org", None);
        check("anna,hunter 2 anna@example.org", None);
        let (accounts, invalid) = read_accounts("a\n\nb c\u{7}\n# x\nd @x\na\ne");
        assert_eq!((accounts.len(), invalid), (2, vec![3, 5]));
    }
}
