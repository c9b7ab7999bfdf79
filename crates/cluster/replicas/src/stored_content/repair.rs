//! Repair, compaction and garbage collection of local blobs.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use blobstore::{CompactionStep, UnixSeconds};
use mailstore::time::Timestamp;
use mailstore::{BlobId, GroupId, StoreError};
use parking_lot::MutexGuard;
use rpc::{ContentRequest, FetchPurpose};
use topology::DiskUsage;

use super::extracts::{extract_group, owner_of_extracts};
use super::pages::{mail_group, page_group};
use super::peers::ContentPeer;
use super::{StoredContent, store_blob, store_group};
use crate::content::{Content, Reconciled, ReferencedBlobs};

/// Timeout for fetching a blob from one replica.
pub(super) const FETCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a blob could not be fetched.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FetchFailure {
    /// Every replica reports that it lacks the blob.
    Lost,
    /// A replica that may have it did not respond.
    Unreachable,
}

impl StoredContent {
    /// Fetches a blob from any other replica that has it.
    pub(crate) async fn fetch_missing(&self, group: GroupId, blob: BlobId) -> Result<(), StoreError> {
        // The semaphore is never closed.
        let _permit = self.inner.fetches.acquire().await;
        let fetched = self.try_fetch(group, blob, FetchPurpose::Urgent).await;
        if fetched.is_err() {
            self.report_missing(group, blob);
        }
        fetched.map_err(|_| StoreError::ContentUnavailable)
    }

    /// Reports a corrupt or missing blob. If rows still reference it, the group's replica counts it as missing and
    /// fetches it.
    pub fn report_missing(&self, group: GroupId, blob: BlobId) {
        self.inner.reported_missing.lock().entry(group).or_default().insert(blob);
    }

    pub(crate) fn take_reported_missing(&self, group: GroupId) -> BTreeSet<BlobId> {
        self.inner.reported_missing.lock().remove(&group).unwrap_or_default()
    }

    /// As [`fetch_missing`](Self::fetch_missing), but the error says whether an early retry is worthwhile. The
    /// caller limits the concurrency.
    pub(crate) async fn try_fetch(
        &self,
        group: GroupId,
        blob: BlobId,
        purpose: FetchPurpose,
    ) -> Result<(), FetchFailure> {
        self.pace_of(purpose).ready().await;
        if self.has_blob(group, blob).map_err(|_| FetchFailure::Unreachable)? {
            // A concurrent fetch got it first.
            return Ok(());
        }
        let holders = self.inner.placement.holders(group);
        let mut failure = if holders.is_empty() { FetchFailure::Unreachable } else { FetchFailure::Lost };
        for holder in holders {
            let fetched =
                tokio::time::timeout(FETCH_TIMEOUT, self.fetch_from(&*holder, group, blob, purpose)).await;
            match fetched {
                Ok(Ok(())) => {
                    tracing::debug!(group = group.0, %blob, "fetched missing blob from another replica");
                    return Ok(());
                }
                Ok(Err(StoreError::ContentUnavailable)) => {}
                Ok(Err(error)) => {
                    tracing::debug!(group = group.0, %blob, %error, "failed to fetch blob from a replica");
                    failure = FetchFailure::Unreachable;
                }
                Err(_) => {
                    tracing::debug!(group = group.0, %blob, "timed out fetching blob from a replica");
                    failure = FetchFailure::Unreachable;
                }
            }
        }
        Err(failure)
    }

    pub(crate) async fn fetch_from(
        &self,
        holder: &dyn ContentPeer,
        group: GroupId,
        blob: BlobId,
        purpose: FetchPurpose,
    ) -> Result<(), StoreError> {
        let request = ContentRequest { group, blob, accepts_packed: true, purpose };
        self.store_fetched(group, blob, purpose, holder.fetch(request).await?).await
    }

    /// Runs one compaction step: moves live blobs out of a mostly-garbage segment, or deletes such a segment. Returns
    /// whether there is more to do. Blocks; one caller at a time.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`], and disk errors, which also trigger [`failed`](Self::failed).
    pub fn compact(&self) -> Result<bool, StoreError> {
        match self.inner.store.compaction_step() {
            Ok(step) => Ok(step != CompactionStep::Idle),
            Err(error) => Err(self.change_error(&error)),
        }
    }

    /// Returns whether a blob is stored locally and not known to be corrupt. May read the disk.
    pub(crate) fn has_blob(&self, group: GroupId, blob: BlobId) -> Result<bool, StoreError> {
        Ok(self.size_of(group, blob)?.is_some())
    }

    /// Returns those of the blobs that are not stored locally. May read the disk.
    pub(crate) fn lacking(
        &self,
        group: GroupId,
        blobs: impl IntoIterator<Item = BlobId>,
    ) -> Result<Vec<BlobId>, StoreError> {
        let lacking = |blob| {
            self.inner.lookups.fetch_add(1, Ordering::Relaxed);
            self.has_blob(group, blob).map(|has| (!has).then_some(blob)).transpose()
        };
        blobs.into_iter().filter_map(lacking).collect()
    }

