//! The index entry of a blob, and its encoding in a run.
//!
//! ```text
//! entry      group | blob 32 bytes | bytes of the value | value, which is empty for a removed blob
//! value      flags | blob bytes | location | touch time | its segment | [summary] | [parts]
//! summary    version | location
//! parts      count | segment, bytes for each
//! location   segment | offset | bytes
//! ```
//!
//! Numbers are LEB128.

use std::collections::BTreeMap;

use crate::format::{ManifestEntry, RECORD_HEADER_BYTES, Reader, padded, put_varints};
use crate::{BlobId, GroupId, SegmentId, SummaryVersion, UnixSeconds};

const CORRUPT: u64 = 1;
const HAS_SUMMARY: u64 = 2;
const HAS_PARTS: u64 = 4;

/// Identifies a blob within the whole store.
pub(crate) type Key = (GroupId, BlobId);

/// A blob, or its removal.
pub(super) type Entry = (Key, Option<Blob>);

/// The location of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) segment: SegmentId,
    pub(crate) offset: u64,
    /// Length of header and content, without padding.
    pub(crate) len: u32,
}

/// The size of a blob's chunk records per segment.
pub(crate) type Parts = Box<[(SegmentId, u64)]>;

/// The index entry of a blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Blob {
    pub(crate) len: u64,
    /// The location of the blob's body or manifest.
    pub(crate) location: Location,
    /// For a streamed blob, the size of its chunk records per segment; `None` for a body.
    pub(crate) parts: Option<Parts>,
    pub(crate) touched: UnixSeconds,
    /// The segment whose record holds the touch time.
    pub(crate) touched_in: SegmentId,
    pub(crate) summary: Option<(SummaryVersion, Location)>,
    /// The blob was found corrupt, and counts as absent until it is replaced.
    pub(crate) corrupt: bool,
}

impl Blob {
    /// Returns the bytes of this blob that compacting the segment must copy.
    pub(crate) fn bytes_in(&self, segment: SegmentId) -> u64 {
        let here = self.uses().filter(|(used, _)| *used == segment);
        here.map(|(_, bytes)| bytes).sum()
    }

    /// Returns whether the segment holds the body, the manifest or a chunk.
    pub(crate) fn has_content_in(&self, segment: SegmentId) -> bool {
        self.location.segment == segment || self.parts.iter().flatten().any(|(part, _)| *part == segment)
    }

    /// Returns the live bytes that this blob holds in each segment. A segment may appear more than once.
    pub(crate) fn uses(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        let records = [Some(self.location), self.summary.map(|(_, at)| at)];
        let records = records.into_iter().flatten();
        let records = records.map(|at| (at.segment, padded(u64::from(at.len))));
        // Copying the body carries the touch time along, so a touch record in the same segment need not be counted.
        let touch = (self.touched_in != self.location.segment)
            .then(|| (self.touched_in, padded(RECORD_HEADER_BYTES as u64)));
        self.parts.iter().flatten().copied().chain(records).chain(touch)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let flag = |is_set: bool, flag: u64| if is_set { flag } else { 0 };
        let flags = flag(self.corrupt, CORRUPT)
            | flag(self.summary.is_some(), HAS_SUMMARY)
            | flag(self.parts.is_some(), HAS_PARTS);
        put_varints(out, [flags, self.len]);
        self.location.encode(out);
        put_varints(out, [self.touched.0, self.touched_in.0]);
        if let Some((version, location)) = self.summary {
            put_varints(out, [u64::from(version.0)]);
            location.encode(out);
        }
        if let Some(parts) = &self.parts {
            put_varints(out, [parts.len() as u64]);
            put_varints(out, parts.iter().flat_map(|(segment, bytes)| [segment.0, *bytes]));
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let flags = reader.varint()?;
        let mut blob = Self {
            len: reader.varint()?,
            location: Location::decode(reader)?,
            touched: UnixSeconds(reader.varint()?),
            touched_in: SegmentId(reader.varint()?),
            corrupt: flags & CORRUPT != 0,
            summary: None,
            parts: None,
        };
        if flags & HAS_SUMMARY != 0 {
            let version = SummaryVersion(reader.varint()?.try_into().ok()?);
            blob.summary = Some((version, Location::decode(reader)?));
        }
        if flags & HAS_PARTS != 0 {
            blob.parts = Some(reader.list(|part| Some((SegmentId(part.varint()?), part.varint()?)))?);
        }
        Some(blob)
    }
}

impl Location {
    fn encode(self, out: &mut Vec<u8>) {
        put_varints(out, [self.segment.0, self.offset, u64::from(self.len)]);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            segment: SegmentId(reader.varint()?),
            offset: reader.varint()?,
            len: reader.varint()?.try_into().ok()?,
        })
    }
}

/// Sums the chunks of a streamed blob by segment.
pub(crate) fn parts_of(lines: &[ManifestEntry]) -> Parts {
    let mut parts: BTreeMap<SegmentId, u64> = BTreeMap::new();
    for line in lines {
        *parts.entry(line.segment).or_default() += line.record_bytes();
    }
    parts.into_iter().collect()
}

pub(super) fn put_key(out: &mut Vec<u8>, key: &Key) {
    let (group, blob) = key;
    put_varints(out, [group.0]);
    out.extend_from_slice(&blob.0);
}

pub(super) fn read_key(reader: &mut Reader<'_>) -> Option<Key> {
    Some((GroupId(reader.varint()?), BlobId(reader.array()?)))
}

pub(super) fn put_entry(out: &mut Vec<u8>, entry: &Entry) {
    let (key, blob) = entry;
    let mut value = Vec::with_capacity(64);
    if let Some(blob) = blob {
        blob.encode(&mut value);
    }
    put_key(out, key);
    put_varints(out, [value.len() as u64]);
    out.extend_from_slice(&value);
}

/// Decodes those entries of a page whose keys are wanted; `None` if it is malformed.
pub(super) fn read_entries(page: &[u8], is_wanted: impl Fn(&Key) -> bool) -> Option<Vec<Entry>> {
    let mut reader = Reader::new(page);
    let mut entries = Vec::new();
    while !reader.is_empty() {
        let key = read_key(&mut reader)?;
        let len = reader.varint()?;
        let value = reader.bytes(len.try_into().ok()?)?;
        if !is_wanted(&key) {
        } else if value.is_empty() {
            entries.push((key, None));
        } else {
            entries.push((key, Some(Blob::decode(&mut Reader::new(value))?)));
        }
    }
    Some(entries)
}
