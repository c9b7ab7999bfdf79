//! Streaming reads of blobs.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use disk::DiskFile;

use crate::chunk::{self, CHUNK_BYTES};
use crate::chunk_tables::ChunkTable;
use crate::format::{
    CHUNK_ENTRY_BYTES, ChunkEntry, MANIFEST_ENTRY_BYTES, ManifestEntry, RECORD_HEADER_BYTES, RecordAddress,
    RecordHeader, RecordKind,
};
use crate::index::{Blob, Key, Location, State};
use crate::store::{Shared, Summary};
use crate::{Error, PackedChunks, Result};

/// Maximum number of attempts when compaction moves the blob concurrently.
const ATTEMPTS_MAX: usize = 8;
/// Maximum number of chunks that [`BlobReader::next_packed`] returns at once.
const PACKED_CHUNKS_MAX: usize = 8;

/// An iterator over a range of a blob, in chunks of at most 64 KiB. Each chunk is verified before it is returned;
/// iteration ends after an error.
#[derive(Debug)]
pub struct BlobReader {
    shared: Arc<Shared>,
    key: Key,
    blob: Blob,
    /// The chunks that the range covers, and the number of the first.
    chunks: Vec<ChunkLocation>,
    first: usize,
    range: Range<u64>,
}

/// The location of a chunk's stored bytes.
#[derive(Debug, Clone)]
pub(crate) struct ChunkLocation {
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) offset: u64,
    pub(crate) line: ChunkEntry,
    /// The stored bytes, if they were read together with the chunk table.
    stored: Option<Bytes>,
}

