//! AES-256-GCM-SIV (RFC 8452) and key derivation.
//!
//! The algorithm is nonce-misuse resistant: reusing a nonce reveals only whether the same plaintext was encrypted
//! twice. Rewriting a page therefore needs no stored counter, and an unchanged page yields the same ciphertext.

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::rand;
use zeroize::Zeroizing;

pub(crate) const KEY_BYTES: usize = 32;
pub(crate) const NONCE_BYTES: usize = 12;
/// Size of the authentication tag.
pub(crate) const TAG_BYTES: usize = 16;

/// A key that is zeroized on drop.
pub(crate) type Key = Zeroizing<[u8; KEY_BYTES]>;

/// Encrypts and decrypts with one key.
#[derive(Debug)]
pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    pub(crate) fn new(key: &Key) -> Self {
        let key = UnboundKey::new(&AES_256_GCM_SIV, key.as_slice());
        Self(LessSafeKey::new(key.expect("invariant: the key length matches the algorithm")))
    }

    /// Encrypts in place and returns the tag. Decryption needs the tag and the same nonce and associated data
    /// (`context`).
    pub(crate) fn seal(&self, nonce: [u8; NONCE_BYTES], context: &[u8], bytes: &mut [u8]) -> [u8; TAG_BYTES] {
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self.0.seal_in_place_separate_tag(nonce, Aad::from(context), bytes);
        let tag = tag.expect("invariant: the input is within the algorithm's length limit");
        let tag: &[u8] = tag.as_ref();
        tag.try_into().expect("invariant: a tag has 16 bytes")
    }

    /// Decrypts ciphertext followed by its tag in place; `None` if authentication fails.
    pub(crate) fn open<'a>(
        &self,
        nonce: [u8; NONCE_BYTES],
        context: &[u8],
        sealed: &'a mut [u8],
    ) -> Option<&'a mut [u8]> {
        let nonce = Nonce::assume_unique_for_key(nonce);
        self.0.open_in_place(nonce, Aad::from(context), sealed).ok()
    }
}

/// Derives a key from `parts`. Keys of different contexts are independent (BLAKE3 §6.2).
pub(crate) fn derive(context: &str, parts: &[&[u8]]) -> Key {
    let mut hasher = blake3::Hasher::new_derive_key(context);
    for part in parts {
        hasher.update(part);
    }
    Zeroizing::new(hasher.finalize().into())
}

/// Returns the nonce for a piece number.
pub(crate) fn nonce(number: u64) -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    for (slot, byte) in nonce.iter_mut().zip(number.to_le_bytes()) {
        *slot = byte;
    }
    nonce
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).expect("invariant: the system RNG is available");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first non-empty test vector of RFC 8452 appendix C.2.
    #[test]
    fn matches_rfc_test_vector() {
        let mut key = [0; KEY_BYTES];
        key[0] = 1;
        let mut nonce = [0; NONCE_BYTES];
        nonce[0] = 3;
        let cipher = Cipher::new(&Zeroizing::new(key));
        let mut text = [1, 0, 0, 0, 0, 0, 0, 0];
        let tag = cipher.seal(nonce, &[], &mut text);
        assert_eq!(text, [0xc2, 0xef, 0x32, 0x8e, 0x5c, 0x71, 0xc8, 0x3b]);
        let expected =
            [0x84, 0x31, 0x22, 0x13, 0x0f, 0x73, 0x64, 0xb7, 0x61, 0xe0, 0xb9, 0x74, 0x27, 0xe3, 0xdf, 0x28];
        assert_eq!(tag, expected);
        let mut sealed = [&text[..], &tag].concat();
        let opened = cipher.open(nonce, &[], &mut sealed).expect("valid ciphertext");
        assert_eq!(opened, [1, 0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn wrong_nonce_or_context_fails() {
        let cipher = Cipher::new(&derive("test", &[b"key"]));
        let (nonce, other) = ([1; NONCE_BYTES], [2; NONCE_BYTES]);
        let mut sealed = b"text".to_vec();
        let tag = cipher.seal(nonce, b"here", &mut sealed);
        sealed.extend(tag);
        assert!(cipher.open(nonce, b"there", &mut sealed.clone()).is_none());
        assert!(cipher.open(other, b"here", &mut sealed.clone()).is_none());
        assert!(cipher.open(nonce, b"here", &mut []).is_none());
        assert_eq!(cipher.open(nonce, b"here", &mut sealed).expect("valid ciphertext"), b"text");
    }
}
