//! Finds out whether a body that a client cannot read is lost, and brings it back from the backup if only the replicas lack it.
//!
//! A client is disconnected until an unreadable body returns, and gives up on a lost one for good. So a body is lost only once every
//! replica, the bucket and the backup have said that they lack it.

use std::collections::BTreeMap;
use std::time::Duration;

use account_store::{Finding, Owner};
use futures::future::OptionFuture;
use mailstore::ports::store_content;
use mailstore::{BlobId, StoreError};
use offload::Offloader;
use tokio::time::timeout;

use crate::node::Node;

/// Time limit of an account's examination, which may read the backup's indexes.
const EXAMINATION_TIME_MAX: Duration = Duration::from_mins(10);
/// How often an unused index of the backup is released.
const IDLE_INTERVAL: Duration = Duration::from_mins(10);

impl Node {
    /// Examines the bodies that readers ask about, one account at a time. Never returns.
    pub(crate) async fn examine_losses(&self) {
        let losses = self.store.losses();
        loop {
            while let Some((owner, blobs)) = losses.next() {
                let examined = timeout(EXAMINATION_TIME_MAX, self.examine(owner, &blobs)).await;
                let found = examined.unwrap_or(Err(StoreError::OutcomeUnknown)).unwrap_or_else(|error| {
                    tracing::warn!(account = %owner.account, %error, "failed to look for unreadable mail in the backup; clients are told to come back");
                    BTreeMap::new()
                });
                let finding = |blob| (blob, found.get(&blob).copied().unwrap_or(Finding::Unknown));
                losses.record(owner, blobs.into_iter().map(finding));
            }
            drop(timeout(IDLE_INTERVAL, losses.requested()).await);
            self.backups.forget_old_index();
        }
    }

    async fn examine(&self, owner: Owner, blobs: &[BlobId]) -> Result<BTreeMap<BlobId, Finding>, StoreError> {
        let content = self.store.content_store();
        let Owner { group, account } = owner;
        let mut findings = BTreeMap::new();
        let mut absent = Vec::new();
        for blob in blobs.iter().copied() {
            if content.is_on_no_replica(group, blob).await {
                absent.push(blob);
            } else if content.has(group, blob) {
                findings.insert(blob, Finding::Restored);
            }
        }
        for (blob, saved) in absent.iter().copied().zip(self.backups.bodies(group, account, &absent).await?) {
            let finding = match (self.store.is_offloaded(owner.group, owner.account, blob).await?, saved) {
                // The repair of its pack brings it back.
                (true, Some(_)) => Finding::Unknown,
                (true, None) if !self.is_absent_from_own_bucket(blob).await => Finding::Unknown,
                (false, Some(body)) => {
                    store_content(content.begin(group, body.len() as u64).await?, body).await?;
                    tracing::warn!(%account, %blob, "no replica had a message body; restored it from the backup");
                    Finding::Restored
                }
                (_, None) => {
                    tracing::error!(%account, %blob, "a message body is lost: no replica, bucket or backup has it");
                    Finding::Lost
                }
            };
            findings.insert(blob, finding);
        }
        Ok(findings)
    }

    /// Without the claim, the bucket may be the wrong one, or not refilled yet.
    async fn is_absent_from_own_bucket(&self, blob: BlobId) -> bool {
        let claim = OptionFuture::from(self.offloader().map(Offloader::check_claim));
        claim.await == Some(Ok(())) && self.store.is_absent_from_bucket(blob)
    }
}
