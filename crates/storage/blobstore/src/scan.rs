//! Scans a segment for records.

use disk::DiskFile;

use crate::chunk::{self, CHUNK_BYTES};
use crate::format::{
    CHUNK_ENTRY_BYTES, ChunkEntry, RECORD_ALIGNMENT, RECORD_HEADER_BYTES, RecordAddress, RecordHeader,
    RecordKind, padded,
};
use crate::index::Location;
use crate::read::read_bytes;
use crate::{Result, SegmentId};

/// Read-ahead size while searching for headers.
const WINDOW_BYTES: usize = 64 * 1024;

/// A record found by a scan.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) header: RecordHeader,
    pub(crate) location: Location,
    /// The table of a manifest whose checksum is valid.
    pub(crate) table: Option<Vec<u8>>,
    /// Whether the content is verified, or assumed intact because it was synced long ago.
    pub(crate) intact: bool,
}

/// The records of one segment.
#[derive(Debug, Default)]
pub(crate) struct ScanResult {
    pub(crate) records: Vec<Record>,
    /// Ranges (offset, length) without a readable record.
    pub(crate) garbage: Vec<(u64, u64)>,
}

impl Record {
    /// Returns a record at this location that is assumed intact.
    pub(crate) fn at(address: RecordAddress, header: RecordHeader, table: Option<Vec<u8>>) -> Self {
        let location = Location {
            segment: address.segment,
            offset: address.offset,
            len: u32::try_from(header.record_bytes()).unwrap_or(u32::MAX),
        };
        Self { header, location, table, intact: true }
    }

    /// Returns the record's start offset.
    pub(crate) fn offset(&self) -> u64 {
        self.location.offset
    }

    /// Returns the record's end offset, including padding.
    pub(crate) fn end(&self) -> u64 {
        self.location.offset + padded(self.header.record_bytes())
    }
}

impl ScanResult {
    /// Returns the end offset of the last record.
    pub(crate) fn end(&self) -> u64 {
        self.records.last().map_or(0, Record::end)
    }

    /// Keeps only what is at or after `from`, which must be a record boundary.
    pub(crate) fn starting_at(mut self, from: u64) -> Self {
        self.records.retain(|record| record.offset() >= from);
        self.garbage.retain(|(offset, _)| *offset >= from);
        self
    }
}

/// Reads one segment.
pub(crate) struct Scanner<'f> {
    file: &'f dyn DiskFile,
    segment: SegmentId,
    salt: u64,
    len: u64,
    window: Vec<u8>,
    window_start: u64,
}

impl<'f> Scanner<'f> {
    pub(crate) fn new(file: &'f dyn DiskFile, segment: SegmentId, salt: u64, len: u64) -> Self {
        Self { file, segment, salt, len, window: Vec::new(), window_start: 0 }
    }

    /// Finds every record from an offset on. With `verify`, also reads and checks the contents.
    pub(crate) fn scan(mut self, from: u64, verify: bool) -> Result<ScanResult> {
        let mut found = ScanResult::default();
        let mut at = from;
        let mut garbage_start = None;
        while at + RECORD_HEADER_BYTES as u64 <= self.len {
            let bytes = self.header_bytes(at)?;
            let address = RecordAddress { salt: self.salt, segment: self.segment, offset: at };
            if let Some(header) = RecordHeader::decode(&bytes, address) {
                if let Some(start) = garbage_start.take() {
                    found.garbage.push((start, at - start));
                }
                let record = self.record(header, address, verify)?;
                at += padded(header.record_bytes());
                found.records.push(record);
            } else if bytes.iter().take(RECORD_ALIGNMENT).all(|byte| *byte == 0) && garbage_start.is_none() {
                at += RECORD_ALIGNMENT as u64;
            } else {
                garbage_start.get_or_insert(at);
                at += RECORD_ALIGNMENT as u64;
            }
        }
        if let Some(start) = garbage_start {
            found.garbage.push((start, self.len - start));
        }
        Ok(found)
    }

    fn header_bytes(&mut self, at: u64) -> Result<[u8; RECORD_HEADER_BYTES]> {
        let inside = |window: &[u8], start: u64| {
            let from = usize::try_from(at.checked_sub(start)?).ok()?;
            window.get(from..from + RECORD_HEADER_BYTES).map(|_| from)
        };
        let from = match inside(&self.window, self.window_start) {
            Some(from) => from,
            None => {
                let len = usize::try_from(self.len - at).unwrap_or(usize::MAX).min(WINDOW_BYTES);
                self.window.resize(len, 0);
                self.file.read_exact_at(&mut self.window, at)?;
                self.window_start = at;
                0
            }
        };
        let header = self.window.get(from..).and_then(|rest| rest.first_chunk());
        Ok(header.copied().unwrap_or([0; RECORD_HEADER_BYTES]))
    }

    fn record(&self, header: RecordHeader, address: RecordAddress, verify: bool) -> Result<Record> {
        let mut record = Record::at(address, header, None);
        let content_at = address.offset + RECORD_HEADER_BYTES as u64;
        if content_at + u64::from(header.content_bytes) > self.len {
            record.intact = false;
        } else if header.kind == RecordKind::Manifest {
            record.table = self.content(content_at, &header)?;
            record.intact = record.table.is_some();
        } else if verify && header.kind == RecordKind::Body {
            record.intact = self.is_body_intact(content_at, &header)?;
        } else if verify {
            record.intact = self.content(content_at, &header)?.is_some();
        }
        Ok(record)
    }

    /// Reads and verifies content that its checksum covers entirely.
    fn content(&self, at: u64, header: &RecordHeader) -> Result<Option<Vec<u8>>> {
        let content = read_bytes(self.file, at, header.content_bytes as usize)?;
        Ok(content.filter(|content| crc32c::crc32c(content) == header.content_crc))
    }

    fn is_body_intact(&self, at: u64, header: &RecordHeader) -> Result<bool> {
        let count = chunk::count(header.blob_bytes);
        let Some(table_len) = count.checked_mul(CHUNK_ENTRY_BYTES) else {
            return Ok(false);
        };
        if table_len > header.content_bytes as usize {
            return Ok(false);
        }
        let Some(table) = read_bytes(self.file, at, table_len)? else {
            return Ok(false);
        };
        if crc32c::crc32c(&table) != header.content_crc {
            return Ok(false);
        }
        let mut chunk_at = at + table_len as u64;
        for line in ChunkEntry::decode_table(&table).unwrap_or_default() {
            let len = line.stored_bytes as usize;
            let bytes = if len <= CHUNK_BYTES { read_bytes(self.file, chunk_at, len)? } else { None };
            if bytes.is_none_or(|bytes| crc32c::crc32c(&bytes) != line.crc) {
                return Ok(false);
            }
            chunk_at += len as u64;
        }
        Ok(true)
    }
}
