//! Integrity tags and optional encryption for files.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// Size of a tag in bytes, with or without a key.
pub(crate) const TAG_BYTES: usize = 16;

/// Minimum key length: 128 random bits in hexadecimal.
const KEY_CHARACTERS_MIN: usize = 32;

/// Domain separation from other keys derived from the same file.
const SALT: &[u8] = b"facteur backup 1";

/// The key from which those of encrypted files are derived.
#[derive(Clone)]
pub struct SealKey(Prk);

impl std::fmt::Debug for SealKey {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("SealKey(..)")
    }
}

impl SealKey {
    /// Derives the key from the content of a key file, ignoring surrounding whitespace.
    ///
    /// # Errors
    /// [`Error::WeakKey`] when it is too short.
    pub fn from_key_file(text: &Zeroizing<String>) -> Result<Self> {
        let secret = text.trim();
        if secret.len() < KEY_CHARACTERS_MIN {
            return Err(Error::WeakKey);
        }
        Ok(Self::from_secret(secret.as_bytes()))
    }

    pub(crate) fn from_secret(secret: &[u8]) -> Self {
        Self(Salt::new(HKDF_SHA256, SALT).extract(secret))
    }

    /// Returns a fingerprint that identifies the key without revealing it.
    #[must_use]
    pub fn fingerprint(&self) -> Vec<u8> {
        let mut fingerprint = vec![0; TAG_BYTES];
        let filled = self.0.expand(&[b"mark"], HKDF_SHA256).and_then(|okm| {
            let mut whole = [0; 32];
            okm.fill(&mut whole).map(|()| whole)
        });
        let whole = filled.expect("invariant: HKDF gives up to 255 times the size of its hash");
        fingerprint.copy_from_slice(&whole[..TAG_BYTES]);
        fingerprint
    }
}

/// Seals and opens the frames of one file.
pub(crate) enum Seal {
    /// Unencrypted; the tag is a hash.
    Open(Vec<u8>),
    /// Encrypted with a per-file key.
    Encrypted(Box<LessSafeKey>, Vec<u8>),
}

impl Seal {
    /// Returns the seal for the file with this header, which must be unique.
    pub(crate) fn new(key: Option<&SealKey>, header: &[u8]) -> Self {
        let Some(SealKey(secret)) = key else {
            return Self::Open(header.to_vec());
        };
        let info = [header];
        let key = secret.expand(&info, &AES_256_GCM);
        let key = key.expect("invariant: HKDF gives up to 255 times the size of its hash");
        Self::Encrypted(Box::new(LessSafeKey::new(UnboundKey::from(key))), header.to_vec())
    }

    /// Seals a frame: encrypts it if there is a key, and appends the tag.
    pub(crate) fn close(&self, frame: FrameNumber, data: &mut Vec<u8>) {
        match self {
            Self::Open(header) => {
                let tag = hash(header, frame, data);
                data.extend_from_slice(&tag);
            }
            Self::Encrypted(key, header) => {
                let closed = key.seal_in_place_append_tag(frame.nonce(), Aad::from(header), data);
                closed.expect("invariant: a frame is far below the AES-GCM size limit");
            }
        }
    }

    /// Opens a frame in place. Returns `None` if its tag does not verify for this frame number.
    pub(crate) fn open<'f>(&self, frame: FrameNumber, data: &'f mut [u8]) -> Option<&'f [u8]> {
        match self {
            Self::Open(header) => {
                let (content, tag) = data.split_at_checked(data.len().checked_sub(TAG_BYTES)?)?;
                (hash(header, frame, content) == tag).then_some(content)
            }
            Self::Encrypted(key, header) => {
                let opened = key.open_in_place(frame.nonce(), Aad::from(header), data);
                opened.ok().map(|content| &*content)
            }
        }
    }
}

/// A frame's number in its file, and whether it is the last.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameNumber {
    pub(crate) number: u32,
    pub(crate) is_last: bool,
}

impl FrameNumber {
    fn data(self) -> [u8; 5] {
        let [a, b, c, d] = self.number.to_be_bytes();
        [u8::from(self.is_last), a, b, c, d]
    }

    /// Each file has its own key, so nonces need only be unique within the file.
    fn nonce(self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[NONCE_LEN - 5..].copy_from_slice(&self.data());
        Nonce::assume_unique_for_key(nonce)
    }
}

fn hash(header: &[u8], frame: FrameNumber, content: &[u8]) -> [u8; TAG_BYTES] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(header).update(&frame.data()).update(content);
    let mut tag = [0; TAG_BYTES];
    hasher.finalize_xof().fill(&mut tag);
    tag
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> Result<SealKey> {
        SealKey::from_key_file(&Zeroizing::new(text.to_owned()))
    }

    #[test]
    fn frame_opens_only_with_its_key_header_and_number() {
        let secret = key("0123456789abcdef0123456789abcdef\n").expect("a key");
        let other = key("0123456789abcdef0123456789abcdee").expect("a key");
        let first = FrameNumber { number: 0, is_last: false };
        for key in [None, Some(&secret)] {
            let mut closed = b"some mail".to_vec();
            Seal::new(key, b"header").close(first, &mut closed);
            assert_eq!(closed.windows(4).any(|part| part == b"mail"), key.is_none());
            let open = |key, header: &[u8], frame| {
                let mut data = closed.clone();
                Seal::new(key, header).open(frame, &mut data).map(<[u8]>::to_vec)
            };
            assert_eq!(open(key, b"header", first), Some(b"some mail".to_vec()));
            assert_eq!(open(key, b"headed", first), None);
            let second = FrameNumber { number: 1, ..first };
            assert_eq!(open(key, b"header", second), None);
            let last = FrameNumber { is_last: true, ..first };
            assert_eq!(open(key, b"header", last), None);
            assert_eq!(open(Some(&other), b"header", first), None);
        }
    }

    #[test]
    fn key_fingerprints_differ_and_short_keys_are_rejected() {
        let one = key("0123456789abcdef0123456789abcdef").expect("a key");
        let same = key(" 0123456789abcdef0123456789abcdef\r\n").expect("a key");
        let other = key("0123456789abcdef0123456789abcdeg").expect("a key");
        assert_eq!(one.fingerprint(), same.fingerprint());
        assert_ne!(one.fingerprint(), other.fingerprint());
        assert!(matches!(key("correct horse battery"), Err(Error::WeakKey)));
    }
}
