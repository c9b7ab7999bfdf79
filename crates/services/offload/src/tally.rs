//! The progress and the failures of a run.

use mailstore::StoreError;
use mailstore::ports::offload::OffloadProgress;
use parking_lot::Mutex;

use crate::error::OffloadError;

/// The progress of a run, which another future reports.
pub(crate) type Tally = Mutex<OffloadProgress>;

/// Reports a failure, unless another leader will do the work. Fails if no other account can succeed.
pub(crate) fn note(
    result: Result<(), OffloadError>,
    tally: &Tally,
    outcome: &mut Result<(), OffloadError>,
) -> Result<(), OffloadError> {
    match result {
        Err(error) if is_deposed(&error) => Ok(()),
        result => defer(result.inspect_err(|error| tally.lock().fail(error.to_string())), outcome),
    }
}

pub(crate) fn is_deposed(error: &OffloadError) -> bool {
    matches!(error, OffloadError::Store(StoreError::NotLeader { .. }))
}

/// Keeps a failure that concerns one account in `outcome`, and returns any other.
pub(crate) fn defer(
    result: Result<(), OffloadError>,
    outcome: &mut Result<(), OffloadError>,
) -> Result<(), OffloadError> {
    match result {
        Err(error) if error.is_local() => {
            *outcome = Err(error);
            Ok(())
        }
        result => result,
    }
}
