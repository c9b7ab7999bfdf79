//! Self-describing crypt(3) hashes, as written by glibc and libxcrypt.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use sha_crypt::{sha256_crypt, sha512_crypt};
use yescrypt::{Mode, Params, PasswordVerifier, Yescrypt};

use super::des::des_crypt;
use super::digest::md5_of;
use super::{LANES_MAX, MEMORY_KIB_MAX};
use crate::error::AuthError;

/// The sha-crypt specification clamps to 1000 at the low end.
const SHA_CRYPT_ROUNDS: std::ops::RangeInclusive<u32> = 1_000..=1_000_000;
const SHA_CRYPT_DEFAULT_ROUNDS: u32 = 5_000;
/// Each step doubles the time; the maximum takes several seconds.
const BCRYPT_COST: std::ops::RangeInclusive<u32> = 4..=16;
/// bcrypt ignores password bytes beyond this length.
const BCRYPT_PASSWORD_BYTES_MAX: usize = 72;
/// The base64 alphabet of crypt(3).
const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// The order in which each scheme encodes the bytes of its hash. `sha-crypt` does that only for salts that are Base64, but glibc
/// takes any.
const MD5_ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];
const SHA256_ORDER: [usize; 32] = [
    20, 10, 0, 11, 1, 21, 2, 22, 12, 23, 13, 3, 14, 4, 24, 5, 25, 15, 26, 16, 6, 17, 7, 27, 8, 28, 18, 29,
    19, 9, 30, 31,
];
const SHA512_ORDER: [usize; 64] = [
    42, 21, 0, 1, 43, 22, 23, 2, 44, 45, 24, 3, 4, 46, 25, 26, 5, 47, 48, 27, 6, 7, 49, 28, 29, 8, 50, 51,
    30, 9, 10, 52, 31, 32, 11, 53, 54, 33, 12, 13, 55, 34, 35, 14, 56, 57, 36, 15, 16, 58, 37, 38, 17, 59,
    60, 39, 18, 19, 61, 40, 41, 20, 62, 63,
];

/// The last character of a salt has unused bits, which not all implementations set to zero.
const BCRYPT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &BCRYPT,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::RequireNone)
        .with_decode_allow_trailing_bits(true),
);

/// A crypt(3) hash other than argon2.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Crypt {
    /// `$5$`, SHA256-CRYPT.
    Sha256(ShaCrypt),
    /// `$6$`, SHA512-CRYPT.
    Sha512(ShaCrypt),
    /// `$1$`, MD5-CRYPT: salt and encoded hash.
    Md5(String, String),
    /// `$2a$`, `$2b$` and `$2y$`, BLF-CRYPT.
    Blowfish { cost: u32, salt: [u8; 16], hash: Vec<u8> },
    /// `$y$`, yescrypt.
    Yescrypt(String),
    /// DES-CRYPT: salt and encoded hash.
    Des(u16, String),
}

/// The fields of a SHA-CRYPT hash.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ShaCrypt {
    /// The whole hash, as it was given.
    pub(super) text: String,
    rounds: sha_crypt::Params,
    salt: String,
    hash: String,
}

impl Crypt {
    /// Parses a hash that starts with `$`.
    pub(super) fn parse(text: &str) -> Result<Self, AuthError> {
        let (kind, rest) =
            text.strip_prefix('$').and_then(|text| text.split_once('$')).ok_or(AuthError::UnsupportedHash)?;
        match kind {
            "5" => parse_sha_crypt(text, 43).map(Self::Sha256),
            "6" => parse_sha_crypt(text, 86).map(Self::Sha512),
            "1" => {
                let (salt, hash) = rest.split_once('$').ok_or(AuthError::MalformedHash)?;
                // Some tools append further fields, which are ignored.
                let hash = hash.split('$').next().unwrap_or_default();
                let valid = salt.len() <= 8 && hash.len() == 22 && is_in_alphabet(hash);
                let md5 = Self::Md5(salt.to_owned(), hash.to_owned());
                valid.then_some(md5).ok_or(AuthError::MalformedHash)
            }
            "2a" | "2b" | "2y" => blowfish(rest),
            "y" => check_yescrypt(rest).map(|()| Self::Yescrypt(text.to_owned())),
            _ => Err(AuthError::UnsupportedHash),
        }
    }

