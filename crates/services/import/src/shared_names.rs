//! Maps the names of other users' and public mailboxes, in subscriptions and scripts, to those that they have here.

use std::sync::Arc;

use mailstore::address::{domain_of, split_address};
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::name_style::NameStyle;
use mailstore::namespace::{OTHER_USERS, PUBLIC_FOLDERS};

use crate::report::Finding;
use crate::source::AccountInventory;
use crate::user_map::UserMap;

/// The prefixes that servers commonly give to shared namespaces, with their roots here. Files do not record them.
const USUAL_ROOTS: [(&str, &str); 8] = [
    ("shared/", OTHER_USERS),
    ("Shared/", OTHER_USERS),
    ("#shared/", OTHER_USERS),
    ("user/", OTHER_USERS),
    ("Other Users/", OTHER_USERS),
    ("public/", PUBLIC_FOLDERS),
    ("Public/", PUBLIC_FOLDERS),
    ("#public/", PUBLIC_FOLDERS),
];

/// The prefixes of a source's shared namespaces, with `/` as the separator, and their roots here.
pub(crate) type Roots = Vec<(String, &'static str)>;

/// How the importing site names mailboxes.
#[derive(Clone, Debug, Default)]
pub struct SiteNames {
    /// How clients and scripts spell them.
    pub style: NameStyle,
    /// Whether the site has public folders.
    pub has_public_folders: bool,
    /// The accounts of the source's users.
    pub users: Arc<UserMap>,
    /// The name of the imported user at the source. An owner without a domain may be in theirs.
    pub user: String,
}

/// Maps one account's names.
pub(crate) struct SharedNames {
    roots: Roots,
    site: SiteNames,
}

impl SharedNames {
    pub(crate) fn new(inventory: &AccountInventory, site: &SiteNames) -> Self {
        let usual = || {
            let is_own = |prefix: &str| {
                let mut own = inventory.mailboxes.iter();
                own.any(|found| format!("{}/", found.name).starts_with(prefix))
            };
            let roots = USUAL_ROOTS.into_iter().filter(|(prefix, _)| !is_own(prefix));
            roots.map(|(prefix, root)| (prefix.to_owned(), root)).collect()
        };
        Self { roots: inventory.naming.shared.clone().unwrap_or_else(usual), site: site.clone() }
    }

    /// Returns the source's prefixes that are different here.
    pub(crate) fn renamed_roots(&self) -> impl Iterator<Item = &str> {
        let renamed = |(prefix, root): &&(String, &str)| prefix.strip_suffix(SEPARATOR) != Some(root);
        self.roots.iter().filter(renamed).map(|(prefix, _)| prefix.as_str())
    }

    /// Returns the name here of a shared mailbox, or why it has none. Returns `None` for a personal name.
    pub(crate) fn map(&self, name: &str) -> Option<Result<MailboxName, &'static str>> {
        let below = |(prefix, root): &(String, &'static str)| Some((name.strip_prefix(prefix)?, *root));
        let (rest, root) = self.roots.iter().find_map(below)?;
        let rest = match root {
            OTHER_USERS => self.with_owner(rest).ok_or("its owner is not in the list of accounts"),
            _ if self.site.has_public_folders => Ok(rest.to_owned()),
            _ => Err("it is public, and `imap.public_account` is not set"),
        };
        Some(rest.and_then(|rest| {
            MailboxName::parse(&format!("{root}/{rest}")).or(Err("its name is invalid here"))
        }))
    }

    /// Replaces the user name at the start by their address. Where the separator was a dot, that name spans several levels, or
    /// has `^` instead. Cyrus puts the domain at the very end.
    fn with_owner(&self, name: &str) -> Option<String> {
        let split = |name: &str, domain: &str| {
            let levels: Vec<&str> = name.split(SEPARATOR).collect();
            (1..=levels.len()).find_map(|count| {
                let (user, rest) = levels.split_at(count);
                let user = user.join(".").replace('^', ".") + domain;
                let is_whole = count == 1
                    && domain.is_empty()
                    && user.matches('@').count() == 1
                    && domain_of(&user).is_some_and(|domain| domain.contains('.'));
                let owner =
                    if is_whole { self.site.users.find(&user) } else { self.site.users.listed(&user) }?;
                let rest = if rest.is_empty() { "INBOX".to_owned() } else { rest.join("/") };
                Some(format!("{owner}/{rest}"))
            })
        };
        let in_domain = |name, domain: &str| split(name, &format!("@{}", domain.replace(SEPARATOR, ".")));
        let at_end = split_address(name).filter(|(name, _)| name.contains(SEPARATOR));
        split(name, "").or_else(|| match at_end {
            Some((name, domain)) => in_domain(name, domain),
            None => in_domain(name, domain_of(&self.site.user)?),
        })
    }

    /// Takes the subscriptions to shared mailboxes out of an inventory, and returns them under their names here.
    pub(crate) fn take_subscriptions(&self, inventory: &mut AccountInventory) -> Vec<MailboxName> {
        let mut shared = Vec::new();
        inventory.extras.subscriptions.retain(|name| {
            match self.map(name.as_str()) {
                None => return true,
                Some(Ok(mapped)) => shared.push(mapped),
                Some(Err(cause)) => inventory.findings.push(Finding::changed(
                    format!("subscription {name}"),
                    format!("the shared mailbox is no longer subscribed: {cause}"),
                )),
            }
            false
        });
        shared
    }
}

#[cfg(test)]
mod tests {
    use mailstore::address::Address;

    use super::*;

    #[test]
    fn owner_is_found_however_the_server_spelled_them() {
        let users = [("ada", "ada@new.example"), ("a.b@old.example", "ab@new.example")];
        let users = users.map(|(name, address)| (name.to_owned(), Address::parse(address).unwrap()));
        let site = SiteNames {
            users: Arc::new(users.into_iter().collect()),
            user: "bob@old.example".to_owned(),
            ..SiteNames::default()
        };
        let names = SharedNames::new(&AccountInventory::default(), &site);
        for (old, new) in [
            ("shared/ada/Work/2024", Some("ada@new.example/Work/2024")),
            ("user/ada", Some("ada@new.example/INBOX")),
            ("shared/a/b@old/example/Work", Some("ab@new.example/Work")),
            ("user/a^b/Work@old/example", Some("ab@new.example/Work")),
            ("shared/eve@example.org/Work", Some("eve@example.org/Work")),
            ("shared/eve@example/org/Work", None),
            ("shared/a.b/Work", Some("ab@new.example/Work")),
            ("shared/eve/Work", None),
            ("Public/News", None),
        ] {
            let mapped = names.map(old).expect("shared").ok().map(|name| name.to_string());
            assert_eq!(mapped, new.map(|new| format!("Other Users/{new}")), "{old}");
        }
        assert_eq!(names.map("Lists/shared/ada"), None);
    }
}