impl BlobReader {
    pub(crate) fn open(shared: &Arc<Shared>, key: Key, range: Range<u64>) -> Result<Self> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(reader) = Self::open_entry(shared, key, find(shared, key)?, &range)? {
                return Ok(reader);
            }
        }
        Err(Error::NotFound { group: key.0, blob: key.1 })
    }

    /// Opens the blob of an index entry; `None` if compaction has since removed one of its segments.
    pub(crate) fn open_entry(
        shared: &Arc<Shared>,
        key: Key,
        blob: Blob,
        range: &Range<u64>,
    ) -> Result<Option<Self>> {
        if blob.corrupt {
            return Err(corrupt(key, &blob));
        }
        let Some(file) = shared.segments.file(blob.location.segment)? else {
            return Ok(None);
        };
        let range = range.start.min(blob.len)..range.end.min(blob.len);
        let first = chunk::count(range.start - range.start % CHUNK_BYTES as u64);
        match resolve(shared, key, &blob, &file, first..chunk::count(range.end))? {
            Resolved::Chunks(chunks) => {
                Ok(Some(Self { shared: Arc::clone(shared), key, blob, chunks, first, range }))
            }
            Resolved::Moved => Ok(None),
            Resolved::Corrupt => {
                shared.mark_corrupt(&key, blob.location)?;
                Err(corrupt(key, &blob))
            }
        }
    }

    /// Returns the blob's key and the location of its body or manifest.
    pub(crate) fn source(&self) -> (Key, Location) {
        (self.key, self.blob.location)
    }

    /// Returns the number of bytes left to read.
    #[must_use]
    pub fn remaining(&self) -> u64 {
        self.range.end.saturating_sub(self.range.start)
    }

    /// Like [`Iterator::next`], but returns several whole chunks without decompressing them, so the range is widened to
    /// chunk boundaries. Their checksums are verified.
    pub fn next_packed(&mut self) -> Option<Result<PackedChunks>> {
        self.advance(Self::pack_chunks)
    }

    /// Returns the range in its compressed form, if it is exactly one compressed chunk. Its checksum is verified.
    ///
    /// # Errors
    /// [`Error::Corrupt`] and disk errors.
    pub fn compressed_chunk(&self) -> Result<Option<Bytes>> {
        let number = chunk::count(self.range.start);
        let is_whole = self.range.start.is_multiple_of(CHUNK_BYTES as u64)
            && self.remaining() == chunk::len_of(self.blob.len, number) as u64;
        let chunk = self.chunks.get(number - self.first).filter(|chunk| is_whole && chunk.line.compressed);
        chunk.map(|chunk| self.checked_chunk(chunk)).transpose()
    }

    fn checked_chunk(&self, chunk: &ChunkLocation) -> Result<Bytes> {
        match read_chunk(chunk)? {
            Some(stored) if crc32c::crc32c(&stored) == chunk.line.crc => Ok(stored),
            Some(_) | None => self.report_corruption(),
        }
    }

    /// Runs `read` unless the range is exhausted. An error exhausts it.
    fn advance<T>(&mut self, read: fn(&mut Self) -> Result<T>) -> Option<Result<T>> {
        (self.remaining() > 0).then(|| read(self).inspect_err(|_| self.range.start = self.range.end))
    }

    fn pack_chunks(&mut self) -> Result<PackedChunks> {
        let start = self.range.start - self.range.start % CHUNK_BYTES as u64;
        let first = chunk::count(start);
        let end = chunk::count(self.range.end).min(first + PACKED_CHUNKS_MAX);
        let Some(chunks) = self.chunks.get(first - self.first..end - self.first) else {
            return self.report_corruption();
        };
        let mut content = Vec::with_capacity(chunks.len() * (CHUNK_ENTRY_BYTES + CHUNK_BYTES));
        content.extend(chunks.iter().flat_map(|chunk| chunk.line.encode()));
        for chunk in chunks {
            content.extend_from_slice(&self.checked_chunk(chunk)?);
        }
        self.range.start = self.blob.len.min(end as u64 * CHUNK_BYTES as u64);
        Ok(PackedChunks { len: self.range.start - start, content: content.into() })
    }

    /// Marks the blob corrupt, and fails.
    fn report_corruption<T>(&self) -> Result<T> {
        self.shared.mark_corrupt(&self.key, self.blob.location)?;
        Err(corrupt(self.key, &self.blob))
    }

    fn next_chunk(&mut self) -> Result<Bytes> {
        let number = usize::try_from(self.range.start / CHUNK_BYTES as u64).unwrap_or(usize::MAX);
        let chunk_start = number as u64 * CHUNK_BYTES as u64;
        let raw_len = chunk::len_of(self.blob.len, number);
        let raw = match self.chunks.get(number - self.first) {
            Some(address) => load_chunk(address, raw_len)?,
            None => None,
        };
        let Some(raw) = raw else {
            return self.report_corruption();
        };
        let end = self.range.end.min(chunk_start + raw_len as u64);
        let inside = |at: u64| usize::try_from(at - chunk_start).unwrap_or(usize::MAX);
        let wanted = inside(self.range.start)..inside(end);
        self.range.start = end;
        Ok(raw.slice(wanted))
    }
}

impl Iterator for BlobReader {
    type Item = Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance(Self::next_chunk)
    }
}

fn corrupt(key: Key, blob: &Blob) -> Error {
    Error::Corrupt { group: key.0, blob: key.1, segment: blob.location.segment }
}

fn find(shared: &Shared, key: Key) -> Result<Blob> {
    shared.index.get(&key)?.ok_or(Error::NotFound { group: key.0, blob: key.1 })
}

/// The result of locating a blob's chunks.
enum Resolved {
    Chunks(Vec<ChunkLocation>),
    Moved,
    Corrupt,
}

