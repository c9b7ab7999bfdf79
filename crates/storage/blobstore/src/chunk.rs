//! Splits blobs into chunks that are compressed and checksummed individually.

mod base64;
mod zstd;

use std::borrow::Cow;

use bytes::Bytes;

/// Size of a chunk; a blob's last chunk may be shorter. A range read loads only the chunks that it needs.
pub const CHUNK_BYTES: usize = 64 * 1024;

/// Shorter chunks are stored uncompressed. Most messages are this short, yet they make up only a few percent of a
/// site's mail: compressing them saves almost nothing and took a sixth of the work of an APPEND.
const COMPRESSED_BYTES_MIN: usize = 16 * 1024;

/// How new chunks are compressed. Both forms can always be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Packing {
    /// With zstd, which every version reads.
    Zstd,
    /// As before, but base64 is stored decoded.
    DecodedBase64,
}

/// A chunk in its stored form. It borrows the blob's bytes if it is uncompressed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredChunk<'b> {
    pub(crate) bytes: Cow<'b, [u8]>,
    pub(crate) compressed: bool,
    pub(crate) crc: u32,
    pub(crate) raw_len: u32,
}

impl StoredChunk<'_> {
    /// Converts the chunk to one that owns its bytes.
    pub(crate) fn into_owned(self) -> StoredChunk<'static> {
        StoredChunk {
            bytes: Cow::Owned(self.bytes.into_owned()),
            ..self
        }
    }
}

/// Compresses a chunk if it is long enough and shrinks by more than 10%.
pub(crate) fn store(raw: &[u8], packing: Packing) -> StoredChunk<'_> {
    let raw_len = u32::try_from(raw.len()).expect("invariant: a chunk is at most 64 KiB");
    let packed = match packing {
        _ if raw.len() < COMPRESSED_BYTES_MIN => None,
        Packing::Zstd => zstd::compress(raw),
        Packing::DecodedBase64 => base64::pack(raw)
            .filter(|packed| has_shrunk(packed, raw))
            .or_else(|| zstd::compress(raw)),
    };
    let compressed = packed.is_some();
    let bytes = packed.map_or(Cow::Borrowed(raw), Cow::Owned);
    let crc = crc32c::crc32c(&bytes);
    StoredChunk {
        bytes,
        compressed,
        crc,
        raw_len,
    }
}

fn has_shrunk(packed: &[u8], raw: &[u8]) -> bool {
    packed.len() * 10 < raw.len() * 9
}

/// Verifies and decompresses a chunk; `None` if it is corrupt.
pub(crate) fn load(stored: Bytes, compressed: bool, crc: u32, raw_len: usize) -> Option<Bytes> {
    if crc32c::crc32c(&stored) != crc {
        return None;
    }
    let raw = match stored.split_first() {
        _ if !compressed => stored,
        Some((&base64::TAG, rest)) => base64::unpack(rest, raw_len)?.into(),
        Some(_) | None => zstd::decompress(&stored, raw_len)?.into(),
    };
    (raw.len() == raw_len).then_some(raw)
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
    fn only_long_compressible_chunks_are_compressed() {
        let text = b"Received: from a by b; ".repeat(1000);
        let noise: Vec<u8> = (0..1000_u32)
            .flat_map(|n| *blake3::hash(&n.to_le_bytes()).as_bytes())
            .collect();
        for (raw, compressed) in [
            (text[..COMPRESSED_BYTES_MIN - 1].to_vec(), false),
            (text, true),
            (noise, false),
            (b"x".to_vec(), false),
            (vec![], false),
        ] {
            let stored = store(&raw, Packing::DecodedBase64);
            assert_eq!(stored.compressed, compressed);
            let back = load(
                stored.bytes.into_owned().into(),
                stored.compressed,
                stored.crc,
                raw.len(),
            );
            assert_eq!(back, Some(raw.into()));
        }
    }

    #[test]
    fn earlier_versions_can_read_base64_until_it_may_be_decoded() {
        let raw = format!("{}\r\n", "QUJD".repeat(19)).repeat(300);
        for (packing, first) in [(Packing::Zstd, 0x28), (Packing::DecodedBase64, base64::TAG)] {
            let stored = store(raw.as_bytes(), packing);
            assert_eq!(stored.bytes[0], first);
            let back = load(stored.bytes.into_owned().into(), true, stored.crc, raw.len());
            assert_eq!(back, Some(raw.clone().into()));
        }
    }

    #[test]
    fn corrupt_chunks_do_not_load() {
        let stored = store(b"some bytes that are worth keeping", Packing::Zstd);
        let mut bad = stored.bytes.to_vec();
        bad[3] ^= 1;
        assert_eq!(load(bad.into(), stored.compressed, stored.crc, 33), None);
        assert_eq!(
            load(
                stored.bytes.into_owned().into(),
                stored.compressed,
                stored.crc,
                32
            ),
            None
        );
    }
}
