//! Persists how far each replica has been checked for missing bodies, so that a start checks only newer entries.
//!
//! A position holds as long as the blob store has lost nothing. It is therefore saved with evidence that a start can
//! verify without looking up a blob, whichever version ran in between: the number of segments, and the size of the
//! group. If in doubt, the position is dropped, which costs one full scan.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use blobstore::OpenReport;
use consensus::LogPosition;
use disk::DiskPath;
use mailstore::{AccountId, BlobId, GroupId};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::Instant;

use super::{Backfill, FILL_INTERVAL, Replicas};
use crate::stored_content::BackgroundJob;

/// Interval between saves, each of which syncs the blob store.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// A replica with missing bodies in more accounts saves no position.
const OWNERS_MAX: usize = 1024;
/// The suffix of segment files, whose names sort by age and are never reused.
const SEGMENT_SUFFIX: &str = ".blobs";

/// The positions of a node's replicas.
#[derive(Default)]
pub(super) struct Positions {
    /// The directory of the blob store. Nothing is saved until it is known.
    directory: OnceLock<DiskPath>,
    current: Mutex<BTreeMap<GroupId, Position>>,
    /// What was saved last; locked during a save.
    saved: Mutex<SavedPositions>,
}

#[derive(Clone, PartialEq, Message)]
struct SavedPositions {
    #[prost(message, repeated, tag = "1")]
    positions: Vec<Position>,
    /// The name of the newest segment, and the number of segments up to it.
    #[prost(string, tag = "2")]
    newest_segment: String,
    #[prost(uint64, tag = "3")]
    segments: u64,
}

/// The durable part of a [`Backfill`].
#[derive(Clone, PartialEq, Message)]
struct Position {
    #[prost(uint32, tag = "1")]
    group: u32,
    #[prost(uint64, tag = "2")]
    replica: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
    #[prost(uint64, tag = "4")]
    index: u64,
    #[prost(bool, tag = "5")]
    has_skipped: bool,
    /// The concatenated account ids.
    #[prost(bytes = "vec", tag = "6")]
    owners: Vec<u8>,
    /// The total size of the group's blobs when the position was saved. Only the sweep lowers it.
    #[prost(uint64, tag = "7")]
    group_bytes: u64,
}

impl Positions {
    /// Returns whether the saved position is among the entries that a replica has in its log but has not applied again.
    pub(super) fn is_pending(&self, group: GroupId, applied: u64, last_index: Option<u64>) -> bool {
        let saved = self.current.lock().get(&group).map(|saved| saved.index);
        Some(applied) < saved && saved <= last_index
    }

    /// Continues a backfill from the saved position of its replica, whose rows are at `applied`.
    pub(super) fn resume(&self, group: GroupId, fill: &mut Backfill, applied: LogPosition) {
        let Some(saved) = self.current.lock().remove(&group) else {
            return;
        };
        let term = saved.term;
        let index = saved.index;
        // Rows that are behind the position were restored, and may continue differently.
        if saved.replica == fill.replica.0 && term <= applied.term && index <= applied.index {
            tracing::debug!(group = group.0, index, "resuming the check for missing bodies");
            let (owners, _) = saved.owners.as_chunks();
            fill.checked = Some(LogPosition { term, index });
            fill.has_skipped = saved.has_skipped;
            fill.owners = owners.iter().copied().map(AccountId).collect();
            fill.is_recheck_due = !fill.owners.is_empty();
            self.update(group, fill);
        }
    }

    /// Records the position of a backfill for the next save.
    pub(super) fn update(&self, group: GroupId, fill: &Backfill) {
        let is_resumable = fill.unowned.is_empty() && fill.owners.len() <= OWNERS_MAX;
        if !is_resumable {
            return self.forget(group);
        }
        let Some(checked) = fill.checked else {
            return self.forget(group);
        };
        let position = Position {
            group: group.0,
            replica: fill.replica.0,
            term: checked.term,
            index: checked.index,
            has_skipped: fill.has_skipped,
            owners: fill.owners.iter().flat_map(|account| account.0).collect(),
            group_bytes: 0,
        };
        self.current.lock().insert(group, position);
    }