/// Locates some chunks of a blob. A read of all of them, such as the scrub's, verifies the table on the disk.
fn resolve(
    shared: &Shared,
    key: Key,
    blob: &Blob,
    file: &Arc<dyn DiskFile>,
    wanted: Range<usize>,
) -> Result<Resolved> {
    let is_partial = wanted.len() < chunk::count(blob.len);
    let cached = if is_partial { shared.chunk_tables.lock().get(blob.location) } else { None };
    let (table, only_chunk) = match cached {
        Some(table) => (table, None),
        None => {
            let Some((table, only_chunk)) = read_table(shared, key, blob, &**file)? else {
                return Ok(Resolved::Corrupt);
            };
            if is_partial {
                shared.chunk_tables.lock().insert(blob.location, &table);
            }
            (table, only_chunk)
        }
    };
    let mut chunks = Vec::with_capacity(wanted.len());
    for entry in table.get(wanted).unwrap_or_default() {
        let file = if entry.segment == blob.location.segment {
            Some(Arc::clone(file))
        } else {
            shared.segments.file(entry.segment)?
        };
        let Some(file) = file else {
            return Ok(Resolved::Moved);
        };
        chunks.push(ChunkLocation {
            file,
            offset: entry.offset + RECORD_HEADER_BYTES as u64,
            line: entry.line,
            stored: only_chunk.clone(),
        });
    }
    Ok(Resolved::Chunks(chunks))
}

/// Reads a blob's chunk table and, for a body of one chunk, its stored bytes; `None` if the table is corrupt.
fn read_table(
    shared: &Shared,
    key: Key,
    blob: &Blob,
    file: &dyn DiskFile,
) -> Result<Option<(ChunkTable, Option<Bytes>)>> {
    let kind = if blob.parts.is_none() { RecordKind::Body } else { RecordKind::Manifest };
    let line_bytes = if blob.parts.is_none() { CHUNK_ENTRY_BYTES } else { MANIFEST_ENTRY_BYTES };
    let count = chunk::count(blob.len);
    let Some(table_len) = count.checked_mul(line_bytes).filter(|len| *len <= blob.location.len as usize)
    else {
        return Ok(None);
    };
    // A single-chunk body is needed in full, so fetch it with one read.
    let wanted = match &blob.parts {
        None if count == 1 => blob.location.len as usize,
        None | Some(_) => RECORD_HEADER_BYTES + table_len,
    };
    let Some(bytes) = read_bytes(file, blob.location.offset, wanted)?.map(Bytes::from) else {
        return Ok(None);
    };
    let header = RecordHeader::decode(&bytes, record_address(shared, blob.location));
    let table = bytes.get(RECORD_HEADER_BYTES..RECORD_HEADER_BYTES + table_len).unwrap_or_default();
    let expected = |header: &RecordHeader| {
        (header.kind, header.group, header.blob, header.blob_bytes) == (kind, key.0, key.1, blob.len)
            && header.content_crc == crc32c::crc32c(table)
    };
    if !header.is_some_and(|header| expected(&header)) {
        return Ok(None);
    }
    let entries = match blob.parts {
        None => ChunkEntry::decode_table(table).map(|lines| body_chunks(blob.location, &lines)),
        Some(_) => ManifestEntry::decode_table(table),
    };
    let rest = bytes.get(RECORD_HEADER_BYTES + table_len..).filter(|rest| !rest.is_empty());
    Ok(entries.map(|entries| (entries.into(), rest.map(|rest| bytes.slice_ref(rest)))))
}

fn body_chunks(body: Location, lines: &[ChunkEntry]) -> Vec<ManifestEntry> {
    let mut offset = body.offset + (lines.len() * CHUNK_ENTRY_BYTES) as u64;
    let entries = lines.iter().map(|line| {
        let entry = ManifestEntry { segment: body.segment, offset, line: *line };
        offset += u64::from(line.stored_bytes);
        entry
    });
    entries.collect()
}

fn record_address(shared: &Shared, location: Location) -> RecordAddress {
    RecordAddress { salt: shared.salt, segment: location.segment, offset: location.offset }
}

/// Reads and verifies a chunk; `None` if it is corrupt.
fn load_chunk(address: &ChunkLocation, raw_len: usize) -> Result<Option<Bytes>> {
    let ChunkEntry { compressed, crc, .. } = address.line;
    let chunk = read_chunk(address)?.and_then(|stored| chunk::load(stored, compressed, crc, raw_len));
    Ok(chunk.map(|chunk| chunk.raw().clone()))
}

