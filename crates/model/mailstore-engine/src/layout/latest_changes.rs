//! The parts of a mailbox or an account that have changed last, so that a reader which is nearly current reads no others.
//!
//! The parts of a mailbox are its blocks of UIDs, by number. The parts of an account are its mailboxes, by ID.

use mailstore::codec::{Wire, proto};
use mailstore::ids::ModSeq;
use proto_convert::messages;

/// Maximum number of listed parts. The list is in the mailbox's row or in the account's counters, which every command reads.
const PARTS_MAX: usize = 8;

messages! {
    LatestChanges => ChangedBlocks { floor, parts => blocks };
    ChangedPart => ChangedBlock { number, modseq };
}

/// Every block of a mailbox, or every mailbox of an account, whose highest modification sequence is above the floor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LatestChanges {
    floor: ModSeq,
    /// Ascending by number.
    parts: Vec<ChangedPart>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ChangedPart {
    /// The number of the block, or the ID of the mailbox.
    number: u32,
    /// The highest modification sequence in the part.
    modseq: ModSeq,
}

impl LatestChanges {
    /// Starts a list when no part has changed after `floor`.
    pub(crate) fn starting_at(floor: ModSeq) -> Self {
        Self { floor, parts: Vec::new() }
    }

    /// Records the highest modification sequence of a rewritten part. A full list raises its floor.
    pub(crate) fn record(&mut self, number: u32, modseq: ModSeq) {
        self.parts.retain(|part| part.number != number);
        if modseq > self.floor {
            let index = self.parts.partition_point(|part| part.number < number);
            self.parts.insert(index, ChangedPart { number, modseq });
        }
        if self.parts.len() > PARTS_MAX
            && let Some(oldest) = self.parts.iter().map(|part| part.modseq).min()
        {
            self.floor = oldest;
            self.parts.retain(|part| part.modseq > oldest);
        }
    }

    /// Returns the parts that have changed after `since`, ascending; `None` if the list starts later.
    pub(crate) fn after(&self, since: ModSeq) -> Option<Vec<u32>> {
        if since < self.floor {
            return None;
        }
        Some(self.parts.iter().filter(|part| part.modseq > since).map(|part| part.number).collect())
    }

    /// Returns all listed parts, the last changed first.
    pub(crate) fn newest_first(mut self) -> impl Iterator<Item = u32> {
        self.parts.sort_by_key(|part| std::cmp::Reverse(part.modseq));
        self.parts.into_iter().map(|part| part.number)
    }
}
