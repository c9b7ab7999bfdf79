//! Fetches a replica's missing blobs, within the node's limits of rate and concurrency.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::command::Subject;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;
use rpc::FetchPurpose;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::{Backfill, FILL_INTERVAL, Replicas};
use crate::content::Content;
use crate::stored_content::FetchFailure;

/// How long the leader is asked which blobs are lost.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(5);
/// Blobs per batch. With real mail, the small ones among them come to about 2 MB.
const BATCH_BLOBS: usize = 48;
/// Maximum concurrent batches of all groups.
const BATCHES_MAX: usize = 4;
/// Maximum concurrent streams for the blobs that one batch has omitted.
const STREAMS_MAX: usize = 2;
/// Maximum backoff before a voter retries its fetches.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Limits the concurrent batches of a node.
pub(super) struct BatchPermits(Semaphore);

impl Default for BatchPermits {
    fn default() -> Self {
        Self(Semaphore::new(BATCHES_MAX))
    }
}

impl Replicas {
    /// Tries once to fetch each missing blob. Cancel-safe.
    pub(super) async fn fetch(&self, group: GroupId, fill: &mut Backfill) {
        let missing: Vec<BlobId> = fill.missing.iter().copied().collect();
        let wanted = missing.len();
        let mut bodies = 0_u64;
        let mut lost = BTreeSet::new();
        let batches = stream::iter(missing).chunks(BATCH_BLOBS);
        let batches = batches.map(|blobs| self.fetch_all(group, blobs));
        let mut batches = std::pin::pin!(
            batches.buffer_unordered(BATCHES_MAX).take_until(self.inner.fills.interruption.notified())
        );
        while let Some(outcomes) = batches.next().await {
            for (blob, fetched) in outcomes {
                match fetched {
                    Ok(()) => bodies += 1,
                    Err(FetchFailure::Lost) => {
                        lost.extend(fill.still_needed.take(&blob));
                        fill.lost.insert(blob);
                    }
                    Err(FetchFailure::Unreachable) => continue,
                }
                fill.missing.remove(&blob);
            }
            self.inner.fills.publish(group, fill);
        }
        // A standby gets all larger bodies this way.
        if bodies > 0 && !self.is_standby(group) {
            tracing::info!(group = group.0, bodies, "fetched missing message bodies from other replicas");
        }
        let left = fill.missing.len();
        let now = Instant::now();
        fill.failed_passes =
            if left > 0 && left == wanted { fill.failed_passes.saturating_add(1) } else { 0 };
        if fill.failed_passes == 1 {
            tracing::warn!(
                group = group.0,
                bodies = left,
                "failed to fetch missing message bodies; retrying"
            );
        }
        fill.retry = Some(now + (FILL_INTERVAL * fill.failed_passes).min(RETRY_PAUSE_MAX));
        fill.plan_rescan(now);
        self.report_lost(group, &fill.owners, lost).await;
    }

    /// Logs the blobs that the leader's rows need too. This replica may be behind, and seek bodies that have been offloaded and swept.
    /// If the leader does not answer, the next scan brings them here again.
    async fn report_lost(&self, group: GroupId, owners: &BTreeSet<AccountId>, mut lost: BTreeSet<BlobId>) {
        let confirm = async {
            for account in owners {
                if lost.is_empty() {
                    return;
                }
                let Ok(rows) = self.copy_at_leader(group, Subject::Account(*account)).await else {
                    continue;
                };
                // Rows that cannot be decoded stop the leader's replica.
                let _ = read::local_blobs(&rows, &mut |blob| {
                    if lost.remove(&blob) {
                        tracing::error!(group = group.0, %blob, "blob is lost: no replica has it");
                    }
                });
            }
        };
        let _ = tokio::time::timeout(CONFIRMATION_TIME_MAX, confirm).await;
    }

    /// Fetches small blobs as a batch, and streams the rest. Only a stream can show that a blob is lost.
    async fn fetch_all(&self, group: GroupId, blobs: Vec<BlobId>) -> Vec<(BlobId, Result<(), FetchFailure>)> {
        // The semaphore is never closed.
        let _permit = self.inner.fills.batches.0.acquire().await;
        let rest = self.fetch_small(group, &blobs).await.unwrap_or_else(|error| {
            tracing::debug!(group = group.0, %error, "failed to store a batch; fetching its blobs one by one");
            blobs.clone()
        });
        let stored = blobs.into_iter().filter(|blob| !rest.contains(blob));
        let mut outcomes: Vec<_> = stored.map(|blob| (blob, Ok(()))).collect();
        let content = &self.inner.content;
        let limiter = &self.inner.fetch_limiter;
        let streams = stream::iter(rest).map(|blob| async move {
            limiter.ready().await;
            let fetched = content.try_fetch(group, blob, FetchPurpose::Refill).await;
            limiter.charge(content.size_of(group, blob).ok().flatten().unwrap_or(0));
            (blob, fetched)
        });
        outcomes.extend(streams.buffer_unordered(STREAMS_MAX).collect::<Vec<_>>().await);
        outcomes
    }

    /// Fetches one batch, and returns the blobs that are still missing.
    async fn fetch_small(&self, group: GroupId, blobs: &[BlobId]) -> Result<Vec<BlobId>, StoreError> {
        let content = &self.inner.content;
        let limiter = &self.inner.fetch_limiter;
        let mut missing = blobs.to_vec();
        // A late upload or a cancelled pass may have stored some.
        missing.retain(|blob| !content.has(group, *blob));
        if missing.is_empty() {
            return Ok(missing);
        }
        limiter.ready().await;
        let batch = content.fetch_batch(group, &missing).await;
        limiter.charge(batch.iter().map(|bytes| bytes.len() as u64).sum());
        if !batch.is_empty() {
            let stored = content.store_batch(group, batch).await?;
            missing.retain(|blob| !stored.contains(blob));
        }
        Ok(missing)
    }
}
