//! Stores blobs that are in memory.

use std::sync::mpsc::sync_channel;

use crate::engine::{Body, Change};
use crate::index::Key;
use crate::queue::Job;
use crate::store::Shared;
use crate::{BlobId, BlobStore, Error, GroupId, Result, Summary, UnixSeconds};

/// Called once, when a blob is durable or has failed. It runs on a thread of the store and must not block.
pub type Callback = Box<dyn FnOnce(Result<BlobId>) + Send>;

/// A whole blob in memory, with its summary.
#[derive(Debug, Clone, Copy)]
pub struct BlobWithSummary<'a> {
    /// The blob.
    pub bytes: &'a [u8],
    /// The blob's summary.
    pub summary: &'a Summary,
}

impl BlobStore {
    /// Stores an in-memory blob, which is durable on return. If the group already has it, durably renews its touch time
    /// instead.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::TooLarge`] and disk errors.
    pub fn put(&self, group: GroupId, bytes: &[u8], now: UnixSeconds) -> Result<BlobId> {
        let (blob, change) = self.shared.put_change(group, bytes, now)?;
        self.shared.submit_and_wait(change)?;
        Ok(blob)
    }

    /// Stores an in-memory blob and its summary with one write and one fsync. If the group already has the blob,
    /// durably renews its touch time and replaces the summary.
    ///
    /// # Errors
    /// As [`BlobStore::put`].
    pub fn put_with_summary(
        &self,
        group: GroupId,
        bytes: &[u8],
        summary: &Summary,
        now: UnixSeconds,
    ) -> Result<BlobId> {
        let mut stored = self.put_all(group, &[BlobWithSummary { bytes, summary }], now)?;
        Ok(stored.pop().expect("invariant: one ID for each blob"))
    }

    /// Like [`BlobStore::put_with_summary`] for several blobs, with one fsync for all. Returns their IDs in order.
    ///
    /// # Errors
    /// As [`BlobStore::put`].
    pub fn put_all(
        &self,
        group: GroupId,
        blobs: &[BlobWithSummary<'_>],
        now: UnixSeconds,
    ) -> Result<Vec<BlobId>> {
        self.shared.require_space(blobs.iter().map(|blob| blob.bytes.len()).sum())?;
        let (sender, receiver) = sync_channel(blobs.len());
        let mut jobs = Vec::new();
        for blob in blobs {
            let sender = sender.clone();
            // The receiver is gone if an earlier blob has failed.
            let done = Box::new(move |result| drop(sender.send(result)));
            let (id, put) = self.shared.put_change(group, blob.bytes, now)?;
            jobs.extend(self.shared.put_jobs((group, id), put, blob.summary, done)?);
        }
        drop(sender);
        self.shared.submit_all(jobs)?;
        blobs.iter().map(|_| receiver.recv().unwrap_or(Err(Error::Closed))).collect()
    }
}

impl Shared {
    /// Builds the jobs that make the change `put`, which stores a blob, and store its summary.
    pub(crate) fn put_jobs(
        &self,
        key: Key,
        put: Change,
        summary: &Summary,
        done: Callback,
    ) -> Result<Vec<Job>> {
        let attach = self.summary_change(key, summary)?;
        let put = Job { change: put, done: Box::new(move |result| done(result.map(|_| key.1))) };
        if self.has_summary(&key, summary.version)? {
            return Ok(vec![put]);
        }
        // The summary follows the blob in the same batch, so both become durable together. Its outcome is ignored,
        // since it can be recomputed.
        let attach = Job { change: attach, done: Box::new(|_| {}) };
        Ok(vec![put, attach])
    }

    /// Builds the change that stores a summary.
    pub(crate) fn summary_change(&self, key: Key, summary: &Summary) -> Result<Change> {
        let bytes_max = self.options.upload_buffer_bytes_max;
        if summary.bytes.len() > bytes_max {
            return Err(Error::TooLarge { bytes_max: bytes_max as u64 });
        }
        let version = summary.version;
        let content = summary.bytes.clone();
        Ok(Change::Summary { key, version, content })
    }

    /// Builds the change that stores an in-memory blob.
    pub(crate) fn put_change(
        &self,
        group: GroupId,
        bytes: &[u8],
        time: UnixSeconds,
    ) -> Result<(BlobId, Change)> {
        let bytes_max = self.options.blob_bytes_max.min(u64::from(u32::MAX / 2));
        if bytes.len() as u64 > bytes_max {
            return Err(Error::TooLarge { bytes_max });
        }
        self.require_space(bytes.len())?;
        let blob = BlobId::of(bytes);
        let key: Key = (group, blob);
        Ok((blob, Change::Put { key, time, body: Body::of(bytes, self.packing()) }))
    }
}
