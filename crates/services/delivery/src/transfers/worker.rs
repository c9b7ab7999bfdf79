//! Processes all transfer queues of a node.

use std::time::Duration;

use accounts::AccountRouter;
use futures::FutureExt;
use futures::future::BoxFuture;
use mailstore::StoreError;
use throttle::Backoff;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::Transfers;
use super::job::TransferJob;
use crate::queues::{AccountQueue, AllQueuesDue, drain_each, find_queues};

/// Maximum number of queues processed concurrently. Most of them would be waiting for an unresponsive group.
const TRANSFER_QUEUES_MAX: usize = 256;
/// Maximum number of concurrent transfers.
const CONCURRENT_TRANSFERS: usize = 4;
/// Maximum number of discovered queues waiting to be processed.
const FOUND_MAX: usize = 64;
/// The pause after a failed transfer.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

impl Transfers {
    /// Executes transfers until the token is cancelled. The router reaches the target accounts.
    pub fn run<'a>(
        &'a self,
        due: &'a AllQueuesDue,
        router: &'a AccountRouter,
        stop: &'a CancellationToken,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let (found, queues) = mpsc::channel(FOUND_MAX);
            let permits = &Semaphore::new(CONCURRENT_TRANSFERS);
            let drain_transfers = |queue| self.drain_transfers(router, queue, permits).boxed();
            let work = async {
                tokio::join!(
                    find_queues(&self.store, &due.transfers, found),
                    drain_each(queues, TRANSFER_QUEUES_MAX, drain_transfers)
                )
            };
            // The next leader resumes interrupted work.
            let _ = stop.run_until_cancelled(work).await;
        })
    }

    /// Executes an account's transfers in order until none is left, or until leadership or the account moves. The new
    /// leader discovers the queue itself.
    async fn drain_transfers(&self, router: &AccountRouter, queue: AccountQueue, permits: &Semaphore) {
        let mut failures = 0;
        while self.store.replication().leads(queue.group) {
            // The semaphore is never closed.
            let permit = permits.acquire().await;
            let result = match self.next_transfer_job(queue).await {
                Ok(None) | Err(StoreError::NotLeader { .. } | StoreError::WrongGroup { .. }) => return,
                Ok(Some(TransferJob::Messages(transfer))) => {
                    self.execute_transfer(router, queue, *transfer, failures).await
                }
                Ok(Some(TransferJob::Notice(notice))) => {
                    self.send_sharing_notice(router, queue, notice).await
                }
                Err(error) => Err(error),
            };
            let Err(error) = result else {
                failures = 0;
                continue;
            };
            drop(permit);
            tracing::info!(account = %queue.account, %error, "failed to deliver a transfer or sharing notice; will retry");
            tokio::time::sleep(BACKOFF.pause(failures)).await;
            failures += 1;
        }
    }
}
