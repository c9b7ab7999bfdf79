//! The work that refreshing a virtual mailbox requires, and the command that results from it.

use std::collections::BTreeSet;

use mailstore::search::{Comparator, SearchKey, SearchProgram};
use mailstore::virtual_mailbox::{RefreshKind, RefreshResult, SourceDelta};
use mailstore::{MailboxId, ModSeq, UidSet};

/// Maximum number of messages that are re-evaluated on every refresh because recording that they do not match is not
/// worth a log entry.
const REEVALUATED_MAX: u64 = 64;

/// The messages to evaluate against the search in order to refresh a virtual mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefreshPlan {
    /// The changes in each source mailbox.
    pub source_changes: Vec<SourceChanges>,
    pub(crate) mailbox: MailboxId,
    pub(crate) key: SearchKey,
    pub(crate) kind: RefreshKind,
    /// The modification sequence of the last refresh of either kind.
    pub(crate) last: ModSeq,
    /// Changes up to this need no re-evaluation, unless the search depends on the time.
    pub(crate) since: ModSeq,
    /// The account's modification sequence at this refresh.
    pub(crate) until: ModSeq,
    /// The source mailboxes.
    pub(crate) sources: BTreeSet<MailboxId>,
    /// Whether the set of source mailboxes has changed since the last refresh.
    pub(crate) has_other_sources: bool,
    /// See [`RefreshResult::parser_version`].
    pub(crate) parser_version: u32,
}

/// The messages of one source mailbox that need evaluating.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SourceChanges {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The messages changed after this.
    pub since: ModSeq,
    /// The messages.
    pub messages: UidSet,
    /// The changed messages that are shown.
    pub(crate) shown: UidSet,
    /// The changed messages that stay shown even if they no longer match, because another session may be reading them.
    pub(crate) held: UidSet,
    /// Messages that are shown and have new flags or were expunged.
    pub(crate) changed: UidSet,
}

impl RefreshPlan {
    /// Returns whether anything has changed since the last refresh of this kind. If not, only time has passed.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        self.until > self.since
    }

    /// Returns the search that determines which messages of one source match at `now`, in seconds since the epoch.
    #[must_use]
    pub fn search_program(&self, source_changes: &SourceChanges, now: i64) -> SearchProgram {
        SearchProgram {
            key: self.key.as_of(now),
            comparator: Comparator::default(),
            within: source_changes.messages.clone(),
            order: Vec::new(),
            relevancy: false,
        }
    }

    /// Takes the search results, one per source mailbox, and returns the result to commit; `None` if it would change
    /// nothing.
    #[must_use]
    pub fn finish(self, matching: Vec<UidSet>) -> Option<RefreshResult> {
        let evaluated: u64 =
            self.source_changes.iter().map(|source_changes| source_changes.messages.len()).sum();
        let kind = self.kind;
        let has_changes = self.has_changes();
        let holds = |(source_changes, matching): (&SourceChanges, &UidSet)| {
            !source_changes.held.difference(matching).is_empty()
        };
        let is_deferred =
            kind == RefreshKind::Opening && self.source_changes.iter().zip(&matching).any(holds);
        let found = self.source_changes.into_iter().zip(matching);
        let found = found.map(|(source_changes, matching)| source_changes.evaluated(&matching, kind));
        let found: Vec<SourceDelta> = found.filter(|found| found.count() > 0).collect();
        let spares_work = evaluated > REEVALUATED_MAX && has_changes && !is_deferred;
        let needs_commit =
            self.has_other_sources || !found.is_empty() || spares_work || self.parser_version > 0;
        needs_commit.then_some(RefreshResult {
            mailbox: self.mailbox,
            last: self.last,
            until: self.until,
            // Held messages are evaluated again when the mailbox is next opened.
            kind: if is_deferred { RefreshKind::Polling } else { kind },
            sources: self.sources,
            found,
            parser_version: self.parser_version,
        })
    }
}

impl SourceChanges {
    fn evaluated(self, matching: &UidSet, kind: RefreshKind) -> SourceDelta {
        let removed = match kind {
            RefreshKind::Opening => self.shown.difference(matching).difference(&self.held),
            RefreshKind::Polling => UidSet::new(),
        };
        SourceDelta {
            mailbox: self.mailbox,
            added: matching.difference(&self.shown),
            changed: self.changed.difference(&removed),
            removed,
        }
    }
}
