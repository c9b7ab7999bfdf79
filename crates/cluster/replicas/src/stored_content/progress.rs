//! The progress of background jobs, which lets them resume after a restart.
//!
//! Each job has one small blob, in a group of its own beyond the ids of mail groups. In the blob store, and not in a
//! file, it is checksummed and encrypted like mail, and cannot be newer than the blobs that it describes: restoring
//! older segments also restores the older progress. Released versions ignore these groups.

use blobstore::UnixSeconds;
use bytes::Bytes;

use super::StoredContent;

/// A background job that persists its progress. The values are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackgroundJob {
    /// The check for missing bodies.
    Backfill = 0,
    /// The removal of unreferenced blobs.
    Sweep = 1,
    /// The scan for accounts to purge and for interrupted address changes.
    AccountScan = 2,
    /// The verification of all blobs.
    Scrub = 3,
    /// The verification of all snapshots.
    SnapshotScrub = 4,
    /// The filling of pages of summaries.
    PageFill = 5,
}

impl BackgroundJob {
    fn group(self) -> blobstore::GroupId {
        blobstore::GroupId(u64::from(u32::MAX) + 1 + self as u64)
    }
}

impl StoredContent {
    /// Returns the saved progress of a job, or `None` if there is none or it is unreadable. After a crash during
    /// [`write_progress`](Self::write_progress), it may be the previous one. Blocks.
    pub(crate) fn read_progress(&self, job: BackgroundJob) -> Option<Bytes> {
        let store = &self.inner.store;
        let group = job.group();
        let read = store.list(group, None, 1).and_then(|blobs| {
            let read = blobs.first().map(|info| store.read(group, &info.blob, 0..u64::MAX));
            read.transpose()
        });
        read.unwrap_or_else(|error| {
            tracing::warn!(?job, %error, "failed to read the progress of a background job; it starts over");
            None
        })
    }

    /// Replaces the saved progress of a job, after all blobs stored so far are durable. Returns whether that
    /// succeeded. Blocks.
    pub(crate) fn write_progress(&self, job: BackgroundJob, progress: &[u8]) -> bool {
        let store = &self.inner.store;
        let group = job.group();
        let saved = store.sync().and_then(|()| store.put(group, progress, self.now()));
        let replaced = saved.and_then(|new| store.sweep(group, &|blob| *blob == new, UnixSeconds(u64::MAX)));
        if let Err(error) = &replaced {
            let error = self.change_error(error);
            tracing::debug!(?job, %error, "failed to save the progress of a background job");
        }
        replaced.is_ok()
    }

    /// Deletes the saved progress of a job. Blocks.
    pub(crate) fn discard_progress(&self, job: BackgroundJob) {
        if let Err(error) = self.inner.store.forget_group(job.group()) {
            let error = self.change_error(&error);
            tracing::warn!(?job, %error, "failed to discard the progress of a background job");
        }
    }
}
