//! Resolves mailbox names to accounts (RFC 2342 namespaces).
//!
//! Other users' mailboxes appear under their owner's address. Those of the configured public account have their own
//! namespace.

use std::sync::Arc;

use futures::future::{join, try_join};
use imap_wire::response::ResponseCode;
use imap_wire::types as wire;
use mailstore::address::Address;
use mailstore::mailbox::SpecialUse;
use mailstore::name::{MailboxName, NameError, SEPARATOR};
use mailstore::rights::MailboxAccess;
use mailstore::{AccountId, BlobId, MailboxId, Rejection, StoreError};

use super::Connection;
use crate::account_handle::AccountHandle;
use crate::completion::{Completion, Failure};
use crate::convert;
use crate::options::ProxyOptions;
use crate::services::Services;

pub(crate) use mailstore::namespace::{OTHER_USERS as OTHERS, PUBLIC_FOLDERS as PUBLIC};

/// A placeholder for any mailbox of an account.
const ANY: &str = "INBOX";

/// Identifies a mailbox across accounts.
pub(crate) type MailboxKey = (AccountId, MailboxId);

/// A mailbox's account and name, whether or not it exists.
#[derive(Clone)]
pub(crate) struct MailboxLocation {
    pub(crate) store: Arc<AccountHandle>,
    /// The mailbox's name in its owner's account.
    pub(crate) name: MailboxName,
    /// The prefix under which the user sees that account's mailboxes; `None` for their own account.
    pub(crate) level: Option<Arc<str>>,
}

impl MailboxLocation {
    pub(super) fn own(store: Arc<AccountHandle>, name: MailboxName) -> Self {
        Self { store, name, level: None }
    }

    /// Returns the mailbox and the user's rights on it.
    pub(crate) async fn access(&self) -> Result<MailboxAccess, StoreError> {
        let access = self.store.access(Some(&self.name)).await?;
        let mailbox = access.mailboxes.into_iter().next();
        mailbox.ok_or_else(|| Rejection::NoSuchMailbox.into())
    }

    /// Returns the mailbox's name as the user sees it.
    pub(crate) fn shown(&self) -> String {
        shown_name(self.level.as_deref(), &self.name)
    }

