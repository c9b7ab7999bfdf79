//! The port through which a node reads and stores message content.

use std::collections::BTreeSet;

use async_trait::async_trait;
use bytes::Bytes;
use disk::{DiskPath, Space};
use mailstore::body_key::BodyKey;
use mailstore::command::InlineBlob;
use mailstore::ports::BlobUpload;
use mailstore::time::Timestamp;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use throttle::DiskPacer;

use crate::stored_content::{BackgroundJob, Extracts, Purpose, SummaryReader};

/// Message content of the groups on this node. Reads block; uploads do not.
#[async_trait]
pub trait Content: Send + Sync + 'static {
    /// Starts an upload that becomes durable on a quorum of the group's replicas.
    ///
    /// # Errors
    /// [`StoreError::NotLeader`], [`StoreError::NoSpace`], or [`StoreError::Unavailable`].
    async fn begin(&self, group: GroupId, size: u64) -> Result<Box<dyn BlobUpload>, StoreError>;

    /// Like [`begin`](Self::begin), but only the ciphertext for this account is replicated. The upload returns its id, with the
    /// size of the message.
    ///
    /// # Errors
    /// As [`begin`](Self::begin).
    fn begin_encrypted(
        &self,
        group: GroupId,
        size: u64,
        owner: (AccountId, BodyKey),
    ) -> Result<Box<dyn BlobUpload>, StoreError>;

    /// Packs a small message and its summary for inclusion in a log entry. Takes time linear in its size.
    ///
    /// # Errors
    /// [`StoreError::Rejected`] when it is too large.
    fn inline_blob(&self, data: &Bytes) -> Result<InlineBlob, StoreError>;

    /// Encrypts an inline blob with a key of the receiving account.
    ///
    /// # Errors
    /// When it was not produced by [`inline_blob`](Self::inline_blob).
    fn encrypt_inline(
        &self,
        plain: &InlineBlob,
        owner: (AccountId, &BodyKey),
    ) -> Result<InlineBlob, StoreError>;

    /// Stores a copy of a blob encrypted with an account's key, and returns the copy's id. A blob already encrypted for
    /// that account is left as is.
    ///
    /// # Errors
    /// As [`begin`](Self::begin) and [`read`](Self::read).
    async fn encrypt(
        &self,
        group: GroupId,
        blob: BlobId,
        owner: (AccountId, &BodyKey),
    ) -> Result<BlobId, StoreError>;

    /// Returns the id of the message without per-account encryption, storing a decrypted copy if needed.
    ///
    /// # Errors
    /// As [`encrypt`](Self::encrypt).
    async fn decrypt(&self, group: GroupId, blob: BlobId) -> Result<BlobId, StoreError>;

    /// Reads a byte range of the message in a blob, decrypting it if needed. The range is clipped at the end of the
    /// message. Blocks.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] when it is corrupt or missing here and on the other replicas.
    fn read(&self, group: GroupId, blob: BlobId, offset: u32, length: u32) -> Result<Bytes, StoreError>;

    /// Like [`read`](Self::read), but returns the range compressed, and only if it is stored as one compressed chunk.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn read_compressed(
        &self,
        group: GroupId,
        blob: BlobId,
        offset: u32,
        length: u32,
    ) -> Result<Option<Bytes>, StoreError>;

    /// Returns the bytes that the blob id is the hash of. Blocks.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn read_as_stored(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError>;

    /// Returns a blob's summary, recomputing it if none of the current version is stored. Blocks.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn summary(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError>;

    /// As [`summary`](Self::summary), for SEARCH, SORT and THREAD: the preview may be that of an older parser.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn summary_for_search(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError> {
        self.summary(group, blob)
    }

    /// As [`summary`](Self::summary), for scans over all messages: it does not evict frequently used summaries from the
    /// cache.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn summary_for_scan(&self, group: GroupId, blob: BlobId) -> Result<Bytes, StoreError>;

    /// Returns a reader for many summaries of a group.
    fn summaries(&self, group: GroupId, purpose: Purpose) -> SummaryReader;

    /// Returns the stored text of the attachments of a group's messages.
    fn extracts(&self, group: GroupId) -> Extracts;

    /// Fetches a missing or corrupt blob from another replica, verifies it and stores it.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] when no reachable replica has it.
    async fn repair(&self, group: GroupId, blob: BlobId) -> Result<(), StoreError>;

    /// Returns whether this replica and all others say that they lack a blob. If one has it, it is fetched.
    async fn is_on_no_replica(&self, group: GroupId, blob: BlobId) -> bool;

    /// As [`reconcile`](Self::reconcile), but removes only these offloaded bodies, and returns how many. Blocks.
    ///
    /// # Errors
    /// As [`reconcile`](Self::reconcile).
    fn release(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        offloaded: &BTreeSet<BlobId>,
        unused_since: Timestamp,
    ) -> Result<u64, StoreError>;

    /// Returns some of the space of removed blobs to the disk now, and whether there is more to do. Blocks.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] and disk errors.
    fn reclaim(&self) -> Result<bool, StoreError>;

    /// Adds offloaded bodies to a cache of about `bytes_max` on the disk, or in memory while the disk is close to its reserve.
    /// Reads of a body and [`adopt`](Self::adopt) find it there, but it does not count as stored. Blocks.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] and disk errors.
    fn cache(&self, bodies: &[Bytes], bytes_max: u64) -> Result<(), StoreError>;

    /// Returns whether a body is in that cache.
    fn is_cached(&self, blob: BlobId) -> bool;

    /// Drops what was in the cache at the previous call, so that deleted mail does not stay there. Blocks.
    fn age_cache(&self) -> Result<(), StoreError>;

    /// Drops the cache from the disk if that is close to its reserve. Blocks.
    fn trim_cache(&self) -> Result<(), StoreError>;

    /// Returns whether a blob is confirmed to be stored here, and not known to be corrupt. `false` does not prove that it
    /// is absent: a failed lookup confirms nothing, and stops the node.
    fn has(&self, group: GroupId, blob: BlobId) -> bool;

    /// Returns whether this node has a blob and saw it become durable on a quorum of the current replicas. If it has
    /// forgotten, [`adopt`](Self::adopt) from the same group establishes that again.
    fn is_replicated(&self, group: GroupId, blob: BlobId) -> bool;

    /// Copies a blob from a replica of `from`, usually another group, and makes it durable on a quorum of this group.
    ///
    /// # Errors
    /// As [`begin`](Self::begin), and [`StoreError::ContentUnavailable`] when every replica of `from` says that it lacks it.
    async fn adopt(&self, group: GroupId, blob: BlobId, from: GroupId) -> Result<(), StoreError>;

    /// Compares the stored blobs in the range of `named` with those that the group's rows reference. Deletes
    /// unreferenced blobs not touched since `unused_since` and the entries of any unreferenced one in pages, and reports missing
    /// blobs. Blocks.
    ///
    /// # Errors
    /// Disk errors, and [`StoreError::Unavailable`] if accounts have moved into the group since the rows were read.
    fn reconcile(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        unused_since: Timestamp,
    ) -> Result<Reconciled, StoreError>;

    /// Returns what a background job has saved, unless that is unreadable. Blocks.
    fn progress(&self, job: BackgroundJob) -> Option<Bytes>;

    /// Replaces what a background job has saved. After a failure or a crash, the previous value may remain. Blocks.
    fn save_progress(&self, job: BackgroundJob, progress: &[u8]);

    /// Returns whether free space is so low, on any file system of the data directory, that nothing may grow.
    fn is_full(&self) -> bool;

    /// Returns the space of the file system that holds the bodies. If that cannot be read, nothing is free.
    fn space(&self) -> Space;

    /// As [`space`](Self::space), for another directory.
    fn space_of(&self, directory: &DiskPath) -> Space;

    /// Returns the bytes that live records take. Its time grows with the number of segments.
    fn stored_bytes(&self) -> u64;

    /// Returns the pacer of the node's background jobs.
    fn pacer(&self) -> &DiskPacer;
}

