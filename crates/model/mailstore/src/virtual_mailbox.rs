//! Virtual mailboxes: saved searches that clients open like mailboxes.
//!
//! The messages stay in their source mailboxes. A virtual mailbox has its own rows with their states and records, so it
//! is read like any other, plus references to the source messages, through which `apply` propagates changes. It is
//! refreshed before each read: the engine's `refresh_plan` determines which messages to evaluate against the
//! search, and one entry commits the result, [`RefreshResult`], before any client sees it. Messages therefore get stable
//! UIDs in the order in which they started to match.

use std::collections::BTreeSet;
use std::iter;

use crate::annotation::EntryDepth;
use crate::ids::{MailboxId, ModSeq};
use crate::mailbox::{Mailbox, SpecialUse};
use crate::name::MailboxName;
use crate::query::{MailboxRef, MailboxTree, TreeEntry};
use crate::search::SearchKey;
use crate::uid_set::UidSet;

/// The definition of a virtual mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedSearch {
    /// The condition that messages must match.
    pub key: SearchKey,
    /// The union of these mailboxes is searched. If empty, all mailboxes except Junk, Trash and their descendants.
    pub mailboxes: Vec<SearchedMailboxes>,
}

/// A selection of the account's mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SearchedMailboxes {
    /// All mailboxes.
    All,
    /// The mailboxes that the owner has subscribed to.
    Subscribed,
    /// The named mailboxes and their descendants to this depth.
    Named(Vec<MailboxName>, EntryDepth),
}

/// A change to a mailbox's saved search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SearchChange {
    /// Makes the mailbox virtual, with this search.
    Show(SavedSearch),
    /// Turns the mailbox back into an ordinary, empty mailbox.
    Remove,
}

/// Why a virtual mailbox is refreshed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefreshKind {
    /// A session opens it: messages that no longer match are removed.
    Opening,
    /// A session has it open, or counts its messages. Messages that no longer match stay, because a message in a
    /// mailbox of unread mail must not vanish while the user reads it.
    Polling,
}

/// The options for refreshing a virtual mailbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RefreshOptions {
    /// Whether a session opens the mailbox.
    pub kind: RefreshKind,
    /// The earliest HIGHESTMODSEQ at which another session opened the mailbox that it is still reading. Messages that
    /// stopped matching later are not removed.
    pub held_after: Option<ModSeq>,
    /// Version of the message parser. Opening re-evaluates a text search that an earlier version evaluated; 0 never does.
    pub parser_version: u32,
}

impl From<RefreshKind> for RefreshOptions {
    fn from(kind: RefreshKind) -> Self {
        Self { kind, held_after: None, parser_version: 0 }
    }
}

/// The result of one refresh.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefreshResult {
    /// The virtual mailbox.
    pub mailbox: MailboxId,
    /// The modification sequence of the previous refresh. If another refresh has committed since, this one is a no-op.
    pub last: ModSeq,
    /// The account's modification sequence at this refresh.
    pub until: ModSeq,
    /// The kind of refresh.
    pub kind: RefreshKind,
    /// The source mailboxes.
    pub sources: BTreeSet<MailboxId>,
    /// The result for each source mailbox.
    pub found: Vec<SourceDelta>,
    /// The parser version that evaluated the search for all messages; 0 for an incremental update.
    pub parser_version: u32,
}

/// The result of a refresh for one source mailbox, in source UIDs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceDelta {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// Messages that match and are not shown yet.
    pub added: UidSet,
    /// Messages that are shown and have new flags or were expunged.
    pub changed: UidSet,
    /// Messages that are shown and no longer match.
    pub removed: UidSet,
}

