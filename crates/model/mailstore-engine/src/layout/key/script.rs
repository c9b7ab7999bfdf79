//! Keys of Sieve scripts, tracking records, IMAPSIEVE events and the outgoing queue.

use super::{KeyRange, kind, numbered, of_kind, with_text};
use mailstore::error::DecodeError;
use mailstore::imapsieve_event::ImapSieveEventNumber;
use mailstore::outgoing::{OutgoingNumber, Route};
use mailstore::script::{ScriptName, TrackingKey};
use mailstore::time::Timestamp;

/// The content of a script.
pub(crate) fn script(name: &ScriptName) -> Vec<u8> {
    with_text(kind::SCRIPT, name.as_str())
}

/// The expiry time of a tracking record.
pub(crate) fn tracking(tracking: TrackingKey) -> Vec<u8> {
    let mut key = Vec::with_capacity(17);
    key.push(kind::TRACKING);
    key.extend(tracking.0);
    key
}

/// The index of tracking records by expiry time, earliest first.
pub(crate) fn tracking_expiry(until: Timestamp, tracking: TrackingKey) -> Vec<u8> {
    let mut key = numbered(kind::TRACKING_EXPIRY, until.0);
    key.extend(tracking.0);
    key
}

pub(crate) fn all_tracking_expiries() -> KeyRange {
    of_kind(kind::TRACKING_EXPIRY)
}

/// Decodes such a key.
pub(crate) fn tracking_expiry_in(key: &[u8]) -> Result<(Timestamp, TrackingKey), DecodeError> {
    let until = key.get(1..9).and_then(|bytes| bytes.try_into().ok());
    let tracking = key.get(9..).and_then(|bytes| bytes.try_into().ok());
    until
        .map(u64::from_be_bytes)
        .zip(tracking)
        .map(|(until, tracking)| (Timestamp(until), TrackingKey(tracking)))
        .ok_or(DecodeError::Invalid("tracking record key"))
}

/// A pending IMAPSIEVE event.
pub(crate) fn imapsieve_event(number: ImapSieveEventNumber) -> Vec<u8> {
    numbered(kind::IMAPSIEVE_EVENT, number.0)
}

pub(crate) fn all_imapsieve_events() -> KeyRange {
    of_kind(kind::IMAPSIEVE_EVENT)
}

/// An entry of the outgoing queue.
pub(crate) fn outgoing(number: OutgoingNumber) -> Vec<u8> {
    numbered(kind::OUTGOING, number.0)
}

pub(crate) fn all_outgoing() -> KeyRange {
    of_kind(kind::OUTGOING)
}

/// The index of the outgoing queue by next attempt, earliest first.
pub(crate) fn outgoing_due(route: Route, due: Timestamp, number: OutgoingNumber) -> Vec<u8> {
    let mut key = numbered(due_kind(route), due.0);
    key.extend(number.0.to_be_bytes());
    key
}

pub(crate) fn all_outgoing_due(route: Route) -> KeyRange {
    of_kind(due_kind(route))
}

fn due_kind(route: Route) -> u8 {
    match route {
        Route::Smarthost => kind::OUTGOING_DUE,
        Route::Local => kind::OUTGOING_LOCAL_DUE,
    }
}

/// Decodes the entry's number from such a key.
pub(crate) fn outgoing_due_in(key: &[u8]) -> Result<OutgoingNumber, DecodeError> {
    key.get(9..)
        .and_then(|bytes| bytes.try_into().ok())
        .map(|bytes| OutgoingNumber(u64::from_be_bytes(bytes)))
        .ok_or(DecodeError::Invalid("outgoing queue key"))
}
