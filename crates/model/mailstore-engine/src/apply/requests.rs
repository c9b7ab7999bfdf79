//! Request deduplication for exactly-once semantics: the replies to recent requests (Raft dissertation §6.3).
//!
//! A reply is keyed by the request's creation minute, its session, and its sequence number modulo [`REQUESTS_MAX`].
//! Looking up, storing and bounding replies therefore touch one row each, and expired rows sort first.
//!
//! No clock is needed to decide whether a request is new: an applied request either has a record, or its minute is no
//! later than the latest pruned minute. Clocks only decide when to prune, and two must agree: the leader's at this
//! entry, and that of the newest request's sender. A single wrong clock thus prunes nothing recent and leaves nothing
//! behind once it is corrected.

use super::workspace::Workspace;
use crate::layout::key;
use crate::layout::row::{Counters, RequestRow};
use mailstore::codec::Outcome;
use mailstore::command::{Command, Entry, MessageCommand};
use mailstore::error::{Rejection, TableError};
use mailstore::ids::RequestId;
use mailstore::limits::{REQUEST_RETENTION, REQUESTS_MAX};
use mailstore::reply::{Reply, Stored};
use mailstore::time::Timestamp;

const MINUTE_MILLIS: u64 = 60_000;

pub(super) fn minute(time: Timestamp) -> u64 {
    time.0 / MINUTE_MILLIS
}

/// Returns the key of a request's recorded reply.
pub(crate) fn key_of(request: &RequestId) -> Vec<u8> {
    let slot = u8::try_from(request.sequence % u64::from(REQUESTS_MAX)).unwrap_or_default();
    key::request(minute(request.created), request.session, slot)
}

/// Returns the outcome of an already applied request, or a rejection if the request is too old to tell; `None` for a
/// new request.
pub(super) fn recorded(
    work: &mut Workspace<'_>,
    request: &RequestId,
    entry: &Entry,
) -> Result<Option<Outcome>, TableError> {
    let unknown = Ok(Some(Err(Rejection::OutcomeUnknown)));
    if let Some(row) = work.stored().get(&key_of(request))? {
        let row = RequestRow::decode(&row)?;
        if row.is_of(request) {
            return refreshed(work, row.outcome, entry.command.without_context()).map(Some);
        }
        if row.sequence >= request.sequence {
            return unknown;
        }
    }
    let forgotten = work.counters.requests_floor;
    if forgotten.is_some_and(|floor| minute(request.created) <= floor)
        || (!work.is_clock_doubted && request.created < entry.time.before(REQUEST_RETENTION))
    {
        return unknown;
    }
    Ok(None)
}

/// Adds the message states, which are not recorded, to the reply of a STORE.
fn refreshed(work: &Workspace<'_>, outcome: Outcome, command: &Command) -> Result<Outcome, TableError> {
    match (outcome, command) {
        (Ok(Reply::Stored(stored)), Command::Message(MessageCommand::Store { mailbox, uids, .. })) => {
            let states = work.select(*mailbox, uids)?;
            Ok(Ok(Reply::Stored(Stored { states, ..stored })))
        }
        (outcome, _) => Ok(outcome),
    }
}

/// Records the outcome of a request.
pub(super) fn record(work: &mut Workspace<'_>, request: &RequestId, outcome: &Outcome) {
    let outcome = match outcome {
        Ok(Reply::Stored(stored)) => Ok(Reply::Stored(Stored {
            modseq: stored.modseq,
            previous: mailstore::ModSeq::ZERO,
            changed: stored.changed.clone(),
            modified: stored.modified.clone(),
            missing: stored.missing.clone(),
            states: Vec::new(),
        })),
        other => other.clone(),
    };
    let row = RequestRow { sequence: request.sequence, created: request.created, outcome };
    work.put(key_of(request), row.encode());
    let minute = minute(request.created);
    work.request_now = Some(minute);
    let counters = &mut work.counters;
    counters.requests_oldest = counters.requests_oldest.into_iter().chain([minute]).min();
    counters.requests_newest = counters.requests_newest.max(Some(minute));
}

/// Returns the minute before which an entry with this time prunes replies; `None` if there is nothing to prune.
pub(super) fn horizon(counters: &Counters, time: Timestamp) -> Option<u64> {
    let now = minute(time).min(counters.requests_newest?);
    let horizon = now.saturating_sub(REQUEST_RETENTION.as_secs() / 60);
    (counters.requests_oldest? < horizon).then_some(horizon)
}
