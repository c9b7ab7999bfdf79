//! Resolves a command's message set to UIDs.

use imap_wire::command::Addressing;
use imap_wire::types::{MessageSet, SequenceSet};
use mailstore::UidSet;

use crate::completion::{Completion, Failure};
use crate::convert;
use crate::session::LoggedIn;
use crate::session::sequence_map::SequenceMap;

/// How the numbers in a set are interpreted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Numbering {
    Sequence,
    Uid,
}

impl From<Addressing> for Numbering {
    fn from(addressing: Addressing) -> Self {
        match addressing {
            Addressing::Sequence => Self::Sequence,
            Addressing::Uid => Self::Uid,
        }
    }
}

/// The messages of a mailbox, against which sets are resolved.
#[derive(Clone, Copy)]
pub(super) struct Messages<'a> {
    pub(super) sequence: &'a SequenceMap,
    /// The saved result (RFC 5182), which belongs to the selected mailbox.
    pub(super) saved: &'a UidSet,
    pub(super) recent: &'a UidSet,
}

/// Resolves a set to UIDs, among the messages that the client knows.
///
/// A sequence number past the last message is a client error (RFC 9051 §9, `seq-number`). `1:*` in an empty mailbox is
/// not, since clients send it to poll for new mail; nor is a nonexistent UID (RFC 3501 §6.4.8).
pub(super) fn resolve(login: &LoggedIn, set: &MessageSet, numbering: Numbering) -> Result<UidSet, Failure> {
    let messages = Messages::of(login)?;
    if let (MessageSet::Numbers(set), Numbering::Sequence) = (set, numbering)
        && set.largest_named().is_some_and(|number| number > messages.sequence.count())
    {
        return Err(Completion::bad("There is no message of that number").into());
    }
    Ok(messages.named(set, numbering))
}

impl<'a> Messages<'a> {
    /// Returns the messages of the selected mailbox.
    pub(super) fn of(login: &'a LoggedIn) -> Result<Self, Failure> {
        let Some(selected) = &login.selected else {
            return Err(Completion::bad("No mailbox is selected").into());
        };
        Ok(Self { sequence: selected.sequence(), saved: &login.saved, recent: selected.recent() })
    }

    /// Like [`resolve`], for a search key: a number past the last message matches nothing. The BAD of RFC 3501 §9
    /// (`seq-number`) applies to COPY, FETCH and STORE.
    pub(super) fn named(self, set: &MessageSet, numbering: Numbering) -> UidSet {
        match (set, numbering) {
            (MessageSet::Saved, _) => self.sequence.among(self.saved),
            (MessageSet::Numbers(set), Numbering::Uid) => {
                self.sequence.among(&convert::uid_set(set, self.sequence.last_uid()))
            }
            (MessageSet::Numbers(set), Numbering::Sequence) => by_number(self.sequence, set),
        }
    }
}

fn by_number(sequence: &SequenceMap, set: &SequenceSet) -> UidSet {
    let mut uids = UidSet::new();
    for range in set.resolve(std::num::NonZeroU32::new(sequence.count())) {
        for (first, last) in sequence.uids_of(range).ranges() {
            uids.insert_range(first, last);
        }
    }
    uids
}
