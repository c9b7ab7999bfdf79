//! Invariants for packing and unpacking arbitrary bytes.

use mailstore::chunks::{CHUNK_BYTES, COMPRESSED_BYTES_MIN, Packing, compress, decompress};

/// Packs the input, repeated until it is long enough, and unpacks it as a chunk whose length its first two bytes state.
pub(crate) fn chunk(data: &[u8]) {
    let length = data.len().clamp(COMPRESSED_BYTES_MIN, CHUNK_BYTES);
    let raw: Vec<u8> = data.iter().copied().cycle().take(length).collect();
    if let Some(packed) = compress(&raw, Packing::DecodedBase64) {
        assert_eq!(decompress(&packed, raw.len()).as_deref(), Some(&raw[..]));
    }
    if let Some((length, packed)) = data.split_first_chunk() {
        let length = usize::from(u16::from_le_bytes(*length));
        assert!(decompress(packed, length).is_none_or(|raw| raw.len() == length));
    }
}
