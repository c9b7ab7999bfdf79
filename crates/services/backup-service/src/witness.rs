//! Asks the backup destination whether this node has the cluster's current history.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use backup::{Position, Repository, Writer};
use consensus::LogPosition;
use futures::{StreamExt, TryStreamExt, stream};
use jobs::{JobName, NEVER, Round, Schedule};
use mailstore::StoreError;
use tokio::time::Instant;

use crate::agent::BackupAgent;
use crate::node_backups::NodeBackups;

/// Number of manifests that are read at once.
const CONCURRENT_READS: usize = 16;
/// How long the node's first write waits for the comparison with its replicas. Some may have no quorum, or be far behind.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a node without its backup may defer unknown addresses. After that, a bounce is the lesser harm.
pub(crate) const UNCONFIRMED_TIME_MAX: Duration = Duration::from_hours(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const HEAD_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const LOG_HEADS: Schedule =
    Schedule::new(JobName::BackupLogHeads, HEAD_INTERVAL, HEAD_INTERVAL).starting_after(HEAD_INTERVAL);

impl NodeBackups {
    /// Returns whether this node may have been reverted to a snapshot, and nobody could tell it so yet.
    #[must_use]
    pub fn is_unconfirmed(&self) -> bool {
        self.agent().is_ok_and(|agent| agent.is_unconfirmed())
    }
}

impl BackupAgent {
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.unconfirmed_until.lock().is_some_and(|until| Instant::now() < until)
    }

    pub(crate) fn confirm(&self, by: &'static str) {
        if self.unconfirmed_until.lock().take().is_some() {
            tracing::debug!(by, "this node's data counts as current");
            self.publish_health();
        }
    }

    /// A cluster that was running when this node started has not been reverted.
    pub(crate) async fn seek_confirmation(&self) {
        if self.is_unconfirmed()
            && self.replicas.backup_health_of_peers().await.values().any(|peer| !peer.is_unconfirmed)
        {
            self.confirm("a peer");
        }
    }

    /// Tells the replicas what the destination has, once. A process that has had the current history cannot lose it, so whatever
    /// appears there later was written by a copy.
    pub(crate) async fn consult_destination(&self) -> backup::Result<()> {
        if !self.has_consulted.load(Ordering::Relaxed) {
            let opened = self.options.destination.open(self.cluster()?).await;
            if matches!(opened, Err(backup::Error::KeyRequired)) {
                self.confirm("the empty backup destination");
            }
            let repository = opened?;
            let writer = self.writer();
            self.expect_history_of(&repository, writer)
                .await
                .inspect_err(|error| self.heed(error, writer))?;
            self.has_consulted.store(true, Ordering::Relaxed);
            self.confirm("the backup");
        }
        Ok(())
    }

    async fn expect_history_of(&self, repository: &Repository, writer: Writer) -> backup::Result<()> {
        let takeovers = &repository.takeovers().await?;
        takeovers.check_current(writer)?;
        // The backup has the history of the copy until this cluster's claim has arrived there.
        if self.has_yielded()
            || self.replicas.is_rollback_overruled()
            || self.writer() != writer
            || takeovers.claim() < writer.claim
        {
            return Ok(());
        }
        let heads =
            &self.replicas.log_heads().await.map_err(|error| StoreError::Internal(error.to_string()))?;
        let groups: Vec<_> = self.replicas.placement().here().map(|(group, _)| group).collect();
        let groups = stream::iter(groups.into_iter().filter(|group| *group != replicas::TOPOLOGY)).map(Ok);
        groups
            .try_for_each_concurrent(CONCURRENT_READS, |group| async move {
                if let Some(Position { term, index }) = repository.group(group).end(takeovers).await? {
                    self.replicas.expect_history(group, LogPosition { term, index });
                }
                // Until the destination knows of this node's takeover, it has the abandoned history, which is expected to differ.
                match heads.get(&group) {
                    Some(head) if writer.takeover <= takeovers.highest() => {
                        repository.group(group).check_log_head(head, takeovers).await
                    }
                    Some(_) | None => Ok(()),
                }
            })
            .await
    }

    /// Keeps the entries around this start until the node writes to the backup. They may be purged before it can be asked.
    pub(crate) async fn keep_log_heads(&self) -> Round {
        let is_writer = self.attached.lock().is_some();
        if is_writer {
            self.replicas.keep_log_heads(&BTreeMap::new()).await?;
            return Ok(NEVER);
        }
        self.replicas.keep_log_heads(&self.start_indexes).await?;
        Ok(HEAD_INTERVAL)
    }

    /// Fails if the destination contradicts this node, which then must not write there.
    pub(crate) async fn check_may_write(&self) -> backup::Result<()> {
        self.consult_destination().await?;
        let compared = async {
            while self.replicas.is_history_in_doubt() && self.replicas.contradiction().is_none() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        // Each group is confirmed again before its first write.
        let _ = tokio::time::timeout(COMPARISON_WAIT_MAX, compared).await;
        Ok(self.replicas.check_unfenced()?)
    }
}
