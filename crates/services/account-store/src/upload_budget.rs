//! Bounds the content that an account's users store, whether or not a message keeps it.
//!
//! Content stays on disk until it has been unreferenced at a sweep after its grace period. Everything that awaits collection was
//! therefore within the quota, or was uploaded, during the last grace period plus sweep period. The budget refills in that time.
//!
//! It is a multiple of the quota, but large enough for a day of saved drafts, and never more than a share of the free disk space.

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::ports::{BlobUpload, Piece, StoredBlob};
use mailstore::{AccountId, ReachedLimit, Rejection, StoreError};
use throttle::Cost;

use crate::budgets::{AccountLimit, Bucket};
use crate::store::AccountStore;
use crate::tables;

/// A budget is at most the free space divided by this.
const FREE_SPACE_SHARES: u64 = 4;

/// The budget from which one user's uploads to one account are taken.
pub struct UploadBudget {
    store: AccountStore,
    key: (AccountId, Bucket),
    /// `None` if uploads are unlimited.
    capacity_bytes: Option<u64>,
    quota_bytes: Option<u64>,
    taken_bytes: u64,
}

impl AccountStore {
    /// Returns the budget for one upload or command of `user`.
    ///
    /// # Errors
    /// If this node does not lead the owner's group.
    pub fn upload_budget(
        &self,
        owner: AccountId,
        user: AccountId,
    ) -> BoxFuture<'_, Result<UploadBudget, StoreError>> {
        Box::pin(async move {
            let budgets = self.options().budgets;
            let quota_bytes = match budgets.upload_factor {
                0 => None,
                _ => self.read_account(owner, tables::quota).await?.limits.storage_bytes,
            };
            let by_quota =
                quota_bytes.map_or(u64::MAX, |quota| quota.saturating_mul(budgets.upload_factor.into()));
            let share = self.content_store().space().spare_bytes() / FREE_SPACE_SHARES;
            // A disk at its reserve refuses the upload with a better reason.
            let is_limited = budgets.upload_factor > 0 && share > 0;
            let capacity_bytes = is_limited.then(|| by_quota.max(budgets.upload_bytes_min).min(share));
            let bucket = if owner == user { Bucket::Uploads } else { Bucket::GuestUploads };
            Ok(UploadBudget {
                store: self.clone(),
                key: (owner, bucket),
                capacity_bytes,
                quota_bytes,
                taken_bytes: 0,
            })
        })
    }
}

impl UploadBudget {
    /// Checks that the budget has room for this many bytes, without taking them.
    ///
    /// # Errors
    /// As [`take`](Self::take).
    pub async fn check(&self, bytes: u64) -> Result<(), StoreError> {
        let Some(cost) = self.cost(bytes) else {
            return Ok(());
        };
        self.check_whole_quota(bytes).await?;
        let now = self.store.environment().uptime();
        let wait = self.store.budgets().buckets.lock().wait(self.key, cost, now);
        self.verdict(wait.is_zero())
    }

    /// Takes bytes that are about to be stored.
    ///
    /// # Errors
    /// [`ReachedLimit::UploadBudget`], or [`Rejection::OverQuota`] once they add up to more than the whole quota. The webhook
    /// is told of the latter.
    pub async fn take(&mut self, bytes: u64) -> Result<(), StoreError> {
        let Some(cost) = self.cost(bytes) else {
            return Ok(());
        };
        self.taken_bytes = self.taken_bytes.saturating_add(bytes);
        self.check_whole_quota(self.taken_bytes).await?;
        let now = self.store.environment().uptime();
        let is_taken = self.store.budgets().buckets.lock().try_take(self.key, cost, now);
        self.verdict(is_taken)
    }

    /// Returns an upload that takes its content from this budget as it arrives.
    #[must_use]
    pub fn meter(self, upload: Box<dyn BlobUpload>) -> Box<dyn BlobUpload> {
        Box::new(MeteredUpload { budget: self, upload })
    }

    async fn check_whole_quota(&self, bytes: u64) -> Result<(), StoreError> {
        if self.quota_bytes.is_none_or(|quota| bytes <= quota) {
            return Ok(());
        }
        let refusal = Err(Rejection::OverQuota.into());
        self.store.report_refusal(self.key.0, refusal).await
    }

    fn cost(&self, bytes: u64) -> Option<Cost> {
        Some(Cost::of(bytes, self.capacity_bytes?, self.store.options().collection_time))
    }

    fn verdict(&self, has_room: bool) -> Result<(), StoreError> {
        if has_room {
            return Ok(());
        }
        self.store.report_limit(self.key.0, AccountLimit::StoredBytes);
        Err(ReachedLimit::UploadBudget.into())
    }
}

struct MeteredUpload {
    budget: UploadBudget,
    upload: Box<dyn BlobUpload>,
}

#[async_trait]
impl BlobUpload for MeteredUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.push_piece(bytes.into()).await
    }

    async fn push_piece(&mut self, piece: Piece) -> Result<(), StoreError> {
        self.budget.take(piece.raw().len() as u64).await?;
        self.upload.push_piece(piece).await
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        self.upload.finish().await
    }
}