    /// Returns how many blobs the scans for missing ones have looked up, each of which may cost a disk read.
    #[must_use]
    pub fn lookups(&self) -> u64 {
        self.inner.lookups.load(Ordering::Relaxed)
    }

    /// Returns the number of segment files.
    pub(crate) fn segment_count(&self) -> u64 {
        self.inner.store.segment_count()
    }

    /// Returns the size of a local blob. May read the disk.
    pub(crate) fn size_of(&self, group: GroupId, blob: BlobId) -> Result<Option<u64>, StoreError> {
        let size = self.inner.store.len(store_group(group), &store_blob(blob));
        size.map_err(|error| self.change_error(&error))
    }

    /// Returns the total size of a group's local blobs.
    pub(crate) fn size_of_group(&self, group: GroupId) -> u64 {
        self.inner.store.group_len(store_group(group))
    }

    /// See [`blobstore::BlobStore::request_room`].
    pub(crate) fn request_room(&self) {
        self.inner.store.request_room();
    }

    /// Returns the free bytes above the reserve of the bodies' file system.
    pub(crate) fn spare_bytes(&self) -> u64 {
        self.space().spare_bytes()
    }

    /// Returns what the bodies take of the disk, including the cached ones of offloaded mail.
    pub(crate) fn disk_usage(&self, spare_bytes: u64) -> DiskUsage {
        let store = &self.inner.store;
        let body_bytes = store.groups().into_iter().map(|group| store.group_len(group)).sum();
        let segments = store.usage();
        DiskUsage::new(body_bytes, segments.live_bytes, segments.bytes, spare_bytes)
    }

    /// Returns the groups with local blobs, pages or extracts.
    pub(crate) fn groups(&self) -> BTreeSet<GroupId> {
        self.inner.store.groups().into_iter().filter_map(mail_group).map(owner_of_extracts).collect()
    }

    /// Deletes all blobs, pages and extracts of a group that no longer has a local replica.
    pub(crate) async fn forget(&self, group: GroupId) -> Result<(), StoreError> {
        let content = self.clone();
        let forget = move || {
            let store = &content.inner.store;
            let _no_write = content.inner.pages.writing.lock();
            let groups = [extract_group(group), page_group(group), store_group(group)];
            let forgotten = groups.into_iter().try_for_each(|group| store.forget_group(group));
            forgotten.map_err(|error| content.change_error(&error))
        };
        self.inner.writers.run(forget).await?
    }

    /// Stops the sweeps of a group that may not have seen rows that have moved in, and waits for their current
    /// removals. Call it before relying on blobs that those rows reference and that are already here: unlike an upload,
    /// a move does not renew their grace period. Blocks.
    pub fn announce_arrival(&self, group: GroupId) {
        *self.inner.arrivals.lock().entry(group).or_default() += 1;
        drop(self.inner.removing.lock());
    }

    /// Returns how often [`announce_arrival`](Self::announce_arrival) was called for a group.
    pub(crate) fn arrivals(&self, group: GroupId) -> u64 {
        self.inner.arrivals.lock().get(&group).copied().unwrap_or(0)
    }

    /// See [`Content::reconcile`].
    pub(super) fn sweep(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        unused_since: Timestamp,
    ) -> Result<Reconciled, StoreError> {
        let removed = self.remove_unnamed(group, named, &|_| true, unused_since)?;
        self.sweep_pages(group, named)?;
        // Rows move before their blobs. The backfill checks a slot when the group takes it over.
        let missing =
            if named.has_foreign_rows { Vec::new() } else { self.lacking(group, named.iter().copied())? };
        Ok(Reconciled { removed, missing })
    }

    /// Removes the chosen blobs in the range of `named` that it does not list, and returns how many.
    pub(super) fn remove_unnamed(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
        is_chosen: &dyn Fn(BlobId) -> bool,
        unused_since: Timestamp,
    ) -> Result<u64, StoreError> {
        let is_kept = |blob: &blobstore::BlobId| {
            let blob = BlobId(blob.0);
            !named.covers(blob) || named.contains(&blob) || !is_chosen(blob)
        };
        let store = &self.inner.store;
        let unused_since = UnixSeconds(unused_since.seconds());
        let mut after = named.after.map(store_blob);
        let mut removed = 0;
        loop {
            let removing = self.inner.removing.lock();
            if named.arrivals.is_some_and(|seen| seen != self.arrivals(group)) {
                return Err(StoreError::unavailable("accounts are moving into the group"));
            }
            let page = store.sweep_page(store_group(group), after, &is_kept, unused_since);
            MutexGuard::unlock_fair(removing);
            let page = page.map_err(|error| self.change_error(&error))?;
            removed += page.report.removed;
            after = page.next.filter(|next| named.covers(BlobId(next.0)));
            if after.is_none() {
                return Ok(removed);
            }
        }
    }
}
