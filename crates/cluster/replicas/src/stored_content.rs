//! Stores message content in local segments and replicates it to a quorum of the group.

mod arrival;
mod batch;
mod cache;
mod copy;
mod encryption;
mod extracts;
mod fanout;
mod inline_blobs;
mod pages;
mod peers;
mod progress;
mod read;
mod read_counts;
mod receive;
mod repair;
mod replicated;
mod staged;
mod summaries;
mod upload;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use async_trait::async_trait;
use blobstore::{BlobStore, Packing, SummaryVersion, UnixSeconds};
use bytes::Bytes;
use consensus::Formats;
use disk::{Disk, DiskPath, Reserves, Space};
use mailstore::body_key::BodyKey;
use mailstore::command::InlineBlob;
use mailstore::ids::ReplicaId;
use mailstore::ports::BlobUpload;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use parking_lot::Mutex;
use rpc::FetchPurpose;
use throttle::{DiskJob, DiskPace, DiskPacer};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use topology::FeatureLevel;

use crate::content::{Content, Reconciled, ReferencedBlobs};
use crate::environment::Environment;
use crate::pool::Pool;

pub(crate) use repair::FetchFailure;

pub use encryption::{body_blob_ids, decrypt_body};
pub use extracts::{ExtractId, Extracts};
pub use pages::{
    GroupPages, PAGE_FANOUT, PAGE_LEVELS, PAGE_MESSAGES, PageHits, PageId, SummaryForm, SummaryReader,
};
pub use peers::{ContentPeer, ContentPlacement, ContentPush, Followers};
pub use progress::BackgroundJob;
pub use read::Purpose;
pub use read_counts::{ReadCounts, ReadKind};

/// The version of the summaries that this binary writes: the format in the low byte, the parser in the high one. A
/// summary with any other version is rebuilt when it is read, so each node serves what its own parser derives,
/// whichever node or release stored it. Releases without a parser version wrote 0 or 1 in the high byte.
const SUMMARY_VERSION: SummaryVersion =
    SummaryVersion(u16::from_le_bytes([mail_message::FORMAT_VERSION, mail_message::PARSER_VERSION]));

/// Maximum concurrent fetches from other replicas, apart from those of the backfill.
const FETCHES_MAX: usize = 8;

/// Message content of this node's groups.
#[derive(Clone)]
pub struct StoredContent {
    inner: Arc<Inner>,
}

struct Inner {
    store: BlobStore,
    formats: Formats,
    summaries: summaries::SummaryCache,
    pages: pages::PageQueue,
    reads: ReadCounts,
    headers: encryption::HeaderCache,
    cache: cache::Generations,
    replicated: replicated::RecentAcks,
    placement: Arc<dyn ContentPlacement>,
    environment: Arc<dyn Environment>,
    writers: Pool,
    /// One permit for each byte of [`arrival::KeptPieces`].
    kept_memory: Arc<Semaphore>,
    /// Uploads to slow followers that continue after a quorum has acknowledged, and the writer of pages.
    stragglers: TaskTracker,
    disk: Arc<dyn Disk>,
    reserves: Reserves,
    /// Limits the concurrent fetches for which somebody waits.
    fetches: Semaphore,
    /// Blobs found corrupt or missing since their group was last scanned.
    reported_missing: Mutex<BTreeMap<GroupId, BTreeSet<BlobId>>>,
    /// See [`StoredContent::announce_arrival`].
    arrivals: Mutex<BTreeMap<GroupId, u64>>,
    /// Held while a sweep removes one page of blobs.
    removing: Mutex<()>,
    /// See [`StoredContent::lookups`].
    lookups: AtomicU64,
    /// Cancelled when a write fails with a disk error.
    failed: CancellationToken,
}

