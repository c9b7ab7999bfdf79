//! Keeps the chunks of earlier passes from following the last pass of a move.
//!
//! A pass can outlive its mover's call, for example while it is throttled. The target's rows cannot always show that its chunks
//! are stale: a subject that the source has deleted before its first copy leaves no copy ID there.

use std::sync::atomic::{AtomicU64, Ordering};

use consensus::{Group, MailMachine};
use futures::future::BoxFuture;
use mailstore::{Reply, StoreError};
use tokio::sync::{RwLock, RwLockWriteGuard};

/// Orders the passes of one move on one node.
#[derive(Default)]
pub(super) struct PassFence {
    /// The number of passes begun with the source frozen. Each holds the write lock to its end.
    frozen_passes: RwLock<u64>,
    /// The number of chunks that were proposed, and may still be committed.
    undecided: AtomicU64,
}

/// A pass's permission to install chunks.
pub(super) enum PassPermit<'a> {
    /// The source is frozen, and no other pass installs anything.
    Exclusive { _guard: RwLockWriteGuard<'a, u64> },
    /// The source serves. The permit ends when the next pass with a frozen source begins.
    Shared { frozen_passes: u64 },
}

impl PassFence {
    /// Begins a pass while the source serves.
    pub(super) async fn shared(&self) -> PassPermit<'_> {
        let frozen_passes = *self.frozen_passes.read().await;
        PassPermit::Shared { frozen_passes }
    }

    /// Begins a pass while the source is frozen. The caller must [`settle`](Self::settle) before it reads the target.
    pub(super) async fn exclusive(&self) -> PassPermit<'_> {
        let mut guard = self.frozen_passes.write().await;
        *guard += 1;
        PassPermit::Exclusive { _guard: guard }
    }

    /// Waits until the target has applied the chunks that earlier passes have stopped waiting for.
    pub(super) async fn settle(&self, target: &Group<MailMachine>) -> Result<(), consensus::Error> {
        if self.undecided.load(Ordering::Relaxed) > 0 {
            target.write_barrier().await?;
            self.undecided.store(0, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Runs the commit of a chunk. Returns `None` without starting it if the permit has ended.
    pub(super) async fn admit(
        &self,
        permit: &PassPermit<'_>,
        commit: BoxFuture<'_, Result<Reply, StoreError>>,
    ) -> Option<Result<Reply, StoreError>> {
        let _guard = match permit {
            PassPermit::Exclusive { .. } => None,
            PassPermit::Shared { frozen_passes } => {
                let guard = self.frozen_passes.read().await;
                if *guard != *frozen_passes {
                    return None;
                }
                Some(guard)
            }
        };
        self.undecided.fetch_add(1, Ordering::Relaxed);
        let result = commit.await;
        if matches!(result, Ok(_) | Err(StoreError::Rejected(_))) {
            self.undecided.fetch_sub(1, Ordering::Relaxed);
        }
        Some(result)
    }
}
