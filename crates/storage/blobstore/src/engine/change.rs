//! The changes that the engine accepts, their outcomes and their effects on the index.

use bytes::Bytes;

use crate::chunk::{CHUNK_BYTES, Packing, Piece, StoredChunk};
use crate::format::{CHUNK_ENTRY_BYTES, ChunkEntry, MANIFEST_ENTRY_BYTES, ManifestEntry};
use crate::index::{Blob, Key, Location, Parts, State};
use crate::segments::SegmentTable;
use crate::{GroupId, SummaryVersion, UnixSeconds};

/// A whole blob encoded as one record.
#[derive(Debug, Clone)]
pub(crate) struct Body {
    pub(crate) len: u64,
    pub(crate) table_crc: u32,
    pub(crate) content: Bytes,
}

impl Body {
    /// Chunks and compresses the bytes of a blob.
    pub(crate) fn of(bytes: &[u8], packing: Packing) -> Self {
        let compress = |raw| (raw, mailstore::chunks::compress(raw, packing));
        let chunks: Vec<_> = bytes.chunks(CHUNK_BYTES).map(compress).collect();
        Self::assemble(chunks.iter().map(|(raw, packed)| (*raw, packed.as_deref().unwrap_or(raw))))
    }

    /// Joins packed chunks.
    pub(crate) fn of_chunks<'p>(chunks: impl Iterator<Item = &'p Piece> + Clone) -> Self {
        Self::assemble(chunks.map(|chunk| (&chunk.raw()[..], &chunk.stored().unwrap_or(chunk.raw())[..])))
    }

    /// Joins chunks, each given in its original and its stored form.
    fn assemble<'c>(chunks: impl Iterator<Item = (&'c [u8], &'c [u8])> + Clone) -> Self {
        let bytes = chunks.clone().map(|(_, stored)| CHUNK_ENTRY_BYTES + stored.len());
        let mut content = Vec::with_capacity(bytes.sum());
        for (raw, stored) in chunks.clone() {
            let line = ChunkEntry {
                stored_bytes: stored_bytes(stored),
                compressed: stored.len() < raw.len(),
                crc: crc32c::crc32c(stored),
            };
            content.extend(line.encode());
        }
        let table_crc = crc32c::crc32c(&content);
        let mut len = 0;
        for (raw, stored) in chunks {
            content.extend_from_slice(stored);
            len += raw.len() as u64;
        }
        Self { len, table_crc, content: content.into() }
    }
}

impl StoredChunk {
    pub(crate) fn line(&self) -> ChunkEntry {
        ChunkEntry { stored_bytes: stored_bytes(&self.bytes), compressed: self.compressed, crc: self.crc }
    }
}

fn stored_bytes(stored: &[u8]) -> u32 {
    u32::try_from(stored.len()).expect("invariant: a chunk is at most 64 KiB")
}

/// A change to the store.
#[derive(Debug)]
pub(crate) enum Change {
    /// Store a blob, or renew it if it exists.
    Put { key: Key, time: UnixSeconds, body: Body },
    /// Store a chunk of an upload.
    Chunk(StoredChunk),
    /// Finish an upload: store the blob made of these chunks, or renew it if it exists.
    Manifest { key: Key, time: UnixSeconds, len: u64, lines: Vec<ManifestEntry> },
    /// Abort an upload.
    Discard { lines: Vec<ManifestEntry> },
    /// Renew a blob's touch time.
    Touch { key: Key, time: UnixSeconds },
    /// Remove a blob unless it has been touched at or after this time.
    Delete { key: Key, unless_touched_since: UnixSeconds },
    /// Store or replace a blob's summary.
    Summary { key: Key, version: SummaryVersion, content: Bytes },
    /// Remove all blobs of a group.
    ForgetGroup(GroupId),
    /// Copy a body forward, if it is still at `from`.
    CopyBody { key: Key, from: Location, body: Body },
    /// Replace a manifest, if it is still at `from`.
    CopyManifest { key: Key, from: Location, len: u64, lines: Vec<ManifestEntry>, moved: Vec<ManifestEntry> },
    /// Rewrite a blob's touch time.
    CopyTouch { key: Key },
    /// Copy a summary forward, if it is still at `from`.
    CopySummary { key: Key, from: Location, version: SummaryVersion, content: Bytes },
}