impl SavedSearch {
    /// Returns the source mailboxes. Virtual mailboxes are excluded, having no messages of their own.
    #[must_use]
    pub fn sources<'a>(&self, tree: &'a MailboxTree) -> Vec<&'a Mailbox> {
        let is_excluded = |mailbox: &Mailbox| {
            let uses = [SpecialUse::JUNK, SpecialUse::TRASH];
            uses.into_iter().any(|one| mailbox.special_use.contains(one))
        };
        let all = tree.entries.iter().filter_map(|entry| Some((entry, entry.mailbox.as_ref()?)));
        let excluded = all.clone().filter(|(_, mailbox)| is_excluded(mailbox));
        let excluded: Vec<&MailboxName> = excluded.map(|(entry, _)| &entry.name).collect();
        let is_selected = |entry: &TreeEntry| {
            if self.mailboxes.is_empty() {
                !excluded.iter().any(|name| entry.name == **name || entry.name.is_below(name))
            } else {
                self.mailboxes.iter().any(|some| some.contain(entry))
            }
        };
        all.filter(|(entry, mailbox)| !mailbox.is_virtual && is_selected(entry))
            .map(|(_, mailbox)| mailbox)
            .collect()
    }
}

impl SearchedMailboxes {
    fn contain(&self, entry: &TreeEntry) -> bool {
        match self {
            Self::All => true,
            Self::Subscribed => entry.subscribed,
            Self::Named(names, depth) => {
                let levels = iter::successors(Some(entry.name.clone()), MailboxName::parent);
                levels.take(depth.levels()).any(|level| names.contains(&level))
            }
        }
    }
}

impl RefreshKind {
    /// Infers the kind of refresh from a query for changes. Sessions open a mailbox by name and use its id afterwards;
    /// a query that asks for no changes only counts messages.
    #[must_use]
    pub fn of(mailbox: &MailboxRef, since: ModSeq) -> Self {
        match mailbox {
            MailboxRef::Name(_) if since < ModSeq::MAX => Self::Opening,
            MailboxRef::Name(_) | MailboxRef::Id(_) => Self::Polling,
        }
    }
}

impl SourceDelta {
    /// Returns the number of messages that the refresh affects.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.added.len() + self.changed.len() + self.removed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::UidValidity;
    use crate::time::Timestamp;

    fn name(text: &str) -> MailboxName {
        MailboxName::parse(text).expect("a name")
    }

    fn entry(text: &str, special_use: SpecialUse, is_virtual: bool) -> TreeEntry {
        TreeEntry {
            name: name(text),
            mailbox: Some(Mailbox {
                special_use,
                is_virtual,
                ..Mailbox::empty(MailboxId(1), name(text), UidValidity::MIN, ModSeq(1), Timestamp(0))
            }),
            subscribed: text == "INBOX",
        }
    }

    #[test]
    fn search_covers_selected_mailboxes() {
        let tree = MailboxTree {
            entries: vec![
                entry("All", SpecialUse::ALL, true),
                entry("INBOX", SpecialUse::NONE, false),
                entry("Trash", SpecialUse::TRASH, false),
                entry("Trash/old", SpecialUse::NONE, false),
                entry("Trashes", SpecialUse::NONE, false),
            ],
            ..MailboxTree::default()
        };
        let check = |mailboxes: Vec<SearchedMailboxes>, expected: &[&str]| {
            let search = SavedSearch { key: SearchKey::All, mailboxes };
            let sources = search.sources(&tree).into_iter();
            let names: Vec<&str> = sources.map(|mailbox| mailbox.name.as_str()).collect();
            assert_eq!(names, expected, "{:?}", search.mailboxes);
        };
        let named = |text, depth| SearchedMailboxes::Named(vec![name(text)], depth);
        check(vec![], &["INBOX", "Trashes"]);
        check(vec![SearchedMailboxes::All], &["INBOX", "Trash", "Trash/old", "Trashes"]);
        check(vec![named("Trash", EntryDepth::Entry)], &["Trash"]);
        check(vec![named("Trash", EntryDepth::All)], &["Trash", "Trash/old"]);
        check(vec![SearchedMailboxes::Subscribed, named("Trash", EntryDepth::Entry)], &["INBOX", "Trash"]);
        check(vec![named("All", EntryDepth::Entry)], &[]);
    }
}
