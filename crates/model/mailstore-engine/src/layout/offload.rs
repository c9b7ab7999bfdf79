//! Rows of the packs of offloaded bodies.

use bytes::Bytes;

use super::row::{self, read, write};
use mailstore::codec::{Wire, proto};
use mailstore::error::DecodeError;
use mailstore::offload::{Pack, PackCounters, PackId, PackState};
use mailstore::time::Timestamp;

pub(crate) fn encode(state: &PackState, since: Timestamp, is_damaged: bool) -> Bytes {
    write(&proto::PackRow {
        since: since.0,
        contents: match state {
            PackState::Live(contents) => Some(contents.to_wire()),
            PackState::Pending | PackState::Retired => None,
        },
        is_retired: *state == PackState::Retired,
        is_damaged,
    })
}

pub(crate) fn decode(id: PackId, bytes: &Bytes) -> Result<Pack, DecodeError> {
    let row: proto::PackRow = read(bytes)?;
    let state = match (Option::from_wire(row.contents)?, row.is_retired) {
        (None, false) => PackState::Pending,
        (Some(contents), false) => PackState::Live(contents),
        (None, true) => PackState::Retired,
        (Some(_), true) => return Err(DecodeError::Invalid("pack state")),
    };
    let since = Timestamp(row.since);
    Ok(Pack { id, state, since, is_damaged: row.is_damaged })
}

pub(crate) fn encode_counters(counters: PackCounters) -> Bytes {
    row::encode::<proto::PackCountersRow>(&counters)
}

pub(crate) fn decode_counters(bytes: &Bytes) -> Result<PackCounters, DecodeError> {
    row::decode::<proto::PackCountersRow, _>(bytes)
}
