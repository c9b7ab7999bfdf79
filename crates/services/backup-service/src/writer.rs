//! Decides which of two copies of a cluster writes to their backup. The one that finds the other there *yields*: it stops using the backup
//! and the bucket, and serves on, until an operator claims them for it.

use std::sync::atomic::Ordering;

use backup::{Error, Repository, Writer};
use mailstore::StoreError;
use mailstore::time::Timestamp;
use replicas::Contradiction;
use topology::{BackupState, BackupStep};

use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::health::{DestinationState, visit_interval_max};
use crate::node_backups::NodeBackups;

impl NodeBackups {
    /// Returns whether a copy of this cluster uses the backup, or that is still being found out.
    #[must_use]
    pub fn may_be_copy(&self) -> bool {
        self.store.replication().known_topology().is_some_and(|known| known.backup.has_yielded)
            || self.agent().is_ok_and(|agent| agent.has_yielded() || agent.is_finding_out())
    }

    /// Waits until this node has found out whether a copy of the cluster uses the backup.
    pub async fn await_copy_check(&self) {
        let Ok(agent) = self.agent() else { return };
        loop {
            let changed = agent.state_changed.notified();
            if !agent.is_finding_out() {
                return;
            }
            changed.await;
        }
    }

    /// Returns whether a copy of this cluster may also have mail that was queued at this time. For mail from before this process, it waits
    /// until the node has found out whether there is one.
    pub async fn may_share_mail(&self, queued: Timestamp) -> bool {
        let Ok(agent) = self.agent() else {
            // The copy may have been given no destination since it yielded.
            return self.may_be_copy();
        };
        if queued < agent.started {
            self.await_copy_check().await;
        }
        agent.yielded_at().is_some_and(|yielded| queued <= yielded)
    }

    /// Returns whether this node writes to the backup, which therefore knows of its last takeover.
    pub(crate) fn is_writer(&self) -> bool {
        self.agent().is_ok_and(|agent| agent.attached.lock().is_some())
    }

    /// Makes this cluster the writer. Each group starts a new timeline, and a copy yields at its next visit.
    pub(crate) async fn claim(&self) -> Result<(), StoreError> {
        let agent = self.agent()?;
        let repository = agent.repository().await.map_err(store_error)?;
        let claim = repository
            .next_claim(self.store.steady_now().max(agent.writer().claim))
            .await
            .map_err(store_error)?;
        self.record(BackupStep::Claim(claim)).await?;
        tracing::warn!(claim = claim.0, "claimed the backup on request");
        agent.writable_repository().await.map(drop).map_err(store_error)
    }
}

impl BackupAgent {
    /// Reads from the cluster's relation to its backup.
    pub(crate) fn state<T: Default>(&self, read: impl FnOnce(&BackupState) -> T) -> T {
        self.replicas.topology_cache().get().map(|known| read(&known.backup)).unwrap_or_default()
    }

    pub(crate) fn writer(&self) -> Writer {
        Writer { takeover: self.replicas.takeover(), claim: self.state(|state| state.claim) }
    }

    pub(crate) fn has_yielded(&self) -> bool {
        self.state(|state| state.has_yielded) || *self.yielded.lock() == Some(self.writer())
    }

    /// Returns since when this process has known that its cluster has yielded.
    pub(crate) fn yielded_at(&self) -> Option<Timestamp> {
        let has_yielded = self.has_yielded();
        let mut since = self.yielded_at.lock();
        *since = has_yielded.then(|| since.unwrap_or_else(|| self.store.steady_now()));
        *since
    }

    /// Tells the readers of the backup not to follow what this node has written beside the copy.
    pub(crate) async fn publish_yield(&self) -> Result<(), StoreError> {
        if self.yielded_at().is_some() && self.owes_yield.load(Ordering::Relaxed) {
            self.options.destination.record_yield(self.cluster()?).await.map_err(store_error)?;
            self.owes_yield.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    fn is_finding_out(&self) -> bool {
        let is_unattached = self.attached.lock().is_none();
        is_unattached
            && match *self.destination_state.lock() {
                DestinationState::Asking => true,
                DestinationState::Unchecked => self.has_consulted.load(Ordering::Relaxed),
                DestinationState::Working | DestinationState::Failed(_) | DestinationState::Split { .. } => {
                    false
                }
            }
    }

    /// Returns the step that tells the other nodes, and the next start, that this node has yielded.
    pub(crate) fn unrecorded_yield(&self) -> Option<BackupStep> {
        let yielded = (*self.yielded.lock())?;
        (yielded == self.writer() && !self.state(|state| state.has_yielded))
            .then_some(BackupStep::Yield(yielded.claim))
    }

    /// Acts on an error which says that another cluster owns the backup. `writer` is this cluster's rank before the failed operation.
    pub(crate) fn heed(&self, error: &Error, writer: Writer) {
        match error {
            Error::Superseded(takeover) => self.replicas.fence(Contradiction::Superseded(*takeover)),
            Error::Rival => {
                let mut yielded = self.yielded.lock();
                *yielded = yielded.max(Some(writer));
            }
            _ => {}
        }
    }

    /// Forgets the destination and the groups' timelines if the cluster has yielded or claimed since it opened them. Returns its rank.
    pub(crate) fn follow_rank(&self) -> Writer {
        let writer = self.writer();
        let has_yielded = self.has_yielded();
        let detached =
            self.attached.lock().take_if(|attached| has_yielded || attached.writer() != Some(writer));
        if detached.is_some() {
            self.groups.lock().clear();
        }
        writer
    }

    /// Fails if the cluster of which this one may be a copy answers at the destination.
    pub(crate) async fn check_is_original(
        &self,
        repository: &Repository,
        writer: Writer,
    ) -> backup::Result<()> {
        let destination = &self.options.destination;
        let patience = visit_interval_max(&destination.location);
        let node = self.replicas.placement().this;
        let is_published =
            async || backup::Result::Ok(repository.takeovers().await?.contains(writer.takeover));
        let has_rival = if self.state(|state| state.is_unforced) && !is_published().await? {
            self.set_state(DestinationState::Asking);
            // A peer may have published the recovery meanwhile, and then answered.
            repository.is_in_use(patience).await? && !is_published().await?
        } else if destination.has_moved(repository, node, writer).await? && !self.has_writing_peer().await {
            self.set_state(DestinationState::Asking);
            repository.is_node_alive(node, patience).await?
        } else {
            false
        };
        if has_rival { Err(Error::Rival) } else { Ok(()) }
    }

    async fn has_writing_peer(&self) -> bool {
        let peers = self.replicas.backup_health_of_peers().await;
        peers.values().any(|peer| peer.marker.is_some())
    }
}