    /// Looks up the mailbox, if the user has access. They may be allowed to use it without the right to list it.
    pub(crate) async fn load(self) -> Result<Option<SharedMailbox>, StoreError> {
        match self.access().await {
            Ok(access) => Ok(shared(self, access)),
            Err(StoreError::Rejected(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns whether this location has the given account and name.
    pub(crate) fn is(&self, store: &AccountHandle, name: &MailboxName) -> bool {
        self.store.account() == store.account() && self.name == *name
    }
}

/// Another user's mailbox: its name as this user sees it, its location and the user's rights.
pub(crate) type SharedMailbox = (MailboxName, MailboxLocation, MailboxAccess);

/// Returns a mailbox's name under its owner's prefix.
pub(crate) fn shown_name(level: Option<&str>, name: &MailboxName) -> String {
    match level {
        Some(level) => format!("{level}{SEPARATOR}{name}"),
        None => name.as_str().to_owned(),
    }
}

/// Renames a mailbox as the user sees it. Returns `None` if the name would be too long.
pub(super) fn shared(location: MailboxLocation, mut access: MailboxAccess) -> Option<SharedMailbox> {
    let name = MailboxName::parse(&location.shown()).ok()?;
    access.mailbox.name = name.clone();
    // A client looking for its user's Sent mailbox must not find another user's.
    access.mailbox.special_use = SpecialUse::NONE;
    Some((name, location, access))
}

impl Connection {
    /// Returns the stored form of a name from the client.
    pub(crate) async fn stored_name(&self, mailbox: &wire::MailboxName) -> Result<MailboxName, Failure> {
        let name = convert::mailbox_name(mailbox, self.name_style())?;
        if self.name_style().candidates(&name).is_empty() {
            return Ok(name);
        }
        let entries = &self.own_store()?.mailbox_tree().await?.entries;
        let exists =
            |name: &MailboxName| entries.iter().any(|entry| entry.name == *name && entry.mailbox.is_some());
        Ok(self.name_style().resolve(name, exists))
    }

    /// Resolves a mailbox name from the client to its location.
    pub(crate) async fn location(&self, mailbox: &wire::MailboxName) -> Result<MailboxLocation, Failure> {
        let own = self.own_store()?;
        let name = self.stored_name(mailbox).await?;
        let Some((owner, rest)) = split_owner(&name, &self.services.options) else {
            return Ok(MailboxLocation::own(own, name));
        };
        let rest = MailboxName::parse(rest).map_err(Rejection::Name)?;
        let account = self.services.logins.authentication.owner_at(&owner);
        let (known, account) = join(own.access(Some(&name)), account).await;
        match known {
            // Users may have created mailboxes with such names before the namespace existed.
            Ok(_) => return Ok(MailboxLocation::own(own, name)),
            Err(StoreError::Rejected(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let store = own.for_account(account?.unwrap_or_else(|| decoy_account(owner.as_str())));
        let level = if store.is_own() { None } else { owners_level(&name, &self.services.options) };
        Ok(MailboxLocation { store, name: rest, level: level.map(Arc::from) })
    }

    /// Returns the account for a prefix in the form of [`MailboxLocation::level`]; `None` for any other string.
    pub(crate) async fn account_below(&self, level: &str) -> Result<Option<Arc<AccountHandle>>, Failure> {
        let Ok(below) = MailboxName::parse(&format!("{level}{SEPARATOR}{ANY}")) else {
            return Ok(None);
        };
        let Some((owner, ANY)) = split_owner(&below, &self.services.options) else {
            return Ok(None);
        };
        let account = self.services.logins.authentication.owner_at(&owner).await?;
        let account = account.unwrap_or_else(|| decoy_account(owner.as_str()));
        Ok(Some(self.own_store()?.for_account(account)))
    }

    /// Like [`location`](Self::location), for a mailbox to be created: the user's own mailboxes cannot take names in the
    /// shared namespaces.
    pub(crate) async fn new_location(&self, mailbox: &wire::MailboxName) -> Result<MailboxLocation, Failure> {
        let location = self.location(mailbox).await?;
        if !location.name.is_net_unicode() {
            return Err(Rejection::Name(NameError::Character).into());
        }
        if location.store.is_own() && is_below(&location.name, shared_namespaces(&self.services)) {
            Err(Completion::no(ResponseCode::Cannot, "This name is reserved for shared mailboxes").into())
        } else {
            Ok(location)
        }
    }
}

/// Returns the top-level names of the shared namespaces.
pub(crate) fn shared_namespaces(services: &Services) -> &'static [&'static str] {
    match services.options.public_account {
        Some(_) => &[OTHERS, PUBLIC],
        None => &[OTHERS],
    }
}

/// Returns whether a name's first level is one of these.
pub(crate) fn is_below(name: &MailboxName, levels: &[&str]) -> bool {
    let first = name.as_str().split(SEPARATOR).next();
    first.is_some_and(|first| levels.contains(&first))
}

/// Splits a shared name into the owner's address and the owner's name for the mailbox; `None` for a personal name.
pub(super) fn split_owner<'a>(name: &'a MailboxName, options: &ProxyOptions) -> Option<(Address, &'a str)> {
    mailstore::namespace::split_shared(name, options.public_account.as_ref())
}

/// Returns the prefix of the account that a shared name belongs to; `None` for a personal name.
pub(super) fn owners_level(name: &MailboxName, options: &ProxyOptions) -> Option<String> {
    let (owner, _) = split_owner(name, options)?;
    Some(level_of(&owner, is_below(name, &[PUBLIC])))
}

pub(super) fn level_of(owner: &Address, is_public: bool) -> String {
    if is_public { PUBLIC.to_owned() } else { format!("{OTHERS}{SEPARATOR}{owner}") }
}

/// Resolves a user name at a host to an account. An unknown name yields a nonexistent account.
///
/// If there is no login `joe`, then `joe` at `example.org` is `joe@example.org`. Both names are always looked up, so
/// that timing does not reveal which users exist.
pub(crate) async fn account_named(
    services: &Services,
    user: &str,
    host: &str,
) -> Result<AccountId, StoreError> {
    let address = if user.contains('@') { None } else { Address::prepared(&format!("{user}@{host}")) };
    let (named, addressed) =
        try_join(known_account(services, Address::prepared(user)), known_account(services, address)).await?;
    Ok(named.or(addressed).unwrap_or_else(|| decoy_account(user)))
}

async fn known_account(
    services: &Services,
    address: Option<Address>,
) -> Result<Option<AccountId>, StoreError> {
    match address {
        Some(address) => services.logins.authentication.account_at(&address).await,
        None => Ok(None),
    }
}

/// Returns a nonexistent account id derived from the name. It is queried in place of an unknown user, who is then
/// indistinguishable from one who shares nothing.
fn decoy_account(user: &str) -> AccountId {
    let BlobId(digest) = BlobId::of(user.as_bytes());
    AccountId(digest.first_chunk().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_names_resolve_to_owners() {
        let public =
            ProxyOptions { public_account: Address::parse("public@example.org"), ..ProxyOptions::default() };
        let check = |options: &ProxyOptions, name: &str, expected: Option<(&str, &str)>| {
            let name = MailboxName::parse(name).expect("a name");
            let found = split_owner(&name, options);
            let found = found.as_ref().map(|(owner, rest)| (owner.as_str(), *rest));
            assert_eq!(found, expected, "{name}");
        };
        let ada = Some(("ada@example.org", "Work/2024"));
        check(&public, "Other Users/Ada@Example.org/Work/2024", ada);
        check(&public, "Other Users/ada@example.org", None);
        check(&public, "Other Users", None);
        check(&public, "Other Users Too/ada@example.org/Work", None);
        check(&public, "Public Folders/News", Some(("public@example.org", "News")));
        check(&ProxyOptions::default(), "Public Folders/News", None);
    }

    #[test]
    fn one_owners_mailboxes_share_a_prefix() {
        let options =
            ProxyOptions { public_account: Address::parse("public@example.org"), ..ProxyOptions::default() };
        for (name, expected) in [
            ("Other Users/Ada@Example.org/Work/2024", Some("Other Users/ada@example.org")),
            ("Public Folders/News/Old", Some("Public Folders")),
            ("Work", None),
        ] {
            let name = MailboxName::parse(name).expect("a name");
            assert_eq!(owners_level(&name, &options).as_deref(), expected, "{name}");
        }
    }
}
