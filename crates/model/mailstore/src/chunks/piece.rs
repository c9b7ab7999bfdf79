//! Content on its way to the disks.

use bytes::Bytes;

use super::{CHUNK_BYTES, Packing, compress, decompress};

/// A part of some content: plain bytes, or one chunk together with its stored form, which is known to unpack to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    raw: Bytes,
    stored: Option<Bytes>,
}

impl From<Bytes> for Piece {
    fn from(raw: Bytes) -> Self {
        Self { raw, stored: None }
    }
}

impl Piece {
    /// Unpacks the [stored form](Self::stored) of a chunk of this length; `None` if it is not one.
    #[must_use]
    pub fn unpack(stored: Bytes, raw_len: usize) -> Option<Self> {
        let raw = match stored.len() {
            length if length > raw_len || raw_len > CHUNK_BYTES => return None,
            length if length == raw_len => stored.clone(),
            _ => decompress(&stored, raw_len)?,
        };
        let stored = Some(stored);
        Some(Self { raw, stored })
    }

    /// Returns the bytes of the content.
    #[must_use]
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }

    /// Returns the stored form of a packed piece. It is compressed exactly if it is shorter than the content.
    #[must_use]
    pub fn stored(&self) -> Option<&Bytes> {
        self.stored.as_ref()
    }

    fn packed(mut self, packing: Packing) -> Self {
        let pack = || compress(&self.raw, packing).map_or_else(|| self.raw.clone(), Bytes::from);
        self.stored = self.stored.take().or_else(|| Some(pack()));
        self
    }
}

/// Turns pieces of any size into packed chunks, of which only the last is short. A chunk that is already packed is kept.
#[derive(Debug)]
pub struct Packer {
    packing: Option<Packing>,
    /// The start of the next chunk, while it is a single piece, which may be the last.
    short: Option<Piece>,
    /// The bytes of the unfinished chunk, once it has several pieces.
    buffer: Vec<u8>,
}

impl Packer {
    /// Returns a packer. Without a packing, it passes all pieces on as they are.
    #[must_use]
    pub fn new(packing: Option<Packing>) -> Self {
        Self { packing, short: None, buffer: Vec::new() }
    }

    /// Adds a piece, and returns the chunks that it completes.
    pub fn push(&mut self, mut piece: Piece) -> Vec<Piece> {
        let Some(packing) = self.packing else {
            return vec![piece];
        };
        let mut chunks = Vec::new();
        while !piece.raw.is_empty() {
            if let Some(short) = self.short.take() {
                self.buffer.reserve_exact(CHUNK_BYTES);
                self.buffer.extend_from_slice(&short.raw);
            }
            let length = piece.raw.len().min(CHUNK_BYTES - self.buffer.len());
            let head = Piece { stored: piece.stored.take(), raw: piece.raw.split_to(length) };
            if !self.buffer.is_empty() {
                self.buffer.extend_from_slice(&head.raw);
                if self.buffer.len() == CHUNK_BYTES {
                    chunks.extend(self.finish());
                }
            } else if length == CHUNK_BYTES {
                chunks.push(head.packed(packing));
            } else {
                self.short = Some(head);
            }
        }
        chunks
    }

    /// Returns the last chunk, if any bytes are left.
    pub fn finish(&mut self) -> Option<Piece> {
        let buffered = (!self.buffer.is_empty()).then(|| Bytes::from(std::mem::take(&mut self.buffer)));
        let last = buffered.map(Piece::from).or_else(|| self.short.take())?;
        Some(last.packed(self.packing?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(length: usize) -> Bytes {
        let lines = (0..).flat_map(|line: u32| format!("line {line}\r\n").into_bytes());
        lines.take(length).collect()
    }

    fn pack(pieces: impl IntoIterator<Item = Piece>, packing: Packing) -> Vec<Piece> {
        let mut packer = Packer::new(Some(packing));
        let mut chunks: Vec<Piece> = pieces.into_iter().flat_map(|piece| packer.push(piece)).collect();
        chunks.extend(packer.finish());
        chunks
    }

    #[test]
    fn packed_chunks_are_not_packed_again() {
        let raw = Bytes::from(format!("{}\r\n", "QUJD".repeat(19)).repeat(2000));
        let chunks = pack([raw.clone().into()], Packing::DecodedBase64);
        assert_ne!(pack([raw.into()], Packing::Zstd), chunks);
        assert_eq!(pack(chunks.clone(), Packing::Zstd), chunks);
    }

    #[test]
    fn chunk_with_a_wrong_length_is_refused() {
        let stored = pack([text(20_000).into()], Packing::Zstd)[0].stored().unwrap().clone();
        for length in [0, stored.len() - 1, 19_999, 20_001, CHUNK_BYTES + 1] {
            assert_eq!(Piece::unpack(stored.clone(), length), None, "{length}");
        }
        assert_eq!(Piece::unpack(text(CHUNK_BYTES + 1), CHUNK_BYTES + 1), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn chunks_do_not_depend_on_how_the_content_arrives(
            parts in prop::collection::vec((prop_oneof![0..9_usize, Just(CHUNK_BYTES), 0..150_000_usize], any::<bool>()), 0..6),
        ) {
            let whole = text(parts.iter().map(|(length, _)| length).sum());
            let mut rest = whole.clone();
            let pieces = parts.into_iter().flat_map(|(length, is_packed)| {
                let plain = vec![Piece::from(rest.split_to(length))];
                if is_packed { pack(plain, Packing::Zstd) } else { plain }
            });
            let chunks = pack(pieces, Packing::Zstd);
            prop_assert_eq!(chunks.len(), whole.len().div_ceil(CHUNK_BYTES));
            for (chunk, raw) in chunks.iter().zip(whole.chunks(CHUNK_BYTES)) {
                let unpacked = Piece::unpack(chunk.stored().unwrap().clone(), raw.len()).unwrap();
                prop_assert!(chunk.raw() == raw && unpacked.raw() == raw);
            }
        }
    }
}
