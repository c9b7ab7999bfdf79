//! Segment index files, which spare startup from reading the bodies.
//!
//! A segment's index lists its records in a sidecar file of about 2% of its size. It is created empty with the
//! segment, and written when the segment is sealed or the store is closed.
//!
//! ```text
//! file     magic 8 bytes | crc32c u32 | segment u64 | end u64 | records
//! record   offset u64 | its header as stored in the segment | the content, if it is a manifest
//! ```
//!
//! Chunks are omitted, since manifests locate them. The checksum covers the store's salt and everything that follows
//! it.
//!
//! An index is only an optimization. It covers the records before `end`, which were durable when it was written, and
//! durable records never change. It therefore stays valid as long as its segment exists, even if a version without
//! index files has appended to the segment: anything after `end` is read from the segment itself. A missing or corrupt
//! index is rebuilt the same way. Bytes are served only if the record's own checksums match, regardless of the index.

use std::collections::BTreeSet;

use disk::{Disk, DiskFile, DiskPath, SECTOR_BYTES};

use crate::atomic_replace::{remove_if_there, replace, unfinished};
use crate::format::{RECORD_HEADER_BYTES, Reader, RecordAddress, RecordHeader, RecordKind};
use crate::read::read_bytes;
use crate::scan::{Record, ScanResult, Scanner};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::{Error, Result, SegmentId};

const MAGIC: [u8; 8] = *b"FBSEGIX1";
const SUFFIX: &str = ".index";
/// Size of the file header.
const HEAD_BYTES: usize = 28;

/// The index of one segment.
#[derive(Debug, Clone)]
pub(crate) struct SegmentIndex {
    segment: SegmentId,
    /// All records before this offset are listed.
    end: u64,
    /// The `end` of the index file on disk; the offset of the first record if there is no file.
    written: u64,
    records: RecordList,
    /// Whether everything read from the segment was intact. A damaged segment gets no index, so that every startup that
    /// has to read it reports the damage.
    is_intact: bool,
}

/// Records in the index file's encoding.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecordList(Vec<u8>);

impl RecordList {
    /// Adds a record, unless it is a chunk.
    pub(crate) fn add(&mut self, kind: RecordKind, offset: u64, header: &[u8], content: &[u8]) {
        if kind == RecordKind::Chunk {
            return;
        }
        self.0.extend_from_slice(&offset.to_le_bytes());
        self.0.extend_from_slice(header);
        if kind == RecordKind::Manifest {
            self.0.extend_from_slice(content);
        }
    }

    /// Decodes the records; `None` if they do not belong to the segment.
    fn decode(bytes: &[u8], salt: u64, segment: SegmentId) -> Option<Vec<Record>> {
        let mut reader = Reader::new(bytes);
        let mut records = Vec::new();
        while !reader.is_empty() {
            let address = RecordAddress { salt, segment, offset: reader.u64()? };
            let header = RecordHeader::decode(reader.bytes(RECORD_HEADER_BYTES)?, address)?;
            let table = match header.kind {
                RecordKind::Manifest => Some(reader.bytes(header.content_bytes as usize)?.to_vec()),
                RecordKind::Body
                | RecordKind::Chunk
                | RecordKind::Touch
                | RecordKind::Delete
                | RecordKind::Summary
                | RecordKind::ForgetGroup => None,
            };
            records.push(Record::at(address, header, table));
        }
        Some(records)
    }
}

impl SegmentIndex {
    /// Returns the index of an empty segment.
    pub(crate) fn new(segment: SegmentId) -> Self {
        Self {
            segment,
            end: SEGMENT_HEADER_BYTES,
            written: SEGMENT_HEADER_BYTES,
            records: RecordList::default(),
            is_intact: true,
        }
    }

    pub(crate) fn segment(&self) -> SegmentId {
        self.segment
    }

    /// Returns the offset after the last listed record.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// Returns the listed records; none if the table of a manifest among them was found corrupt.
    pub(crate) fn records(&self, salt: u64) -> Vec<Record> {
        RecordList::decode(&self.records.0, salt, self.segment).unwrap_or_default()
    }

    /// Appends newly written records.
    pub(crate) fn append(&mut self, written: &RecordList) {
        self.records.0.extend_from_slice(&written.0);
    }

