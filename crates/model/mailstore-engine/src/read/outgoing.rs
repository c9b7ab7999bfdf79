//! The outgoing queue.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::ReadError;
use super::account::{counters, profile_and_counters};
use super::changes::scan;
use crate::layout::{key, outgoing as rows_of_mail};
use crate::rows::ReadRows;
use mailstore::BlobId;
use mailstore::error::DecodeError;
use mailstore::limits::SCHEDULED_MAX;
use mailstore::message::DeliveryContent;
use mailstore::outgoing::{Outgoing, OutgoingNumber, OutgoingQueue, Route};
use mailstore::time::Timestamp;

/// Returns whether the account has queued outgoing mail, due or not.
pub fn has_outgoing(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(outgoing_count(rows)? > 0)
}

/// Returns the length of the queue.
pub fn outgoing_count(rows: &dyn ReadRows) -> Result<u32, ReadError> {
    Ok(counters(rows)?.map_or(0, |counters| counters.outgoing))
}

/// Returns whether the mail for the smarthost is held, because the account is suspended or removed.
pub fn is_outgoing_held(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(profile_and_counters(rows)?.is_none_or(|(profile, _)| profile.holds_outgoing()))
}

/// Decodes an entry. Time on hold does not count towards its lifetime, which begins again at the release.
fn entry(rows: &dyn ReadRows, row: &Bytes) -> Result<Outgoing, ReadError> {
    let mut outgoing = rows_of_mail::decode(row)?;
    let released = counters(rows)?.and_then(|counters| counters.outgoing_released);
    if let (Route::Smarthost, Some(released)) = (outgoing.mail.route(), released) {
        outgoing.lifetime_start = outgoing.lifetime_start.max(released);
    }
    Ok(outgoing)
}

/// Returns the entry of a route whose next attempt is due first; `None` if there is none.
pub fn next_outgoing(rows: &dyn ReadRows, route: Route) -> Result<Option<Outgoing>, ReadError> {
    let mut next = None;
    scan(rows, &key::all_outgoing_due(route), &mut |key, _| {
        next = Some(key::outgoing_due_in(key)?);
        Ok(false)
    })?;
    let Some(number) = next else {
        return Ok(None);
    };
    let row = rows.get(&key::outgoing(number))?;
    let row = row.ok_or(DecodeError::Missing("outgoing queue entry"))?;
    entry(rows, &row).map(Some)
}

/// Returns a summary of the queue, with the next entry of a route; `None` if it has none.
pub fn outgoing_queue(rows: &dyn ReadRows, route: Route) -> Result<Option<OutgoingQueue>, ReadError> {
    let Some(next) = next_outgoing(rows, route)? else {
        return Ok(None);
    };
    // Entries are numbered in queueing order, so only a scheduled one can be followed by one that was due earlier.
    let mut oldest = next.mail.earliest(next.created);
    scan(rows, &key::all_outgoing(), &mut |_, value| {
        let queued = rows_of_mail::decode(value)?;
        oldest = oldest.min(queued.lifetime_start);
        Ok(queued.mail.hold_until().is_some())
    })?;
    Ok(Some(OutgoingQueue { next, oldest, waiting: outgoing_count(rows)? }))
}

/// Like [`outgoing_queue`] for the smarthost, as if the scheduled mail that has had no attempt were not there.
pub fn released_queue(rows: &dyn ReadRows) -> Result<Option<OutgoingQueue>, ReadError> {
    let mut numbers = Vec::new();
    scan(rows, &key::all_outgoing_due(Route::Smarthost), &mut |key, _| {
        numbers.push(key::outgoing_due_in(key)?);
        Ok(numbers.len() <= SCHEDULED_MAX as usize)
    })?;
    for number in numbers {
        let row = rows.get(&key::outgoing(number))?;
        let next = entry(rows, &row.ok_or(DecodeError::Missing("outgoing queue entry"))?)?;
        if !next.awaits_release() {
            let oldest = next.mail.earliest(next.created);
            let waiting = outgoing_count(rows)?;
            return Ok(Some(OutgoingQueue { next, waiting, oldest }));
        }
    }
    Ok(None)
}

/// The queued mail that a user has scheduled.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ScheduledMail {
    /// The total size.
    pub bytes: u64,
    /// The messages that have not begun to leave.
    pub waiting: u64,
    /// The recipients of the scheduled messages, who are not charged to the sending limit yet.
    pub recipients: u64,
}

/// Returns the totals of the queued mail that a user has scheduled.
pub fn scheduled_mail(rows: &dyn ReadRows) -> Result<ScheduledMail, ReadError> {
    let mut total = ScheduledMail::default();
    scan(rows, &key::all_outgoing(), &mut |_, value| {
        let Outgoing { mail, attempts, .. } = rows_of_mail::decode(value)?;
        if mail.hold_until().is_none() {
            return Ok(true);
        }
        total.bytes += match &mail.content {
            DeliveryContent::Stored(stored) => u64::from(stored.size),
            DeliveryContent::Inline(content) => content.len() as u64,
        };
        if attempts == 0 {
            total.waiting += 1;
            total.recipients += mail.recipients.len() as u64;
        }
        Ok(true)
    })?;
    Ok(total)
}

/// Returns the oldest `count` entries queued after `after`, or from the start if it is `None`.
pub fn outgoing_after(
    rows: &dyn ReadRows,
    after: Option<OutgoingNumber>,
    count: usize,
) -> Result<Vec<Outgoing>, ReadError> {
    let mut range = key::all_outgoing();
    if let Some(OutgoingNumber(after)) = after {
        range.start = key::outgoing(OutgoingNumber(after.saturating_add(1)));
    }
    let mut found = Vec::new();
    scan(rows, &range, &mut |_, value| {
        found.push(value.clone());
        Ok(found.len() < count)
    })?;
    found.iter().map(|row| entry(rows, row)).collect()
}

/// Returns the mail that was queued since a time and needs one of the missing blobs.
pub fn incomplete_outgoing(
    rows: &dyn ReadRows,
    since: Timestamp,
    missing: &BTreeSet<BlobId>,
) -> Result<Vec<Outgoing>, ReadError> {
    let mut queue = outgoing_after(rows, None, usize::MAX)?;
    queue.retain(|queued| queued.created >= since && queued.mail.blobs().any(|blob| missing.contains(&blob)));
    Ok(queue)
}
