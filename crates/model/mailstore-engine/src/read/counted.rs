//! The messages that a mailbox's row helps to find: its counts of flags tell when all have been found, and its list of
//! changed blocks tells where to look.

use mailstore::error::DecodeError;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::query::MailboxRef;
use mailstore::uid_set::UidSet;

use super::ReadError;
use super::changes::{mailbox_row, scan};
use crate::layout::hot::{HotBlock, HotHeader};
use crate::layout::latest_changes::LatestChanges;
use crate::layout::{block, key};
use crate::rows::ReadRows;

/// A condition on flags for which each mailbox has a count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CountedFlag {
    /// With `\Deleted`.
    Deleted,
    /// Without `\Seen`.
    Unseen,
}

impl CountedFlag {
    /// Returns how many messages of the mailbox meet the condition.
    #[must_use]
    pub fn count(self, mailbox: &Mailbox) -> u32 {
        match self {
            Self::Deleted => mailbox.deleted,
            Self::Unseen => mailbox.unseen,
        }
    }

    fn holds(self, flags: FlagBits) -> bool {
        match self {
            Self::Deleted => flags.has(SystemFlag::Deleted),
            Self::Unseen => !flags.has(SystemFlag::Seen),
        }
    }
}

/// Returns the existing messages among `uids` that meet the condition, ascending by UID. Those have usually just arrived or been
/// marked, so it reads the last changed blocks first, and scans only if they lack some.
pub fn counted_states(
    rows: &dyn ReadRows,
    id: MailboxId,
    flag: CountedFlag,
    uids: &UidSet,
) -> Result<Vec<MessageState>, ReadError> {
    let Some(row) = mailbox_row(rows, &MailboxRef::Id(id))? else {
        return Ok(Vec::new());
    };
    let count = flag.count(&row.mailbox) as usize;
    let is_match = |state: &MessageState| flag.holds(state.flags);
    let mut states = Vec::new();
    for block in row.changed_blocks.into_iter().flat_map(LatestChanges::newest_first) {
        if states.len() < count
            && let Some(value) = rows.get(&key::hot(id, block))?
        {
            states.extend(HotBlock::decode(block, &value)?.states.into_iter().filter(is_match));
        }
    }
    states.sort_unstable_by_key(|state| state.uid);
    if states.len() < count {
        states.clear();
        for (first, last) in block::runs(uids) {
            scan(rows, &key::hot_blocks(id, first, last), &mut |key, value| {
                if HotBlock::has_flags(value, |flags| flag.holds(flags))? {
                    states.extend(
                        HotBlock::decode(key::block_in(key)?, value)?.states.into_iter().filter(is_match),
                    );
                }
                Ok(states.len() < count)
            })?;
        }
    }
    states.retain(|state| uids.contains(state.uid));
    Ok(states)
}

/// Returns the existing messages among `uids` that have changed after `since`, ascending by UID. Reads only the changed
/// blocks if the mailbox still lists them, and otherwise the header of each block.
pub fn changed_states(
    rows: &dyn ReadRows,
    id: MailboxId,
    since: ModSeq,
    uids: &UidSet,
) -> Result<Vec<MessageState>, ReadError> {
    let Some(row) = mailbox_row(rows, &MailboxRef::Id(id))? else {
        return Ok(Vec::new());
    };
    let is_match = |state: &MessageState| state.modseq > since && uids.contains(state.uid);
    let mut states = Vec::new();
    if since >= row.mailbox.expunge_floor
        && let Some(blocks) = row.changed_blocks.and_then(|blocks| blocks.after(since))
    {
        for block in blocks {
            let value = rows.get(&key::hot(id, block))?.ok_or(DecodeError::Missing("changed block"))?;
            states.extend(HotBlock::decode(block, &value)?.states.into_iter().filter(is_match));
        }
        return Ok(states);
    }
    for (first, last) in block::runs(uids) {
        scan(rows, &key::hot_blocks(id, first, last), &mut |key, value| {
            if HotHeader::peek(value)?.highest > since {
                states.extend(
                    HotBlock::decode(key::block_in(key)?, value)?.states.into_iter().filter(is_match),
                );
            }
            Ok(true)
        })?;
    }
    Ok(states)
}
