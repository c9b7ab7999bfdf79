//! Checks the topology changes that other processes submit, on the leader of group 0.

use std::time::Duration;

use cluster_state::{ClusterState, Counting, Refusal};
use mailstore::{ReachedLimit, StoreError};
use rpc::{ClusterAdmin, NodeReport};
use tokio::time::Instant;
use topology::{Admission, Command, CommandApplied, Rejection, Topology};

use super::{Replicas, Reporter, TOPOLOGY};

/// How long a check is repeated for voters that are catching up. Under load, one often lacks a body for a moment.
const CATCH_UP_TIME_MAX: Duration = Duration::from_millis(1500);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long reports serve for further slot moves, which come in dozens.
const REUSE_TIME_MAX: Duration = Duration::from_secs(2);

impl Replicas {
    /// Commits a command unless it is unsafe. Concurrent commands are checked one after another, each against the
    /// result of the last.
    ///
    /// # Errors
    /// [`StoreError::Limit`] with the refusal, and those of [`change_topology`](Self::change_topology).
    pub(super) async fn change_topology_if_safe(
        &self,
        command: &Command,
        force: bool,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        match command.properties().admission {
            Admission::Direct => self.change_topology(command).await,
            Admission::Revoking => {
                let reply = self.change_topology(command).await?;
                // The revocation holds either way, unless this site is lost first.
                self.standby_barrier(TOPOLOGY).await;
                Ok(reply)
            }
            Admission::Checked => self.change_topology_checked(command, force).await,
            Admission::Internal => Err(refused(&Refusal::Internal)),
        }
    }

    async fn change_topology_checked(
        &self,
        command: &Command,
        force: bool,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        let deadline = Instant::now() + CATCH_UP_TIME_MAX;
        loop {
            // Only the leader collects reports.
            let Some(topology) = self.read_topology().await? else {
                return Ok(Err(Rejection::NotFounded));
            };
            let reports = self.reports_for(command).await?;
            let check = |topology: &Topology, counting| {
                let state = ClusterState::new(topology.clone(), reports.clone());
                state.check_command(command, (!force).then_some(counting))
            };
            let may_pass_soon = check(&topology, Counting::UpToDate).is_err()
                && check(&topology, Counting::Reachable).is_ok();
            if !may_pass_soon || Instant::now() >= deadline {
                let is_safe = |topology: &Topology| {
                    check(topology, Counting::UpToDate).map_err(|refusal| refused(&refusal))
                };
                return self.change_topology_if(command, &is_safe).await;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn reports_for(&self, command: &Command) -> Result<Vec<NodeReport>, StoreError> {
        let recent = self.inner.recent_reports.lock().clone();
        if let (Command::BeginSlotMove { .. }, Some((at, reports))) = (command, recent)
            && at.elapsed() < REUSE_TIME_MAX
        {
            return Ok(reports);
        }
        let reports = Reporter::new(self.clone()).report().await?;
        *self.inner.recent_reports.lock() = Some((Instant::now(), reports.clone()));
        Ok(reports)
    }
}

fn refused(refusal: &Refusal) -> StoreError {
    tracing::info!(%refusal, "refused a topology change");
    ReachedLimit::UnsafeChange { cause: refusal.to_string().into() }.into()
}
