//! A compact view of one mailbox's messages, updated incrementally.

use crate::flags::SystemFlag;
use crate::ids::{ModSeq, Uid};
use crate::message::MessageState;
use crate::query::{MailboxChanges, Vanished};
use crate::uid_set::UidSet;

/// UIDs, flags and modification sequences of a mailbox, ascending by UID. About 32 bytes per message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MailboxView {
    messages: Vec<MessageState>,
    modseq: ModSeq,
    counts: FlagCounts,
}

/// The counts that a mailbox keeps of its messages' flags.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct FlagCounts {
    unseen: usize,
    deleted: usize,
}

impl FlagCounts {
    fn add(&mut self, message: &MessageState) {
        self.unseen += usize::from(!message.flags.has(SystemFlag::Seen));
        self.deleted += usize::from(message.flags.has(SystemFlag::Deleted));
    }

    fn remove(&mut self, message: &MessageState) {
        self.unseen -= usize::from(!message.flags.has(SystemFlag::Seen));
        self.deleted -= usize::from(message.flags.has(SystemFlag::Deleted));
    }
}

impl MailboxView {
    /// Returns the view's modification sequence, from which to request changes.
    #[must_use]
    pub fn modseq(&self) -> ModSeq {
        self.modseq
    }

    /// Returns all messages, ascending by UID.
    #[must_use]
    pub fn messages(&self) -> &[MessageState] {
        &self.messages
    }

    /// Returns the number of messages without `\Seen`.
    #[must_use]
    pub fn unseen(&self) -> usize {
        self.counts.unseen
    }

    /// Returns the number of messages with `\Deleted`.
    #[must_use]
    pub fn deleted(&self) -> usize {
        self.counts.deleted
    }

    /// Returns the message with this UID.
    #[must_use]
    pub fn get(&self, uid: Uid) -> Option<&MessageState> {
        self.messages.get(self.find(uid).ok()?)
    }

    fn find(&self, uid: Uid) -> Result<usize, usize> {
        self.messages.binary_search_by_key(&uid, |message| message.uid)
    }

    /// Returns the messages from `first` to `last`, both included.
    #[must_use]
    pub fn range(&self, first: Uid, last: Uid) -> &[MessageState] {
        let begin = self.messages.partition_point(|message| message.uid < first);
        let end = self.messages.partition_point(|message| message.uid <= last);
        self.messages.get(begin..end).unwrap_or_default()
    }

    /// Returns the UIDs of all messages.
    #[must_use]
    pub fn uids(&self) -> UidSet {
        self.messages.iter().map(|message| message.uid).collect()
    }

    /// Applies changes to the view. Returns `false` and leaves the view unchanged if they start after its modification
    /// sequence.
    pub fn update(&mut self, changes: &MailboxChanges) -> bool {
        if changes.since > self.modseq {
            return false;
        }
        match &changes.vanished {
            Vanished::Exactly(gone) => self.remove(gone),
            Vanished::AllBut { present } => self.remove(&self.uids().difference(present)),
        }
        self.merge(&changes.changed);
        self.modseq = changes.mailbox.highest_modseq.max(self.modseq);
        true
    }

    /// Moves each of the remaining messages at most once, and examines none of them.
    fn remove(&mut self, gone: &UidSet) {
        // The places of the messages that have been removed so far.
        let mut gap = 0_usize..0;
        for (first, last) in gone.ranges() {
            let rest = &self.messages[gap.end..];
            let begin = gap.end + rest.partition_point(|message| message.uid < first);
            let end = gap.end + rest.partition_point(|message| message.uid <= last);
            self.messages[begin..end].iter().for_each(|message| self.counts.remove(message));
            if !gap.is_empty() {
                self.messages.copy_within(gap.end..begin, gap.start);
            }
            gap = (begin - gap.len())..end;
        }
        self.messages.drain(gap);
    }

    fn merge(&mut self, changed: &[MessageState]) {
        changed.iter().for_each(|message| self.counts.add(message));
        let last = self.messages.last().map(|message| message.uid);
        let known = changed.partition_point(|message| Some(message.uid) <= last);
        let (updated, added) = changed.split_at(known);
        let mut missing = Vec::new();
        let mut next = 0;
        for state in updated {
            // Neighbours often change together.
            let is_next = self.messages.get(next).is_some_and(|message| message.uid == state.uid);
            let found = if is_next { Ok(next) } else { self.find(state.uid) };
            match found {
                Ok(index) => {
                    self.counts.remove(&self.messages[index]);
                    self.messages[index] = *state;
                    next = index + 1;
                }
                // A UID below the last is missing only if the view learned of an expunge too early.
                Err(_) => missing.push(*state),
            }
        }
        self.messages.extend_from_slice(added);
        if !missing.is_empty() {
            self.messages.append(&mut missing);
            self.messages.sort_unstable_by_key(|message| message.uid);
        }
    }
}
