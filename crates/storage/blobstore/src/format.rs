//! The on-disk format.
//!
//! A segment file consists of a one-sector header followed by records aligned to 64 bytes. Each write starts on a
//! sector boundary, so it never touches a sector that holds durable records. Unused space is zeros. Integers are
//! little-endian.
//!
//! ```text
//! record   magic u32 | crc32c u32 | kind u8 | flags u8 | version u16 | content bytes u32 | group u64
//!          | blob 32 bytes | time u64 | blob bytes u64 | content crc32c u32 | durable sectors u32 | content
//! ```
//!
//! The header checksum covers the store's salt and the record's own location, so only a record that was written at
//! that location is valid there. The content depends on the kind:
//!
//! * *body*: a table with each chunk's stored length (highest bit: compressed) u32 and crc32c u32, then the chunks;
//!   the content checksum covers only the table;
//! * *chunk* of a streamed upload: its stored bytes;
//! * *manifest* of a streamed blob: for each chunk segment u64, offset u64, stored length and flag u32, crc32c u32;
//! * *touch*, *delete*, *forget group*: nothing;
//! * *summary*: the bytes of the summary.
//!
//! A compressed chunk is a zstd frame or, if it starts with the byte 1, has its base64 decoded (`chunk/base64.rs`).
//!
//! Records are ordered by location. A later body or manifest of a blob supersedes an earlier one, so a copy made by
//! compaction needs no special marker. The copy carries the latest touch time and is followed by the blob's summary.
//! Compacting away a delete record may resurrect a blob. That is harmless: its bytes still match its id, nothing
//! references it, and the next sweep removes it again.
//!
//! # Torn writes
//!
//! A write interrupted by a process kill or power loss may leave all of its data, a prefix, or any subset of its
//! sectors. It was never acknowledged, but earlier writes may have been. Each record stores how many sectors of its
//! segment were durable when it was written. The durable boundary is the highest of these values, the checkpoint
//! position and the end of the segment's index. Unreadable data before the boundary is *damaged* and is reported;
//! unreadable data after it is *torn*.
//!
//! Recovery removes all torn data, because once more records follow it a reader could not recognize it: the header of
//! a torn record would present its length as valid and hide whatever was later written into that space. The file is
//! truncated at the exact end of the last complete record, not at the sector boundary, and torn records before that
//! are overwritten with zeros. Everything that remains is then synced, whichever process wrote it, because a client
//! may be told that it exists. A write that ran out of space is truncated in the same way before the next write.

use crate::{BlobId, GroupId, SegmentId, SummaryVersion, UnixSeconds};

/// Size of a record header.
pub(crate) const RECORD_HEADER_BYTES: usize = 80;
/// Records begin on this boundary.
pub(crate) const RECORD_ALIGNMENT: usize = 64;
/// Size of a chunk's entry in a body's table.
pub(crate) const CHUNK_ENTRY_BYTES: usize = 8;
/// Size of a chunk's entry in a manifest.
pub(crate) const MANIFEST_ENTRY_BYTES: usize = 24;

const MAGIC: [u8; 4] = *b"FBR1";
const CRC_END: usize = 8;
const COMPRESSED_BIT: u32 = 1 << 31;

/// The type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordKind {
    /// A whole blob.
    Body,
    /// A piece of a blob whose manifest follows.
    Chunk,
    /// The list of chunks of a streamed blob.
    Manifest,
    /// A renewal of a blob's touch time.
    Touch,
    /// Deletion of a blob.
    Delete,
    /// Data derived from a blob.
    Summary,
    /// Deletion of all blobs of a group.
    ForgetGroup,
}

const KINDS: [(RecordKind, u8); 7] = [
    (RecordKind::Body, 1),
    (RecordKind::Chunk, 2),
    (RecordKind::Manifest, 3),
    (RecordKind::Touch, 4),
    (RecordKind::Delete, 5),
    (RecordKind::Summary, 6),
    (RecordKind::ForgetGroup, 7),
];

/// A record header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordHeader {
    /// The record type.
    pub kind: RecordKind,
    /// Whether the content of a chunk is compressed.
    pub compressed: bool,
    /// The version of a summary.
    pub version: SummaryVersion,
    /// Length of the content in bytes.
    pub content_bytes: u32,
    /// The group concerned.
    pub group: GroupId,
    /// The blob concerned; zeros where there is none.
    pub blob: BlobId,
    /// When the blob was last touched.
    pub time: UnixSeconds,
    /// Length in bytes of the whole blob, or of the chunk before compression.
    pub blob_bytes: u64,
    /// Checksum of the content, or of the table of a body.
    pub content_crc: u32,
    /// How many sectors of the segment were durable when the record was written.
    pub durable_sectors: u32,
}

/// The salted location of a record, which its checksum covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordAddress {
    /// The salt of the store.
    pub salt: u64,
    /// The segment.
    pub segment: SegmentId,
    /// The byte offset in the segment.
    pub offset: u64,
}

impl RecordHeader {
    /// Decodes the record header at the start of `bytes`, which were read from `address`. Returns `None` if no record was
    /// written there.
    #[must_use]
    pub fn decode(bytes: &[u8], address: RecordAddress) -> Option<Self> {
        let bytes = bytes.get(..RECORD_HEADER_BYTES)?;
        let mut reader = Reader::new(bytes);
        if reader.array()? != MAGIC || u32::from_le_bytes(reader.array()?) != checksum(bytes, address)? {
            return None;
        }
        let [kind, flags] = reader.array()?;
        let header = Self {
            kind: KINDS.iter().find(|(_, code)| *code == kind)?.0,
            compressed: flags & 1 == 1,
            version: SummaryVersion(u16::from_le_bytes(reader.array()?)),
            content_bytes: reader.u32()?,
            group: GroupId(reader.u64()?),
            blob: BlobId(reader.array()?),
            time: UnixSeconds(reader.u64()?),
            blob_bytes: reader.u64()?,
            content_crc: reader.u32()?,
            durable_sectors: reader.u32()?,
        };
        Some(header)
    }

