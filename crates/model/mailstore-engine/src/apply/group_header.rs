//! The group header, which records the slots that the group serves.
//!
//! Entries for accounts and address records check the header before changing anything. All replicas get the same result
//! even though each subject is replayed independently: a snapshot holds the header exactly as of its log position, even
//! if it holds other subjects in a later state, and the log is replayed in order from there. Whenever an entry is
//! applied, the header therefore reflects exactly the preceding entries. An entry whose subject is already ahead is
//! skipped without the check.

use super::{Applied, ApplyError};
use crate::layout::{key, slots as rows_of_slots};
use crate::rows::{ReadRows, Rows};
use mailstore::command::Command;
use mailstore::error::{Rejection, TableError};
use mailstore::event::Event;
use mailstore::ids::{GroupId, Slot};
use mailstore::slots::{MoveId, SlotCommand, SlotState, SlotStep};

/// Applies a command to the header.
pub(super) fn apply(rows: &mut dyn Rows, index: u64, command: &Command) -> Result<Applied, ApplyError> {
    let Command::Slots(command) = command else {
        return Ok(Applied::without_events(Err(Rejection::SlotStep)));
    };
    let stored = rows.get(key::HEADER)?;
    let stored = stored.map(|row| rows_of_slots::decode_index(&row)).transpose()?;
    if stored.is_some_and(|stored| index <= stored) {
        return Ok(Applied::without_events(Err(Rejection::OutcomeUnknown)));
    }
    let Some(changes) = changes(rows, command)? else {
        return Ok(Applied::without_events(Err(Rejection::SlotStep)));
    };
    let mut events = Vec::new();
    for (slot, state) in changes {
        rows.put(key::slot(slot), rows_of_slots::encode_state(&state));
        match state {
            SlotState::Released { .. } => events.push(Event::SlotReleased { slot }),
            SlotState::Owned { .. } => events.push(Event::SlotOwned { slot }),
            SlotState::Arriving { .. } | SlotState::Frozen { .. } => {}
        }
    }
    rows.put(key::HEADER.to_vec(), rows_of_slots::encode_index(index));
    let reply = Ok(mailstore::Reply::Done);
    Ok(Applied { reply, events })
}

/// Returns the slot states that the step changes; `None` if the step is invalid for any slot.
fn changes(rows: &dyn ReadRows, command: &SlotCommand) -> Result<Option<Vec<(Slot, SlotState)>>, TableError> {
    let mut changes = Vec::new();
    for slot in command.slots.iter() {
        let before = crate::read::slot_state(rows, slot)?;
        match after(before, command.move_id, command.step) {
            None => return Ok(None),
            Some(state) if Some(state) == before => {}
            Some(state) => changes.push((slot, state)),
        }
    }
    Ok(Some(changes))
}

/// Returns the state of a slot after a step; `None` if the step is invalid. For a slot that no move has touched, source
/// steps assume that the group owns it and target steps assume that it does not. Only the topology group, which starts
/// moves, knows.
fn after(before: Option<SlotState>, move_id: MoveId, step: SlotStep) -> Option<SlotState> {
    use SlotState::{Arriving, Frozen, Owned, Released};
    let newest = match before {
        None => MoveId::default(),
        Some(Owned { ended, .. }) => ended,
        Some(Arriving { move_id, .. } | Frozen { move_id, .. } | Released { move_id, .. }) => move_id,
    };
    // Fence delayed steps of an earlier move.
    if newest > move_id {
        return None;
    }
    let is_new = newest < move_id;
    let repeated = newest == move_id;
    match (step, before) {
        (SlotStep::Accept { from }, None) => Some(Arriving { move_id, from }),
        (SlotStep::Accept { from }, Some(Released { .. })) if is_new => Some(Arriving { move_id, from }),
        (SlotStep::Accept { .. }, Some(Arriving { .. })) if repeated => before,
        (SlotStep::Own, Some(Arriving { from, .. })) if repeated => {
            Some(Owned { ended: move_id, from: Some(from) })
        }
        (SlotStep::Own, Some(Owned { .. })) if repeated => before,
        (SlotStep::Refuse, None) => Some(aborted(move_id)),
        (SlotStep::Refuse, Some(Arriving { .. })) if repeated => Some(aborted(move_id)),
        // The slot never arrived, so keep the record of which group owns it.
        (SlotStep::Refuse, Some(Released { epoch, to, .. })) => Some(Released { move_id, epoch, to }),
        (SlotStep::Freeze { to }, None) => Some(Frozen { move_id, to }),
        (SlotStep::Freeze { to }, Some(Owned { .. })) if is_new => Some(Frozen { move_id, to }),
        (SlotStep::Freeze { .. }, Some(Frozen { .. })) if repeated => before,
        // Record the move even if the slot was never frozen, to fence a delayed freeze.
        (SlotStep::Thaw, None) => Some(kept(move_id, None)),
        (SlotStep::Thaw, Some(Owned { from, .. })) => Some(kept(move_id, from)),
        (SlotStep::Thaw, Some(Frozen { .. })) if repeated => Some(kept(move_id, None)),
        (SlotStep::Release { epoch, to }, Some(Frozen { .. })) if repeated => {
            Some(Released { move_id, epoch, to: Some(to) })
        }
        (SlotStep::Release { .. }, Some(Released { .. })) if repeated => before,
        _ => None,
    }
}

fn kept(ended: MoveId, from: Option<GroupId>) -> SlotState {
    SlotState::Owned { ended, from }
}

fn aborted(move_id: MoveId) -> SlotState {
    SlotState::Released { move_id, epoch: 0, to: None }
}

/// Rejects a write to a slot that the group does not accept writes for.
pub(super) fn check_change(header: &dyn ReadRows, slot: Slot) -> Result<Result<(), Rejection>, TableError> {
    Ok(match crate::read::slot_state(header, slot)? {
        None | Some(SlotState::Owned { .. }) => Ok(()),
        Some(SlotState::Arriving { .. } | SlotState::Frozen { .. }) => Err(Rejection::SlotMoving),
        Some(SlotState::Released { .. }) => Err(Rejection::WrongGroup),
    })
}