/// The blobs that a group's rows reference, in a range of ids that by default includes all. Any other blob in the range
/// may be deleted once it has been untouched for long enough.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReferencedBlobs {
    /// Ascending and distinct, except while they are being collected.
    blobs: Vec<BlobId>,
    /// The range starts after this id, and ends with `last`.
    pub(crate) after: Option<BlobId>,
    last: Option<BlobId>,
    /// The group's count of slot arrivals before the rows were read.
    pub(crate) arrivals: Option<u64>,
    /// Whether some rows were of a moving slot, whose blobs may be in another group.
    pub(crate) has_foreign_rows: bool,
}

impl ReferencedBlobs {
    /// Returns whether the rows reference a blob of the range.
    #[must_use]
    pub fn contains(&self, blob: &BlobId) -> bool {
        self.blobs.binary_search(blob).is_ok()
    }

    /// Returns whether the rows reference a blob of the range with this id prefix.
    #[must_use]
    pub fn contains_prefix(&self, prefix: [u8; 16]) -> bool {
        let index = self.blobs.partition_point(|blob| blob.0.as_slice() < prefix.as_slice());
        self.blobs.get(index).is_some_and(|blob| blob.0.starts_with(&prefix))
    }

    /// Returns the blobs, ascending.
    pub fn iter(&self) -> impl Iterator<Item = &BlobId> {
        self.blobs.iter()
    }

