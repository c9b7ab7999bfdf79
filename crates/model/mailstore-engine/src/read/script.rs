//! Sieve scripts.

use bytes::Bytes;

use super::ReadError;
use super::account::counters;
use super::changes::scan;
use crate::layout::{key, raw_value, script as script_rows, tracking as tracking_rows};
use crate::rows::ReadRows;
use mailstore::error::DecodeError;
use mailstore::script::{Script, ScriptList, ScriptName, TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;

/// Returns the scripts of an account, and which one is active.
pub fn scripts(rows: &dyn ReadRows) -> Result<ScriptList, ReadError> {
    let row = rows.get(key::SCRIPTS)?;
    let list = row.map(|row| script_rows::decode(&row)).transpose()?;
    Ok(list.unwrap_or_default())
}

/// Returns the content of a script; `None` if it does not exist.
pub fn script(rows: &dyn ReadRows, name: &ScriptName) -> Result<Option<Bytes>, ReadError> {
    let row = rows.get(&key::script(name))?;
    Ok(row.map(|row| raw_value::decode(&row)).transpose()?)
}

/// Returns the active script, if there is one.
pub fn active_script(rows: &dyn ReadRows) -> Result<Option<Script>, ReadError> {
    let Some(name) = scripts(rows)?.active else {
        return Ok(None);
    };
    let content = script(rows, &name)?.ok_or(DecodeError::Missing("script"))?;
    Ok(Some(Script { name, content }))
}

/// Returns whether an unexpired tracking record exists at `now`.
pub fn is_tracked(rows: &dyn ReadRows, tracking: TrackingKey, now: Timestamp) -> Result<bool, ReadError> {
    let Some(row) = rows.get(&key::tracking(tracking))? else {
        return Ok(false);
    };
    let until = tracking_rows::decode(&row)?;
    Ok(counters(rows)?.is_some_and(|counters| until > counters.log_time.max(now)))
}

/// Returns all tracking records, marked as new so that they can be written to an account that has none.
pub fn tracking_records(rows: &dyn ReadRows) -> Result<Vec<TrackingRecord>, ReadError> {
    let mut tracking_records = Vec::new();
    scan(rows, &key::all_tracking_expiries(), &mut |name, _| {
        let (until, key) = key::tracking_expiry_in(name)?;
        tracking_records.push(TrackingRecord { key, until, was_known: false });
        Ok(true)
    })?;
    Ok(tracking_records)
}
