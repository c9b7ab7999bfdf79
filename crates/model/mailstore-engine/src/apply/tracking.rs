//! Sieve tracking records (`duplicate`, `vacation`).

use std::collections::BTreeMap;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::{key, raw_value, tracking as tracking_rows};
use mailstore::error::Rejection;
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;

/// Lets a tracking record expire now. Rejects the command if it has already.
pub(super) fn end(work: &mut Workspace<'_>, key: TrackingKey) -> Result<(), Abort> {
    let ended = TrackingRecord { key, until: Timestamp(0), was_known: true };
    record(work, &[ended])
}

/// Writes tracking records. Rejects the command if a record has appeared or expired since the script ran, because the
/// script might then decide differently.
pub(super) fn record(work: &mut Workspace<'_>, tracking_records: &[TrackingRecord]) -> Result<(), Abort> {
    // If a key occurs twice, the last record wins.
    let tracking_records: BTreeMap<TrackingKey, &TrackingRecord> =
        tracking_records.iter().map(|tracking| (tracking.key, tracking)).collect();
    for (key, tracking) in tracking_records {
        let row = work.stored().get(&key::tracking(key))?;
        let before = row.map(|row| tracking_rows::decode(&row)).transpose()?;
        let is_known = before.is_some_and(|until| until > work.counters.log_time);
        if is_known != tracking.was_known {
            return Err(Rejection::DecisionConflict.into());
        }
        match before {
            Some(until) => work.delete(key::tracking_expiry(until, key)),
            None => work.counters.tracking_records += 1,
        }
        work.put(key::tracking(key), tracking_rows::encode(tracking.until));
        work.put(key::tracking_expiry(tracking.until, key), raw_value::encode(&[]));
        let next = work.counters.tracking_next_expiry;
        work.counters.tracking_next_expiry = next.into_iter().chain([tracking.until]).min();
        work.tracked_now.insert(key, tracking.until);
    }
    Ok(())
}