    /// Returns the last id of the range, or `None` if no range follows.
    #[must_use]
    pub fn range_end(&self) -> Option<BlobId> {
        self.last
    }

    pub(crate) fn covers(&self, blob: BlobId) -> bool {
        Some(blob) > self.after && self.last.is_none_or(|last| blob <= last)
    }

    /// Starts a collection, which [`narrowed_to`](Self::narrowed_to) completes.
    pub(crate) fn starting(after: Option<BlobId>, arrivals: u64) -> Self {
        Self { after, arrivals: Some(arrivals), ..Self::default() }
    }

    /// Adds the blobs that are in the range. The capacity doubles as usual, but exceeds `count_max` only by what is needed.
    pub(crate) fn add(&mut self, mut blobs: Vec<BlobId>, count_max: usize) {
        blobs.retain(|blob| self.covers(*blob));
        let needed = self.blobs.len() + blobs.len();
        if needed > self.blobs.capacity() {
            let capacity = (self.blobs.capacity() * 2).min(count_max).max(needed);
            self.blobs.reserve_exact(capacity - self.blobs.len());
        }
        self.blobs.append(&mut blobs);
    }

    pub(crate) fn len(&self) -> usize {
        self.blobs.len()
    }

    /// Sorts the blobs, and ends the range where it has this many, but at least one.
    pub(crate) fn narrowed_to(mut self, count: usize) -> Self {
        self.blobs.sort_unstable();
        self.blobs.dedup();
        if self.blobs.len() > count.max(1) {
            self.blobs.truncate(count.max(1));
            self.last = self.blobs.last().copied();
        }
        self
    }
}

impl FromIterator<BlobId> for ReferencedBlobs {
    fn from_iter<I: IntoIterator<Item = BlobId>>(blobs: I) -> Self {
        let collected = Self { blobs: blobs.into_iter().collect(), ..Self::default() };
        collected.narrowed_to(usize::MAX)
    }
}

/// The result of reconciling blobs with rows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reconciled {
    /// The number of unreferenced blobs deleted.
    pub removed: u64,
    /// Referenced blobs that are missing here.
    pub missing: Vec<BlobId>,
}