    /// Encodes the header for the given location.
    #[must_use]
    pub(crate) fn encode(&self, address: RecordAddress) -> Vec<u8> {
        let kind = KINDS.iter().find(|(kind, _)| *kind == self.kind).map_or(0, |(_, code)| *code);
        let mut out = Vec::with_capacity(RECORD_HEADER_BYTES);
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&[kind, u8::from(self.compressed)]);
        out.extend_from_slice(&self.version.0.to_le_bytes());
        out.extend_from_slice(&self.content_bytes.to_le_bytes());
        out.extend_from_slice(&self.group.0.to_le_bytes());
        out.extend_from_slice(&self.blob.0);
        out.extend_from_slice(&self.time.0.to_le_bytes());
        out.extend_from_slice(&self.blob_bytes.to_le_bytes());
        out.extend_from_slice(&self.content_crc.to_le_bytes());
        out.extend_from_slice(&self.durable_sectors.to_le_bytes());
        let crc = checksum(&out, address).expect("invariant: the header is complete");
        if let Some(field) = out.get_mut(MAGIC.len()..CRC_END) {
            field.copy_from_slice(&crc.to_le_bytes());
        }
        out
    }

    /// Returns the record's length without padding.
    pub(crate) fn record_bytes(&self) -> u64 {
        RECORD_HEADER_BYTES as u64 + u64::from(self.content_bytes)
    }
}

fn checksum(header: &[u8], address: RecordAddress) -> Option<u32> {
    let mut crc = 0;
    for number in [address.salt, address.segment.0, address.offset] {
        crc = crc32c::crc32c_append(crc, &number.to_le_bytes());
    }
    Some(crc32c::crc32c_append(crc, header.get(CRC_END..)?))
}

/// One entry of a body's chunk table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChunkEntry {
    pub(crate) stored_bytes: u32,
    pub(crate) compressed: bool,
    pub(crate) crc: u32,
}

impl ChunkEntry {
    pub(crate) fn encode(self) -> [u8; CHUNK_ENTRY_BYTES] {
        let mut out = [0; CHUNK_ENTRY_BYTES];
        let fields = [flagged(self.stored_bytes, self.compressed), self.crc];
        for (target, byte) in out.iter_mut().zip(fields.iter().flat_map(|field| field.to_le_bytes())) {
            *target = byte;
        }
        out
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let (stored_bytes, compressed) = unflagged(reader.u32()?);
        Some(Self { stored_bytes, compressed, crc: reader.u32()? })
    }

    pub(crate) fn decode_table(bytes: &[u8]) -> Option<Vec<Self>> {
        let mut reader = Reader::new(bytes);
        (0..bytes.len() / CHUNK_ENTRY_BYTES).map(|_| Self::read(&mut reader)).collect()
    }
}

/// One entry of a manifest: the location of a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ManifestEntry {
    pub(crate) segment: SegmentId,
    /// Offset of the chunk's record.
    pub(crate) offset: u64,
    pub(crate) line: ChunkEntry,
}

impl ManifestEntry {
    pub(crate) fn encode_table(lines: &[Self]) -> Vec<u8> {
        let mut out = Vec::with_capacity(lines.len() * MANIFEST_ENTRY_BYTES);
        for line in lines {
            out.extend_from_slice(&line.segment.0.to_le_bytes());
            out.extend_from_slice(&line.offset.to_le_bytes());
            out.extend_from_slice(&line.line.encode());
        }
        out
    }

    pub(crate) fn decode_table(bytes: &[u8]) -> Option<Vec<Self>> {
        let mut reader = Reader::new(bytes);
        let lines = (0..bytes.len() / MANIFEST_ENTRY_BYTES).map(|_| {
            let segment = SegmentId(reader.u64()?);
            let offset = reader.u64()?;
            Some(Self { segment, offset, line: ChunkEntry::read(&mut reader)? })
        });
        lines.collect()
    }

    /// Returns the space that the chunk's record takes in its segment.
    pub(crate) fn record_bytes(&self) -> u64 {
        padded(RECORD_HEADER_BYTES as u64 + u64::from(self.line.stored_bytes))
    }
}

fn flagged(stored_bytes: u32, compressed: bool) -> u32 {
    if compressed { stored_bytes | COMPRESSED_BIT } else { stored_bytes }
}

fn unflagged(field: u32) -> (u32, bool) {
    (field & !COMPRESSED_BIT, field & COMPRESSED_BIT != 0)
}

/// Returns the space that a record of `bytes` takes.
pub(crate) fn padded(bytes: u64) -> u64 {
    bytes.next_multiple_of(RECORD_ALIGNMENT as u64)
}

/// Appends numbers in LEB128: seven bits in each byte, the lowest first.
pub(crate) fn put_varints(out: &mut Vec<u8>, numbers: impl IntoIterator<Item = u64>) {
    for mut number in numbers {
        while number >= 0x80 {
            out.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        out.push(number.to_le_bytes()[0]);
    }
}

/// A bounds-checked cursor over untrusted bytes.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(rest: &'a [u8]) -> Self {
        Self { rest }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn bytes(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(taken)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(*taken)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(crate) fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    /// Reads a count as a varint, and that many items.
    pub(crate) fn list<T, C: FromIterator<T>>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<C> {
        (0..self.varint()?).map(|_| item(self)).collect()
    }
}
