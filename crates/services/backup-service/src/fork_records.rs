//! Keeps the backup's record of the open forks current, so that a restore can merge them if this cluster is lost first.

use std::time::Duration;

use backup::Repository;
use mailstore::{GroupId, StoreError, Takeover};
use topology::{BackupState, Command};

use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::node_backups::NodeBackups;
use crate::restore::catch_up::position;

/// How long a group's first save waits for the comparison.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(20);

impl NodeBackups {
    /// Keeps the histories that the cluster has merged or given up from returning in a later recovery or restore. Returns whether that is
    /// done; an open history or an unread destination delays it.
    pub(crate) async fn settle_histories(&self) -> Result<bool, StoreError> {
        let Ok(agent) = self.agent() else { return Ok(false) };
        if !self.is_writer() {
            return Ok(false);
        }
        agent.close_discarded_forks().await.map_err(store_error)?;
        let (settled, is_open) = agent.state(|state| (state.settled, !state.forks.is_empty()));
        if is_open || settled == Takeover::default() {
            return Ok(!is_open);
        }
        let repository = agent.writable_repository().await.map_err(store_error)?;
        repository.record_settled(settled).await.map_err(store_error)?;
        // A new group would hide its namesake's history from the comparison.
        if agent.uncompared_marker().is_some() {
            return Ok(false);
        }
        let last = repository.groups().await.map_err(store_error)?.pop();
        let next = || agent.replicas.topology_cache().get()?.next_group();
        while let Some(group) = next().filter(|next| Some(*next) <= last) {
            tracing::info!(
                group = group.0,
                "creating a group that only an abandoned history had, to supersede its backup"
            );
            let on = agent.replicas.placement().this;
            self.submit_to_topology(Command::CreateGroup { group, on }).await?;
        }
        Ok(true)
    }
}

impl BackupAgent {
    /// Records a group's forks. Call it before the group's first run in a new history, which a restore takes for its newest state.
    pub(crate) async fn record_forks(&self, repository: &Repository, group: GroupId) -> backup::Result<()> {
        let history = self.replicas.takeover();
        if history == Takeover::default() || !self.state(|state| state.job.is_enabled()) {
            return Ok(());
        }
        self.await_comparison(COMPARISON_WAIT_MAX, |other| other == group).await?;
        for (takeover, forks) in self.state(|state| state.forks.clone()) {
            if let Some(&fork) = forks.get(&group) {
                repository.record_fork(takeover, group, position(fork)).await?;
            }
        }
        repository.begin_recording_forks(history).await
    }

    /// Closes the records of the takeovers that the cluster has settled.
    async fn close_discarded_forks(&self) -> backup::Result<()> {
        let repository = self.writable_repository().await?;
        for takeover in repository.recorded_forks().await?.open.into_keys() {
            if self.state(|state| takeover <= state.settled && !state.forks.contains_key(&takeover)) {
                tracing::info!(
                    takeover = takeover.0,
                    "recording in the backup that an abandoned history is no longer needed"
                );
                repository.close_forks(takeover).await?;
            }
        }
        Ok(())
    }

    /// Waits until the nodes have compared the selected groups with the backup.
    pub(crate) async fn await_comparison(
        &self,
        wait_max: Duration,
        is_selected: impl Fn(GroupId) -> bool + Send + Sync,
    ) -> Result<(), StoreError> {
        let is_compared = |state: &BackupState| {
            state.forks.values().flatten().all(|(group, fork)| fork.point().is_some() || !is_selected(*group))
        };
        let mut known = self.replicas.topology_cache().follow();
        let compared = known.wait_for(|known| known.as_ref().is_some_and(|known| is_compared(&known.backup)));
        let waited = tokio::time::timeout(wait_max, compared).await.map(drop);
        waited.map_err(|_| {
            StoreError::unavailable(
                "a storage node has yet to compare its log with the backup; see `facteur doctor`",
            )
        })
    }
}
