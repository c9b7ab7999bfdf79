//! The blocks of a mailbox that have changed last, so that a session which is nearly current reads no others.
//!
//! An account lists its last changed mailboxes in the same way, with their IDs in place of the blocks' numbers.

use mailstore::codec::{Wire, proto};
use mailstore::ids::ModSeq;
use proto_convert::messages;

/// Maximum number of listed blocks. The list is part of the mailbox's row, which every command reads.
const BLOCKS_MAX: usize = 8;

messages! {
    ChangedBlocks => ChangedBlocks { floor, blocks };
    ChangedBlock => ChangedBlock { number, modseq };
}

/// Every block that has a message whose modification sequence is above the floor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ChangedBlocks {
    floor: ModSeq,
    /// Ascending by number.
    blocks: Vec<ChangedBlock>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ChangedBlock {
    number: u32,
    /// The highest modification sequence in the block.
    modseq: ModSeq,
}

impl ChangedBlocks {
    /// Starts the list of a mailbox in which no message has changed after `floor`.
    pub(crate) fn starting_at(floor: ModSeq) -> Self {
        Self { floor, blocks: Vec::new() }
    }

    /// Records the highest modification sequence of a rewritten block. A full list raises its floor.
    pub(crate) fn record(&mut self, number: u32, modseq: ModSeq) {
        self.blocks.retain(|block| block.number != number);
        if modseq > self.floor {
            let index = self.blocks.partition_point(|block| block.number < number);
            self.blocks.insert(index, ChangedBlock { number, modseq });
        }
        if self.blocks.len() > BLOCKS_MAX
            && let Some(oldest) = self.blocks.iter().map(|block| block.modseq).min()
        {
            self.floor = oldest;
            self.blocks.retain(|block| block.modseq > oldest);
        }
    }

    /// Returns the blocks with a message that has changed after `since`, ascending; `None` if the list starts later.
    pub(crate) fn after(&self, since: ModSeq) -> Option<Vec<u32>> {
        if since < self.floor {
            return None;
        }
        Some(self.blocks.iter().filter(|block| block.modseq > since).map(|block| block.number).collect())
    }

    /// Returns all listed blocks, the last changed first.
    pub(crate) fn newest_first(mut self) -> impl Iterator<Item = u32> {
        self.blocks.sort_by_key(|block| std::cmp::Reverse(block.modseq));
        self.blocks.into_iter().map(|block| block.number)
    }
}
