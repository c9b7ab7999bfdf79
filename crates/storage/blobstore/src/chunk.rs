//! The chunks of a blob, which are compressed and checksummed individually.

use bytes::Bytes;
pub use mailstore::chunks::{CHUNK_BYTES, Packing, Piece};

/// A chunk in its stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredChunk {
    pub(crate) bytes: Bytes,
    pub(crate) compressed: bool,
    pub(crate) crc: u32,
    pub(crate) raw_len: u32,
}

impl StoredChunk {
    pub(crate) fn of(piece: &Piece) -> Self {
        let bytes = piece.stored().unwrap_or(piece.raw()).clone();
        Self {
            compressed: bytes.len() < piece.raw().len(),
            crc: crc32c::crc32c(&bytes),
            raw_len: u32::try_from(piece.raw().len()).expect("invariant: a chunk is at most 64 KiB"),
            bytes,
        }
    }
}

/// Verifies and decompresses a chunk; `None` if it is corrupt.
pub(crate) fn load(stored: Bytes, compressed: bool, crc: u32, raw_len: usize) -> Option<Piece> {
    let is_intact = crc32c::crc32c(&stored) == crc && compressed == (stored.len() < raw_len);
    is_intact.then(|| Piece::unpack(stored, raw_len))?
}

/// Returns how many chunks a blob has. An empty one has none.
pub(crate) fn count(len: u64) -> usize {
    usize::try_from(len.div_ceil(CHUNK_BYTES as u64)).unwrap_or(usize::MAX)
}

/// Returns the length of one chunk of a blob.
pub(crate) fn len_of(blob_len: u64, chunk: usize) -> usize {
    let start = (chunk as u64).saturating_mul(CHUNK_BYTES as u64);
    let rest = blob_len.saturating_sub(start);
    usize::try_from(rest).unwrap_or(usize::MAX).min(CHUNK_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_chunks_do_not_load() {
        let raw = Bytes::from_static(b"some bytes that are worth keeping");
        let StoredChunk { bytes, crc, .. } = StoredChunk::of(&raw.clone().into());
        assert_eq!(load(bytes.clone(), false, crc, 33).unwrap().raw(), &raw);
        assert_eq!(load(bytes.clone(), false, crc ^ 1, 33), None);
        assert_eq!(load(bytes.clone(), false, crc, 32), None);
        assert_eq!(load(bytes, true, crc, 33), None);
    }
}
