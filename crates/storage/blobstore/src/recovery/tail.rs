//! Detects the torn write at the end of the last segment.

use std::collections::BTreeSet;

use disk::SECTOR_BYTES;

use crate::SegmentId;
use crate::format::{ManifestEntry, RecordKind};
use crate::scan::{Record, ScanResult};

/// The last segment, classified into valid and torn ranges.
#[derive(Debug)]
pub(super) struct Tail {
    /// The scan result without the torn records.
    pub(super) found: ScanResult,
    /// Ranges (offset, length) before `end` that were only partially written.
    pub(super) torn: Vec<(u64, u64)>,
    /// The length to truncate the file to.
    pub(super) end: u64,
}

impl Tail {
    /// Classifies a fully verified scan that started at `from`. Everything before `from` is durable.
    pub(super) fn of(segment: SegmentId, found: ScanResult, from: u64) -> Self {
        let durable = durable_end(&found).max(from);
        let whole = whole_records(segment, &found, from);
        let kept = |record: &Record| record.offset() < durable || whole.contains(&record.offset());
        let end = found.records.iter().rev().find(|record| kept(record));
        let end = end.map_or(0, Record::end).max(durable);
        let (records, dropped): (Vec<_>, Vec<_>) = found.records.into_iter().partition(kept);
        let mut torn: Vec<_> = dropped.iter().map(|record| (record.offset(), record.end())).collect();
        let mut garbage = Vec::new();
        for (start, stop) in found.garbage.iter().map(|(offset, len)| (*offset, offset + len)) {
            garbage.push((start, stop.min(durable)));
            torn.push((start.max(durable), stop));
        }
        torn.iter_mut().for_each(|(_, stop)| *stop = (*stop).min(end));
        let found = ScanResult { records, garbage: with_lengths(garbage) };
        let torn = with_lengths(torn);
        Self { found, torn, end }
    }
}

/// Returns how far the segment was durable when its last record was written. That record may itself be torn.
fn durable_end(found: &ScanResult) -> u64 {
    let sectors = found.records.iter().map(|record| record.header.durable_sectors);
    u64::from(sectors.max().unwrap_or(0)) * SECTOR_BYTES as u64
}

/// Returns the offsets of intact records, excluding manifests whose chunks are not intact.
fn whole_records(segment: SegmentId, found: &ScanResult, from: u64) -> BTreeSet<u64> {
    let intact = found.records.iter().filter(|record| record.intact);
    let intact: BTreeSet<u64> = intact.map(Record::offset).collect();
    let is_there =
        |line: &ManifestEntry| line.segment != segment || line.offset < from || intact.contains(&line.offset);
    let lacks_chunks = |record: &&Record| {
        let lines = record.table.as_deref().and_then(ManifestEntry::decode_table);
        record.header.kind == RecordKind::Manifest && !lines.is_some_and(|lines| lines.iter().all(is_there))
    };
    let broken: BTreeSet<u64> = found.records.iter().filter(lacks_chunks).map(Record::offset).collect();
    intact.difference(&broken).copied().collect()
}

/// Converts (start, stop) to (start, length), dropping empty ranges.
fn with_lengths(ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    let some = ranges.into_iter().filter(|(start, stop)| start < stop);
    some.map(|(start, stop)| (start, stop - start)).collect()
}