    /// Parses the traditional DES format: thirteen characters with no prefix.
    pub(super) fn parse_des(text: &str) -> Result<Self, AuthError> {
        if text.len() != 13 || !is_in_alphabet(text) {
            return Err(AuthError::MalformedHash);
        }
        let salt = text.get(..2).ok_or(AuthError::MalformedHash)?;
        let bits = salt.bytes().rev().filter_map(|letter| ALPHABET.iter().position(|one| *one == letter));
        let salt = bits.fold(0, |salt, bits| (salt << 6) | u16::try_from(bits).unwrap_or(0));
        Ok(Self::Des(salt, text.chars().skip(2).collect()))
    }

    pub(super) fn verify(&self, password: &str) -> bool {
        let bytes = password.as_bytes();
        let is = |letters: &str, computed: &str| {
            verify_slices_are_equal(letters.as_bytes(), computed.as_bytes()).is_ok()
        };
        match self {
            Self::Sha256(ShaCrypt { rounds, salt, hash, .. }) => {
                is(hash, &encode(&sha256_crypt(bytes, salt.as_bytes(), *rounds), &SHA256_ORDER))
            }
            Self::Sha512(ShaCrypt { rounds, salt, hash, .. }) => {
                is(hash, &encode(&sha512_crypt(bytes, salt.as_bytes(), *rounds), &SHA512_ORDER))
            }
            Self::Md5(salt, hash) => is(hash, &md5_crypt(bytes, salt.as_bytes())),
            Self::Blowfish { cost, salt, hash } => {
                let ended = [bytes, b"\0"].concat();
                let counted = ended.get(..BCRYPT_PASSWORD_BYTES_MAX).unwrap_or(&ended);
                let computed = bcrypt::bcrypt(*cost, *salt, counted);
                // bcrypt does not store the last byte.
                verify_slices_are_equal(hash, &computed[..23]).is_ok()
            }
            Self::Yescrypt(text) => {
                let verified: Result<(), _> = Yescrypt::default().verify_password(bytes, text.as_str());
                verified.is_ok()
            }
            Self::Des(salt, hash) => is(hash, &des_crypt(bytes, *salt)),
        }
    }
}

/// Encodes the lowest six bits as a character.
pub(super) fn letter(bits: u64) -> char {
    let [.., last] = bits.to_be_bytes();
    char::from(ALPHABET[usize::from(last & 0x3f)])
}

/// Encodes each triple of bytes in `order` as four characters, lowest bits first.
fn encode<const BYTES: usize>(hash: &[u8; BYTES], order: &[usize; BYTES]) -> String {
    let letters = order.chunks(3).flat_map(|places| {
        let bits = places.iter().rev().fold(0_u64, |bits, at| (bits << 8) | u64::from(hash[*at]));
        (0..=places.len()).map(move |at| letter(bits >> (6 * at)))
    });
    letters.collect()
}

fn is_in_alphabet(text: &str) -> bool {
    text.bytes().all(|byte| ALPHABET.contains(&byte))
}

/// Parses `$id$[rounds=N$]salt$hash`.
fn parse_sha_crypt(text: &str, hash_length: usize) -> Result<ShaCrypt, AuthError> {
    let mut fields = text.split('$').skip(2);
    let mut field = fields.next().unwrap_or_default();
    let mut rounds = SHA_CRYPT_DEFAULT_ROUNDS;
    if let Some(given) = field.strip_prefix("rounds=") {
        rounds = given.parse().map_err(|_| AuthError::MalformedHash)?;
        if !SHA_CRYPT_ROUNDS.contains(&rounds) {
            return Err(AuthError::ExcessiveHashCost);
        }
        field = fields.next().unwrap_or_default();
    }
    let rounds = sha_crypt::Params::new(rounds).map_err(|_| AuthError::ExcessiveHashCost)?;
    let salt = field;
    let hash = fields.next().unwrap_or_default();
    let valid = (1..=16).contains(&salt.len())
        && salt.bytes().all(|byte| byte.is_ascii_graphic())
        && hash.len() == hash_length
        && is_in_alphabet(hash)
        && fields.next().is_none();
    if valid {
        Ok(ShaCrypt { text: text.to_owned(), rounds, salt: salt.to_owned(), hash: hash.to_owned() })
    } else {
        Err(AuthError::MalformedHash)
    }
}

