//! Plain hash functions used by the password schemes.

use aws_lc_rs::digest;
use md4::Md4;
use md5::{Digest, Md5};

/// The initial MD5 state (RFC 1321 §3.3).
const MD5_START: [u32; 4] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];
const MD5_BLOCK_BYTES: usize = 64;

/// A hash function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HashFunction {
    Md4,
    Md5,
    Sha1,
    Sha256,
    Sha512,
}

impl HashFunction {
    /// Returns the digest length in bytes.
    pub(super) fn length(self) -> usize {
        match self {
            Self::Md4 | Self::Md5 => 16,
            Self::Sha1 => 20,
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    /// Hashes the concatenation of `parts`.
    pub(super) fn hash(self, parts: &[&[u8]]) -> Vec<u8> {
        match self {
            Self::Md4 => hash_with::<Md4>(parts),
            Self::Md5 => md5_of(parts).to_vec(),
            Self::Sha1 => sha(&digest::SHA1_FOR_LEGACY_USE_ONLY, parts),
            Self::Sha256 => sha(&digest::SHA256, parts),
            Self::Sha512 => sha(&digest::SHA512, parts),
        }
    }
}

fn hash_with<D: Digest>(parts: &[&[u8]]) -> Vec<u8> {
    let mut hasher = D::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().to_vec()
}

fn sha(algorithm: &'static digest::Algorithm, parts: &[&[u8]]) -> Vec<u8> {
    let mut context = digest::Context::new(algorithm);
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().to_vec()
}

/// Returns the MD5 of the concatenation of `parts`.
pub(super) fn md5_of(parts: &[&[u8]]) -> [u8; 16] {
    let mut hasher = Md5::new();
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().into()
}

/// Returns the CRAM-MD5 form of a password (RFC 2195 §2): the outer and then the inner HMAC-MD5 state (RFC 2104) after
/// processing the key.
pub(super) fn hmac_md5_states(password: &[u8]) -> [u8; 32] {
    let hashed;
    let key = if password.len() > MD5_BLOCK_BYTES {
        hashed = md5_of(&[password]);
        &hashed[..]
    } else {
        password
    };
    let mut block = [0; MD5_BLOCK_BYTES];
    block.iter_mut().zip(key).for_each(|(byte, key)| *byte = *key);
    let state = |pad: u8| {
        let mut state = MD5_START;
        md5::block_api::compress(&mut state, &[block.map(|byte| byte ^ pad)]);
        state
    };
    let mut states = [0; 32];
    let words = [state(0x5c), state(0x36)].into_iter().flatten();
    for (bytes, word) in states.as_chunks_mut().0.iter_mut().zip(words) {
        *bytes = word.to_le_bytes();
    }
    states
}
