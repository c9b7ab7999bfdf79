//! Resolves mailbox names to accounts (RFC 2342 namespaces).
//!
//! Other users' mailboxes appear under their owner's address. Those of the configured public account have their own
//! namespace.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, try_join};
use futures::{StreamExt, stream};
use imap_wire::response::ResponseCode;
use imap_wire::types as wire;
use mailstore::address::Address;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::{MailboxName, NameError, SEPARATOR};
use mailstore::query::{MailboxTree, TreeEntry};
use mailstore::rights::{AccountAccess, MailboxAccess, Rights};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, MailboxId, ModSeq, Rejection, StoreError, UidValidity};
use tokio::time::Instant;

use super::Connection;
use crate::account_store::AccountStore;
use crate::cache::account_view::Names;
use crate::completion::{Completion, Failure};
use crate::convert;
use crate::options::ProxyOptions;
use crate::services::Services;
use crate::status;

pub(crate) use mailstore::namespace::{OTHER_USERS as OTHERS, PUBLIC_FOLDERS as PUBLIC};

/// A placeholder for any mailbox of an account.
const ANY: &str = "INBOX";

/// Maximum number of accounts queried concurrently for shared mailboxes.
const ACCOUNTS_AT_ONCE: usize = 8;
/// Timeout for those queries, so that an unreachable account does not block the user's own mailboxes.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for the owner of a shared mailbox. mbsync gives up after 20 seconds, and skips the user's own mailboxes too.
const OWNER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the public account's id is cached.
const PUBLIC_ACCOUNT_TTL: Duration = Duration::from_secs(60);
/// Maximum number of owners looked up for subscriptions to mailboxes that no known sharer lists.
const MISSING_OWNERS_MAX: usize = 64;

/// Identifies a mailbox across accounts.
pub(crate) type MailboxKey = (AccountId, MailboxId);

/// A mailbox's account and name, whether or not it exists.
#[derive(Clone)]
pub(crate) struct MailboxLocation {
    pub(crate) store: Arc<AccountStore>,
    /// Its name in that account.
    pub(crate) name: MailboxName,
    /// The prefix under which the user sees that account's mailboxes; `None` for their own account.
    pub(crate) level: Option<Arc<str>>,
}

