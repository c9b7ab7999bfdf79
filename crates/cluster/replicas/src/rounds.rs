//! What the periodic jobs of a node share: which errors are failures, and the log of what waits.

use std::collections::BTreeMap;
use std::time::Duration;

use jobs::{Round, RoundError};
use mailstore::{GroupId, Outage, StoreError};
use parking_lot::Mutex;

/// Returns the cause if an error says only that a replica is still being filled, which can take hours.
pub(crate) fn awaited_replica(error: &StoreError) -> Option<&Outage> {
    match error {
        StoreError::Unavailable(
            cause @ (Outage::ReplicaBehind | Outage::NewVoterBehind | Outage::QuorumBehind),
        ) => Some(cause),
        _ => None,
    }
}

/// The outcome of a round that goes on after a group has failed. It keeps the first failure.
#[derive(Default)]
pub struct GroupFailures(Option<RoundError>);

impl GroupFailures {
    /// Notes the result of work on a local replica. It is no failure if the replica is catching up, has left or does not lead.
    pub fn note(&mut self, group: GroupId, result: Result<(), StoreError>) {
        let Err(error) = result else { return };
        if matches!(error, StoreError::NotLeader { .. }) || awaited_replica(&error).is_some() {
            tracing::debug!(group = group.0, %error, "a background job skips a group for now");
        } else {
            self.add(group, error);
        }
    }

    /// Adds a failure.
    pub fn add(&mut self, group: GroupId, cause: impl std::fmt::Display) {
        tracing::debug!(group = group.0, %cause, "a background job failed in a group");
        self.0.get_or_insert_with(|| RoundError::of(format_args!("group {}", group.0), cause));
    }

    /// Adds a failure of work that belongs to no group.
    pub fn add_other(&mut self, error: RoundError) {
        self.0.get_or_insert(error);
    }

    /// Returns the first failure.
    pub fn into_result(self) -> Result<(), RoundError> {
        self.0.map_or(Ok(()), Err)
    }

    /// Ends a round, after which the job pauses for `pause`.
    ///
    /// # Errors
    /// The first failure.
    pub fn into_round(self, pause: Duration) -> Round {
        self.into_result().map(|()| pause)
    }
}

/// Logs why the work on a group waits, once for each new reason.
pub(crate) struct WaitReasons {
    /// What waits, such as `split`.
    work: &'static str,
    reasons: Mutex<BTreeMap<GroupId, String>>,
}

impl WaitReasons {
    pub(crate) fn of(work: &'static str) -> Self {
        Self { work, reasons: Mutex::default() }
    }

    /// Records that the work on a group waits.
    pub(crate) fn set(&self, group: GroupId, reason: &str) {
        let mut reasons = self.reasons.lock();
        if reasons.get(&group).is_none_or(|known| known != reason) {
            tracing::info!(group = group.0, reason, "a {} waits", self.work);
            reasons.insert(group, reason.to_owned());
        }
    }

    /// Forgets the groups whose work has gone on, so that their next wait is logged.
    pub(crate) fn retain(&self, is_waiting: impl Fn(GroupId) -> bool) {
        self.reasons.lock().retain(|group, _| is_waiting(*group));
    }
}
