//! Rows of the group header, and the row that tracks the progress of a subject's copy.

use bytes::Bytes;

use super::row::{self, read, write};
use mailstore::codec::proto;
use mailstore::error::DecodeError;
use mailstore::ids::GroupId;
use mailstore::slots::{InstallProgress, MoveId, SlotState};

pub(crate) fn encode_state(state: &SlotState) -> Bytes {
    use proto::slot_row::State;
    let (move_id, state) = match *state {
        SlotState::Owned { ended, from } => {
            let from = from.map(|from| from.0);
            (ended, State::Owned(proto::SlotOwned { from }))
        }
        SlotState::Arriving { move_id, from } => (move_id, State::ArrivingFrom(from.0)),
        SlotState::Frozen { move_id, to } => (move_id, State::FrozenFor(to.0)),
        SlotState::Released { move_id, epoch, to } => {
            let to = to.map(|to| to.0);
            (move_id, State::Released(proto::SlotReleased { epoch, to }))
        }
    };
    write(&proto::SlotRow { moving: move_id.0, state: Some(state) })
}

pub(crate) fn decode_state(bytes: &Bytes) -> Result<SlotState, DecodeError> {
    use proto::slot_row::State;
    let row: proto::SlotRow = read(bytes)?;
    let move_id = MoveId(row.moving);
    Ok(match row.state.ok_or(DecodeError::Unknown("slot state"))? {
        State::Owned(owned) => SlotState::Owned { ended: move_id, from: owned.from.map(GroupId) },
        State::ArrivingFrom(from) => SlotState::Arriving { move_id, from: GroupId(from) },
        State::FrozenFor(to) => SlotState::Frozen { move_id, to: GroupId(to) },
        State::Released(released) => {
            SlotState::Released { move_id, epoch: released.epoch, to: released.to.map(GroupId) }
        }
    })
}

pub(crate) fn encode_arrival(arrival: &InstallProgress) -> Bytes {
    row::encode::<proto::ArrivalRow>(arrival)
}

pub(crate) fn decode_arrival(bytes: &Bytes) -> Result<InstallProgress, DecodeError> {
    row::decode::<proto::ArrivalRow, _>(bytes)
}

pub(crate) fn encode_index(index: u64) -> Bytes {
    write(&proto::HeaderRow { index })
}

pub(crate) fn decode_index(bytes: &Bytes) -> Result<u64, DecodeError> {
    Ok(read::<proto::HeaderRow>(bytes)?.index)
}
