//! Remembers which followers acknowledged recently stored blobs.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use mailstore::ids::ReplicaId;
use mailstore::{BlobId, GroupId};
use parking_lot::Mutex;

/// Capacity of each of the two generations. An APPEND references a blob stored just before, so a small cache suffices.
const GENERATION_BLOBS: usize = 8192;

type Generation = HashMap<(GroupId, BlobId), Arc<BTreeSet<ReplicaId>>>;

/// Blobs that reached a quorum while this node led their group. An eviction only costs time: the blob is replicated
/// again.
#[derive(Default)]
pub(super) struct RecentAcks {
    generations: Mutex<[Generation; 2]>,
}

impl RecentAcks {
    /// Records which followers have a blob durably.
    pub(super) fn insert(&self, group: GroupId, blob: BlobId, acked_by: BTreeSet<ReplicaId>) {
        let [newer, older] = &mut *self.generations.lock();
        if newer.len() >= GENERATION_BLOBS {
            std::mem::swap(newer, older);
            newer.clear();
        }
        newer.insert((group, blob), Arc::new(acked_by));
    }

    /// Forgets blobs that may be removed before their grace period ends.
    pub(super) fn forget(&self, group: GroupId, blobs: &BTreeSet<BlobId>) {
        for generation in self.generations.lock().iter_mut() {
            generation.retain(|(own, blob), _| *own != group || !blobs.contains(blob));
        }
    }

    /// Returns the followers that acknowledged a blob.
    pub(super) fn acked_by(&self, group: GroupId, blob: BlobId) -> Option<Arc<BTreeSet<ReplicaId>>> {
        let generations = self.generations.lock();
        let mut found = generations.iter().filter_map(|generation| generation.get(&(group, blob)));
        found.next().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_blobs_are_kept_and_old_ones_evicted() {
        let blob = |number: usize| {
            let mut name = [0; 32];
            name[..8].copy_from_slice(&number.to_le_bytes());
            BlobId(name)
        };
        let replicated = RecentAcks::default();
        for number in 0..3 * GENERATION_BLOBS {
            replicated.insert(GroupId(1), blob(number), BTreeSet::new());
            let latest = number.saturating_sub(GENERATION_BLOBS - 1);
            assert!(replicated.acked_by(GroupId(1), blob(latest)).is_some(), "{number}");
        }
        assert_eq!(replicated.acked_by(GroupId(1), blob(0)), None);
        assert_eq!(replicated.acked_by(GroupId(2), blob(3 * GENERATION_BLOBS - 1)), None);
    }
}
