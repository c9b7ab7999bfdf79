//! Collects the mailboxes that a user may list, from their own account and from those that share with them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use futures::{StreamExt, stream};
use mailstore::address::Address;
use mailstore::mailbox::Mailbox;
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::query::{MailboxTree, TreeEntry};
use mailstore::rights::{AccountAccess, MailboxAccess, Rights};
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, ModSeq, StoreError, UidValidity};
use tokio::time::Instant;

use super::location::{
    MailboxLocation, OTHERS, SharedMailbox, is_below, level_of, owners_level, shared, split_owner,
};
use crate::account_handle::AccountHandle;
use crate::cache::account_view::Names;
use crate::services::Services;
use crate::status;

/// Maximum number of accounts queried concurrently for shared mailboxes.
const ACCOUNTS_AT_ONCE: usize = 8;
/// Timeout for a query for shared mailboxes, so that an unreachable account does not block the user's own mailboxes.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the public account's id is cached.
const PUBLIC_ACCOUNT_TTL: Duration = Duration::from_secs(60);
/// Maximum number of owners looked up for subscriptions to mailboxes that no known sharer lists.
const MISSING_OWNERS_MAX: usize = 64;

/// All mailboxes that a user may list, named as that user sees them.
pub(crate) struct VisibleMailboxes {
    own: Arc<AccountHandle>,
    pub(crate) tree: Arc<MailboxTree>,
    /// The mailboxes that belong to other accounts.
    others: HashMap<MailboxName, (MailboxLocation, Rights)>,
    /// Accounts that may share mailboxes but did not respond.
    unreachable: BTreeSet<AccountId>,
    /// Whether the address of such an account could not be looked up.
    has_unknown_owner: bool,
    /// The prefixes of the accounts that responded.
    answered: BTreeSet<Arc<str>>,
    /// The prefixes of the accounts that have the user as a member, also under a former address. Stored subscriptions do not count there.
    joined: BTreeSet<Arc<str>>,
}

impl VisibleMailboxes {
    /// Loads a user's own mailboxes and those shared with them. Takes one request if none are shared.
    pub(crate) async fn load(own: &Arc<AccountHandle>) -> Result<Self, StoreError> {
        let (tree, public) = join(own.mailbox_tree(), public_account(own.services())).await;
        let mut visible = Self::without_others(own, tree?);
        visible.has_unknown_owner = public.is_err();
        let public = public.ok().flatten();
        let sharers: BTreeSet<AccountId> = visible.tree.sharers.iter().copied().chain(public).collect();
        visible.add_shared_from(&sharers, public).await;
        let missing = visible.missing_owners().await;
        let missing = missing.difference(&sharers).copied().collect();
        visible.add_shared_from(&missing, public).await;
        visible.drop_stored_subscriptions();
        Ok(visible)
    }

    /// Drops the subscriptions by name that have no mailbox, in the accounts that have the user as a member.
    fn drop_stored_subscriptions(&mut self) {
        if self.joined.is_empty() {
            return;
        }
        let options = &self.own.services().options;
        Arc::make_mut(&mut self.tree).entries.retain(|entry| {
            entry.mailbox.is_some()
                || owners_level(&entry.name, options).is_none_or(|level| !self.joined.contains(&*level))
        });
    }

    /// Loads only the user's own mailboxes. With a `prefix`, other names may be missing, so the result must not become [`Names`].
    pub(crate) async fn load_own(own: &Arc<AccountHandle>, prefix: Option<&str>) -> Result<Self, StoreError> {
        Ok(Self::without_others(own, own.mailbox_tree_with_prefix(prefix).await?))
    }

    /// Returns whether all accounts that may share mailboxes responded.
    pub(crate) fn is_complete(&self) -> bool {
        self.unreachable.is_empty() && !self.has_unknown_owner
    }

    /// Returns whether an account that has the user as a member did not respond, and not even the names of its mailboxes are known.
    pub(crate) fn lacks_membership(&self) -> bool {
        let last_listed = &self.own.services().last_listed;
        self.silent_memberships().into_iter().any(|account| last_listed.get(account).is_none())
    }

    fn silent_memberships(&self) -> Vec<AccountId> {
        self.tree.memberships.iter().copied().filter(|account| self.unreachable.contains(account)).collect()
    }

    /// Adds the last known mailboxes of the accounts that have the user as a member and did not respond. Returns their names.
    fn presume_memberships(&mut self) -> BTreeSet<MailboxName> {
        let mut presumed = BTreeSet::new();
        let mut entries = Vec::new();
        let services = self.own.services();
        for account in self.silent_memberships() {
            for (id, name) in services.last_listed.get(account).as_deref().unwrap_or_default() {
                self.joined.extend(owners_level(name, &services.options).map(Arc::<str>::from));
                entries.push(TreeEntry {
                    name: name.clone(),
                    mailbox: Some(unknown_mailbox(name.clone())),
                    subscribed: !self.tree.unsubscribed.contains(&(account, *id)),
                });
            }
        }
        self.drop_stored_subscriptions();
        let all = &mut Arc::make_mut(&mut self.tree).entries;
        entries.retain(|new| all.binary_search_by(|entry| entry.name.cmp(&new.name)).is_err());
        presumed.extend(entries.iter().map(|entry| entry.name.clone()));
        all.extend(entries);
        all.sort_by(|one, other| one.name.cmp(&other.name));
        presumed
    }

