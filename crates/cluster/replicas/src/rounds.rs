//! What the periodic jobs of a node share: which errors are failures, and the log of what waits.

use std::collections::BTreeMap;
use std::time::Duration;

use jobs::{Round, RoundError};
use mailstore::{GroupId, Outage, StoreError};
use parking_lot::Mutex;

/// The causes of [`StoreError::Unavailable`] while a replica is being filled, which can take hours. They come from other nodes as
/// texts, also from released versions, and therefore never change.
pub(crate) const REPLICA_BEHIND: &str = "the replica is catching up";
pub(crate) const NEW_VOTER_BEHIND: &str = "the new voter has not caught up yet";
pub(crate) const QUORUM_BEHIND: &str = "no quorum of the voters has caught up yet";

/// Returns the cause if an error says only that a replica is still being filled.
pub(crate) fn awaited_replica(error: &StoreError) -> Option<&'static str> {
    let StoreError::Unavailable(Outage::Described(cause)) = error else {
        return None;
    };
    [REPLICA_BEHIND, NEW_VOTER_BEHIND, QUORUM_BEHIND]
        .into_iter()
        .find(|known| cause.starts_with(known))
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
        self.0
            .get_or_insert_with(|| RoundError::of(format_args!("group {}", group.0), cause));
    }

    /// Returns the first failure.
    ///
    /// # Errors
    /// If there is one.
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
        Self {
            work,
            reasons: Mutex::default(),
        }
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
