//! Bounds the content that an account's users store, whether or not a message keeps it.
//!
//! Content stays on disk until it has been unreferenced at a sweep after its grace period. Everything that awaits collection was
//! therefore within the quota, or was uploaded, during the last grace period plus sweep period. The budget refills in that time.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::ports::{BlobUpload, StoredBlob};
use mailstore::{AccountId, Rejection, StoreError};

use crate::budgets::{AccountLimit, Bucket, Cost};
use crate::store::AccountStore;
use crate::tables;

/// The budget from which one user's uploads to one account are taken.
pub struct UploadBudget {
    store: AccountStore,
    key: (AccountId, Bucket),
    /// The storage quota; `None` if uploads are unlimited.
    quota_bytes: Option<u64>,
    taken_bytes: u64,
}

impl AccountStore {
    /// Returns the budget for one upload or command of `user`.
    ///
    /// # Errors
    /// If this node does not lead the owner's group.
    pub async fn upload_budget(&self, owner: AccountId, user: AccountId) -> Result<UploadBudget, StoreError> {
        let quota_bytes = match self.options().budgets.upload_factor {
            0 => None,
            _ => {
                self.read_account(owner, tables::quota)
                    .await?
                    .limits
                    .storage_bytes
            }
        };
        let bucket = match owner == user {
            true => Bucket::Uploads,
            false => Bucket::GuestUploads,
        };
        Ok(UploadBudget {
            store: self.clone(),
            key: (owner, bucket),
            quota_bytes,
            taken_bytes: 0,
        })
    }
}

impl UploadBudget {
    /// Checks that the budget has room for this many bytes, without taking them.
    ///
    /// # Errors
    /// [`StoreError::UPLOAD_BUDGET`].
    pub fn check(&self, bytes: u64) -> Result<(), StoreError> {
        let Some(cost) = self.cost(bytes) else {
            return Ok(());
        };
        let now = self.store.environment().uptime();
        let wait = self.store.budgets().buckets.lock().wait(self.key, cost, now);
        self.verdict(wait.is_zero())
    }

    /// Takes bytes that are about to be stored.
    ///
    /// # Errors
    /// [`StoreError::UPLOAD_BUDGET`], or [`Rejection::OverQuota`] once they add up to more than the whole quota.
    pub fn take(&mut self, bytes: u64) -> Result<(), StoreError> {
        let Some(cost) = self.cost(bytes) else {
            return Ok(());
        };
        self.taken_bytes = self.taken_bytes.saturating_add(bytes);
        if Some(self.taken_bytes) > self.quota_bytes {
            return Err(Rejection::OverQuota.into());
        }
        let now = self.store.environment().uptime();
        let is_taken = self.store.budgets().buckets.lock().try_take(self.key, cost, now);
        self.verdict(is_taken)
    }

    /// Returns an upload that takes its content from this budget as it arrives.
    #[must_use]
    pub fn meter(self, upload: Box<dyn BlobUpload>) -> Box<dyn BlobUpload> {
        Box::new(MeteredUpload { budget: self, upload })
    }

    fn cost(&self, bytes: u64) -> Option<Cost> {
        let options = self.store.options();
        let capacity = self
            .quota_bytes?
            .saturating_mul(options.budgets.upload_factor.into());
        Some(Cost::of(bytes, capacity, options.collection_time))
    }

    fn verdict(&self, has_room: bool) -> Result<(), StoreError> {
        if has_room {
            return Ok(());
        }
        self.store.report_limit(self.key.0, AccountLimit::StoredBytes);
        Err(StoreError::UPLOAD_BUDGET)
    }
}

struct MeteredUpload {
    budget: UploadBudget,
    upload: Box<dyn BlobUpload>,
}

#[async_trait]
impl BlobUpload for MeteredUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.budget.take(bytes.len() as u64)?;
        self.upload.push(bytes).await
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        self.upload.finish().await
    }
}