impl Change {
    /// Returns the blob whose index entry the change needs.
    pub(super) fn key(&self) -> Option<&Key> {
        match self {
            Self::Put { key, .. }
            | Self::Manifest { key, .. }
            | Self::Touch { key, .. }
            | Self::Delete { key, .. }
            | Self::Summary { key, .. }
            | Self::CopyBody { key, .. }
            | Self::CopyManifest { key, .. }
            | Self::CopyTouch { key }
            | Self::CopySummary { key, .. } => Some(key),
            Self::Chunk(_) | Self::Discard { .. } | Self::ForgetGroup(_) => None,
        }
    }

    /// Returns whether the change's caller must not learn this outcome before a sync. Chunks become durable with their manifest, and a
    /// summary can be computed again. A blob that was only renewed may itself be unsynced.
    pub(crate) fn needs_sync(&self, outcome: Outcome) -> bool {
        matches!(outcome, Outcome::Done | Outcome::Renewed)
            && !matches!(self, Self::Discard { .. } | Self::Summary { .. })
    }

    pub(crate) fn content_len(&self) -> usize {
        match self {
            Self::Put { body, .. } | Self::CopyBody { body, .. } => body.content.len(),
            Self::Chunk(chunk) => chunk.bytes.len(),
            Self::Manifest { lines, .. } | Self::CopyManifest { lines, .. } => {
                lines.len() * MANIFEST_ENTRY_BYTES
            }
            Self::Summary { content, .. } | Self::CopySummary { content, .. } => content.len(),
            Self::Discard { .. }
            | Self::Touch { .. }
            | Self::Delete { .. }
            | Self::ForgetGroup(_)
            | Self::CopyTouch { .. } => 0,
        }
    }
}

/// The outcome of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The change was applied.
    Done,
    /// The blob already existed, and its touch time is durable.
    Renewed,
    /// There is no such blob.
    Absent,
    /// The condition of the change did not hold.
    Skipped,
    /// A chunk was written at this location.
    Placed(ManifestEntry),
}

impl Outcome {
    pub(super) fn placed_at(self, location: Location) -> Self {
        match self {
            Self::Placed(line) => Self::Placed(ManifestEntry {
                segment: location.segment,
                offset: location.offset,
                line: line.line,
            }),
            Self::Done | Self::Renewed | Self::Absent | Self::Skipped => self,
        }
    }
}

/// What a change does to the index.
#[derive(Debug)]
pub(crate) enum Effect {
    Body { key: Key, time: UnixSeconds, len: u64 },
    Manifest { key: Key, time: UnixSeconds, len: u64, parts: Parts, release: Vec<ManifestEntry> },
    Chunk(ChunkEntry),
    Release(Vec<ManifestEntry>),
    Touch { renewal: Renewal, release: Vec<ManifestEntry> },
    Delete(Key),
    Summary { key: Key, version: SummaryVersion },
    ForgetGroup(GroupId),
}

/// A new touch time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Renewal {
    pub(crate) key: Key,
    pub(crate) time: UnixSeconds,
}

impl Effect {
    pub(crate) fn apply(self, index: &mut State, segments: &mut SegmentTable, location: Location) {
        match self {
            Self::Body { key, time, len } => index.put(key, blob(len, location, time, None)),
            Self::Manifest { key, time, len, parts, release } => {
                segments.release_pending(&release);
                index.put(key, blob(len, location, time, Some(parts)));
            }
            Self::Chunk(line) => {
                let line = ManifestEntry { segment: location.segment, offset: location.offset, line };
                segments.add_pending(location.segment, line.record_bytes());
            }
            Self::Release(lines) => segments.release_pending(&lines),
            Self::Touch { renewal, release } => {
                segments.release_pending(&release);
                index.touch(&renewal.key, renewal.time, location.segment);
            }
            Self::Delete(key) => index.remove(&key),
            Self::Summary { key, version } => index.set_summary(&key, version, location),
            Self::ForgetGroup(group) => index.forget_group(group),
        }
    }
}

pub(crate) fn blob(len: u64, location: Location, touched: UnixSeconds, parts: Option<Parts>) -> Blob {
    Blob { len, location, parts, touched, touched_in: location.segment, summary: None, corrupt: false }
}

impl Location {
    /// A placeholder location for an effect that has no record.
    pub(super) fn nowhere() -> Self {
        Self { segment: crate::SegmentId(0), offset: 0, len: 0 }
    }
}
