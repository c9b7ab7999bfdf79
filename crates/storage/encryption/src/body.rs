//! Encryption of a message body with a key of its account.
//!
//! ```text
//! magic 16 bytes | account 16 | key number u32 | message length u32 | salt 16 | pieces
//! ```
//!
//! Each piece is 16 KiB of the message (the last may be shorter) followed by its tag, so any range can be decrypted
//! independently. The piece number is the nonce, and every tag covers the header. Integers are little-endian.
//!
//! The salt is derived from key and message, so encryption is deterministic and a retried change is deduplicated.
//! Without the key, the salt does not identify the message.

use std::ops::Range;

use bytes::Bytes;

use crate::cipher::{Cipher, KEY_BYTES, TAG_BYTES, derive, nonce};

/// The magic prefix of an encrypted body. No message starts with it: it has a NUL and a line break before any colon.
pub const BODY_MAGIC: [u8; 16] = *b"\x89\0\nFacteur\xffbody1";

/// Plaintext bytes per encrypted piece.
pub const BODY_PIECE_BYTES: usize = 16 * 1024;

const SALT_BYTES: usize = 16;
const PIECE: u64 = BODY_PIECE_BYTES as u64;
const SEALED_PIECE: u64 = (BODY_PIECE_BYTES + TAG_BYTES) as u64;

/// The header of an encrypted body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BodyHeader {
    /// The id of the account that owns the key.
    pub owner: [u8; 16],
    /// The number of that account's key.
    pub key: u32,
    /// The plaintext length in bytes.
    pub size: u32,
    salt: [u8; SALT_BYTES],
}

impl BodyHeader {
    /// The encoded size of the header.
    pub const BYTES: usize = BODY_MAGIC.len() + 16 + 4 + 4 + SALT_BYTES;

    /// Parses the header at the start of `stored`; `None` if it is not an encrypted body.
    #[must_use]
    pub fn parse(stored: &[u8]) -> Option<Self> {
        let (owner, rest) = stored.strip_prefix(&BODY_MAGIC)?.split_first_chunk()?;
        let (key, rest) = rest.split_first_chunk()?;
        let (size, rest) = rest.split_first_chunk()?;
        Some(Self {
            owner: *owner,
            key: u32::from_le_bytes(*key),
            size: u32::from_le_bytes(*size),
            salt: *rest.first_chunk()?,
        })
    }

    /// Encodes the header.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let key = self.key.to_le_bytes();
        let size = self.size.to_le_bytes();
        [&BODY_MAGIC[..], &self.owner, &key, &size, &self.salt].concat()
    }

    /// Returns the size of the encrypted body, including its header.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        let size = u64::from(self.size);
        Self::BYTES as u64 + size + size.div_ceil(PIECE) * TAG_BYTES as u64
    }

    /// Returns the stored range of the pieces that cover a plaintext range, clamped to the message length.
    #[must_use]
    pub fn stored_range(&self, range: &Range<u64>) -> Range<u64> {
        let Range { start, end } = self.within(range);
        let offset = |piece: u64| (Self::BYTES as u64 + piece * SEALED_PIECE).min(self.stored_bytes());
        if start < end { offset(start / PIECE)..offset(end.div_ceil(PIECE)) } else { 0..0 }
    }

    fn within(&self, range: &Range<u64>) -> Range<u64> {
        let end = range.end.min(self.size.into());
        range.start.min(end)..end
    }
}

/// Encrypts and decrypts one body.
#[derive(Debug)]
pub struct BodyCipher {
    header: BodyHeader,
    encoded: Vec<u8>,
    cipher: Cipher,
}

impl BodyCipher {
    /// Returns the cipher for the message with this hash and size, given an account key and its number.
    #[must_use]
    pub fn for_message(
        owner: [u8; 16],
        key: u32,
        secret: &[u8; KEY_BYTES],
        hash: &[u8; 32],
        size: u32,
    ) -> Self {
        let salt = derive("facteur salt of a body 1", &[secret, hash]);
        let salt = *salt.first_chunk().expect("invariant: a key is longer than a salt");
        Self::of(BodyHeader { owner, key, size, salt }, secret)
    }

    /// Returns the cipher for the body with this header. `secret` must be the key that the header names.
    #[must_use]
    pub fn of(header: BodyHeader, secret: &[u8; KEY_BYTES]) -> Self {
        Self {
            cipher: Cipher::new(&derive("facteur key of a body 1", &[secret, &header.salt])),
            encoded: header.encode(),
            header,
        }
    }

    /// Returns the header of the body.
    #[must_use]
    pub fn header(&self) -> &BodyHeader {
        &self.header
    }

