//! Errors for accounts that have moved or are moving to another group.

use mailstore::slots::SlotState;
use mailstore::{Outage, Rejection, Slot, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

/// Returns whether a read failed because the account has been purged, has moved or is moving. A scan of a group skips
/// such accounts: the group that owns them lists them.
#[must_use]
pub fn is_not_here(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Rejected(_)
            | StoreError::WrongGroup { .. }
            | StoreError::Unavailable(Outage::AccountMoving)
    )
}

/// Converts a slot rejection from the group header to a port error.
pub fn refusal(header: &dyn ReadRows, slot: Slot, rejection: Rejection) -> Result<StoreError, TableError> {
    Ok(match rejection {
        Rejection::SlotMoving => Outage::AccountMoving.into(),
        Rejection::WrongGroup => match read::slot_state(header, slot)? {
            Some(SlotState::Released { epoch, to, .. }) => StoreError::WrongGroup { epoch, group: to },
            // The slot has moved back in the meantime.
            _ => StoreError::unavailable("the account has been moved"),
        },
        other => other.into(),
    })
}
