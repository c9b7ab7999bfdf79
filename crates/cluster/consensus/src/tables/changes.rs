//! Notes which rows of some subjects change, so that a slot move can copy and check only those.
//!
//! The notes are kept in memory and may be dropped at any time. A reader then falls back on all rows.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use kv::{Batch, Direction, KeyRange};
use tokio::time::Instant;

use super::keys;
use crate::machine::Subject;

/// Maximum number of noted keys in a group. They take about 100 MB.
const KEYS_MAX: usize = 1_000_000;
/// The notes are dropped when nobody has shown an interest in them for this long.
const IDLE_TIME_MAX: Duration = Duration::from_mins(10);

/// The changed keys of the followed subjects of one group.
#[derive(Default)]
pub(super) struct ChangeNotes {
    /// For whom they are kept, and when that reader was last seen.
    reader: Option<(u64, Instant)>,
    subjects: BTreeMap<Subject, Followed>,
    key_count: usize,
}

struct Followed {
    /// All changes after this index are noted.
    since: u64,
    /// For each changed key, the subject's index after the batch that last changed it.
    keys: BTreeMap<Bytes, u64>,
}

impl ChangeNotes {
    /// Returns whether a subject is followed for this reader. The notes for another reader are dropped.
    pub(super) fn follows(&mut self, reader: u64, subject: &Subject) -> bool {
        if self.reader.is_none_or(|(known, _)| known != reader) {
            *self = Self::default();
        }
        self.reader = Some((reader, Instant::now()));
        self.subjects.contains_key(subject)
    }

    /// Starts following a subject that was last changed at `index`. No batch may be between its note and its write.
    pub(super) fn follow(&mut self, subject: &Subject, index: u64) {
        self.subjects.entry(subject.clone()).or_insert(Followed { since: index, keys: BTreeMap::new() });
    }

    pub(super) fn keep(&mut self) {
        self.reader = self.reader.map(|(reader, _)| (reader, Instant::now()));
    }

    /// Notes the changes of a batch that is about to be written.
    pub(super) fn note(&mut self, batch: &Batch) {
        let Some((_, seen)) = self.reader else { return };
        if seen.elapsed() > IDLE_TIME_MAX || batch.clears_any() {
            *self = Self::default();
            return;
        }
        for (key, index) in batch.changes(&KeyRange::prefix(keys::SUBJECTS), Direction::Forward) {
            let Ok(Some(subject)) = keys::parse_subject(key) else {
                continue;
            };
            let Some(followed) = self.subjects.get_mut(&subject) else {
                continue;
            };
            let index = index.and_then(|index| keys::decode_index(index).ok());
            let prefix = keys::rows(&subject);
            for (key, _) in batch.changes(&KeyRange::prefix(&prefix), Direction::Forward) {
                let key = Bytes::copy_from_slice(&key[prefix.len()..]);
                self.key_count += usize::from(followed.keys.insert(key, index.unwrap_or(0)).is_none());
            }
            if index.is_none() || self.key_count > KEYS_MAX {
                self.key_count -= followed.keys.len();
                self.subjects.remove(&subject);
            }
        }
    }

    /// Returns the keys that have changed after an index, ascending, and forgets the others. `None` if they are not known.
    pub(super) fn changed_after(&mut self, subject: &Subject, index: u64) -> Option<Vec<Bytes>> {
        let followed = self.subjects.get_mut(subject).filter(|followed| followed.since <= index)?;
        self.key_count -= followed.keys.len();
        followed.keys.retain(|_, changed| *changed > index);
        followed.since = index;
        self.key_count += followed.keys.len();
        Some(followed.keys.keys().cloned().collect())
    }
}
