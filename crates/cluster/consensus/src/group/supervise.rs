//! A replica's background tasks, other than openraft's own.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use super::Group;
use crate::Error;
use crate::machine::Machine;

/// openraft ignores a request for a snapshot while it builds one, so that for a damaged snapshot is repeated at this interval.
const REWRITE_INTERVAL: Duration = Duration::from_secs(1);

impl<M: Machine> Group<M> {
    /// Enables elections once votes are no longer withheld, campaigns when the leader is dead, and triggers snapshots
    /// when they are due. Returns why the replica stopped, or `None` if the stop was requested.
    pub(crate) async fn supervise(self: Arc<Self>) -> Option<Error> {
        let cause = tokio::select! {
            biased;
            () = self.stop.cancelled() => None,
            error = self.machine.applier.failed() => Some(error),
            error = self.failed() => Some(error),
            () = self.resume_campaigning() => None,
            () = self.campaign_when_due() => None,
            () = self.take_snapshots() => None,
            () = self.replace_damaged_snapshots() => None,
        };
        // A requested stop also shows in the status, which may be observed first.
        if self.stop.is_cancelled() { None } else { cause }
    }

    /// Awaits a future until the replica is asked to stop.
    pub(crate) async fn unless_stopping(&self, waited: impl Future<Output = ()>) {
        // After a stop the result is irrelevant.
        let _ = self.stop.run_until_cancelled(waited).await;
    }

    async fn failed(&self) -> Error {
        // The channel closes when openraft exits, for any reason. So do the channels of metrics, but they would wake
        // this task for every entry.
        let mut votes = self.raft.watch_vote_progress();
        while votes.changed().await.is_ok() {}
        match self.stop_cause() {
            // This is how openraft reports a panic while applying. The caller ignores a stop that was requested.
            Error::Stopped => Error::Failed { detail: "Raft has stopped unexpectedly".to_owned() },
            cause => cause,
        }
    }

    async fn resume_campaigning(&self) {
        if let Some(until) = self.withheld_until {
            tokio::time::sleep_until(until + self.campaign_holdoff()).await;
            self.update_quiescence(|quiescence| quiescence.hold_back(false));
        }
        // Returning would end the supervisor.
        std::future::pending().await
    }

    async fn replace_damaged_snapshots(&self) {
        loop {
            self.machine.snapshots.damage_found().await;
            if self.trigger_snapshot().await.is_err() {
                // openraft has stopped; its status reports that.
                std::future::pending().await
            }
            tokio::time::sleep(REWRITE_INTERVAL).await;
        }
    }

    async fn take_snapshots(&self) {
        loop {
            self.machine.applier.snapshot_due().await;
            if self.trigger_snapshot().await.is_err() {
                // openraft has stopped; its status reports that.
                std::future::pending().await
            }
        }
    }
}
