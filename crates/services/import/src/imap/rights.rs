//! Reads the access control lists of a remote server (RFC 4314).

use std::collections::BTreeMap;

use mailstore::address::Address;
use mailstore::ports::ImportedGrant;
use mailstore::rights::Rights;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::Connection;
use crate::imap::response::Value;
use crate::report::{Finding, Part};
use crate::source::AccountInventory;
use crate::user_map::UserMap;

/// Maximum number of pipelined commands.
const PIPELINE_DEPTH: usize = 64;
/// Identifiers that match every user: those of RFC 4314 §2, and Dovecot's for authenticated users.
const ANYONE_IDENTIFIERS: [&str; 3] = ["anyone", "anonymous", "authenticated"];

/// An access control list.
#[derive(Debug, Default)]
struct Acl {
    /// Granted and denied rights by local address; `None` stands for anyone.
    entries: BTreeMap<Option<Address>, (Rights, Rights)>,
    /// Identifiers without a local address.
    unmapped: Vec<String>,
    /// Entries with letters that RFC 4314 does not define, and those letters.
    unknown: Vec<(String, String)>,
}

/// Fetches the ACLs of the inventory's mailboxes. ACLs that the user may not read are reported.
pub(super) async fn fetch_acls(
    connection: &mut Connection,
    inventory: &mut AccountInventory,
    user_map: &UserMap,
    user: &str,
) -> Result<(), ImportError> {
    for chunk in inventory.mailboxes.chunks(PIPELINE_DEPTH) {
        let mut tags = Vec::with_capacity(chunk.len());
        for mailbox in chunk {
            let command = Command::new("GETACL").string(&mailbox.location);
            tags.push((&mailbox.name, connection.begin(command).await?));
        }
        for (name, tag) in tags {
            let response = match connection.end("GETACL", &tag).await {
                Ok(response) => response,
                Err(error @ ImportError::Refused { .. }) => {
                    inventory
                        .findings
                        .push(Finding::skipped(format!("{name}: rights"), error).about(Part::Rights));
                    continue;
                }
                Err(error) => return Err(error),
            };
            let mut list = Acl::default();
            for entries in response.named("ACL").filter_map(|values| values.get(1..)) {
                list.read(entries, user_map, user);
            }
            let grants = list.entries.into_iter().map(|(to, (rights, denied))| ImportedGrant {
                mailbox: name.clone(),
                to,
                rights,
                denied,
            });
            inventory.extras.rights.extend(grants);
            inventory.findings.extend(list.unknown.iter().map(|(user, letters)| {
                let reason = format!("dropped the nonstandard rights `{letters}`");
                Finding::changed(format!("{name}: rights of {user}"), reason).about(Part::Rights)
            }));
            inventory.findings.extend(list.unmapped.into_iter().map(|identifier| {
                let reason = ImportError::NoSuchUser(identifier);
                Finding::skipped(format!("{name}: rights"), reason).about(Part::Rights)
            }));
        }
    }
    Ok(())
}

impl Acl {
    /// Parses pairs of identifier and rights; a `-` before the identifier marks negative rights.
    fn read(&mut self, entries: &[Value], user_map: &UserMap, user: &str) {
        let text = |value: Option<&Value>| {
            let bytes = value.and_then(Value::bytes);
            bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned()).unwrap_or_default()
        };
        for entry in entries.chunks(2) {
            let name = text(entry.first());
            let letters = text(entry.get(1));
            let denied = name.strip_prefix('-');
            let name = denied.unwrap_or(&name);
            // On this server the owner always has all rights.
            if name.eq_ignore_ascii_case(user) || name.eq_ignore_ascii_case("owner") {
                continue;
            }
            let to = user_map.find(name);
            if to.is_none() && !ANYONE_IDENTIFIERS.contains(&name) {
                self.unmapped.push(name.to_owned());
                continue;
            }
            let entry = self.entries.entry(to).or_default();
            let rights = if denied.is_some() { &mut entry.1 } else { &mut entry.0 };
            // Servers define additional rights, such as Cyrus's digits.
            let known = letters.chars().filter_map(|letter| Rights::parse(&letter.to_string()));
            *rights = known.fold(*rights, Rights::with);
            let unknown: String =
                letters.chars().filter(|letter| Rights::parse(&letter.to_string()).is_none()).collect();
            if !unknown.is_empty() {
                self.unknown.push((name.to_owned(), unknown));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn grantees_are_mapped_from_remote_names() {
        let address = |text| Address::parse(text).expect("an address");
        let user_map: UserMap = [("Bob".to_owned(), address("bob@example.org"))].into_iter().collect();
        let words = [
            "anna",
            "lrswipkxtea",
            "bob",
            "lr0",
            "-bob",
            "w",
            "anyone",
            "l",
            "$staff",
            "lr",
            "eve@example.org",
            "d",
        ];
        let values = words.map(|word| Value::Atom(Bytes::from_static(word.as_bytes())));
        let mut list = Acl::default();
        list.read(&values, &user_map, "anna");
        let rights = |letters| Rights::parse(letters).expect("rights");
        let expected = [
            (None, (rights("l"), Rights::NONE)),
            (Some(address("bob@example.org")), (rights("lr"), rights("w"))),
            (Some(address("eve@example.org")), (rights("te"), Rights::NONE)),
        ];
        assert_eq!(list.entries, expected.into_iter().collect());
        assert_eq!(list.unmapped, ["$staff"]);
        assert_eq!(list.unknown, [("bob".to_owned(), "0".to_owned())]);
    }
}
