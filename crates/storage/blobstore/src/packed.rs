//! Chunks in their stored form, which another store can write without compressing them again.

use bytes::Bytes;

use crate::chunk::{self, Piece};
use crate::format::{CHUNK_ENTRY_BYTES, ChunkEntry};

/// Consecutive chunks of a blob, in their stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedChunks {
    /// The chunks' length in bytes before they were packed.
    pub len: u64,
    /// A chunk table followed by the chunks, as in a body record; see [`format`](mod@crate::format).
    pub content: Bytes,
}

/// Verifies packed content of `len` bytes, and yields its chunks. An item is `None`
/// if the content is corrupt; the caller must then stop.
pub(crate) fn unpack(content: &Bytes, len: u64) -> impl Iterator<Item = Option<Piece>> {
    let count = chunk::count(len);
    let mut offset = count.saturating_mul(CHUNK_ENTRY_BYTES);
    let table = content.get(..offset).and_then(ChunkEntry::decode_table);
    (0..count).map(move |number| {
        let ChunkEntry { stored_bytes, compressed, crc } = *table.as_ref()?.get(number)?;
        let bytes = content.get(offset..)?.get(..stored_bytes as usize)?;
        offset += bytes.len();
        chunk::load(content.slice_ref(bytes), compressed, crc, chunk::len_of(len, number))
    })
}
