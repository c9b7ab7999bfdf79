//! Incremental pruning of rows with limited retention. Each entry prunes a bounded number of rows, but more than it
//! adds, so that nothing accumulates and no single entry bears the whole cost.

use super::requests;
use super::workspace::Workspace;
use crate::layout::expunge_log::Expiry;
use crate::layout::key;
use mailstore::command::Entry;
use mailstore::error::{DecodeError, TableError};
use mailstore::limits::{CLOCK_ERROR_MAX, EXPUNGED_RECORDS_MAX, EXPUNGED_RETENTION, TRACKING_RECORDS_MAX};
use mailstore::policy::ClockTrust;
use mailstore::time::Timestamp;

/// Maximum number of rows of each kind that one entry prunes.
const PRUNED_MAX: usize = 32;

/// Advances the account's time to that of an entry. It falls only when a clock has been corrected.
pub(super) fn follow_clock(work: &mut Workspace<'_>, entry: &Entry) {
    let clock = entry.policy.as_ref().and_then(|policy| policy.clock);
    let time = &mut work.counters.log_time;
    if entry.time > *time || (clock.is_some() && entry.time.after(CLOCK_ERROR_MAX) < *time) {
        *time = entry.time;
    }
    work.has_remedies = clock.is_some();
    work.is_clock_doubted = clock == Some(ClockTrust::Doubted);
}

/// Returns the time by which rows expire.
pub(super) fn expiry_time(work: &Workspace<'_>) -> Timestamp {
    if work.is_clock_doubted { Timestamp(0) } else { work.counters.log_time }
}

pub(super) fn prune(work: &mut Workspace<'_>, time: Timestamp) -> Result<(), TableError> {
    if !work.is_clock_doubted {
        prune_requests(work, time)?;
    }
    if !work.keeps_expunged {
        prune_expunged(work)?;
    }
    prune_tracking_records(work)
}

fn prune_requests(work: &mut Workspace<'_>, time: Timestamp) -> Result<(), TableError> {
    let Some(horizon) = requests::horizon(&work.counters, time) else {
        return Ok(());
    };
    let mut expired = Vec::new();
    let mut oldest = None;
    let mut pruned = work.counters.requests_floor;
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_requests();
    work.stored().scan(&range.start, &range.end, &mut |key, _| {
        match key::request_minute_in(key) {
            Ok(minute) if minute < horizon && expired.len() < PRUNED_MAX => {
                pruned = pruned.max(Some(minute));
                expired.push(key.to_vec());
                return true;
            }
            Ok(minute) => oldest = Some(minute),
            Err(error) => failed = Err(error),
        }
        false
    })?;
    failed?;
    // This entry's own record is not in the stored rows yet.
    let added = work.request_now;
    work.counters.requests_oldest = oldest.into_iter().chain(added).min();
    work.counters.requests_floor = pruned;
    expired.into_iter().for_each(|key| work.delete(key));
    Ok(())
}

fn prune_expunged(work: &mut Workspace<'_>) -> Result<(), TableError> {
    let horizon = expiry_time(work).before(EXPUNGED_RETENTION);
    let expired = |time: Timestamp| time < horizon;
    let mut records = work.counters.expunged_records;
    let oldest = work.counters.expunged_oldest;
    if records <= EXPUNGED_RECORDS_MAX && !oldest.is_some_and(expired) {
        return Ok(());
    }
    let mut pruned = Vec::new();
    let mut next = None;
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_expiries();
    work.stored().scan(&range.start, &range.end, &mut |key, value| {
        match key::expiry_in(key).and_then(|name| Ok((name, Expiry::decode(value)?))) {
            Ok((name, expiry)) => {
                let over = records > EXPUNGED_RECORDS_MAX || expired(expiry.removed_at);
                if over && pruned.len() < PRUNED_MAX {
                    records = records.saturating_sub(expiry.records);
                    pruned.push(name);
                    return true;
                }
                next = Some(expiry.removed_at);
            }
            Err(error) => failed = Err(error),
        }
        false
    })?;
    failed?;
    let now = work.expunged_now.then_some(work.counters.log_time);
    work.counters.expunged_oldest = next.or(now);
    work.counters.expunged_records = records;
    for (modseq, mailbox) in pruned {
        work.delete(key::expiry(modseq, mailbox));
        work.delete_range(key::expunged_by(mailbox, modseq));
    }
    Ok(())
}

/// Prunes expired Sieve tracking records, but never those that this entry writes.
fn prune_tracking_records(work: &mut Workspace<'_>) -> Result<(), TableError> {
    let now = expiry_time(work);
    let mut count = work.counters.tracking_records;
    if count <= TRACKING_RECORDS_MAX && work.counters.tracking_next_expiry.is_none_or(|until| until > now) {
        return Ok(());
    }
    let most = PRUNED_MAX.max(work.tracked_now.len());
    let mut pruned = Vec::new();
    let mut next = None;
    let mut failed: Result<(), DecodeError> = Ok(());
    let range = key::all_tracking_expiries();
    work.stored().scan(&range.start, &range.end, &mut |key, _| {
        match key::tracking_expiry_in(key) {
            Ok((_, tracking)) if work.tracked_now.contains_key(&tracking) => return true,
            Ok((until, tracking)) => {
                let over = count > TRACKING_RECORDS_MAX || until <= now;
                if over && pruned.len() < most {
                    count = count.saturating_sub(1);
                    pruned.push((until, tracking));
                    return true;
                }
                next = Some(until);
            }
            Err(error) => failed = Err(error),
        }
        false
    })?;
    failed?;
    let remembered = work.tracked_now.values().copied();
    work.counters.tracking_next_expiry = next.into_iter().chain(remembered).min();
    work.counters.tracking_records = count;
    for (until, tracking) in pruned {
        work.delete(key::tracking(tracking));
        work.delete(key::tracking_expiry(until, tracking));
    }
    Ok(())
}
