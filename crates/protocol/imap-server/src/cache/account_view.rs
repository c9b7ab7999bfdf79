//! A point-in-time view of all of a user's mailboxes, shared by the sessions that are notified of their changes.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use mailstore::AccountId;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::query::{MailboxTree, TreeEntry};

use super::annotations::{Annotations, Entries};
use crate::connection::location::MailboxKey;

/// The last fetched mailbox tree, overlaid with mailboxes refreshed individually since.
#[derive(Clone, Debug)]
pub(crate) struct AccountView {
    tree: Arc<Tree>,
    newer: HashMap<MailboxKey, Arc<Mailbox>>,
}

#[derive(Debug)]
struct Tree {
    names: Names,
    /// Each mailbox's index in the list of names.
    indexes: HashMap<MailboxKey, usize>,
    /// Empty unless a session wants annotation events.
    annotations: Annotations,
}

/// The mailbox names visible to a user, and their owners.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub(crate) owner: AccountId,
    pub(crate) all: Arc<MailboxTree>,
    /// Names that belong to other accounts.
    pub(crate) others: HashMap<MailboxName, AccountId>,
    /// Names in other accounts that the user may list but not read. Their entries have no mailbox.
    pub(crate) unreadable: BTreeSet<MailboxName>,
    /// Accounts that share mailboxes with the user, including unreachable ones.
    pub(crate) sharers: BTreeSet<AccountId>,
    /// Accounts that did not respond.
    pub(crate) unreachable: BTreeSet<AccountId>,
}

impl Names {
    /// Returns the names of an account's own mailboxes.
    pub(crate) fn own(owner: AccountId, all: Arc<MailboxTree>) -> Self {
        Self {
            owner,
            all,
            others: HashMap::new(),
            unreadable: BTreeSet::new(),
            sharers: BTreeSet::new(),
            unreachable: BTreeSet::new(),
        }
    }

    /// Carries over the previous entries of unreachable accounts, so that their mailboxes do not appear deleted.
    pub(crate) fn keep_unreachable(&mut self, before: &AccountView) {
        for entry in before.entries() {
            let account = before.tree.names.others.get(&entry.name);
            let Some(account) = account.filter(|account| self.unreachable.contains(account)) else {
                continue;
            };
            self.others.insert(entry.name.clone(), *account);
            let entries = &mut Arc::make_mut(&mut self.all).entries;
            match entries.binary_search_by(|known| known.name.cmp(&entry.name)) {
                Ok(index) => {
                    if let Some(known) = entries.get_mut(index) {
                        known.mailbox = entry.mailbox.clone();
                    }
                }
                Err(index) => entries.insert(index, entry.clone()),
            }
        }
    }

    fn key(&self, mailbox: &Mailbox) -> MailboxKey {
        let account = self.others.get(&mailbox.name).copied();
        (account.unwrap_or(self.owner), mailbox.id)
    }
}

impl AccountView {
    pub(crate) fn new(names: Names, annotations: Annotations) -> Self {
        let numbered = names.all.entries.iter().enumerate();
        let indexes = numbered.filter_map(|(index, entry)| Some((names.key(entry.mailbox.as_ref()?), index)));
        let indexes = indexes.collect();
        Self { tree: Arc::new(Tree { names, indexes, annotations }), newer: HashMap::new() }
    }

    /// Returns all entries, sorted by name. Their mailboxes may be older than those that [`mailbox`](Self::mailbox)
    /// returns.
    pub(crate) fn entries(&self) -> &[TreeEntry] {
        &self.tree.names.all.entries
    }

    /// Returns the entry of a name.
    pub(crate) fn entry(&self, name: &str) -> Option<&TreeEntry> {
        let entries = self.entries();
        let index = entries.binary_search_by(|entry| entry.name.as_str().cmp(name));
        entries.get(index.ok()?)
    }

    /// Returns the key that identifies a mailbox of this view across accounts.
    pub(crate) fn key(&self, mailbox: &Mailbox) -> MailboxKey {
        self.tree.names.key(mailbox)
    }

    /// Returns the entry of a mailbox.
    pub(crate) fn entry_of(&self, mailbox: MailboxKey) -> Option<&TreeEntry> {
        self.entries().get(*self.tree.indexes.get(&mailbox)?)
    }

