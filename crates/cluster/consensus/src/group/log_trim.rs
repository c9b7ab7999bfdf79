//! Frees a replica's share of the node's log; see [`crate::peers`] for when.

use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use wal::LogIndex;

use super::Group;
use crate::Result;
use crate::machine::Machine;

/// Bytes of kept entries that suffice, however few the entries. They exceed one message to a follower; see
/// [`crate::GroupOptions::kept_entries`].
const KEPT_BYTES_MIN: u64 = 2 * 1024 * 1024;

impl<M: Machine> Group<M> {
    /// Returns the index that follows the last applied entry.
    pub(super) fn applied_end(&self) -> u64 {
        self.metrics.borrow_watched().last_applied.next_index()
    }

    /// Returns the bytes of log that a snapshot at the applied position would free. Entries from `recent` on are kept as
    /// long as `kept_entries` allows.
    pub(super) fn reclaimable_bytes(&self, recent: u64) -> u64 {
        self.log.bytes_before(LogIndex(self.first_kept(self.applied_end(), recent)))
    }

    /// Requests a purge if the snapshot allows one, and otherwise a snapshot. Waits for neither.
    pub(super) async fn request_trim(&self, recent: u64) -> Result<()> {
        let (snapshot_end, purged_end) = {
            let metrics = self.metrics.borrow_watched();
            (metrics.snapshot.next_index(), metrics.purged.next_index())
        };
        let first_kept = self.first_kept(snapshot_end.min(self.applied_end()), recent);
        if first_kept <= purged_end {
            return self.trigger_snapshot().await;
        }
        self.raft.purge_log(first_kept - 1).await.map_err(|error| self.fatal(error))
    }

    /// Returns the first entry that stays after a snapshot of those before `end`. Of the last `kept_entries`, those go that
    /// are neither within [`KEPT_BYTES_MIN`], nor recent, nor missing on a follower of this leader.
    fn first_kept(&self, end: u64, recent: u64) -> u64 {
        let start = end.saturating_sub(self.options.kept_entries);
        let by_size = self.log.suffix_start(LogIndex(start)..LogIndex(end), KEPT_BYTES_MIN);
        let metrics = self.metrics.borrow_watched();
        let matched = metrics.replication.iter().flat_map(|members| members.values());
        let missing = matched.map(LogIdOptionExt::next_index);
        missing.fold(by_size.0.min(recent), u64::min).max(start)
    }
}