    /// Appends records found by scanning the segment.
    pub(crate) fn append_found(&mut self, found: &ScanResult, salt: u64) {
        self.is_intact &= found.garbage.is_empty() && found.records.iter().all(|record| record.intact);
        for record in &found.records {
            let address = RecordAddress { salt, segment: self.segment, offset: record.offset() };
            let header = record.header.encode(address);
            let table = record.table.as_deref().unwrap_or_default();
            self.records.add(record.header.kind, address.offset, &header, table);
        }
        self.advance_end(found.end());
    }

    /// Records that everything before `end` is listed and durable.
    pub(crate) fn advance_end(&mut self, end: u64) {
        self.end = self.end.max(end.next_multiple_of(SECTOR_BYTES as u64));
    }

    /// Records the `end` of the index file on disk.
    pub(crate) fn mark_written(&mut self, end: u64) {
        self.written = end;
    }

    /// Returns whether the index file is out of date and should be written.
    pub(crate) fn is_due(&self) -> bool {
        self.is_intact && self.written < self.end
    }

    fn head(&self, salt: u64) -> [u8; HEAD_BYTES] {
        let mut head = [0; HEAD_BYTES];
        let crc = checksum(salt, self.segment, self.end, &self.records.0);
        let segment = self.segment.0.to_le_bytes();
        let end = self.end.to_le_bytes();
        let fields = MAGIC.iter().chain(&crc).chain(&segment).chain(&end);
        head.iter_mut().zip(fields).for_each(|(target, byte)| *target = *byte);
        head
    }

    /// Decodes an index and its records; `None` if it is corrupt or belongs to another segment.
    fn decode(bytes: &[u8], salt: u64, segment: SegmentId) -> Option<(Self, Vec<Record>)> {
        let mut reader = Reader::new(bytes);
        let magic = reader.array()?;
        let crc = reader.array()?;
        let named = SegmentId(reader.u64()?);
        let end = reader.u64()?;
        let records = bytes.get(HEAD_BYTES..)?;
        if (magic, named) != (MAGIC, segment) || crc != checksum(salt, segment, end, records) {
            return None;
        }
        let found = RecordList::decode(records, salt, segment)?;
        let index =
            Self { segment, end, written: end, records: RecordList(records.to_vec()), is_intact: true };
        Some((index, found))
    }
}

fn checksum(salt: u64, segment: SegmentId, end: u64, records: &[u8]) -> [u8; 4] {
    let mut crc = 0;
    for number in [salt, segment.0, end] {
        crc = crc32c::crc32c_append(crc, &number.to_le_bytes());
    }
    crc32c::crc32c_append(crc, records).to_le_bytes()
}

/// Access to a store's segment index files.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IndexFiles<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) dir: &'a DiskPath,
    pub(crate) salt: u64,
}

/// The records of a segment. Chunks are omitted in the indexed part.
#[derive(Debug)]
pub(crate) struct SegmentListing {
    pub(crate) index: SegmentIndex,
    pub(crate) found: ScanResult,
}

