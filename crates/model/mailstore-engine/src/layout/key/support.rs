//! Keys of the history and of removals.

use super::{KeyRange, kind, of_kind};
use mailstore::script::TrackingKey;
use mailstore::support::Ring;

pub(crate) const HISTORY_RINGS: &[u8] = &[kind::HISTORY_RINGS];
pub(crate) const TALLIES: &[u8] = &[kind::TALLIES];

pub(crate) fn history_item(ring: Ring, number: u64) -> Vec<u8> {
    [&[kind::HISTORY_ITEM, ring as u8][..], &number.to_be_bytes()].concat()
}

pub(crate) fn all_history_items() -> KeyRange {
    of_kind(kind::HISTORY_ITEM)
}

pub(crate) fn all_history() -> KeyRange {
    HISTORY_RINGS.to_vec()..of_kind(kind::TALLIES).end
}

pub(crate) fn removal(id: &str) -> Vec<u8> {
    [&[kind::REMOVAL][..], &TrackingKey::of(&[id.as_bytes()]).0].concat()
}

pub(crate) fn all_removals() -> KeyRange {
    of_kind(kind::REMOVAL)
}

pub(crate) const SUBMISSION_LOG: &[u8] = &[kind::SUBMISSION_LOG];

pub(crate) fn submission(id: &[u8]) -> Vec<u8> {
    [&[kind::SUBMISSION], id].concat()
}

pub(crate) fn all_submissions() -> KeyRange {
    of_kind(kind::SUBMISSION)
}
