//! Ends the calls that a replica can no longer complete.
//!
//! openraft answers a call only when it has applied or discarded the entry. A partitioned leader does neither, and nor
//! does a former leader that hears nothing from its successor, for example because it is shutting down.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Group;
use crate::machine::Machine;
use crate::{Error, Result};

/// Interval between the checks of a waiting call.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl<M: Machine> Group<M> {
    /// Awaits a call to openraft until this replica stops, or loses its leadership or its quorum.
    ///
    /// # Errors
    /// [`Error::OutcomeUnknown`]; the next leader can determine the outcome.
    pub(super) async fn while_leader<T>(&self, call: impl Future<Output = T>) -> Result<T> {
        // A newly elected leader has no acknowledgements yet.
        let contact_due = Instant::now() + self.options.election_timeout_max * 2;
        let mut call = pin!(call);
        let mut was_deposed = false;
        loop {
            tokio::select! {
                // openraft logs an error if a call is polled after it has stopped.
                biased;
                () = self.stop.cancelled() => break,
                outcome = timeout(CHECK_INTERVAL, &mut call) => {
                    if let Ok(outcome) = outcome {
                        return Ok(outcome);
                    }
                }
            }
            // The successor gets one interval to report the outcome.
            if was_deposed || (Instant::now() >= contact_due && !self.has_quorum_contact()) {
                break;
            }
            was_deposed = !self.leads();
        }
        tracing::debug!(group = self.id.0, was_deposed, "abandoning a call whose outcome is unknown");
        Err(Error::OutcomeUnknown)
    }
}
