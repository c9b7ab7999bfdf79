//! Asks the backup destination whether this node has the cluster's current history.

use std::sync::atomic::Ordering;
use std::time::Duration;

use backup::{Position, Repository, Writer};
use consensus::LogPosition;
use futures::{StreamExt, TryStreamExt, stream};

use crate::agent::BackupAgent;

/// Number of manifests that are read at once.
const CONCURRENT_READS: usize = 16;
/// How long the node's first write waits for the comparison with its replicas. Some may have no quorum, or be far behind.
const COMPARISON_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl BackupAgent {
    /// Tells the replicas what the destination has, once. A process that has had the current history cannot lose it, so whatever
    /// appears there later was written by a copy.
    pub(crate) async fn consult_destination(&self) -> backup::Result<()> {
        if !self.has_consulted.load(Ordering::Relaxed) {
            let repository = self.options.destination.open(self.cluster()?).await?;
            let writer = self.writer();
            self.expect_history_of(&repository, writer)
                .await
                .inspect_err(|error| self.heed(error, writer))?;
            self.has_consulted.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn expect_history_of(&self, repository: &Repository, writer: Writer) -> backup::Result<()> {
        let takeovers = &repository.takeovers().await?;
        takeovers.check_current(writer)?;
        // The backup has the history of the copy until this cluster's claim has arrived there.
        if self.has_yielded() || takeovers.claim() < writer.claim {
            return Ok(());
        }
        let groups = Vec::from_iter(self.replicas.placement().here().map(|(group, _)| group));
        let groups = stream::iter(groups.into_iter().filter(|group| *group != replicas::TOPOLOGY)).map(Ok);
        groups
            .try_for_each_concurrent(CONCURRENT_READS, |group| async move {
                if let Some(Position { term, index }) = repository.group(group).end(takeovers).await? {
                    self.replicas.expect_history(group, LogPosition { term, index });
                }
                Ok(())
            })
            .await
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
