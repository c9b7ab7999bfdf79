//! The outgoing queue.

use super::ReadError;
use super::account::{counters, profile_and_counters};
use super::changes::scan;
use crate::layout::{key, outgoing as rows_of_mail};
use crate::rows::ReadRows;
use mailstore::account::AccountState;
use mailstore::border::AccountMarks;
use mailstore::error::DecodeError;
use mailstore::outgoing::{Outgoing, OutgoingNumber, OutgoingQueue, Route};

/// Returns whether the account has queued outgoing mail, due or not.
///
/// # Errors
/// If the tables cannot be read.
pub fn has_outgoing(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(outgoing_count(rows)? > 0)
}

/// Returns the length of the queue.
///
/// # Errors
/// If the tables cannot be read.
pub fn outgoing_count(rows: &dyn ReadRows) -> Result<u32, ReadError> {
    Ok(counters(rows)?.map_or(0, |counters| counters.outgoing))
}

/// Returns whether the mail for the smarthost is held, because the account is suspended or removed. A removed team address still
/// passes on what it has accepted.
///
/// # Errors
/// If the tables cannot be read.
pub fn is_outgoing_held(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(
        profile_and_counters(rows)?.is_none_or(|(profile, _)| match profile.state {
            AccountState::Active => false,
            AccountState::Removed { .. } if profile.marks.has(AccountMarks::TEAM) => {
                profile.suspended || profile.domain_policy.is_suspended
            }
            AccountState::Suspended | AccountState::Removed { .. } => true,
        }),
    )
}

/// Returns the entry of a route whose next attempt is due first; `None` if there is none.
///
/// # Errors
/// If the tables cannot be read.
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
    Ok(Some(rows_of_mail::decode(&row)?))
}

/// Returns a summary of the queue, with the next entry of a route; `None` if it has none.
///
/// # Errors
/// If the tables cannot be read.
pub fn outgoing_queue(rows: &dyn ReadRows, route: Route) -> Result<Option<OutgoingQueue>, ReadError> {
    let Some(next) = next_outgoing(rows, route)? else {
        return Ok(None);
    };
    // Entries are numbered in queueing order.
    let mut oldest = next.created;
    scan(rows, &key::all_outgoing(), &mut |_, value| {
        oldest = rows_of_mail::decode(value)?.created;
        Ok(false)
    })?;
    Ok(Some(OutgoingQueue {
        next,
        oldest,
        waiting: outgoing_count(rows)?,
    }))
}

/// Returns the oldest `count` entries queued after `after`, or from the start if it is `None`.
///
/// # Errors
/// If the tables cannot be read.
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
        found.push(rows_of_mail::decode(value)?);
        Ok(found.len() < count)
    })?;
    Ok(found)
}
