//! Garbage collection of unreferenced blobs.

use std::sync::mpsc::Receiver;

use crate::engine::{Change, Outcome};
use crate::queue::Job;
use crate::{BlobId, BlobInfo, BlobStore, Error, GroupId, Result, UnixSeconds};

/// Number of blobs examined at a time, and the most removed in one write.
const PAGE_BLOBS: usize = 256;

/// What a sweep did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SweepReport {
    /// Blobs that were removed.
    pub removed: u64,
    /// The bytes of the removed blobs before compression.
    pub removed_bytes: u64,
    /// Blobs that were kept.
    pub kept: u64,
}

/// What one page of a sweep did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SweepPage {
    /// The counts for this page.
    pub report: SweepReport,
    /// The blob after which the next page starts; `None` if this was the last page.
    pub next: Option<BlobId>,
}

impl BlobStore {
    /// Returns the groups that have blobs, in ascending order.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.shared.index.read().totals.groups()
    }

    /// Removes the group's blobs that were last touched before `older_than` and for which `live` returns false.
    ///
    /// `live` must return true for every blob that metadata references at the applied index, and whenever that cannot
    /// be determined. It is called right before the removal, and the touch time is checked again when the removal is
    /// serialized with other changes: an earlier upload of the same bytes saves the blob, and a later one stores it
    /// again. A reference that needs no upload can only be copied from another reference, which `live` sees.
    ///
    /// A removed blob disappears immediately; [`BlobStore::compaction_step`] reclaims its space. Sweeping also works
    /// below the free space reserve.
    ///
    /// # Errors
    /// [`Error::NoSpace`] if not even the delete records can be written, and disk errors.
    pub fn sweep(
        &self,
        group: GroupId,
        live: &dyn Fn(&BlobId) -> bool,
        older_than: UnixSeconds,
    ) -> Result<SweepReport> {
        let mut report = SweepReport::default();
        let mut after = None;
        loop {
            let page = self.sweep_page(group, after, live, older_than)?;
            report.removed += page.report.removed;
            report.removed_bytes += page.report.removed_bytes;
            report.kept += page.report.kept;
            after = page.next;
            if after.is_none() {
                return Ok(report);
            }
        }
    }

    /// Like [`BlobStore::sweep`], but for at most 256 blobs after `after` in id order, so that the caller can pause or
    /// stop between pages. All removals share one write and one fsync.
    ///
    /// # Errors
    /// As [`BlobStore::sweep`].
    pub fn sweep_page(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        live: &dyn Fn(&BlobId) -> bool,
        older_than: UnixSeconds,
    ) -> Result<SweepPage> {
        let blobs = self.list(group, after, PAGE_BLOBS)?;
        let next = blobs.last().map(|last| last.blob);
        let removable = |info: &BlobInfo| info.touched < older_than && !live(&info.blob);
        let (dead, kept): (Vec<_>, Vec<_>) = blobs.into_iter().partition(removable);
        let mut report = SweepReport { kept: kept.len() as u64, ..SweepReport::default() };
        for (info, outcome) in dead.iter().zip(self.remove_all(group, &dead, older_than)?) {
            if outcome.recv().unwrap_or(Err(Error::Closed))? == Outcome::Done {
                report.removed += 1;
                report.removed_bytes += info.len;
            } else {
                report.kept += 1;
            }
        }
        Ok(SweepPage { report, next })
    }

    /// Queues the removal of all these blobs as one batch.
    fn remove_all(
        &self,
        group: GroupId,
        dead: &[BlobInfo],
        unless_touched_since: UnixSeconds,
    ) -> Result<Vec<Receiver<Result<Outcome>>>> {
        let (jobs, outcomes): (Vec<_>, Vec<_>) = dead
            .iter()
            .map(|info| {
                let change = Change::Delete { key: (group, info.blob), unless_touched_since };
                Job::awaited(change)
            })
            .unzip();
        if !jobs.is_empty() {
            self.shared.submit_all(jobs)?;
        }
        Ok(outcomes)
    }
}
