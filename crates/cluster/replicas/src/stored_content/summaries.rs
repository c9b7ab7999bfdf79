//! Caches recently used summaries. Clients list the same messages repeatedly and a search visits a whole mailbox, and
//! loading a summary from disk costs more than using it.

use std::collections::HashMap;

use blobstore::{BlobId, GroupId};
use bytes::Bytes;
use parking_lot::RwLock;

use super::SummaryForm;

/// Approximate per-entry overhead in bytes.
const ENTRY_BYTES: usize = 256;

type Summaries = HashMap<(GroupId, BlobId, SummaryForm), Bytes>;

/// A size-bounded summary cache.
///
/// It has two generations. When the newer one reaches half of the capacity, the older one is dropped. So frequently
/// used summaries stay, without LRU bookkeeping on each hit.
pub(super) struct SummaryCache {
    generations: RwLock<Generations>,
    bytes_max: usize,
}

#[derive(Default)]
struct Generations {
    newer: Summaries,
    newer_bytes: usize,
    older: Summaries,
}

impl SummaryCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { generations: RwLock::default(), bytes_max }
    }

    /// Returns a blob's cached summary.
    pub(super) fn get(&self, group: GroupId, blob: BlobId, form: SummaryForm) -> Option<Bytes> {
        let key = (group, blob, form);
        let generations = self.generations.read();
        if let Some(summary) = generations.newer.get(&key) {
            return Some(summary.clone());
        }
        let summary = generations.older.get(&key)?.clone();
        drop(generations);
        self.put(group, blob, form, &summary);
        Some(summary)
    }

    /// Caches a blob's summary.
    pub(super) fn put(&self, group: GroupId, blob: BlobId, form: SummaryForm, summary: &Bytes) {
        let bytes = summary.len() + ENTRY_BYTES;
        let capacity = self.bytes_max / 2;
        if bytes > capacity {
            return;
        }
        let mut generations = self.generations.write();
        let mut evicted = Summaries::new();
        if generations.newer_bytes + bytes > capacity {
            let newer = std::mem::take(&mut generations.newer);
            evicted = std::mem::replace(&mut generations.older, newer);
            generations.newer_bytes = 0;
        }
        if generations.newer.insert((group, blob, form), summary.clone()).is_none() {
            generations.newer_bytes += bytes;
        }
        // Freeing many summaries is slow, so release the lock first.
        drop(generations);
        drop(evicted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);
    const SLIM: SummaryForm = SummaryForm::Slim;

    fn blob(number: u8) -> BlobId {
        BlobId([number; 32])
    }

    #[test]
    fn used_summaries_stay_and_others_are_evicted() {
        let summary = Bytes::from(vec![7; 100]);
        // Capacity for four in each generation.
        let cache = SummaryCache::new(8 * (100 + ENTRY_BYTES));
        for number in 0..40 {
            cache.put(GROUP, blob(number), SLIM, &summary);
            assert_eq!(cache.get(GROUP, blob(0), SLIM), Some(summary.clone()), "{number}");
        }
        let persisted = (0..40).filter(|number| cache.get(GROUP, blob(*number), SLIM).is_some());
        assert!((4..=8).contains(&persisted.count()));
        assert_eq!(cache.get(GROUP, blob(20), SLIM), None);
        assert_eq!(cache.get(GroupId(2), blob(0), SLIM), None, "of another group");
        assert_eq!(cache.get(GROUP, blob(0), SummaryForm::Whole), None, "of another form");
    }

    #[test]
    fn oversized_summary_evicts_nothing() {
        let cache = SummaryCache::new(2 * (100 + ENTRY_BYTES));
        cache.put(GROUP, blob(1), SLIM, &Bytes::from(vec![7; 100]));
        cache.put(GROUP, blob(2), SLIM, &Bytes::from(vec![7; 101]));
        assert!(cache.get(GROUP, blob(1), SLIM).is_some());
        assert!(cache.get(GROUP, blob(2), SLIM).is_none());
    }
}