    /// Encrypts plaintext that starts at a piece boundary and ends at one or at the end of the message. At offset 0 the
    /// output includes the header.
    #[must_use]
    pub fn seal(&self, offset: u64, bytes: &[u8]) -> Bytes {
        let tags = bytes.len().div_ceil(BODY_PIECE_BYTES) * TAG_BYTES;
        let mut sealed = Vec::with_capacity(BodyHeader::BYTES + bytes.len() + tags);
        if offset == 0 {
            sealed.extend_from_slice(&self.encoded);
        }
        for (piece, number) in bytes.chunks(BODY_PIECE_BYTES).zip(offset / PIECE..) {
            let start = sealed.len();
            sealed.extend_from_slice(piece);
            let (_, piece) = sealed.split_at_mut(start);
            let tag = self.cipher.seal(nonce(number), &self.encoded, piece);
            sealed.extend(tag);
        }
        sealed.into()
    }

    /// Decrypts a plaintext range from the bytes at its [`stored_range`](BodyHeader::stored_range). Returns `None` if
    /// authentication fails.
    #[must_use]
    pub fn open(&self, range: &Range<u64>, stored: &[u8]) -> Option<Bytes> {
        let Range { start, end } = self.header.within(range);
        if start == end {
            return Some(Bytes::new());
        }
        let mut bytes = Vec::with_capacity(stored.len());
        for (piece, number) in stored.chunks(BODY_PIECE_BYTES + TAG_BYTES).zip(start / PIECE..) {
            let before = bytes.len();
            bytes.extend_from_slice(piece);
            let (_, piece) = bytes.split_at_mut(before);
            let length = self.cipher.open(nonce(number), &self.encoded, piece)?.len();
            bytes.truncate(before + length);
        }
        let skipped = usize::try_from(start % PIECE).ok()?;
        let wanted = skipped..skipped + usize::try_from(end - start).ok()?;
        (wanted.end <= bytes.len()).then(|| Bytes::from(bytes).slice(wanted))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECRET: [u8; KEY_BYTES] = [3; KEY_BYTES];

    fn sealed(secret: &[u8; KEY_BYTES], message: &[u8]) -> Bytes {
        let size = u32::try_from(message.len()).expect("short");
        let hash = blake3::hash(message);
        BodyCipher::for_message([1; 16], 2, secret, hash.as_bytes(), size).seal(0, message)
    }

    fn opened(secret: &[u8; KEY_BYTES], stored: &[u8], range: Range<u64>) -> Option<Bytes> {
        let header = BodyHeader::parse(stored)?;
        let Range { start, end } = header.stored_range(&range);
        let pieces = stored.get(usize::try_from(start).ok()?..usize::try_from(end).ok()?)?;
        BodyCipher::of(header, secret).open(&range, pieces)
    }

    fn message(size: usize) -> Vec<u8> {
        (0..=250).cycle().take(size).collect()
    }

    /// Offsets around the first piece boundaries.
    fn offset() -> impl Strategy<Value = usize> {
        (0..4_usize, 0..5_usize)
            .prop_map(|(pieces, more)| (pieces * BODY_PIECE_BYTES + more).saturating_sub(2))
    }

    proptest! {
        #[test]
        fn any_range_decrypts_independently(size in offset(), start in offset(), length in offset()) {
            let message = message(size);
            let stored = sealed(&SECRET, &message);
            prop_assert_eq!(BodyHeader::parse(&stored).map(|header| header.stored_bytes()), Some(stored.len() as u64));
            let read = opened(&SECRET, &stored, start as u64..(start + length) as u64);
            prop_assert_eq!(read.as_deref(), Some(&message[start.min(size)..(start + length).min(size)]));
        }
    }

    #[test]
    fn ciphertext_depends_on_key_but_not_on_splitting() {
        let message = message(BODY_PIECE_BYTES * 2 + 7);
        let whole = sealed(&SECRET, &message);
        let cipher = BodyCipher::of(BodyHeader::parse(&whole).expect("a header"), &SECRET);
        let (first, rest) = message.split_at(BODY_PIECE_BYTES);
        assert_eq!([cipher.seal(0, first), cipher.seal(PIECE, rest)].concat(), whole);
        let other = sealed(&[4; KEY_BYTES], &message);
        assert_ne!(BodyHeader::parse(&other), BodyHeader::parse(&whole));
        assert_eq!(opened(&SECRET, &other, 0..1), None);
    }

    #[test]
    fn tampering_is_detected() {
        let whole = sealed(&SECRET, b"Subject: marked\r\n\r\n");
        assert!(!whole.windows(6).any(|bytes| bytes == b"marked"));
        for at in 0..whole.len() {
            let mut changed = whole.to_vec();
            changed[at] ^= 1;
            assert_eq!(opened(&SECRET, &changed, 0..99), None, "at {at}");
            assert_eq!(opened(&SECRET, &whole[..at], 0..99), None, "truncated at {at}");
        }
    }

    /// Later versions must be able to read what this one stored.
    #[test]
    fn format_is_stable() {
        let stored = sealed(&SECRET, &message(BODY_PIECE_BYTES + 1));
        assert_eq!(
            blake3::hash(&stored).to_hex().as_str(),
            "17f08c7486903529cc6f9cce9c75426eb788fd5e767bc1ee73cf4e995d5edbcd"
        );
    }
}
