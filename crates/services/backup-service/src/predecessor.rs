//! Keeps a new cluster from acting for the lost one whose backup it finds, until that is restored or known not to be wanted.

use std::sync::atomic::Ordering;

use backup::Destination;
use mailstore::{ClusterId, StoreError};
use topology::{BackupStep, PredecessorCluster, Topology};

use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::node_backups::NodeBackups;

const NO_OTHER_CLUSTER: &str = "the backup has no other cluster with accounts";

/// Returns the cluster that a new one with this ID may replace.
pub async fn find_predecessor(
    destination: &Destination,
    own: ClusterId,
) -> backup::Result<Option<ClusterId>> {
    match destination.open(own).await {
        // Only an empty destination is refused for that.
        Err(backup::Error::KeyRequired) => Ok(None),
        repository => repository?.last_other_cluster().await,
    }
}

impl NodeBackups {
    /// Records what the first account, or else the backup, says about the predecessor.
    pub(crate) async fn review_predecessor(&self) -> Result<(), StoreError> {
        let known = self.store.replication().known_topology();
        let Some(known) =
            known.filter(|known| known.backup.predecessor.is_some() && known.backup.restores.is_empty())
        else {
            return Ok(());
        };
        let Ok(agent) = self.agent() else {
            return self.forget_predecessor("there is no backup any more").await;
        };
        if !agent.options.has_identity_source && self.leads_an_account().await? {
            return self.forget_predecessor("it has its first account").await;
        }
        if let Some(PredecessorCluster::Found(awaited)) = known.backup.predecessor {
            return self.follow_destination(agent, &known, awaited).await;
        }
        // Until then, the destination may hang.
        if !self.is_writer() && !agent.awaits_key() {
            return Ok(());
        }
        match find_predecessor(&agent.options.destination, known.cluster).await.map_err(store_error)? {
            Some(cluster) => self.record(BackupStep::FindPredecessor(cluster)).await,
            None => self.forget_predecessor(NO_OTHER_CLUSTER).await,
        }
    }

    /// Looks for the predecessor again if the operator has chosen another destination. If the same one has turned empty, its share may
    /// merely be unmounted, so that changes nothing.
    async fn follow_destination(
        &self,
        agent: &BackupAgent,
        known: &Topology,
        awaited: ClusterId,
    ) -> Result<(), StoreError> {
        // The setting only changes with a restart.
        if agent.has_checked_predecessor.load(Ordering::Relaxed) {
            return Ok(());
        }
        let destination = &agent.options.destination;
        match destination.differs_from_examined().await.map_err(store_error)? {
            None => destination.mark_examined().await.map_err(store_error)?,
            Some(false) => {}
            Some(true) if self.is_writer() || agent.awaits_key() => {
                self.examine_new_destination(destination, known, awaited).await?
            }
            Some(true) => return Ok(()),
        }
        agent.has_checked_predecessor.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn examine_new_destination(
        &self,
        destination: &Destination,
        known: &Topology,
        awaited: ClusterId,
    ) -> Result<(), StoreError> {
        let found = find_predecessor(destination, known.cluster).await;
        let Some(found) = found.map_err(store_error)? else {
            return self.forget_predecessor(NO_OTHER_CLUSTER).await;
        };
        if found != awaited {
            self.record(BackupStep::ReplacePredecessor(found)).await?;
            tracing::info!(%awaited, %found, "the new backup destination has another cluster; waiting for its accounts instead");
        }
        destination.mark_examined().await.map_err(store_error)
    }

    pub(crate) async fn forget_predecessor(&self, reason: &'static str) -> Result<(), StoreError> {
        let known = self.store.replication().known_topology();
        if known.is_some_and(|known| known.backup.predecessor.is_some()) {
            self.record(BackupStep::ForgetPredecessor).await?;
            tracing::info!(reason, "this cluster no longer waits for the accounts of a lost one");
        }
        Ok(())
    }

    async fn leads_an_account(&self) -> Result<bool, StoreError> {
        let replication = self.store.replication();
        for group in replication.groups() {
            if replication.leads(group) && !replication.accounts(group, None, 1).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