    /// Lets the subscribed mailboxes of the owners that did not respond exist, and returns their names. A client deletes its copy of
    /// a mailbox that is no longer listed. Nothing else is known of them.
    pub(crate) fn presume_subscribed(&mut self) -> BTreeSet<MailboxName> {
        if self.is_complete() {
            return BTreeSet::new();
        }
        let mut presumed = self.presume_memberships();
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

    fn without_others(own: &Arc<AccountHandle>, tree: Arc<MailboxTree>) -> Self {
        Self {
            own: Arc::clone(own),
            tree,
            others: HashMap::new(),
            unreachable: BTreeSet::new(),
            has_unknown_owner: false,
            answered: BTreeSet::new(),
            joined: BTreeSet::new(),
        }
    }

    /// Adds the other accounts' mailboxes that the user may list, and records the accounts that do not respond.
    /// `public` is the public account.
    async fn add_shared_from(&mut self, accounts: &BTreeSet<AccountId>, public: Option<AccountId>) {
        let others = accounts.iter().filter(|account| **account != self.own.account());
        let asked: Vec<_> = others.map(|account| query_access(self.own.for_account(*account))).collect();
        let results: Vec<_> = stream::iter(asked).buffered(ACCOUNTS_AT_ONCE).collect().await;
        let mut found = Vec::new();
        for (access, store) in results {
            match access {
                Ok(access) => {
                    let is_public = public == Some(store.account());
                    // An address containing the separator would span two levels.
                    if is_public || !access.owner.as_str().contains(SEPARATOR) {
                        let level: Arc<str> = level_of(&access.owner, is_public).into();
                        let mailboxes: Vec<_> = named(access.mailboxes, &store, &level).collect();
                        if self.tree.memberships.contains(&store.account()) {
                            let listing =
                                mailboxes.iter().map(|(name, _, access)| (access.mailbox.id, name.clone()));
                            self.own.services().last_listed.put(store.account(), listing.collect());
                            self.joined.insert(Arc::clone(&level));
                        }
                        found.extend(mailboxes);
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
        let owners: BTreeSet<Address> =
            missing.filter_map(|entry| Some(split_owner(&entry.name, &services.options)?.0)).collect();
        let owners: Vec<_> = owners.into_iter().take(MISSING_OWNERS_MAX).collect();
        let asked: Vec<_> = owners.iter().map(|owner| account_at(services, owner.clone())).collect();
        let found: Vec<_> = stream::iter(asked).buffered(ACCOUNTS_AT_ONCE).collect().await;
        self.has_unknown_owner |= found.iter().any(Result::is_err);
        let mut accounts = BTreeSet::new();
        for (address, account) in owners.iter().zip(found) {
            let Ok(Some(account)) = account else { continue };
            // An account that does not respond keeps the stored subscriptions, unless its mailboxes are known.
            let is_known =
                !self.unreachable.contains(&account) || services.last_listed.get(account).is_some();
            if is_known && self.tree.memberships.contains(&account) {
                self.joined.insert(level_of(address, false).into());
            }
            accounts.insert(account);
        }
        accounts
    }

    /// Merges other users' mailboxes into the tree, under the names that this user sees.
    fn add(&mut self, shared: Vec<SharedMailbox>) {
        let MailboxTree { entries, memberships, unsubscribed, .. } = Arc::make_mut(&mut self.tree);
        let mut added = Vec::new();
        for (name, location, access) in shared {
            let owner = location.store.account();
            let is_member = memberships.contains(&owner);
            let subscribed = is_member && !unsubscribed.contains(&(owner, access.mailbox.id));
            // A subscription may already have created the entry.
            let known = entries.binary_search_by(|entry| entry.name.cmp(&name));
            match known.ok().and_then(|index| entries.get_mut(index)) {
                // One of the user's own mailboxes has that name; see `Connection::location`.
                Some(entry) if entry.mailbox.is_some() => continue,
                Some(entry) => {
                    entry.mailbox = Some(access.mailbox);
                    entry.subscribed = subscribed || (entry.subscribed && !is_member);
                }
                None => {
                    added.push(TreeEntry { name: name.clone(), mailbox: Some(access.mailbox), subscribed })
                }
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
            None => (MailboxLocation::own(Arc::clone(&self.own), name.clone()), Rights::ALL),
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
    Mailbox::empty(MailboxId(0), name, UidValidity::MIN, ModSeq::ZERO, Timestamp(0))
}

/// Resolves a login address or an alias to its account.
async fn account_at(services: &Services, address: Address) -> Result<Option<AccountId>, StoreError> {
    const TIMED_OUT: StoreError = StoreError::unavailable("timed out looking up the mailbox owner");
    let asked = services.logins.authentication.owner_at(&address);
    let result = tokio::time::timeout(QUERY_TIMEOUT, asked).await;
    result.unwrap_or(Err(TIMED_OUT)).inspect_err(status::log)
}

async fn query_access(store: Arc<AccountHandle>) -> (Result<AccountAccess, StoreError>, Arc<AccountHandle>) {
    const TIMED_OUT: StoreError = StoreError::unavailable("timed out listing an account's shared mailboxes");
    let result = tokio::time::timeout(QUERY_TIMEOUT, store.access(None)).await;
    (result.unwrap_or(Err(TIMED_OUT)), store)
}

/// Renames another user's mailboxes to their names under this prefix.
fn named(
    mailboxes: Vec<MailboxAccess>,
    store: &Arc<AccountHandle>,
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
