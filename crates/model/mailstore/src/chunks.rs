//! Cuts message content into chunks, and packs each on its own.
//!
//! A chunk is packed once, by the first process that has it. The network and every replica's disk then carry the same bytes.

mod base64;
mod piece;
mod zstd;

use bytes::Bytes;

pub use piece::{Packer, Piece};

/// Size of a chunk; a blob's last chunk may be shorter. A range read loads only the chunks that it needs.
pub const CHUNK_BYTES: usize = 64 * 1024;

/// Shorter chunks are stored uncompressed. Most messages are this short, yet they make up only a few percent of a
/// site's mail: compressing them saves almost nothing and took a sixth of the work of an APPEND.
pub const COMPRESSED_BYTES_MIN: usize = 16 * 1024;

/// How new chunks are compressed. Both forms can always be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Packing {
    /// With zstd, which every version reads.
    Zstd,
    /// With zstd, but base64 is stored decoded.
    DecodedBase64,
}

/// Compresses a chunk; `None` unless it is long enough and shrinks by more than 10%.
#[must_use]
pub fn compress(raw: &[u8], packing: Packing) -> Option<Vec<u8>> {
    match packing {
        _ if raw.len() < COMPRESSED_BYTES_MIN => None,
        Packing::Zstd => zstd::compress(raw),
        Packing::DecodedBase64 => {
            base64::pack(raw).filter(|packed| has_shrunk(packed, raw)).or_else(|| zstd::compress(raw))
        }
    }
}

/// Reverses [`compress`]; `None` unless the bytes are a chunk of this length. They need not be trusted.
#[must_use]
pub fn decompress(packed: &[u8], raw_len: usize) -> Option<Bytes> {
    let raw = match packed.split_first() {
        _ if raw_len > CHUNK_BYTES => return None,
        Some((&base64::TAG, rest)) => base64::unpack(rest, raw_len)?,
        Some(_) | None => zstd::decompress(packed, raw_len)?,
    };
    (raw.len() == raw_len).then(|| raw.into())
}

fn has_shrunk(packed: &[u8], raw: &[u8]) -> bool {
    packed.len() * 10 < raw.len() * 9
}

#[cfg(test)]
#[path = "../../../../fuzz/checks/chunks.rs"]
mod checks;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_compressible_chunks_are_compressed() {
        let text = b"Received: from a by b; ".repeat(1000);
        let mut noise = vec![0; 32_000];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        for raw in [&text[..COMPRESSED_BYTES_MIN - 1], &noise, b"x", b""] {
            assert_eq!(compress(raw, Packing::DecodedBase64), None);
        }
        let packed = compress(&text, Packing::DecodedBase64).unwrap();
        assert_eq!(decompress(&packed, text.len() - 1), None);
        assert_eq!(decompress(&packed, text.len() + 1), None);
        assert_eq!(decompress(&packed, text.len()), Some(text.into()));
    }

    #[test]
    fn earlier_versions_can_read_base64_until_it_may_be_decoded() {
        let raw = format!("{}\r\n", "QUJD".repeat(19)).repeat(300);
        for (packing, first) in [(Packing::Zstd, 0x28), (Packing::DecodedBase64, base64::TAG)] {
            let packed = compress(raw.as_bytes(), packing).unwrap();
            assert_eq!(packed[0], first);
            assert_eq!(decompress(&packed, raw.len()), Some(raw.clone().into()));
        }
    }

    #[test]
    fn fuzz_corpus_passes() {
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/chunk");
        let files: Vec<_> = std::fs::read_dir(corpus).unwrap().collect();
        assert!(files.len() >= 2, "the corpus is present");
        for file in files {
            checks::chunk(&std::fs::read(file.unwrap().path()).unwrap());
        }
    }
}
