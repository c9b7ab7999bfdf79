//! The sizes of durable entries as they are stored. These calls do not wait for the disk.

use std::ops::Range;

use super::{GroupLog, Log};
use crate::LogIndex;

impl Log {
    /// Returns the bytes of all groups' entries. The files hold up to twice as many, plus two segments.
    #[must_use]
    pub fn entry_bytes(&self) -> u64 {
        self.shared.index.read().totals().1
    }
}

impl GroupLog {
    /// Returns the bytes of the entries before `end`, in a time proportional to the number of the others.
    #[must_use]
    pub fn bytes_before(&self, end: LogIndex) -> u64 {
        self.shared.index.read().groups.get(&self.group).map_or(0, |group| {
            let newer = group.lengths_before(LogIndex(u64::MAX)).take_while(|(index, _)| *index >= end);
            group.bytes - newer.map(|(_, length)| length).sum::<u64>()
        })
    }

    /// Returns the start of the shortest suffix of `range` that holds `bytes_min`, or the start of the range if none does.
    #[must_use]
    pub fn suffix_start(&self, range: Range<LogIndex>, bytes_min: u64) -> LogIndex {
        let index = self.shared.index.read();
        let group = index.groups.get(&self.group).into_iter();
        let entries = group.flat_map(|group| group.lengths_before(range.end));
        let mut bytes = 0;
        for (entry, length) in entries.take_while(|(entry, _)| *entry >= range.start) {
            bytes += length;
            if bytes >= bytes_min {
                return entry;
            }
        }
        range.start
    }
}
