//! Replaces the dates that a wrong clock has given to whatever expires in an account.

use std::ops::RangeInclusive;

use mailstore::account::AccountState;
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::reply::Reply;
use mailstore::time::Timestamp;

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, outgoing};
use crate::read;

pub(super) fn run(
    work: &mut Workspace<'_>,
    wrong: &RangeInclusive<Timestamp>,
    to: Timestamp,
) -> Result<Reply, Abort> {
    for (mailbox, block) in read::misdated_blocks(work.stored(), wrong)? {
        let records = work.fixed_mut(mailbox, block)?.records.iter_mut();
        records.filter(|record| wrong.contains(&record.saved)).for_each(|record| record.saved = to);
    }
    for mut row in read::deleted_mailbox_rows(work.stored())? {
        if wrong.contains(&row.deleted) {
            work.delete(row.key());
            row.deleted = to;
            work.put(row.key(), row.encode());
        }
    }
    for mut queued in read::misdated_outgoing(work.stored(), wrong)? {
        outgoing::remove(work, &queued);
        if wrong.contains(&queued.created) {
            queued.created = to;
        }
        // A second attempt beside one in progress could send a duplicate.
        let is_being_sent = queued.attempts > 0 && queued.last_result.is_none();
        queued.due = queued.due.min(if is_being_sent { to.after(CLOCK_ERROR_MAX) } else { to });
        queued.due = queued.mail.earliest(queued.due);
        outgoing::put(work, &queued);
        work.notify(WorkEvent::OutgoingAdded);
    }
    if let Some(removed_at) = work.counters.removed_at.filter(|time| wrong.contains(time)) {
        work.counters.removed_at = Some(to);
        // The period is never shortened: a restore may have set its end, which is then right.
        if let AccountState::Removed { purge_after } = &mut work.profile.state
            && *purge_after > removed_at
        {
            purge_after.0 = purge_after.0.saturating_add(to.0.saturating_sub(removed_at.0));
        }
    }
    Ok(Reply::Done)
}
