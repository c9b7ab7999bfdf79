//! Slot states in the group header, and the progress of subject copies.

use super::ReadError;
use super::changes::scan;
use crate::layout::{key, slots};
use crate::rows::ReadRows;
use mailstore::error::Rejection;
use mailstore::ids::Slot;
use mailstore::slots::{InstallProgress, SlotState};

/// Returns the state of a slot; `None` if no move has touched it.
pub fn slot_state(header: &dyn ReadRows, slot: Slot) -> Result<Option<SlotState>, ReadError> {
    let row = header.get(&key::slot(slot))?;
    Ok(row.map(|row| slots::decode_state(&row)).transpose()?)
}

/// Returns the states of all slots that a move has touched, ascending.
pub fn slot_states(header: &dyn ReadRows) -> Result<Vec<(Slot, SlotState)>, ReadError> {
    let mut states = Vec::new();
    scan(header, &key::all_slots(), &mut |key, row| {
        states.push((key::slot_in(key)?, slots::decode_state(row)?));
        Ok(true)
    })?;
    Ok(states)
}

/// Checks that this group serves reads for the slot. A source does so until it releases the slot, because no other
/// group accepts writes before then.
pub fn check_slot(header: &dyn ReadRows, slot: Slot) -> Result<Result<(), Rejection>, ReadError> {
    Ok(match slot_state(header, slot)? {
        None | Some(SlotState::Owned { .. } | SlotState::Frozen { .. }) => Ok(()),
        Some(SlotState::Arriving { .. }) => Err(Rejection::SlotMoving),
        Some(SlotState::Released { .. }) => Err(Rejection::WrongGroup),
    })
}

/// Returns the progress of the subject's copy; `None` if the subject did not come from another group.
pub fn arrival(rows: &dyn ReadRows) -> Result<Option<InstallProgress>, ReadError> {
    let row = rows.get(key::ARRIVAL)?;
    Ok(row.map(|row| slots::decode_arrival(&row)).transpose()?)
}

/// Returns whether the subject has any row other than that of [`arrival`].
pub fn exists(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    let mut found = false;
    scan(rows, &key::everything(), &mut |key, _| {
        found = key::is_copied(key);
        Ok(!found)
    })?;
    Ok(found)
}
