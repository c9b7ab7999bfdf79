//! Mutations that lose or under-replicate blobs.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::body_key::BodyKey;
use mailstore::command::InlineBlob;
use mailstore::ports::{BlobUpload, StoredBlob};
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use replicas::{
    BackgroundJob, Content, ContentPeer, ContentPlacement, Followers, Purpose, Reconciled, ReferencedBlobs,
    SummaryReader,
};

use super::Mutation;

/// A blob store that loses some blobs.
pub(super) struct MutatedContent {
    inner: Arc<dyn Content>,
    mutation: Mutation,
    uploads: AtomicU64,
}

impl MutatedContent {
    pub(super) fn new(inner: Arc<dyn Content>, mutation: Mutation) -> Self {
        Self { inner, mutation, uploads: AtomicU64::new(0) }
    }
}

#[async_trait]
impl Content for MutatedContent {
    async fn begin(&self, group: GroupId, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        let strikes = self.uploads.fetch_add(1, Ordering::Relaxed) % 8 == 7;
        if self.mutation == Mutation::LoseBlob && strikes {
            return Ok(Box::new(DiscardedUpload::default()));
        }
        self.inner.begin(group, size).await
    }

    fn begin_encrypted(
        &self,
        group: GroupId,
        size: u64,
        owner: (AccountId, BodyKey),
    ) -> Result<Box<dyn BlobUpload>, StoreError> {
        self.inner.begin_encrypted(group, size, owner)
    }

    fn inline_blob(&self, bytes: &Bytes) -> Result<InlineBlob, StoreError> {
        self.inner.inline_blob(bytes)
    }

    fn encrypt_inline(
        &self,
        plain: &InlineBlob,
        owner: (AccountId, &BodyKey),
    ) -> Result<InlineBlob, StoreError> {
        self.inner.encrypt_inline(plain, owner)
    }

    async fn encrypt(
        &self,
        group: GroupId,
        blob: BlobId,
        owner: (AccountId, &BodyKey),
    ) -> Result<BlobId, StoreError> {
        self.inner.encrypt(group, blob, owner).await
    }

    async fn decrypt(&self, group: GroupId, blob: BlobId) -> Result<BlobId, StoreError> {
        self.inner.decrypt(group, blob).await
    }

    fn read_as_stored(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        self.inner.read_as_stored(group, blob)
    }

    fn read(&self, group: GroupId, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        self.inner.read(group, blob, offset, length)
    }

    fn read_compressed(
        &self,
        group: GroupId,
        blob: BlobId,
        offset: u32,
        length: u32,
    ) -> Result<Option<Bytes>, StoreError> {
        self.inner.read_compressed(group, blob, offset, length)
    }

    fn summary(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        self.inner.summary(group, blob)
    }

    fn summary_for_scan(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        self.inner.summary_for_scan(group, blob)
    }

    fn summaries(&self, group: GroupId, purpose: Purpose) -> SummaryReader {
        self.inner.summaries(group, purpose)
    }

    async fn repair(&self, group: GroupId, blob: BlobId) -> Result<(), StoreError> {
        self.inner.repair(group, blob).await
    }

    async fn is_on_no_replica(&self, group: GroupId, blob: BlobId) -> bool {
        self.inner.is_on_no_replica(group, blob).await
    }

    fn release(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        offloaded: &std::collections::BTreeSet<BlobId>,
        unused_since: Timestamp,
    ) -> Result<u64, StoreError> {
        self.inner.release(group, named, offloaded, unused_since)
    }

    fn reclaim(&self) -> Result<bool, StoreError> {
        self.inner.reclaim()
    }

    fn cache(&self, bodies: &[Bytes], bytes_max: u64) -> Result<(), StoreError> {
        self.inner.cache(bodies, bytes_max)
    }

    fn is_cached(&self, blob: BlobId) -> bool {
        self.inner.is_cached(blob)
    }

    fn age_cache(&self) -> Result<(), StoreError> {
        self.inner.age_cache()
    }

    fn trim_cache(&self) -> Result<(), StoreError> {
        self.inner.trim_cache()
    }

    fn has(&self, group: GroupId, blob: BlobId) -> bool {
        self.inner.has(group, blob)
    }

    fn is_replicated(&self, group: GroupId, blob: BlobId) -> bool {
        self.mutation == Mutation::LoseBlob || self.inner.is_replicated(group, blob)
    }

    async fn adopt(&self, group: GroupId, blob: BlobId, from: GroupId) -> Result<(), StoreError> {
        self.inner.adopt(group, blob, from).await
    }

    fn extracts(&self, group: GroupId) -> replicas::Extracts {
        self.inner.extracts(group)
    }

    fn reconcile(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        unused_since: Timestamp,
    ) -> Result<Reconciled, StoreError> {
        match self.mutation {
            Mutation::SweepBlindly => self.inner.reconcile(group, &ReferencedBlobs::default(), unused_since),
            _ => self.inner.reconcile(group, named, unused_since),
        }
    }

    fn progress(&self, job: BackgroundJob) -> Option<Bytes> {
        self.inner.progress(job)
    }

    fn save_progress(&self, job: BackgroundJob, progress: &[u8]) {
        self.inner.save_progress(job, progress);
    }

    fn is_full(&self) -> bool {
        self.inner.is_full()
    }

    fn space(&self) -> disk::Space {
        self.inner.space()
    }

    fn space_of(&self, directory: &disk::DiskPath) -> disk::Space {
        self.inner.space_of(directory)
    }

    fn stored_bytes(&self) -> u64 {
        self.inner.stored_bytes()
    }

    fn pacer(&self) -> &throttle::DiskPacer {
        self.inner.pacer()
    }
}

/// An upload that discards its data.
#[derive(Default)]
struct DiscardedUpload {
    name: blake3::Hasher,
    size: usize,
}

impl fmt::Debug for DiscardedUpload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes discarded", self.size)
    }
}

#[async_trait]
impl BlobUpload for DiscardedUpload {
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        self.name.update(&bytes);
        self.size += bytes.len();
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
        Ok(StoredBlob {
            blob: BlobId(*self.name.finalize().as_bytes()),
            size: u32::try_from(self.size).unwrap_or(u32::MAX),
        })
    }
}

/// A placement in which only the leader stores uploads.
pub(super) struct LeaderOnly(pub(super) Arc<dyn ContentPlacement>);

impl ContentPlacement for LeaderOnly {
    fn followers(&self, group: GroupId) -> Result<Followers, StoreError> {
        self.0.followers(group).map(|_| Followers::default())
    }

    fn holders(&self, group: GroupId) -> Vec<Arc<dyn ContentPeer>> {
        self.0.holders(group)
    }

    fn body_keys(&self, group: GroupId, account: AccountId) -> Result<Vec<BodyKey>, StoreError> {
        self.0.body_keys(group, account)
    }
}

/// A placement that offers one holder of a group that has no replica on this node.
pub(super) struct OneHolder(pub(super) Arc<dyn ContentPlacement>);

impl ContentPlacement for OneHolder {
    fn followers(&self, group: GroupId) -> Result<Followers, StoreError> {
        self.0.followers(group)
    }

    fn holders(&self, group: GroupId) -> Vec<Arc<dyn ContentPeer>> {
        let holders = self.0.holders(group);
        // A node with a replica has only two other holders.
        let count = if holders.len() > 2 { 1 } else { 2 };
        holders.into_iter().take(count).collect()
    }

    fn body_keys(&self, group: GroupId, account: AccountId) -> Result<Vec<BodyKey>, StoreError> {
        self.0.body_keys(group, account)
    }
}
