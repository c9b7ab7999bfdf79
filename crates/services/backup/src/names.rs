//! File names. They encode what is needed to select a file, so a listing is often enough.

use std::fmt;

use mailstore::time::Timestamp;

use packs::file::FileId;

/// A position in a group's log. Entry 0 initializes the group and changes nothing, so zero denotes the start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Position {
    /// The term of the entry.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}

/// A timeline: a gapless part of a group's history, consisting of runs and all entries after the first run. A new one
/// starts when the log was purged before it was archived.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Timeline {
    /// When the run began.
    pub began: Timestamp,
    /// Distinguishes timelines that began at the same time.
    pub id: u32,
}

/// Identifies a backup run: a snapshot of all or some of a group's accounts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RunName {
    /// When the run finished. It contains nothing newer.
    pub ended: Timestamp,
    /// The run reflects at least all entries up to this position.
    pub from: Position,
    /// Whether all accounts of the group are in it.
    pub is_complete: bool,
    /// Distinguishes otherwise identical names.
    pub id: u32,
}

/// Identifies a segment: a range of a group's committed entries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SegmentName {
    /// The index of the first entry.
    pub first: u64,
    /// The position of the last entry.
    pub last: Position,
    /// The latest timestamp of any entry.
    pub time: Timestamp,
}

impl fmt::Display for Timeline {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:012x}-{:08x}", self.began.0, self.id)
    }
}

impl Timeline {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [began, id] = numbers(name)?;
        Some(Self { began: Timestamp(began), id: u32::try_from(id).ok()? })
    }
}

impl fmt::Display for RunName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position { term, index } = self.from;
        let ended = self.ended.0;
        let is_complete = u8::from(self.is_complete);
        write!(formatter, "{ended:012x}-{index:x}-{term:x}-{is_complete}-{:08x}", self.id)
    }
}

impl RunName {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [ended, index, term, is_complete, id] = numbers(name)?;
        Some(Self {
            ended: Timestamp(ended),
            from: Position { term, index },
            is_complete: is_complete == 1,
            id: u32::try_from(id).ok()?,
        })
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.first;
        let Position { term, index } = self.last;
        if self.is_gap() {
            write!(formatter, "{first:016x}-*")
        } else {
            write!(formatter, "{first:016x}-{index:x}-{term:x}-{:012x}", self.time.0)
        }
    }
}

impl SegmentName {
    /// Marks a name that stands for entries without a file. No Raft group reaches this term.
    const GAP_TERM: u64 = u64::MAX;

    /// Returns a placeholder for the missing entries between an index and the next file.
    pub(crate) fn gap(after: u64, next: &Self) -> Self {
        Self {
            first: after + 1,
            last: Position { term: Self::GAP_TERM, index: next.first - 1 },
            time: next.time,
        }
    }

    /// Returns a placeholder for the entries of files that cannot be used.
    pub(crate) fn into_gap(self) -> Self {
        Self { last: Position { term: Self::GAP_TERM, ..self.last }, ..self }
    }

    pub(crate) fn is_gap(&self) -> bool {
        self.last.term == Self::GAP_TERM
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [first, index, term, time] = numbers(name)?;
        Some(Self { first, last: Position { term, index }, time: Timestamp(time) })
    }
}

/// Returns a pack's path relative to its group.
pub(crate) fn pack(id: FileId) -> String {
    let name = format!("{:032x}", u128::from_be_bytes(id));
    // Directories with a million files are slow in many file systems.
    format!("packs/{}/{name}", name.get(..2).unwrap_or_default())
}

pub(crate) fn pack_id(name: &str) -> Option<FileId> {
    if name.len() != 32 {
        return None;
    }
    u128::from_str_radix(name, 16).ok().map(u128::to_be_bytes)
}

/// Reads a list of pack ids that were concatenated.
pub(crate) fn pack_ids(bytes: &[u8]) -> impl Iterator<Item = FileId> {
    bytes.as_chunks().0.iter().copied()
}

/// Parses `N` hyphen-separated hexadecimal numbers.
fn numbers<const N: usize>(name: &str) -> Option<[u64; N]> {
    let numbers: Option<Vec<u64>> =
        name.split('-').map(|number| u64::from_str_radix(number, 16).ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        let line = Timeline { began: Timestamp(1_700_000_000_000), id: 0xdead_beef };
        assert_eq!(Timeline::parse(&line.to_string()), Some(line));
        let from = Position { term: 3, index: 99 };
        let run = RunName { ended: Timestamp(5), from, is_complete: true, id: 7 };
        assert_eq!(RunName::parse(&run.to_string()), Some(run));
        let segment = SegmentName { first: 90, last: from, time: Timestamp(u64::from(u32::MAX)) };
        assert_eq!(SegmentName::parse(&segment.to_string()), Some(segment));
        let id = [0x0a; 16];
        let name = pack(id);
        assert_eq!(name, format!("packs/0a/{}", "0a".repeat(16)));
        assert_eq!(pack_id(name.rsplit('/').next().unwrap_or_default()), Some(id));
        for other in ["", "x", "1-2-3-4-5-6", ".hidden", "00-"] {
            assert_eq!(Timeline::parse(other), None, "{other}");
            assert_eq!(SegmentName::parse(other), None, "{other}");
        }
    }
}
