//! Messages that are due for auto-expunge.

use std::ops::RangeInclusive;

use super::ReadError;
use super::account::counters;
use super::changes::scan;
use super::outgoing::outgoing_after;
use super::undelete::deleted_mailbox_rows;
use crate::layout::fixed::FixedBlock;
use crate::layout::key;
use crate::layout::row::MailboxRow;
use crate::rows::ReadRows;
use mailstore::ids::MailboxId;
use mailstore::mailbox::SpecialUse;
use mailstore::message::MessageRecord;
use mailstore::outgoing::Outgoing;
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

/// Returns the mailboxes that have messages older than the cutoff for their special use, taking the latest cutoff if
/// several apply. Reads one row if the account has none of these uses, and otherwise the rows of all mailboxes.
pub fn expired_mailboxes(
    rows: &dyn ReadRows,
    times: &[(SpecialUse, Timestamp)],
) -> Result<Vec<(MailboxId, Timestamp)>, ReadError> {
    let time_for = |uses: SpecialUse| {
        let matching = times.iter().filter(|(special_use, _)| uses.contains(*special_use));
        matching.map(|(_, time)| *time).max()
    };
    let mut found = Vec::new();
    if counters(rows)?.is_none_or(|counters| time_for(counters.special_uses).is_none()) {
        return Ok(found);
    }
    scan(rows, &key::mailboxes(), &mut |_, value| {
        let mailbox = MailboxRow::decode(value)?.mailbox;
        // Imported messages may predate the mailbox; they get the full retention period too.
        let is_match = |time: &Timestamp| !mailbox.is_virtual && mailbox.created < *time;
        let time = time_for(mailbox.special_use).filter(is_match);
        found.extend(time.map(|time| (mailbox.id, time)));
        Ok(true)
    })?;
    let mut expired = Vec::new();
    for (mailbox, time) in found {
        if !saved_before(rows, mailbox, time, 1)?.is_empty() {
            expired.push((mailbox, time));
        }
    }
    Ok(expired)
}

/// Returns whether [`UndeleteCommand::Redate`](mailstore::undelete::UndeleteCommand::Redate) would replace a date. Retries do not count.
pub fn has_misdated_mail(rows: &dyn ReadRows, wrong: &RangeInclusive<Timestamp>) -> Result<bool, ReadError> {
    Ok(!misdated_blocks(rows, wrong)?.is_empty()
        || counters(rows)?.and_then(|counters| counters.removed_at).is_some_and(|time| wrong.contains(&time))
        || misdated_outgoing(rows, wrong)?.iter().any(|queued| wrong.contains(&queued.created))
        || deleted_mailbox_rows(rows)?.iter().any(|row| wrong.contains(&row.deleted)))
}

/// Returns the outgoing mail that was queued or is due at one of these times.
pub fn misdated_outgoing(
    rows: &dyn ReadRows,
    wrong: &RangeInclusive<Timestamp>,
) -> Result<Vec<Outgoing>, ReadError> {
    let mut queue = outgoing_after(rows, None, usize::MAX)?;
    queue.retain(|queued| {
        wrong.contains(&queued.created)
            || (wrong.contains(&queued.due) && queued.mail.hold_until() != Some(queued.due))
    });
    Ok(queue)
}

/// Returns the blocks of deleted mail, Trash and Junk that have a message with one of these save dates.
pub(crate) fn misdated_blocks(
    rows: &dyn ReadRows,
    wrong: &RangeInclusive<Timestamp>,
) -> Result<Vec<(MailboxId, u32)>, ReadError> {
    let mut expiring = vec![MailboxId::DELETED];
    scan(rows, &key::mailboxes(), &mut |_, value| {
        let mailbox = MailboxRow::decode(value)?.mailbox;
        if mailbox.special_use.contains(SpecialUse::TRASH) || mailbox.special_use.contains(SpecialUse::JUNK) {
            expiring.push(mailbox.id);
        }
        Ok(true)
    })?;
    let mut found = Vec::new();
    for mailbox in expiring {
        scan(rows, &key::fixed_blocks(mailbox, 0, u32::MAX), &mut |key, value| {
            let block = key::block_in(key)?;
            if FixedBlock::decode(block, value)?.records.iter().any(|record| wrong.contains(&record.saved)) {
                found.push((mailbox, block));
            }
            Ok(true)
        })?;
    }
    Ok(found)
}

/// Returns at most `count_max` leading messages of a mailbox that were saved before `time`. Save dates normally ascend
/// with UIDs; where an import breaks that order, a message waits for those before it.
pub(crate) fn saved_before(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    time: Timestamp,
    count_max: u64,
) -> Result<UidSet, ReadError> {
    let mut count = 0;
    first_messages(rows, mailbox, &mut |record| {
        count += 1;
        record.saved < time && count <= count_max
    })
}

/// Returns the leading messages of a mailbox, up to the first that does not match.
pub(crate) fn first_messages(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    is_match: &mut dyn FnMut(&MessageRecord) -> bool,
) -> Result<UidSet, ReadError> {
    let mut uids = UidSet::new();
    scan(rows, &key::fixed_blocks(mailbox, 0, u32::MAX), &mut |key, value| {
        for record in FixedBlock::decode(key::block_in(key)?, value)?.records {
            if !is_match(&record) {
                return Ok(false);
            }
            uids.insert(record.uid);
        }
        Ok(true)
    })?;
    Ok(uids)
}
