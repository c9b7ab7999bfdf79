//! Removes the entries of unreferenced bodies from pages.

use std::cell::Cell;

use blobstore::UnixSeconds;
use mailstore::{BlobId, GroupId, StoreError};
use parking_lot::MutexGuard;

use super::page_group;
use crate::content::ReferencedBlobs;
use crate::stored_content::{StoredContent, store_error};

impl StoredContent {
    /// Rewrites the pages that name an unreferenced blob in the range of `named`, without it. Drops a page instead if nothing else is left
    /// or it cannot be written, and drops those that are damaged or of another version. All of that is durable when this returns. Blocks.
    ///
    /// Call it after removing bodies, so that no header outlives its body. The writer adds only stored bodies to a page, and never
    /// during a step of this.
    pub(in crate::stored_content) fn sweep_pages(
        &self,
        group: GroupId,
        named: &ReferencedBlobs,
    ) -> Result<(), StoreError> {
        let store = &self.inner.store;
        let is_live = |blob: BlobId| !named.covers(blob) || named.contains(&blob);
        let rewritten = Cell::new(0_u64);
        let is_kept = |anchor: &blobstore::BlobId| match self.read_head(group, anchor) {
            Some(blobs) if blobs.iter().copied().all(is_live) => true,
            Some(_) => {
                let is_rewritten = self.rewrite_page(group, anchor, &is_live);
                rewritten.set(rewritten.get() + u64::from(is_rewritten));
                is_rewritten
            }
            None => false,
        };
        let failed = |error| self.change_error(&error);
        let mut kept = 0;
        let mut dropped = 0;
        let mut after = None;
        loop {
            let no_write = self.inner.pages.writing.lock();
            let step = store.sweep_page(page_group(group), after, &is_kept, UnixSeconds(u64::MAX));
            MutexGuard::unlock_fair(no_write);
            let step = step.map_err(failed)?;
            kept += step.report.kept;
            dropped += step.report.removed;
            after = step.next;
            if after.is_none() {
                break;
            }
        }
        // Even a page that needed no change may be unsynced, and a crash would bring back its predecessor.
        if kept > 0 {
            store.sync().map_err(failed)?;
        }
        let rewritten = rewritten.get();
        tracing::debug!(group = group.0, kept, rewritten, dropped, "swept the pages of summaries");
        Ok(())
    }

    /// Replaces a page by one with only its live entries, and returns whether there is one.
    fn rewrite_page(
        &self,
        group: GroupId,
        anchor: &blobstore::BlobId,
        is_live: &dyn Fn(BlobId) -> bool,
    ) -> bool {
        let mut entries = self.load_entries(group, anchor);
        entries.retain(|entry| is_live(entry.blob));
        if entries.is_empty() {
            return false;
        }
        let spelled = self.inner.store.read(page_group(group), anchor, 0..u64::MAX);
        let written = spelled
            .map_err(|error| store_error(&error))
            .and_then(|spelled| self.store_page(group, &spelled, entries));
        if let Err(error) = &written {
            tracing::debug!(group = group.0, %error, "failed to rewrite a page of summaries; dropping it");
        }
        written.is_ok()
    }
}
