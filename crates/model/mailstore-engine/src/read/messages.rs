//! Records and states of messages.

use super::ReadError;
use super::changes::scan;
use crate::layout::fixed::{FixedBlock, Removed, decode_removed};
use crate::layout::hot::HotBlock;
use crate::layout::{block, key};
use crate::rows::ReadRows;
use mailstore::ids::{MailboxId, Uid};
use mailstore::message::{MessageRecord, MessageState};
use mailstore::uid_set::UidSet;

/// Returns at most `limit` records of the requested messages, ascending by UID. To continue, request the UIDs above the
/// last. Expunged messages whose records are still retained are included; other nonexistent UIDs are skipped.
pub fn messages(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
    limit: usize,
) -> Result<Vec<MessageRecord>, ReadError> {
    let mut records = present_messages(rows, mailbox, uids, limit)?;
    let present: UidSet = records.iter().map(|record| record.uid).collect();
    // If the limit truncated the result, ignore UIDs after the last record.
    let covered = match records.last() {
        Some(last) if records.len() == limit => uids.intersection(&UidSet::range(Uid::MIN, last.uid)),
        _ => uids.clone(),
    };
    let absent = covered.difference(&present);
    let removed = removed(rows, mailbox, &absent)?;
    if !removed.is_empty() {
        records.extend(removed.into_iter().map(|message| message.record));
        records.sort_unstable_by_key(|record| record.uid);
        records.truncate(limit);
    }
    Ok(records)
}

/// As [`messages`], without those that have been expunged.
pub fn present_messages(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
    limit: usize,
) -> Result<Vec<MessageRecord>, ReadError> {
    let mut records = Vec::new();
    for (first, last) in block::runs(uids) {
        scan(rows, &key::fixed_blocks(mailbox, first, last), &mut |key, value| {
            let found = FixedBlock::decode(key::block_in(key)?, value)?.records;
            records.extend(found.into_iter().filter(|record| uids.contains(record.uid)));
            Ok(records.len() < limit)
        })?;
        if records.len() >= limit {
            break;
        }
    }
    records.truncate(limit);
    Ok(records)
}

/// Calls `visit` with each of these messages, which must ascend by UID, and its record. Messages that have been
/// expunged but are still retained come last; other nonexistent messages are skipped.
pub fn with_records(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    messages: &[MessageState],
    visit: &mut dyn FnMut(&MessageState, MessageRecord),
) -> Result<(), ReadError> {
    let uids: UidSet = messages.iter().map(|message| message.uid).collect();
    let mut rest = messages.iter().peekable();
    let mut absent = UidSet::new();
    for (first, last) in block::runs(&uids) {
        scan(rows, &key::fixed_blocks(mailbox, first, last), &mut |key, value| {
            for record in FixedBlock::decode(key::block_in(key)?, value)?.records {
                while let Some(passed) = rest.next_if(|message| message.uid < record.uid) {
                    absent.insert(passed.uid);
                }
                if let Some(message) = rest.next_if(|message| message.uid == record.uid) {
                    visit(message, record);
                }
            }
            Ok(true)
        })?;
    }
    absent.extend(rest.map(|message| message.uid));
    for Removed { record, .. } in removed(rows, mailbox, &absent)? {
        let index = messages.binary_search_by_key(&record.uid, |message| message.uid);
        if let Some(message) = index.ok().and_then(|index| messages.get(index)) {
            visit(message, record);
        }
    }
    Ok(())
}

/// Returns the states of the requested messages, ascending by UID. Expunged messages that are still retained are
/// included with their last state.
pub fn states(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
) -> Result<Vec<MessageState>, ReadError> {
    let mut states = present_states(rows, mailbox, uids)?;
    let present: UidSet = states.iter().map(|state| state.uid).collect();
    let removed = removed(rows, mailbox, &uids.difference(&present))?;
    if !removed.is_empty() {
        states.extend(removed.into_iter().map(|message| message.state));
        states.sort_unstable_by_key(|state| state.uid);
    }
    Ok(states)
}

/// As [`states`], without those that have been expunged.
pub fn present_states(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
) -> Result<Vec<MessageState>, ReadError> {
    let mut states = Vec::new();
    for (first, last) in block::runs(uids) {
        scan(rows, &key::hot_blocks(mailbox, first, last), &mut |key, value| {
            let found = HotBlock::decode(key::block_in(key)?, value)?.states;
            states.extend(found.into_iter().filter(|state| uids.contains(state.uid)));
            Ok(true)
        })?;
    }
    Ok(states)
}

/// Returns those messages of a set that are expunged but still retained.
fn removed(rows: &dyn ReadRows, mailbox: MailboxId, uids: &UidSet) -> Result<Vec<Removed>, ReadError> {
    let mut removed = Vec::new();
    if uids.is_empty() {
        return Ok(removed);
    }
    scan(rows, &key::expunged_from(mailbox), &mut |_, value| {
        let found = decode_removed(value)?.into_iter();
        removed.extend(found.filter(|message| uids.contains(message.record.uid)));
        Ok(true)
    })?;
    Ok(removed)
}