impl IndexFiles<'_> {
    /// Lists a segment's records at least up to `upto`, a record boundary. The part that the index does not cover is
    /// scanned, without verifying bodies.
    pub(crate) fn list(&self, segment: SegmentId, file: &dyn DiskFile, upto: u64) -> Result<SegmentListing> {
        let len = file.len()?.next_multiple_of(SECTOR_BYTES as u64);
        let mut known = self.read(segment)?;
        // If the segment has lost its end, scan it instead. The index must be removed before any write, because new
        // records there would not match it.
        if let Some((index, records)) = &known
            && (index.end > len || !self.last_record_matches(segment, file, records)?)
        {
            self.remove(segment)?;
            self.disk.sync_dir(self.dir)?;
            known = None;
        }
        let (mut index, records) = known.unwrap_or_else(|| (SegmentIndex::new(segment), Vec::new()));
        let mut found = Scanner::new(file, segment, self.salt, upto).scan(index.end, false)?;
        index.append_found(&found, self.salt);
        found.records.splice(0..0, records);
        Ok(SegmentListing { index, found })
    }

    /// Returns how many bytes a segment of `len` bytes has lost at its end, according to its existing index file.
    pub(crate) fn truncated_bytes(&self, segment: SegmentId, len: u64) -> Result<u64> {
        let beyond = |end: u64| end.saturating_sub(len.next_multiple_of(SECTOR_BYTES as u64));
        let file = self.disk.open(&self.dir.join(&file_name(segment))?)?;
        // The whole index is read, for its checksum, only if the header indicates a loss.
        let mut end = [0; 8];
        let read = file.read_exact_at(&mut end, HEAD_BYTES as u64 - 8);
        if read.is_err() || beyond(u64::from_le_bytes(end)) == 0 {
            return Ok(0);
        }
        Ok(self.read(segment)?.map_or(0, |(index, _)| beyond(index.end)))
    }

    /// Returns whether the last record in an index is present in the segment.
    fn last_record_matches(
        &self,
        segment: SegmentId,
        file: &dyn DiskFile,
        records: &[Record],
    ) -> Result<bool> {
        let Some(last) = records.last() else {
            return Ok(true);
        };
        let address = RecordAddress { salt: self.salt, segment, offset: last.offset() };
        let bytes = read_bytes(file, address.offset, RECORD_HEADER_BYTES)?.unwrap_or_default();
        Ok(RecordHeader::decode(&bytes, address) == Some(last.header))
    }

    fn read(&self, segment: SegmentId) -> Result<Option<(SegmentIndex, Vec<Record>)>> {
        let file = match self.disk.open(&self.dir.join(&file_name(segment))?) {
            Err(disk::Error::NotFound { .. }) => return Ok(None),
            opened => opened?,
        };
        let len = usize::try_from(file.len()?).unwrap_or(usize::MAX);
        let bytes = match read_bytes(&*file, 0, len) {
            // The segment holds the same information.
            Err(Error::Disk { .. }) => return Ok(None),
            read => read?.unwrap_or_default(),
        };
        Ok(SegmentIndex::decode(&bytes, self.salt, segment))
    }

    /// Writes an index if it is out of date. Everything that it lists must be durable. Returns `false` if the disk is
    /// full and the write must be retried.
    pub(crate) fn write(&self, index: &mut SegmentIndex) -> disk::Result<bool> {
        if !index.is_due() {
            return Ok(true);
        }
        let write = |file: &dyn DiskFile| {
            file.write_all_at(&index.head(self.salt), 0)?;
            file.write_all_at(&index.records.0, HEAD_BYTES as u64)?;
            file.sync_data()
        };
        match replace(self.disk, self.dir, &file_name(index.segment), write) {
            Err(disk::Error::NoSpace { .. }) => return Ok(false),
            written => written?,
        }
        index.written = index.end;
        Ok(true)
    }

    /// Writes the empty index of a new segment, unless the disk is full.
    pub(crate) fn create(&self, segment: SegmentId) -> disk::Result<()> {
        let mut index = SegmentIndex::new(segment);
        index.mark_written(0);
        self.write(&mut index).map(drop)
    }

    /// Removes a segment's index file.
    pub(crate) fn remove(&self, segment: SegmentId) -> disk::Result<()> {
        remove_if_there(self.disk, &self.dir.join(&file_name(segment))?)
    }

    /// Removes those of the named files that are indexes of removed segments or leftover temporary files. Returns the
    /// segments that still have an index.
    pub(crate) fn remove_stale(
        &self,
        names: &[String],
        is_there: impl Fn(&SegmentId) -> bool,
    ) -> disk::Result<BTreeSet<SegmentId>> {
        let mut indexed = BTreeSet::new();
        for name in names {
            match (parse_index_name(name), unfinished(name).and_then(parse_index_name)) {
                (Some(segment), _) if is_there(&segment) => {
                    indexed.insert(segment);
                }
                (None, None) => {}
                (Some(_), _) | (None, Some(_)) => remove_if_there(self.disk, &self.dir.join(name)?)?,
            }
        }
        Ok(indexed)
    }
}

fn file_name(segment: SegmentId) -> String {
    format!("{:016x}{SUFFIX}", segment.0)
}

pub(crate) fn parse_index_name(name: &str) -> Option<SegmentId> {
    let digits = name.strip_suffix(SUFFIX).filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok().map(SegmentId)
}