    pub(super) fn forget(&self, group: GroupId) {
        self.current.lock().remove(&group);
    }
}

impl Replicas {
    /// Loads the positions up to which the replicas were checked for missing bodies, and enables saving them. Call it
    /// before any backfill runs, with the directory of the blob store and the report from opening it. Blocks.
    pub fn resume_backfill(&self, directory: DiskPath, opened: &OpenReport) {
        let content = &self.inner.content;
        let positions = &self.inner.fills.positions;
        let _ = positions.directory.set(directory);
        for (group, blob) in &opened.corrupt {
            if let Ok(group) = u32::try_from(group.0) {
                content.report_missing(GroupId(group), BlobId(blob.0));
            }
        }
        let Some(saved) = content.read_progress(BackgroundJob::Backfill) else {
            return;
        };
        let saved = SavedPositions::decode(saved).unwrap_or_default();
        let mut segments = self.segment_names().unwrap_or_default();
        segments.retain(|name| *name <= saved.newest_segment);
        let is_intact =
            opened.damaged.is_empty() && opened.dropped == 0 && segments.len() as u64 == saved.segments;
        let (valid, stale): (Vec<_>, Vec<_>) = saved.positions.into_iter().partition(|position| {
            is_intact && content.size_of_group(GroupId(position.group)) >= position.group_bytes
        });
        if !stale.is_empty() {
            tracing::info!(
                groups = stale.len(),
                "blobs were removed or damaged since the last check for missing bodies; checking all of them"
            );
            // New mail would hide the evidence from the next start.
            content.discard_progress(BackgroundJob::Backfill);
        }
        let valid = valid.into_iter().map(|position| (GroupId(position.group), position));
        positions.current.lock().extend(valid);
    }

    /// Saves the positions periodically, and when compaction has invalidated the saved ones. Never returns.
    pub(super) async fn keep_positions_saved(&self) {
        let mut due = Instant::now() + SAVE_INTERVAL;
        let mut segments = 0;
        loop {
            tokio::time::sleep(FILL_INTERVAL).await;
            let before = std::mem::replace(&mut segments, self.inner.content.segment_count());
            if segments < before || due <= Instant::now() {
                self.save_positions().await;
                due = Instant::now() + SAVE_INTERVAL;
            }
        }
    }

    /// Saves the positions if anything has changed. A failure only makes the next start check more.
    pub(super) async fn save_positions(&self) {
        let replicas = self.clone();
        if let Err(error) = self.inner.blocking.run(move || replicas.write_positions()).await {
            tracing::debug!(%error, "failed to save the positions of the check for missing bodies");
        }
    }

    fn write_positions(&self) {
        let content = &self.inner.content;
        let positions = &self.inner.fills.positions;
        let mut saved = positions.saved.lock();
        let mut current: Vec<_> = positions.current.lock().values().cloned().collect();
        for position in &mut current {
            position.group_bytes = content.size_of_group(GroupId(position.group));
        }
        // A segment that was deleted under the running process must not be recorded as compacted.
        let segments = self.segment_names();
        let Some(segments) = segments.filter(|names| names.len() as u64 == content.segment_count()) else {
            return;
        };
        let new = SavedPositions {
            positions: current,
            segments: segments.len() as u64,
            newest_segment: segments.into_iter().max().unwrap_or_default(),
        };
        if new != *saved && content.write_progress(BackgroundJob::Backfill, &new.encode_to_vec()) {
            *saved = new;
        }
    }

    /// Lists the segment files, or returns `None` if that fails. Blocks.
    fn segment_names(&self) -> Option<Vec<String>> {
        let names = self.inner.disk.list(self.inner.fills.positions.directory.get()?);
        let names = names.inspect_err(|error| tracing::debug!(%error, "failed to list the blob segments"));
        let names = names.ok()?.into_iter();
        Some(names.filter(|name| name.ends_with(SEGMENT_SUFFIX)).collect())
    }
}
