//! Finds out whether the backup has changes that a recovery or takeover has lost, and keeps the topology's [`BackupState`] current.
//!
//! [`BackupState`]: topology::BackupState

use std::collections::BTreeSet;
use std::time::Duration;

use backup::Position;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::log_tail::LogTail;
use mailstore::{GroupId, NodeId, StoreError, Takeover};
use replicas::Replicas;
use router::TopologyAccess;
use topology::{BackupStep, Command, FeatureLevel, Fork, ForkPoint, Forks, NodeState, Topology};

use crate::error::store_error;
use crate::node_backups::NodeBackups;
use crate::scheduler::CONCURRENT_GROUPS_MAX;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(2);

impl NodeBackups {
    /// Lets the backups change the topology. Only the first call has an effect.
    pub fn connect(&self, access: &TopologyAccess) {
        self.access.get_or_init(|| access.clone());
    }

    /// Returns whether the cluster can record its relation to the backup.
    pub(crate) fn can_record(&self) -> bool {
        self.access.get().is_some() && self.store.feature_level() >= FeatureLevel::REMEDIES
    }

    pub(crate) fn check_can_record(&self) -> Result<&TopologyAccess, StoreError> {
        let access = self.access.get().filter(|_| self.can_record());
        access.ok_or(StoreError::unavailable(
            "this command needs `facteur cluster finalize-upgrade`",
        ))
    }

    pub(crate) async fn record(&self, step: BackupStep) -> Result<(), StoreError> {
        let applied = self
            .check_can_record()?
            .submit_and_learn(&Command::Backup(step))
            .await?;
        applied.map_err(|rejection| StoreError::Internal(rejection.to_string()))
    }

    /// Records what this node finds out about the backup. Never returns.
    pub fn keep_state<'a>(&'a self, replicas: &'a Replicas) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            loop {
                if self.can_record()
                    && let Err(error) = self.update_state(replicas).await
                {
                    tracing::info!(%error, "failed to compare the cluster with its backup; will retry");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    async fn update_state(&self, replicas: &Replicas) -> Result<(), StoreError> {
        if let Some(step) = self.agent().ok().and_then(|agent| agent.unrecorded_yield()) {
            self.record(step).await?;
        }
        for step in self.compare_forks(replicas).await? {
            self.record(step).await?;
        }
        Ok(())
    }

    /// Compares this node's share of the forks with the backup, and returns the steps that record the result.
    pub fn compare_forks<'a>(
        &'a self,
        replicas: &'a Replicas,
    ) -> BoxFuture<'a, Result<Vec<BackupStep>, StoreError>> {
        Box::pin(async move {
            let mut steps = Vec::new();
            let Some(known) = replicas.topology_cache().get() else {
                return Ok(steps);
            };
            for (&takeover, forks) in &known.backup.forks {
                let groups = uncompared(forks, &known, replicas.placement().this);
                if groups.is_empty() {
                    continue;
                }
                let tails = &replicas
                    .log_tails()
                    .await
                    .map_err(|error| StoreError::Internal(error.to_string()))?;
                let compared = stream::iter(groups.clone())
                    .map(|group| self.compare(takeover, group, tails.get(&(takeover, group))));
                let compared: Vec<_> = compared
                    .buffer_unordered(CONCURRENT_GROUPS_MAX)
                    .boxed()
                    .try_collect()
                    .await?;
                let behind = Forks::from_iter(compared.into_iter().flatten());
                let complete = groups
                    .into_iter()
                    .filter(|group| !behind.contains_key(group))
                    .collect();
                steps.extend([
                    BackupStep::Advance(takeover, behind),
                    BackupStep::Close(takeover, complete),
                ]);
            }
            Ok(steps)
        })
    }

    async fn compare(
        &self,
        takeover: Takeover,
        group: GroupId,
        tail: Option<&LogTail>,
    ) -> Result<Option<(GroupId, Fork)>, StoreError> {
        let Ok(agent) = self.agent() else { return Ok(None) };
        let files = agent.repository().await.map_err(store_error)?.group(group);
        let Some(Position { term, index }) = files.fork(takeover, tail).await.map_err(store_error)? else {
            return Ok(None);
        };
        tracing::warn!(
            group = group.0,
            term,
            index,
            "the backup has changes that this cluster lacks; run `facteur backup catch-up`"
        );
        Ok(Some((group, Fork::Behind(ForkPoint { term, index }))))
    }
}

/// Returns the groups that a node has to compare: its own, and those of nodes that are gone.
fn uncompared(forks: &Forks, topology: &Topology, this: NodeId) -> BTreeSet<GroupId> {
    let is_gone = |node| {
        topology
            .nodes
            .get(node)
            .is_none_or(|node| node.state == NodeState::Lost)
    };
    let due = forks
        .iter()
        .filter(|(_, fork)| matches!(fork, Fork::Uncompared(node) if *node == this || is_gone(node)));
    due.map(|(group, _)| *group).collect()
}
