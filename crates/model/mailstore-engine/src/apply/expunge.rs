//! EXPUNGE and the expunge log.

use super::workspace::Workspace;
use super::{Abort, virtual_mailbox};
use crate::layout::expunge_log::{self, Expiry};
use crate::layout::fixed::{EXPUNGED_CHUNK, Removed, encode_removed};
use crate::layout::key;
use crate::read::{self, CountedFlag};
use mailstore::command::Expire;
use mailstore::error::TableError;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::limits::{
    EXPIRED_MESSAGES_MAX, EXPUNGE_LOG_RANGES_MAX, EXPUNGE_LOG_ROWS_MAX, EXPUNGED_RECORDS_MAX,
};
use mailstore::reply::{Expunged, Reply};
use mailstore::uid_set::UidSet;

/// Removes messages with `\Deleted`, optionally restricted to `uids` (RFC 9051 §6.4.3, §6.4.9).
pub(super) fn expunge(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: Option<&UidSet>,
) -> Result<Reply, Abort> {
    let gone = marked(work, id, uids)?;
    expunge_uids(work, id, gone)
}

/// Returns the messages with `\Deleted`, optionally restricted to `uids`.
pub(super) fn marked(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: Option<&UidSet>,
) -> Result<UidSet, Abort> {
    let mailbox = &work.mailbox(id)?.mailbox;
    let mut marked = UidSet::new();
    let all = UidSet::range(Uid::MIN, Uid::MAX);
    if mailbox.is_saved_search() {
        let deleted = virtual_mailbox::deleted(work, id)?;
        marked = deleted.intersection(uids.unwrap_or(&all));
    } else if mailbox.deleted > 0 {
        let deleted = read::counted_states(work.stored(), id, CountedFlag::Deleted, uids.unwrap_or(&all))?;
        marked = deleted.iter().map(|state| state.uid).collect();
    }
    Ok(marked)
}

/// Removes the oldest messages saved before a time, in a batch small enough not to stall other commands.
pub(super) fn expire(work: &mut Workspace<'_>, expire: &Expire) -> Result<Reply, Abort> {
    let id = expire.mailbox;
    virtual_mailbox::check_real(work, id)?;
    let gone = read::saved_before(work.stored(), id, expire.saved_before, EXPIRED_MESSAGES_MAX)?;
    expunge_uids(work, id, gone)
}

/// Removes a possibly empty set of existing messages from the account.
pub(super) fn expunge_uids(work: &mut Workspace<'_>, id: MailboxId, gone: UidSet) -> Result<Reply, Abort> {
    let modseq = if gone.is_empty() {
        work.mailbox(id)?.mailbox.highest_modseq
    } else {
        remove_messages(work, id, &gone)?
    };
    Ok(Reply::Expunged(Expunged { uids: gone, modseq }))
}

/// Removes a non-empty set of existing messages from the account.
pub(super) fn remove_messages(
    work: &mut Workspace<'_>,
    id: MailboxId,
    gone: &UidSet,
) -> Result<ModSeq, Abort> {
    let size_before = work.mailbox(id)?.mailbox.size_bytes;
    let modseq = work.next_modseq()?;
    virtual_mailbox::remove(work, id, gone, modseq)?;
    // Deleted messages do not count towards the quota.
    if id != MailboxId::DELETED {
        let freed = size_before - work.mailbox(id)?.mailbox.size_bytes;
        work.discharge(gone.len(), freed)?;
    }
    Ok(modseq)
}

impl Workspace<'_> {
    /// Appends removed messages, ascending by UID, to the mailbox's expunge log, and retains their records for sessions
    /// that have not been notified yet.
    pub(super) fn log_removed(
        &mut self,
        id: MailboxId,
        removed: &[Removed],
        modseq: ModSeq,
    ) -> Result<(), Abort> {
        let uids: UidSet = removed.iter().map(|message| message.record.uid).collect();
        let ranges = u32::try_from(uids.ranges().len()).unwrap_or(u32::MAX);
        self.put(key::expunge_log(id, modseq), expunge_log::encode(&uids));
        let row = self.mailbox_mut(id)?;
        row.log_rows = row.log_rows.saturating_add(1);
        row.log_ranges = row.log_ranges.saturating_add(ranges);
        if is_full(row.log_rows, row.log_ranges) {
            self.trim_log(id, modseq)?;
        }
        if !self.mailbox(id)?.mailbox.is_virtual && !self.is_discarding {
            // Not for a virtual mailbox: once the source messages are expunged, their content may be gone too.
            self.keep_records(id, removed, modseq);
        }
        Ok(())
    }

    /// Drops the oldest rows of the expunge log and raises its floor. A client that syncs from before the floor can no
    /// longer get the exact set.
    fn trim_log(&mut self, id: MailboxId, newest: ModSeq) -> Result<(), Abort> {
        let row = self.mailbox(id)?;
        let mut rows = row.log_rows;
        let mut ranges = row.log_ranges;
        let mut floor = None;
        let mut failed: Result<(), TableError> = Ok(());
        let log = key::expunge_log_after(id, ModSeq::ZERO);
        self.stored().scan(&log.start, &log.end, &mut |key, value| {
            match key::expunge_log_modseq_in(key).and_then(|modseq| Ok((modseq, expunge_log::count(value)?)))
            {
                Ok((modseq, count)) => {
                    rows = rows.saturating_sub(1);
                    ranges = ranges.saturating_sub(count);
                    floor = Some(modseq);
                }
                Err(error) => failed = Err(error.into()),
            }
            failed.is_ok() && is_full(rows, ranges)
        })?;
        failed?;
        if is_full(rows, ranges) {
            // The new row alone exceeds the limit.
            self.delete(key::expunge_log(id, newest));
            rows = 0;
            ranges = 0;
            floor = Some(newest);
        }
        if let Some(floor) = floor {
            self.delete_range(key::expunge_log(id, ModSeq::ZERO)..key::expunge_log(id, ModSeq(floor.0 + 1)));
            let row = self.mailbox_mut(id)?;
            row.log_rows = rows;
            row.log_ranges = ranges;
            row.mailbox.expunge_floor = row.mailbox.expunge_floor.max(floor);
        }
        Ok(())
    }

    fn keep_records(&mut self, id: MailboxId, removed: &[Removed], modseq: ModSeq) {
        // Sessions are most likely to still read the newest mail.
        let bound = EXPUNGED_RECORDS_MAX as usize;
        let kept = removed.get(removed.len().saturating_sub(bound)..).unwrap_or_default();
        for chunk in kept.chunks(EXPUNGED_CHUNK) {
            if let Some(first) = chunk.first() {
                self.put(key::expunged(id, modseq, first.record.uid), encode_removed(chunk));
            }
        }
        let removed_at = self.counters.log_time;
        let records = u32::try_from(kept.len()).unwrap_or(u32::MAX);
        let expiry = Expiry { removed_at, records };
        self.put(key::expiry(modseq, id), expiry.encode());
        self.counters.expunged_records = self.counters.expunged_records.saturating_add(records);
        self.counters.expunged_oldest.get_or_insert(removed_at);
        self.expunged_now = true;
    }
}

fn is_full(rows: u32, ranges: u32) -> bool {
    rows > EXPUNGE_LOG_ROWS_MAX || ranges > EXPUNGE_LOG_RANGES_MAX
}
