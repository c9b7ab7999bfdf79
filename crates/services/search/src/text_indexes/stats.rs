//! Index statistics for administrators and metrics.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use fts::{Origin, TextIndex};
use mailstore::GroupId;
use mailstore::ports::TextIndexStatus;
use mailstore::time::Timestamp;
use tokio::time::Instant;

use super::{FAILURES_MAX, TextIndexes};

/// The metrics of all indexes of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TextIndexMetrics {
    /// Messages queued for indexing.
    pub waiting: u64,
    /// Size of the indexes on disk, in bytes.
    pub bytes: u64,
    /// Index builds since the process started.
    pub builds: u64,
    /// Index read or write failures since the process started.
    pub failures: u64,
}

/// What is known of the indexes of a node without opening them.
#[derive(Default)]
pub(super) struct IndexStats {
    sizes: BTreeMap<GroupId, u64>,
    failed: BTreeMap<GroupId, Failed>,
    builds: u64,
    failures: u64,
}

/// The failures of an index.
#[derive(Clone, Copy)]
struct Failed {
    /// The number since the last requested rebuild.
    times: u32,
    last: Instant,
}

impl IndexStats {
    /// Records that an index was opened.
    pub(super) fn opened(&mut self, group: GroupId, origin: Origin) {
        self.builds += u64::from(origin != Origin::Kept);
        if origin == Origin::Replaced {
            self.failed(group);
        }
    }

    /// Records that an index has failed.
    pub(super) fn failed(&mut self, group: GroupId) {
        let times = self.failures_of(group).saturating_add(1);
        let last = Instant::now();
        self.failed.insert(group, Failed { times, last });
        self.failures += 1;
    }

    /// Resets the failure count of an index.
    pub(super) fn reset_failures(&mut self, group: GroupId) {
        if let Some(failed) = self.failed.get_mut(&group) {
            failed.times = 0;
        }
    }

    /// Returns the number of failures of an index since the last reset.
    pub(super) fn failures_of(&self, group: GroupId) -> u32 {
        self.failed.get(&group).map_or(0, |failed| failed.times)
    }

    pub(super) fn measured(&mut self, group: GroupId, bytes: u64) {
        self.sizes.insert(group, bytes);
    }

    /// Returns the last measured size of an index, in bytes.
    pub(super) fn size_of(&self, group: GroupId) -> u64 {
        self.sizes.get(&group).copied().unwrap_or(0)
    }

    /// Returns the group with the largest non-empty index.
    pub(super) fn largest(&self) -> Option<GroupId> {
        let largest = self.sizes.iter().max_by_key(|(_, bytes)| **bytes);
        largest.filter(|(_, bytes)| **bytes > 0).map(|(group, _)| *group)
    }
}

impl TextIndexes {
    /// Returns the metrics without opening any index.
    #[must_use]
    pub fn stats(&self) -> TextIndexMetrics {
        let waiting = self.waiting() as u64;
        let stats = self.stats.lock();
        TextIndexMetrics {
            waiting,
            bytes: stats.sizes.values().sum(),
            builds: stats.builds,
            failures: stats.failures,
        }
    }

    /// Returns the state of the index of a group on a node. Blocks.
    pub(crate) fn status(&self, group: GroupId, node: &str, now: Timestamp) -> TextIndexStatus {
        // An unreadable index is discarded, and then holds no messages.
        let messages =
            if self.has(group) { self.with(group, |index| Ok(index.len())).unwrap_or(0) } else { 0 };
        let usage = TextIndex::usage(&self.index_directory(group));
        let waiting = {
            let waiting = self.waiting.lock();
            waiting.searched.len_of(group) + waiting.others.len_of(group)
        };
        let failed = self.stats.lock().failed.get(&group).copied();
        let is_left = failed.is_some_and(|failed| failed.times >= FAILURES_MAX);
        let is_lacking = messages == 0 && !self.listed(group).is_empty();
        TextIndexStatus {
            node: node.to_owned(),
            group,
            is_enabled: true,
            is_complete: waiting == 0
                && !is_left
                && !is_lacking
                && !self.rebuild_requests.lock().contains(&group),
            messages,
            waiting: waiting as u64,
            bytes: usage.bytes,
            written: usage.written.and_then(timestamp),
            damaged: failed.map(|failed| {
                let since = u64::try_from(failed.last.elapsed().as_millis()).unwrap_or(u64::MAX);
                Timestamp(now.0.saturating_sub(since))
            }),
        }
    }
}

fn timestamp(time: SystemTime) -> Option<Timestamp> {
    let since = time.duration_since(UNIX_EPOCH).ok()?;
    u64::try_from(since.as_millis()).ok().map(Timestamp)
}
