//! A node's handle to its backups, which may be disabled.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use account_store::AccountStore;
use futures::future::BoxFuture;
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::{GroupId, Outage, StoreError};
use replicas::Replicas;
use router::TopologyAccess;
use tokio_util::sync::CancellationToken;

use crate::agent::{BackupAgent, BackupOptions, BackupStats};
use crate::health::DestinationState;

/// The backups of the groups that a node leads. Cheap to clone.
#[derive(Clone)]
pub struct NodeBackups {
    pub(crate) store: AccountStore,
    agent: Arc<OnceLock<Arc<BackupAgent>>>,
    pub(crate) access: Arc<OnceLock<TopologyAccess>>,
}

impl NodeBackups {
    /// Creates the handle, with backups disabled.
    #[must_use]
    pub fn new(store: AccountStore) -> Self {
        Self { store, agent: Arc::default(), access: Arc::default() }
    }

    /// Enables backups. Call it before [`run`](Self::run); only the first call has an effect.
    pub fn enable(&self, options: BackupOptions, replicas: Replicas) {
        let create = || Arc::new(BackupAgent::new(self.store.clone(), options, replicas));
        self.agent.get_or_init(create).publish_health();
    }

    /// Compares this node with the destination, if backups are enabled. The first write to it does so too.
    pub fn consult_destination(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(agent) = self.agent.get()
                && let Err(error) = agent.consult_destination().await
            {
                tracing::debug!(%error, "failed to compare this node with its backup; retrying later");
            }
        })
    }

    /// Returns the statistics, if backups are enabled.
    #[must_use]
    pub fn stats(&self) -> Option<BackupStats> {
        Some(self.agent.get()?.stats(self.store.steady_now()))
    }

    /// Sets what `cluster status` says about unfinished restores. It does not count as a failure of the backups.
    pub fn set_restore_problem(&self, problem: Option<String>) {
        if let Some(agent) = self.agent.get() {
            *agent.restore_problem.lock() = problem;
            agent.publish_health();
        }
    }

    /// Backs up the groups that this node leads until the token is cancelled, if backups are enabled.
    pub fn run<'a>(&'a self, stop: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(agent) = self.agent.get() {
                agent.run(stop).await;
            }
        })
    }

    /// Submits a backup request for a group that this node leads, and returns its progress.
    pub fn submit(
        &self,
        group: GroupId,
        request: BackupRequest,
    ) -> BoxFuture<'_, Result<BackupProgress, StoreError>> {
        Box::pin(async move { self.agent()?.submit(group, request).await })
    }

    /// Records which groups this node leads, so that [`flush`](Self::flush) covers a group that was led only briefly.
    pub fn prepare_flush(&self) {
        if let Some(agent) = self.agent.get() {
            agent.led_groups();
        }
    }

    /// Saves the committed entries that are not in the backup yet, for at most `timeout`.
    pub fn flush(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(agent) = self.agent.get() {
                agent.flush(timeout).await;
            }
        })
    }

    /// Saves all that a group which this node leads has applied.
    ///
    /// # Errors
    /// Why the group has no working backup, as a clause.
    pub async fn catch_up(&self, group: GroupId) -> Result<(), String> {
        let agent = self.agent.get().ok_or("there is no backup; set `backup.destination`")?;
        let is_unchecked = matches!(*agent.destination_state.lock(), DestinationState::Unchecked);
        if is_unchecked {
            Box::pin(agent.check_destination()).await;
        }
        if let Some(problem) = agent.outage() {
            return Err(problem);
        }
        agent.catch_up(group).await
    }

    pub(crate) fn agent(&self) -> Result<&Arc<BackupAgent>, StoreError> {
        self.agent.get().ok_or(StoreError::Unavailable(Outage::NoBackups))
    }
}