/// The dependencies of the content store.
pub struct StoredContentParts {
    /// The segments.
    pub store: BlobStore,
    /// The cluster's feature level.
    pub formats: Formats,
    /// Locates each group's leader and followers.
    pub placement: Arc<dyn ContentPlacement>,
    /// The clock.
    pub environment: Arc<dyn Environment>,
    /// Size of the summary cache in bytes.
    pub summary_cache_bytes: usize,
    /// Concurrency and queue length of the writer pool.
    pub writers: (usize, usize),
    /// The data directory.
    pub disk: Arc<dyn Disk>,
    /// Below these, nothing may grow.
    pub reserves: Reserves,
}

impl StoredContent {
    /// Creates the content store.
    #[must_use]
    pub fn new(parts: StoredContentParts) -> Self {
        let mode = parts.environment.blocking_work();
        let inner = Inner {
            store: parts.store,
            formats: parts.formats,
            summaries: summaries::SummaryCache::new(parts.summary_cache_bytes),
            pages: pages::PageQueue::default(),
            reads: ReadCounts::default(),
            headers: encryption::HeaderCache::default(),
            cache: cache::Generations::default(),
            replicated: replicated::RecentAcks::default(),
            placement: parts.placement,
            environment: parts.environment,
            writers: Pool::new(mode, parts.writers.0, parts.writers.1),
            kept_memory: Arc::new(Semaphore::new(arrival::KEPT_BYTES_MAX)),
            stragglers: TaskTracker::new(),
            disk: parts.disk,
            reserves: parts.reserves,
            fetches: Semaphore::new(FETCHES_MAX),
            reported_missing: Mutex::default(),
            arrivals: Mutex::default(),
            removing: Mutex::default(),
            lookups: AtomicU64::new(0),
            failed: CancellationToken::new(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Lets the store pack chunks as well as the feature level allows, and returns how it does. A follower below the floor stores
    /// bodies too, which the version that it is rolled back to must read.
    fn packing(&self) -> Packing {
        if self.inner.formats.level() >= FeatureLevel::PACKED_CHUNKS {
            self.inner.store.decode_base64();
        }
        self.inner.store.packing()
    }

    /// Returns the counts of this node's reads.
    #[must_use]
    pub fn read_counts(&self) -> &ReadCounts {
        &self.inner.reads
    }

    /// Returns the reserves of the data directory's file systems.
    #[must_use]
    pub fn reserves(&self) -> &Reserves {
        &self.inner.reserves
    }

    /// Returns the pace at which both nodes work on a fetch.
    fn pace_of(&self, purpose: FetchPurpose) -> DiskPace {
        self.pacer().pace(match purpose {
            FetchPurpose::Urgent => None,
            FetchPurpose::Refill => Some(DiskJob::Refill),
            FetchPurpose::Move => Some(DiskJob::Move),
        })
    }

    /// Waits until a content write or fsync has failed. Durability is then unknown, so the process should stop and
    /// recover.
    pub async fn failed(&self) {
        self.inner.failed.cancelled().await;
    }

    /// Converts an error of a write or a lookup to a port error, and signals fatal disk errors.
    fn change_error(&self, error: &blobstore::Error) -> StoreError {
        if matches!(error, blobstore::Error::Poisoned { .. } | blobstore::Error::Disk { .. }) {
            let error = error as &dyn std::error::Error;
            tracing::error!(error, "the blob store has failed; the node must stop");
            self.inner.failed.cancel();
        }
        store_error(error)
    }

    /// Starts a replicated upload without checking the content.
    fn begin_upload(&self, group: GroupId, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        let followers = self.inner.placement.followers(group)?;
        let upload = upload::ReplicatedUpload::begin(self.clone(), group, size, &followers);
        Ok(Box::new(upload))
    }

    /// Returns a time that is unaffected by wall clock steps.
    pub(crate) fn steady_now(&self) -> mailstore::time::Timestamp {
        self.inner.environment.steady_now()
    }

    fn now(&self) -> UnixSeconds {
        UnixSeconds(self.inner.environment.steady_now().seconds())
    }
}

#[async_trait]
impl Content for StoredContent {
    async fn begin(&self, group: GroupId, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> {
        Ok(Box::new(encryption::CheckedUpload {
            upload: self.begin_upload(group, size)?,
            prefix: Vec::new(),
        }))
    }

    fn begin_encrypted(
        &self,
        group: GroupId,
        size: u64,
        owner: (AccountId, BodyKey),
    ) -> Result<Box<dyn BlobUpload>, StoreError> {
        Ok(Box::new(encryption::CheckedUpload {
            upload: Box::new(staged::StagedUpload::begin(self.clone(), group, size, owner)),
            prefix: Vec::new(),
        }))
    }

    fn inline_blob(&self, data: &Bytes) -> Result<InlineBlob, StoreError> {
        encryption::check_prefix(data)?;
        inline_blobs::inline_blob(data, self.packing())
    }

    fn encrypt_inline(
        &self,
        plain: &InlineBlob,
        owner: (AccountId, &BodyKey),
    ) -> Result<InlineBlob, StoreError> {
        encryption::encrypt_inline(plain, owner.0, owner.1)
    }

    async fn encrypt(
        &self,
        group: GroupId,
        blob: BlobId,
        owner: (AccountId, &BodyKey),
    ) -> Result<BlobId, StoreError> {
        self.store_encrypted(group, blob, owner.0, owner.1).await
    }

    async fn decrypt(&self, group: GroupId, blob: BlobId) -> Result<BlobId, StoreError> {
        self.store_decrypted(group, blob).await
    }

    fn read(&self, group: GroupId, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError> {
        self.read_range(group, blob, u64::from(offset)..u64::from(offset) + u64::from(length))
    }

    fn read_compressed(
        &self,
        group: GroupId,
        blob: BlobId,
        offset: u32,
        length: u32,
    ) -> Result<Option<Bytes>, StoreError> {
        self.compressed_chunk(group, blob, u64::from(offset)..u64::from(offset) + u64::from(length))
    }

    fn read_as_stored(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        self.read_stored(group, blob, 0..u64::MAX)
    }

    fn summary(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        Ok(self.read_summary(group, blob, Purpose::Any)?.bytes)
    }

    fn summary_for_search(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        Ok(self.read_summary(group, blob, Purpose::Search)?.bytes)
    }

    fn summary_for_scan(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        Ok(self.load_summary(group, blob, Purpose::Any)?.bytes)
    }

    fn summaries(&self, group: GroupId, purpose: Purpose) -> SummaryReader {
        SummaryReader::new(self.clone(), group, purpose)
    }

    fn extracts(&self, group: GroupId) -> Extracts {
        Extracts::new(self.clone(), group)
    }

    async fn repair(&self, group: GroupId, blob: BlobId) -> Result<(), StoreError> {
        self.fetch_missing(group, blob).await
    }

    async fn is_on_no_replica(&self, group: GroupId, blob: BlobId) -> bool {
        let placement = &self.inner.placement;
        let Ok(followers) = placement.followers(group) else {
            return false;
        };
        match placement.holders(group).len() {
            // One of them has no address yet.
            holders if holders < followers.peers.len() => false,
            0 => self.has_blob(group, blob) == Ok(false),
            _ => self.try_fetch(group, blob, FetchPurpose::Urgent).await == Err(repair::FetchFailure::Lost),
        }
    }

    fn release(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        offloaded: &BTreeSet<BlobId>,
        unused_since: Timestamp,
    ) -> Result<u64, StoreError> {
        self.inner.replicated.forget(group, offloaded);
        let removed = self.remove_unnamed(group, named, &|blob| offloaded.contains(&blob), unused_since)?;
        if removed > 0 {
            // Compaction skips the active segment.
            self.inner.store.seal().map_err(|error| self.change_error(&error))?;
        }
        Ok(removed)
    }

    fn reclaim(&self) -> Result<bool, StoreError> {
        self.compact()
    }

    fn cache(&self, bodies: &[Bytes], bytes_max: u64) -> Result<(), StoreError> {
        self.add_to_cache(bodies, bytes_max)
    }

    fn is_cached(&self, blob: BlobId) -> bool {
        self.cached_in_memory(blob).is_some() || self.cached_in(blob).is_some()
    }

    fn age_cache(&self) -> Result<(), StoreError> {
        self.turn_cache()
    }

    fn trim_cache(&self) -> Result<(), StoreError> {
        self.leave_disk_if_full()
    }

    fn has(&self, group: GroupId, blob: BlobId) -> bool {
        self.has_blob(group, blob).is_ok_and(|has| has)
    }

    fn is_replicated(&self, group: GroupId, blob: BlobId) -> bool {
        // Since then, voters may have been replaced by replicas that lack it.
        let counts = |acked_by: &BTreeSet<ReplicaId>| {
            let followers = self.inner.placement.followers(group);
            followers.is_ok_and(|followers| followers.needs.are_met_by(acked_by))
        };
        let acked_by = self.inner.replicated.acked_by(group, blob);
        acked_by.is_some_and(|acked_by| counts(&acked_by)) && self.has(group, blob)
    }

    async fn adopt(&self, group: GroupId, blob: BlobId, from: GroupId) -> Result<(), StoreError> {
        self.adopt_from(group, blob, from).await
    }

    fn reconcile(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        unused_since: Timestamp,
    ) -> Result<Reconciled, StoreError> {
        self.sweep(group, named, unused_since)
    }

    fn progress(&self, job: BackgroundJob) -> Option<Bytes> {
        self.read_progress(job)
    }

    fn save_progress(&self, job: BackgroundJob, progress: &[u8]) {
        self.write_progress(job, progress);
    }

    fn is_full(&self) -> bool {
        // A disk whose free space cannot be read is treated as full.
        let tightest = self.inner.reserves.tightest(&*self.inner.disk);
        tightest.map_or(true, |(_, space)| space.is_below_reserve())
    }

    fn space(&self) -> Space {
        self.inner
            .store
            .space()
            .unwrap_or(Space { free_bytes: 0, reserve_bytes: self.inner.store.reserve_bytes() })
    }

    fn space_of(&self, directory: &DiskPath) -> Space {
        Space {
            free_bytes: self.inner.disk.free_bytes(directory).unwrap_or(0),
            reserve_bytes: self.inner.reserves.of(directory),
        }
    }

    fn stored_bytes(&self) -> u64 {
        self.inner.store.live_bytes()
    }

    fn pacer(&self) -> &DiskPacer {
        &self.inner.reads.pacer
    }
}

fn store_group(group: GroupId) -> blobstore::GroupId {
    blobstore::GroupId(u64::from(group.0))
}

fn store_blob(blob: BlobId) -> blobstore::BlobId {
    blobstore::BlobId(blob.0)
}

/// Converts a blob store error to a port error.
fn store_error(error: &blobstore::Error) -> StoreError {
    match error {
        blobstore::Error::QueueFull => StoreError::Overloaded,
        blobstore::Error::NoSpace => StoreError::NoSpace,
        blobstore::Error::TooLarge { .. } => mailstore::Rejection::MessageTooLarge.into(),
        blobstore::Error::NotFound { .. }
        | blobstore::Error::Corrupt { .. }
        | blobstore::Error::InvalidChunks => StoreError::ContentUnavailable,
        blobstore::Error::Closed => StoreError::unavailable("the node is stopping"),
        blobstore::Error::Poisoned { .. } | blobstore::Error::Disk { .. } => {
            StoreError::unavailable("the disk has failed")
        }
        blobstore::Error::UnknownVersion { .. } | blobstore::Error::MissingSegments(_) => {
            StoreError::Internal(error.to_string())
        }
    }
}