impl MailboxLocation {
    fn own(store: Arc<AccountStore>, name: MailboxName) -> Self {
        Self {
            store,
            name,
            level: None,
        }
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
    pub(crate) fn is(&self, store: &AccountStore, name: &MailboxName) -> bool {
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

/// All mailboxes that a user may list, named as that user sees them.
pub(crate) struct VisibleMailboxes {
    own: Arc<AccountStore>,
    pub(crate) tree: Arc<MailboxTree>,
    /// Those that belong to other accounts.
    others: HashMap<MailboxName, (MailboxLocation, Rights)>,
    /// Accounts that may share mailboxes but did not respond.
    unreachable: BTreeSet<AccountId>,
    /// Whether the address of such an account could not be looked up.
    has_unknown_owner: bool,
    /// The prefixes of the accounts that responded.
    answered: BTreeSet<Arc<str>>,
}

impl VisibleMailboxes {
    /// Loads a user's own mailboxes and those shared with them. Takes one request if none are shared.
    pub(crate) async fn load(own: &Arc<AccountStore>) -> Result<Self, StoreError> {
        if !own.services().has_new_storage() {
            return Self::load_own(own).await;
        }
        let (tree, public) = join(own.mailbox_tree(), public_account(own.services())).await;
        let mut visible = Self::without_others(own, tree?);
        visible.has_unknown_owner = public.is_err();
        let public = public.ok().flatten();
        let sharers = visible.tree.sharers.iter().copied().chain(public);
        let sharers: BTreeSet<AccountId> = sharers.collect();
        visible.add_shared_from(&sharers, public).await;
        let missing = visible.missing_owners().await;
        let missing = missing.difference(&sharers).copied().collect();
        visible.add_shared_from(&missing, public).await;
        Ok(visible)
    }

    /// Loads only the user's own mailboxes.
    pub(crate) async fn load_own(own: &Arc<AccountStore>) -> Result<Self, StoreError> {
        Ok(Self::without_others(own, own.mailbox_tree().await?))
    }

    /// Returns whether all accounts that may share mailboxes responded.
    pub(crate) fn is_complete(&self) -> bool {
        self.unreachable.is_empty() && !self.has_unknown_owner
    }

    /// Lets the subscribed mailboxes of the owners that did not respond exist, and returns their names. A client deletes its copy of
    /// a mailbox that is no longer listed. Nothing else is known of them.
    pub(crate) fn presume_subscribed(&mut self) -> BTreeSet<MailboxName> {
        let mut presumed = BTreeSet::new();
        if self.is_complete() {
            return presumed;
        }
        for entry in &mut Arc::make_mut(&mut self.tree).entries {
            let level = owners_level(&entry.name, &self.own.services().options);
            if entry.subscribed
                && entry.mailbox.is_none()
                && level.is_some_and(|level| !self.answered.contains(&*level))
            {
                entry.mailbox = Some(unknown_mailbox(entry.name.clone()));
                presumed.insert(entry.name.clone());
            }
        }
        presumed
    }

    fn without_others(own: &Arc<AccountStore>, tree: Arc<MailboxTree>) -> Self {
        Self {
            own: Arc::clone(own),
            tree,
            others: HashMap::new(),
            unreachable: BTreeSet::new(),
            has_unknown_owner: false,
            answered: BTreeSet::new(),
        }
    }

    /// Adds the other accounts' mailboxes that the user may list, and records the accounts that do not respond.
    /// `public` is the public account.
    async fn add_shared_from(&mut self, accounts: &BTreeSet<AccountId>, public: Option<AccountId>) {
        let others = accounts.iter().filter(|account| **account != self.own.account());
        let asked: Vec<_> = others
            .map(|account| query_access(self.own.for_account(*account)))
            .collect();
        let results: Vec<_> = stream::iter(asked).buffered(ACCOUNTS_AT_ONCE).collect().await;
        let mut found = Vec::new();
        for (access, store) in results {
            match access {
                Ok(access) => {
                    let is_public = public == Some(store.account());
                    // An address containing the separator would span two levels.
                    if is_public || !access.owner.as_str().contains(SEPARATOR) {
                        let level: Arc<str> = level_of(&access.owner, is_public).into();
                        found.extend(named(access.mailboxes, &store, &level));
                        self.answered.insert(level);
                    }
                }
                // The owner was deleted, and the notification has not arrived yet.
                Err(StoreError::Rejected(_)) => {}
                Err(error) => {
                    status::log(&error);
                    self.unreachable.insert(store.account());
                }
            }
        }
        if !found.is_empty() {
            self.add(found);
        }
    }

    /// Returns the owners of subscribed shared mailboxes that were not found. Grants to `anyone` are not announced to
    /// users, who must subscribe to see such mailboxes in LIST.
    async fn missing_owners(&mut self) -> BTreeSet<AccountId> {
        let services = self.own.services();
        let missing =
            self.tree.entries.iter().filter(|entry| {
                entry.subscribed && entry.mailbox.is_none() && is_below(&entry.name, &[OTHERS])
            });
        let is_open = |name| {
            owners_level(name, &services.options).is_some_and(|level| !self.answered.contains(&*level))
        };
        let missing = missing.filter(|entry| is_open(&entry.name));
        let owners = missing.filter_map(|entry| Some(split_owner(&entry.name, &services.options)?.0));
        let owners: BTreeSet<Address> = owners.collect();
        let owners = owners.into_iter().take(MISSING_OWNERS_MAX);
        let asked: Vec<_> = owners.map(|owner| account_at(services, owner)).collect();
        let found: Vec<_> = stream::iter(asked).buffered(ACCOUNTS_AT_ONCE).collect().await;
        self.has_unknown_owner |= found.iter().any(Result::is_err);
        found
            .into_iter()
            .filter_map(|account| account.ok().flatten())
            .collect()
    }

    /// Merges other users' mailboxes into the tree, under the names that this user sees.
    fn add(&mut self, shared: Vec<SharedMailbox>) {
        let entries = &mut Arc::make_mut(&mut self.tree).entries;
        let mut added = Vec::new();
        for (name, location, access) in shared {
            // A subscription may already have created the entry.
            let known = entries.binary_search_by(|entry| entry.name.cmp(&name));
            match known.ok().and_then(|index| entries.get_mut(index)) {
                // One of the user's own mailboxes has that name; see `Connection::location`.
                Some(entry) if entry.mailbox.is_some() => continue,
                Some(entry) => entry.mailbox = Some(access.mailbox),
                None => added.push(TreeEntry {
                    name: name.clone(),
                    mailbox: Some(access.mailbox),
                    subscribed: false,
                }),
            }
            self.others.insert(name, (location, access.rights));
        }
        entries.extend(added);
        entries.sort_by(|one, other| one.name.cmp(&other.name));
    }

    /// Returns the location of a mailbox in the tree, and the user's rights on it.
    pub(crate) fn location(&self, name: &MailboxName) -> (MailboxLocation, Rights) {
        match self.others.get(name) {
            Some(other) => other.clone(),
            None => (
                MailboxLocation::own(Arc::clone(&self.own), name.clone()),
                Rights::ALL,
            ),
        }
    }
}

/// Notifications cover only the mailboxes that the user may read (RFC 5465 §5).
impl From<VisibleMailboxes> for Names {
    fn from(visible: VisibleMailboxes) -> Self {
        let mut names = Self::own(visible.own.account(), visible.tree);
        names.sharers.extend(&visible.unreachable);
        names.unreachable = visible.unreachable;
        for (name, (location, rights)) in visible.others {
            let account = location.store.account();
            names.sharers.insert(account);
            if rights.contains(Rights::READ) {
                names.others.insert(name, account);
                continue;
            }
            names.unreadable.insert(name.clone());
            let entries = &mut Arc::make_mut(&mut names.all).entries;
            let hidden = entries.binary_search_by(|entry| entry.name.cmp(&name));
            if let Some(hidden) = hidden.ok().and_then(|index| entries.get_mut(index)) {
                hidden.mailbox = None;
            }
        }
        names
    }
}

/// Returns the public account. The lookup is cached, and the last result is reused if it fails.
async fn public_account(services: &Services) -> Result<Option<AccountId>, StoreError> {
    let Some(address) = services.options.public_account.clone() else {
        return Ok(None);
    };
    let known = *services.public_account.lock();
    if let Some((account, since)) = known
        && since.elapsed() < PUBLIC_ACCOUNT_TTL
    {
        return Ok(Some(account));
    }
    let found = match account_at(services, address).await {
        Err(error) => return known.map(|(account, _)| Some(account)).ok_or(error),
        Ok(found) => found,
    };
    *services.public_account.lock() = found.map(|account| (account, Instant::now()));
    Ok(found)
}

/// Returns a stand-in of which only the name may be shown.
fn unknown_mailbox(name: MailboxName) -> Mailbox {
    Mailbox {
        id: MailboxId(0),
        name,
        uid_validity: UidValidity::MIN,
        uid_next: None,
        highest_modseq: ModSeq::ZERO,
        expunge_floor: ModSeq::ZERO,
        first_recent_uid: None,
        messages: 0,
        recent: 0,
        unseen: 0,
        deleted: 0,
        size_bytes: 0,
        special_use: SpecialUse::NONE,
        keywords: Vec::new(),
        created: Timestamp(0),
        is_virtual: false,
    }
}

/// Resolves an address to its account.
async fn account_at(services: &Services, address: Address) -> Result<Option<AccountId>, StoreError> {
    const TIMED_OUT: StoreError = StoreError::unavailable("timed out looking up the mailbox owner");
    let asked = services.logins.authentication.account_at(&address);
    let result = tokio::time::timeout(QUERY_TIMEOUT, asked).await;
    result.unwrap_or(Err(TIMED_OUT)).inspect_err(status::log)
}

/// Returns the account at an address once it has answered a question about one of its mailboxes.
async fn answering_owner(
    own: &Arc<AccountStore>,
    owner: &Address,
    mailbox: &MailboxName,
) -> Result<Arc<AccountStore>, StoreError> {
    const TIMED_OUT: StoreError = StoreError::unavailable("timed out waiting for the mailbox owner");
    let asked = async {
        let account = own.services().logins.authentication.account_at(owner).await?;
        let store = own.for_account(account.unwrap_or_else(|| decoy_account(owner.as_str())));
        match store.access(Some(mailbox)).await {
            Ok(_) | Err(StoreError::Rejected(_)) => Ok(store),
            Err(error) => Err(error),
        }
    };
    let result = tokio::time::timeout(OWNER_TIMEOUT, Box::pin(asked)).await;
    result.unwrap_or(Err(TIMED_OUT))
}

async fn query_access(store: Arc<AccountStore>) -> (Result<AccountAccess, StoreError>, Arc<AccountStore>) {
    const TIMED_OUT: StoreError = StoreError::unavailable("timed out listing an account's shared mailboxes");
    let result = tokio::time::timeout(QUERY_TIMEOUT, store.access(None)).await;
    (result.unwrap_or(Err(TIMED_OUT)), store)
}

/// Renames another user's mailboxes to their names under this prefix.
fn named(
    mailboxes: Vec<MailboxAccess>,
    store: &Arc<AccountStore>,
    level: &Arc<str>,
) -> impl Iterator<Item = SharedMailbox> {
    mailboxes.into_iter().filter_map(move |access| {
        let location = MailboxLocation {
            store: Arc::clone(store),
            name: access.mailbox.name.clone(),
            level: Some(Arc::clone(level)),
        };
        shared(location, access)
    })
}

/// Renames a mailbox as the user sees it. Returns `None` if the name would be too long.
fn shared(location: MailboxLocation, mut access: MailboxAccess) -> Option<SharedMailbox> {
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
        let exists = |name: &MailboxName| {
            entries
                .iter()
                .any(|entry| entry.name == *name && entry.mailbox.is_some())
        };
        Ok(self.name_style().resolve(name, exists))
    }

    /// Resolves a mailbox name from the client to its location.
    pub(crate) async fn location(&self, mailbox: &wire::MailboxName) -> Result<MailboxLocation, Failure> {
        let (own, name) = (self.own_store()?, self.stored_name(mailbox).await?);
        let shares = self.services.has_new_storage();
        let owner = split_owner(&name, &self.services.options).filter(|_| shares);
        let Some((owner, rest)) = owner else {
            return Ok(MailboxLocation::own(own, name));
        };
        let rest = MailboxName::parse(rest).map_err(Rejection::Name)?;
        let (known, store) = join(own.access(Some(&name)), answering_owner(&own, &owner, &rest)).await;
        match known {
            // Users may have created mailboxes with such names before the namespace existed.
            Ok(_) => return Ok(MailboxLocation::own(own, name)),
            Err(StoreError::Rejected(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let store = store?;
        let level = owners_level(&name, &self.services.options).filter(|_| !store.is_own());
        Ok(MailboxLocation {
            store,
            name: rest,
            level: level.map(Arc::from),
        })
    }

    /// Returns the account for a prefix in the form of [`MailboxLocation::level`]; `None` for any other string.
    pub(crate) async fn account_below(&self, level: &str) -> Result<Option<Arc<AccountStore>>, Failure> {
        let Ok(below) = MailboxName::parse(&format!("{level}{SEPARATOR}{ANY}")) else {
            return Ok(None);
        };
        let shares = self.services.has_new_storage();
        let owner = split_owner(&below, &self.services.options).filter(|(_, rest)| shares && *rest == ANY);
        let Some((owner, _)) = owner else {
            return Ok(None);
        };
        let account = self.services.logins.authentication.account_at(&owner).await?;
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
        match location.store.is_own() && is_below(&location.name, shared_namespaces(&self.services)) {
            true => {
                Err(Completion::no(ResponseCode::Cannot, "This name is reserved for shared mailboxes").into())
            }
            false => Ok(location),
        }
    }
}

/// Returns the top-level names of the shared namespaces.
pub(crate) fn shared_namespaces(services: &Services) -> &'static [&'static str] {
    match services.options.public_account {
        _ if !services.has_new_storage() => &[],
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
fn split_owner<'a>(name: &'a MailboxName, options: &ProxyOptions) -> Option<(Address, &'a str)> {
    mailstore::namespace::split_shared(name, options.public_account.as_ref())
}

/// Returns the prefix of the account that a shared name belongs to; `None` for a personal name.
fn owners_level(name: &MailboxName, options: &ProxyOptions) -> Option<String> {
    let (owner, _) = split_owner(name, options)?;
    Some(level_of(&owner, is_below(name, &[PUBLIC])))
}

fn level_of(owner: &Address, is_public: bool) -> String {
    match is_public {
        true => PUBLIC.to_owned(),
        false => format!("{OTHERS}{SEPARATOR}{owner}"),
    }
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
    let address = match user.contains('@') {
        true => None,
        false => Address::prepared(&format!("{user}@{host}")),
    };
    let (named, addressed) = try_join(
        known_account(services, Address::prepared(user)),
        known_account(services, address),
    )
    .await?;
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
        let public = ProxyOptions {
            public_account: Address::parse("public@example.org"),
            ..ProxyOptions::default()
        };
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
        check(
            &public,
            "Public Folders/News",
            Some(("public@example.org", "News")),
        );
        check(&ProxyOptions::default(), "Public Folders/News", None);
    }

    #[test]
    fn one_owners_mailboxes_share_a_prefix() {
        let options = ProxyOptions {
            public_account: Address::parse("public@example.org"),
            ..ProxyOptions::default()
        };
        for (name, expected) in [
            (
                "Other Users/Ada@Example.org/Work/2024",
                Some("Other Users/ada@example.org"),
            ),
            ("Public Folders/News/Old", Some("Public Folders")),
            ("Work", None),
        ] {
            let name = MailboxName::parse(name).expect("a name");
            assert_eq!(owners_level(&name, &options).as_deref(), expected, "{name}");
        }
    }
}