/// Parses `cost$`, followed by 22 characters of salt and 31 of hash.
fn blowfish(rest: &str) -> Result<Crypt, AuthError> {
    let parts = rest.split_once('$').filter(|(cost, _)| cost.len() == 2);
    let (cost, letters) = parts.ok_or(AuthError::MalformedHash)?;
    let cost: u32 = cost.parse().map_err(|_| AuthError::MalformedHash)?;
    if !BCRYPT_COST.contains(&cost) {
        return Err(AuthError::ExcessiveHashCost);
    }
    let decode = |letters: &str| BCRYPT_BASE64.decode(letters).map_err(|_| AuthError::MalformedHash);
    let (salt, hash) = letters.split_at_checked(22).ok_or(AuthError::MalformedHash)?;
    let salt = decode(salt)?.try_into().map_err(|_| AuthError::MalformedHash)?;
    let hash = Some(decode(hash)?).filter(|hash| hash.len() == 23);
    let hash = hash.ok_or(AuthError::MalformedHash)?;
    Ok(Crypt::Blowfish { cost, salt, hash })
}

/// Checks `parameters$salt$hash`. Only libxcrypt's form is accepted, in which the memory cost determines the time cost.
fn check_yescrypt(rest: &str) -> Result<(), AuthError> {
    let fields: Vec<&str> = rest.split('$').collect();
    let [parameters, salt, hash] = fields[..] else {
        return Err(AuthError::MalformedHash);
    };
    let parameters: Params = parameters.parse().map_err(|_| AuthError::MalformedHash)?;
    let n = parameters.n();
    let r = parameters.r();
    let p = parameters.p();
    if yescrypt_memory_kib(&parameters) > u64::from(MEMORY_KIB_MAX) || p > LANES_MAX {
        return Err(AuthError::ExcessiveHashCost);
    }
    let is_usual = Params::new(Mode::Rw, n, r, p).is_ok_and(|usual| usual == parameters);
    let valid = is_usual && is_in_alphabet(salt) && hash.len() == 43 && is_in_alphabet(hash);
    valid.ok_or(AuthError::MalformedHash)
}

pub(super) fn yescrypt_memory_kib(parameters: &Params) -> u64 {
    parameters.n().saturating_mul(parameters.r().into()) / 8
}

/// Returns the encoded MD5-CRYPT hash. The scheme comes from FreeBSD, and no maintained library implements it.
fn md5_crypt(password: &[u8], salt: &[u8]) -> String {
    let inner = md5_of(&[password, salt, password]);
    let mut parts = vec![password, b"$1$", salt];
    parts.extend(password.chunks(inner.len()).map(|chunk| &inner[..chunk.len()]));
    // A NUL or the first byte of the password for each bit of its length.
    let first = password.get(..1).unwrap_or_default();
    let bits = usize::BITS - password.len().leading_zeros();
    parts.extend((0..bits).map(|bit| if (password.len() >> bit) & 1 == 1 { &b"\0"[..] } else { first }));
    let mut hash = md5_of(&parts);
    for round in 0..1000 {
        let salt = if round % 3 == 0 { &[][..] } else { salt };
        let middle = if round % 7 == 0 { &[][..] } else { password };
        hash = if round % 2 == 0 {
            md5_of(&[&hash, salt, middle, password])
        } else {
            md5_of(&[password, salt, middle, &hash])
        };
    }
    encode(&hash, &MD5_ORDER)
}