/// Reads a chunk's stored bytes without verifying them; `None` if its location is invalid.
fn read_chunk(address: &ChunkLocation) -> Result<Option<Bytes>> {
    let len = address.line.stored_bytes as usize;
    match &address.stored {
        _ if len > CHUNK_BYTES => Ok(None),
        Some(stored) => Ok(Some(stored.clone())),
        None => Ok(read_bytes(&*address.file, address.offset, len)?.map(Bytes::from)),
    }
}

/// Reads bytes; `None` if the file is too short.
pub(crate) fn read_bytes(file: &dyn DiskFile, offset: u64, len: usize) -> Result<Option<Vec<u8>>> {
    let mut bytes = vec![0; len];
    match file.read_exact_at(&mut bytes, offset) {
        Ok(()) => Ok(Some(bytes)),
        Err(disk::Error::PastEnd { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Reads and verifies a whole record; `None` if it is corrupt.
pub(crate) fn read_record(
    file: &dyn DiskFile,
    address: RecordAddress,
    len: u32,
) -> Result<Option<(RecordHeader, Bytes)>> {
    let Some(mut bytes) = read_bytes(file, address.offset, len as usize)?.map(Bytes::from) else {
        return Ok(None);
    };
    let Some(header) = RecordHeader::decode(&bytes, address) else {
        return Ok(None);
    };
    let content = bytes.split_off(RECORD_HEADER_BYTES.min(bytes.len()));
    Ok((header.content_bytes as usize == content.len()).then_some((header, content)))
}

pub(crate) fn read_summary(shared: &Shared, key: Key) -> Result<Option<Summary>> {
    for _ in 0..ATTEMPTS_MAX {
        let Some((version, at)) = find(shared, key)?.summary else {
            return Ok(None);
        };
        // Compaction removed the segment, and will have moved the summary.
        let Some(file) = shared.segments.file(at.segment)? else {
            continue;
        };
        return Ok(read_summary_at(shared, key, &*file, at)?.map(|bytes| Summary { version, bytes }));
    }
    Ok(None)
}

/// Reads the summary at a location in this file. A corrupt one is dropped.
pub(crate) fn read_summary_at(
    shared: &Shared,
    key: Key,
    file: &dyn DiskFile,
    at: Location,
) -> Result<Option<Bytes>> {
    let record = read_record(file, record_address(shared, at), at.len)?;
    let intact = record.filter(|(header, content)| {
        (header.kind, header.group, header.blob) == (RecordKind::Summary, key.0, key.1)
            && header.content_crc == crc32c::crc32c(content)
    });
    if intact.is_none() {
        shared.drop_summary(&key, at)?;
    }
    Ok(intact.map(|(_, bytes)| bytes))
}

pub(crate) fn read_summary_prefix(shared: &Shared, key: Key, len: usize) -> Result<Option<Vec<u8>>> {
    for _ in 0..ATTEMPTS_MAX {
        let Some((_, at)) = find(shared, key)?.summary else {
            return Ok(None);
        };
        if let Some(file) = shared.segments.file(at.segment)? {
            let len = len.min((at.len as usize).saturating_sub(RECORD_HEADER_BYTES));
            return read_bytes(&*file, at.offset + RECORD_HEADER_BYTES as u64, len);
        }
    }
    Ok(None)
}

impl Shared {
    /// Marks a blob corrupt, if it is still at the location where the corruption was found.
    pub(crate) fn mark_corrupt(&self, key: &Key, location: Location) -> Result<()> {
        self.amend(key, |index| index.mark_corrupt(key, location))
    }

    /// Drops a corrupt summary; it is derived data and will be recomputed.
    pub(crate) fn drop_summary(&self, key: &Key, location: Location) -> Result<()> {
        self.amend(key, |index| index.drop_summary(key, location))
    }

    /// Changes an index entry without a record, so that only a checkpoint makes the change durable.
    fn amend(&self, key: &Key, change: impl FnOnce(&mut State)) -> Result<()> {
        let _no_other_change = self.engine.lock();
        self.index.load(key)?;
        change(&mut self.index.write());
        Ok(())
    }
}