    /// Returns the most recently fetched state of a mailbox.
    pub(crate) fn mailbox(&self, key: MailboxKey) -> Option<&Mailbox> {
        let newer = self.newer.get(&key).map(|mailbox| &**mailbox);
        newer.or_else(|| self.entry_of(key)?.mailbox.as_ref())
    }

    /// Returns the annotations of a mailbox, or of the server, from the same refresh as the names. Annotations of other
    /// users' mailboxes are not tracked.
    pub(crate) fn annotations(&self, mailbox: Option<&Mailbox>) -> Option<&Entries> {
        let account = mailbox.map(|mailbox| self.key(mailbox).0);
        if account.is_none_or(|account| account == self.tree.names.owner) {
            self.tree.annotations.of(mailbox.map(|mailbox| mailbox.id))
        } else {
            None
        }
    }

    /// Returns the other accounts that must be watched.
    pub(crate) fn sharers(&self) -> &BTreeSet<AccountId> {
        &self.tree.names.sharers
    }

    /// Returns the names of mailboxes that the user may list but not read.
    pub(crate) fn unreadable(&self) -> &BTreeSet<MailboxName> {
        &self.tree.names.unreadable
    }

    /// Returns whether a name has child mailboxes.
    pub(crate) fn has_children(&self, name: &str) -> bool {
        let prefix = format!("{name}{SEPARATOR}");
        let entries = self.entries();
        let first = entries.partition_point(|entry| entry.name.as_str() < prefix.as_str());
        let below = entries.iter().skip(first);
        below
            .take_while(|entry| entry.name.as_str().starts_with(&prefix))
            .any(|entry| entry.mailbox.is_some())
    }

    /// Replaces the known state of a mailbox.
    pub(crate) fn put(&mut self, mailbox: Arc<Mailbox>) {
        let key = self.key(&mailbox);
        self.newer.insert(key, mailbox);
    }

    /// Like [`put`](Self::put), for a mailbox named as in its own account. Another user's mailbox gets its name in this
    /// view and no special use, as in LIST, and is skipped if unknown.
    pub(crate) fn put_named_by(&mut self, account: AccountId, mut mailbox: Arc<Mailbox>) {
        if account != self.tree.names.owner {
            let Some(entry) = self.entry_of((account, mailbox.id)) else {
                return;
            };
            let mailbox = Arc::make_mut(&mut mailbox);
            mailbox.name = entry.name.clone();
            mailbox.special_use = SpecialUse::NONE;
        }
        self.put(mailbox);
    }

    /// Returns the overlaid mailboxes that are newer than in `other`.
    pub(crate) fn ahead_of(&self, other: &Self) -> Vec<Arc<Mailbox>> {
        let is_ahead = |(key, mailbox): &(&MailboxKey, &Arc<Mailbox>)| {
            let older = other.mailbox(**key);
            older.is_some_and(|older| older.highest_modseq < mailbox.highest_modseq)
        };
        let ahead = self.newer.iter().filter(is_ahead);
        ahead.map(|(_, mailbox)| Arc::clone(mailbox)).collect()
    }

    /// Returns the number of overlaid mailboxes.
    pub(crate) fn newer_count(&self) -> usize {
        self.newer.len()
    }

    /// Returns whether both views come from the same full refresh, and so share names, subscriptions and annotations.
    pub(crate) fn has_same_tree(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.tree, &other.tree)
    }

    /// Returns the mailboxes that may differ in `other`, sorted by name. These are few if both views share a tree.
    pub(crate) fn mailboxes_differing_from(&self, other: &Self) -> Vec<(&TreeEntry, &Mailbox)> {
        let indexes: BTreeSet<usize> = if self.has_same_tree(other) {
            let put = self.newer.keys().chain(other.newer.keys());
            put.filter_map(|key| self.tree.indexes.get(key)).copied().collect()
        } else {
            (0..self.entries().len()).collect()
        };
        let at = |index: usize| {
            let entry = self.entries().get(index)?;
            Some((entry, self.mailbox(self.key(entry.mailbox.as_ref()?))?))
        };
        indexes.into_iter().filter_map(at).collect()
    }
}
