//! The password schemes of Dovecot and related tools.

use std::num::NonZeroU32;

use argon2::password_hash::phc::PasswordHash as PhcString;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{hmac, pbkdf2};
use mailstore::address::split_address;
use zeroize::Zeroizing;

use super::crypt::{Crypt, yescrypt_memory_kib};
use super::des::lanman;
use super::digest::{HashFunction, hmac_md5_states};
use super::value::{Value, base64};
use super::{
    LANES_MAX, MEMORY_KIB_MAX, NEW_BCRYPT_COST_MAX, NEW_MEMORY_KIB_MAX, NEW_MEMORY_KIB_TIMES_PASSES_MAX,
    PASSES_MAX, verify_argon2,
};
use crate::error::AuthError;
use crate::verifiers::ScramVerifier;

/// The supported schemes, for display.
pub const HASH_SCHEMES: &str = "ARGON2I, ARGON2ID, BLF-CRYPT, CLEAR, CLEARTEXT, CRAM-MD5, CRYPT, DES-CRYPT, DIGEST-MD5, \
     HMAC-MD5, LANMAN, LDAP-MD5, MD5, MD5-CRYPT, NTLM, PBKDF2, PLAIN, PLAIN-MD4, PLAIN-MD5, PLAIN-TRUNC, SCRAM-SHA-1, \
     SCRAM-SHA-256, SHA, SHA1, SHA256, SHA256-CRYPT, SHA512, SHA512-CRYPT, SMD5, SSHA, SSHA256, SSHA512";

/// Our own scheme, for a password of which only a prefix is known.
pub(super) const ARGON2_TRUNC: &str = "ARGON2-TRUNC";

/// Maximum number of PBKDF2 rounds, which takes about a second.
const PBKDF2_ROUNDS_MAX: u32 = 1_000_000;

/// What a password is compared with.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Scheme {
    /// In the PHC string format.
    Argon2(String),
    /// An argon2 hash of the given number of leading password bytes.
    Argon2Trunc(usize, String),
    /// A crypt(3) hash.
    Crypt(Crypt),
    /// The plaintext password. If it was truncated, any password with this prefix matches.
    Plain {
        password: Zeroizing<String>,
        is_truncated: bool,
    },
    /// The hash of the password followed by the salt.
    Digest {
        function: HashFunction,
        hash: Vec<u8>,
        salt: Vec<u8>,
    },
    /// MD4 of the password in UTF-16.
    Ntlm([u8; 16]),
    Lanman([u8; 16]),
    /// The HMAC-MD5 states with the password as key.
    CramMd5([u8; 32]),
    /// MD5 of user, realm and password (RFC 2831 §2.1.2.1).
    DigestMd5([u8; 16]),
    /// With HMAC-SHA-1.
    Pbkdf2 {
        rounds: NonZeroU32,
        salt: String,
        key: Vec<u8>,
    },
    /// As OpenLDAP and 389 Directory Server write it.
    LdapPbkdf2 {
        algorithm: pbkdf2::Algorithm,
        rounds: NonZeroU32,
        salt: Vec<u8>,
        key: Vec<u8>,
    },
    /// The StoredKey of RFC 5802 §3.
    ScramSha1 {
        rounds: NonZeroU32,
        salt: Vec<u8>,
        stored_key: [u8; 20],
    },
    ScramSha256(ScramVerifier),
}

impl Scheme {
    /// Parses a self-describing hash without a `{SCHEME}` prefix.
    pub(super) fn parse_bare(text: &str) -> Result<Self, AuthError> {
        if text.starts_with("$argon2id$") || text.starts_with("$argon2i$") {
            check_argon2(text)?;
            return Ok(Self::Argon2(text.to_owned()));
        }
        Crypt::parse(text).map(Self::Crypt)
    }

    /// Parses the value that follows a scheme name.
    pub(super) fn parse(name: &str, text: &str) -> Result<Self, AuthError> {
        let (name, value) = Value::new(name, text)?;
        match name.to_ascii_uppercase().as_str() {
            "PLAIN" | "CLEAR" | "CLEARTEXT" => plain(value.text()?, false),
            "PLAIN-TRUNC" => read_truncated(&value.text()?),
            ARGON2_TRUNC => read_truncated_argon2(&value.text()?),
            "CRYPT" | "DES-CRYPT" | "MD5-CRYPT" | "BLF-CRYPT" | "SHA256-CRYPT" | "SHA512-CRYPT"
            | "ARGON2I" | "ARGON2ID" => match value.text()?.trim() {
                text if text.starts_with('$') => Self::parse_bare(text),
                text => Crypt::parse_des(text).map(Self::Crypt),
            },
            "ARGON2" if text.starts_with("$argon2") => Self::parse_bare(text.trim()),
            "MD5" if text.trim_start().starts_with('$') => Self::parse_bare(text.trim()),
            "MD5" | "PLAIN-MD5" | "LDAP-MD5" | "MD5RAW" => digest(HashFunction::Md5, &value),
            "PLAIN-MD4" => digest(HashFunction::Md4, &value),
            "SHA" | "SHA1" => digest(HashFunction::Sha1, &value),
            "SHA256" => digest(HashFunction::Sha256, &value),
            "SHA512" => digest(HashFunction::Sha512, &value),
            "SMD5" => salted(HashFunction::Md5, &value),
            "SSHA" => salted(HashFunction::Sha1, &value),
            "SSHA256" => salted(HashFunction::Sha256, &value),
            "SSHA512" => salted(HashFunction::Sha512, &value),
            "NTLM" => value.array().map(Self::Ntlm),
            "LANMAN" => value.array().map(Self::Lanman),
            "CRAM-MD5" | "HMAC-MD5" => value.array().map(Self::CramMd5),
            "DIGEST-MD5" => value.array().map(Self::DigestMd5),
            "PBKDF2" if value.text()?.trim_start().starts_with('$') => read_pbkdf2(&value.text()?),
            "PBKDF2" | "PBKDF2-SHA1" => read_ldap_pbkdf2(pbkdf2::PBKDF2_HMAC_SHA1, 20, text),
            "PBKDF2-SHA256" => read_ldap_pbkdf2(pbkdf2::PBKDF2_HMAC_SHA256, 32, text),
            "PBKDF2-SHA512" => read_ldap_pbkdf2(pbkdf2::PBKDF2_HMAC_SHA512, 64, text),
            "SCRAM-SHA-1" => {
                let (rounds, salt, [stored_key, _]) = read_scram(&value.text()?)?;
                Ok(Self::ScramSha1 { rounds, salt, stored_key })
            }
            "SCRAM-SHA-256" => {
                let (iterations, salt, [stored_key, server_key]) = read_scram(&value.text()?)?;
                Ok(Self::ScramSha256(ScramVerifier { iterations, salt: salt.into(), stored_key, server_key }))
            }
            _ => Err(AuthError::UnsupportedHash),
        }
    }

    /// Returns the text of a hash that the first release supports: argon2 and SHA-crypt.
    pub(super) fn bare(&self) -> Option<&str> {
        match self {
            Self::Argon2(text) => Some(text.as_str()),
            Self::Crypt(Crypt::Sha256(hash) | Crypt::Sha512(hash)) => Some(hash.text.as_str()),
            _ => None,
        }
    }

    /// Returns whether the hash is within the limits for new ones. Parsing has limited the rounds of the other schemes.
    pub(super) fn is_cheap_enough_to_store(&self) -> bool {
        match self {
            Self::Argon2(text) | Self::Argon2Trunc(_, text) => check_argon2(text).is_ok_and(|cost| {
                let memory_kib = u64::from(cost.m_cost());
                memory_kib <= NEW_MEMORY_KIB_MAX
                    && memory_kib * u64::from(cost.t_cost()) <= NEW_MEMORY_KIB_TIMES_PASSES_MAX
            }),
            Self::Crypt(Crypt::Blowfish { cost, .. }) => *cost <= NEW_BCRYPT_COST_MAX,
            Self::Crypt(Crypt::Yescrypt(text)) => {
                let parameters = text.split('$').nth(2).and_then(|field| field.parse().ok());
                parameters.is_some_and(|parameters| yescrypt_memory_kib(&parameters) <= NEW_MEMORY_KIB_MAX)
            }
            _ => true,
        }
    }

    /// Checks a password. `user` is needed for DIGEST-MD5, whose hash includes the name. Most schemes use the raw
    /// bytes, because the software that created the hash did not normalize them.
    pub(super) fn verify(&self, user: &str, password: &str) -> bool {
        let bytes = password.as_bytes();
        let is = |known: &[u8], computed: &[u8]| verify_slices_are_equal(known, computed).is_ok();
        match self {
            Self::Argon2(text) => verify_argon2(text, password),
            Self::Argon2Trunc(length, text) => {
                let counted = password.get(..*length);
                counted.is_some_and(|counted| verify_argon2(text, counted))
            }
            Self::Crypt(crypt) => crypt.verify(password),
            Self::Plain { password: known, is_truncated } => {
                let counted = if *is_truncated { bytes.get(..known.len()).unwrap_or(bytes) } else { bytes };
                is(known.as_bytes(), counted)
            }
            Self::Digest { function, hash, salt } => is(hash, &function.hash(&[bytes, salt])),
            Self::Ntlm(hash) => {
                let units: Vec<u8> = password.encode_utf16().flat_map(u16::to_le_bytes).collect();
                is(hash, &HashFunction::Md4.hash(&[&units]))
            }
            Self::Lanman(hash) => is(hash, &lanman(password)),
            Self::CramMd5(states) => is(states, &hmac_md5_states(bytes)),
            Self::DigestMd5(hash) => {
                let (name, realm) = split_address(user).unwrap_or((user, ""));
                let parts = [name, ":", realm, ":", password].map(str::as_bytes);
                is(hash, &HashFunction::Md5.hash(&parts))
            }
            Self::Pbkdf2 { rounds, salt, key } => {
                pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA1, *rounds, salt.as_bytes(), bytes, key).is_ok()
            }
            Self::LdapPbkdf2 { algorithm, rounds, salt, key } => {
                pbkdf2::verify(*algorithm, *rounds, salt, bytes, key).is_ok()
            }
            Self::ScramSha1 { rounds, salt, stored_key } => {
                let mut salted = Zeroizing::new([0; 20]);
                pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA1, *rounds, salt, bytes, &mut *salted);
                let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &*salted);
                let client_key = hmac::sign(&key, b"Client Key");
                is(stored_key, &HashFunction::Sha1.hash(&[client_key.as_ref()]))
            }
            Self::ScramSha256(verifier) => {
                let computed = ScramVerifier::derive(password, verifier.iterations, &verifier.salt);
                is(&verifier.stored_key, &computed.stored_key)
            }
        }
    }
}

fn check_argon2(text: &str) -> Result<argon2::Params, AuthError> {
    let hash = PhcString::new(text).map_err(|_| AuthError::MalformedHash)?;
    if hash.salt.is_none() || hash.hash.is_none() {
        return Err(AuthError::MalformedHash);
    }
    let cost = argon2::Params::try_from(&hash).map_err(|_| AuthError::MalformedHash)?;
    let acceptable =
        cost.m_cost() <= MEMORY_KIB_MAX && cost.t_cost() <= PASSES_MAX && cost.p_cost() <= LANES_MAX;
    if acceptable { Ok(cost) } else { Err(AuthError::ExcessiveHashCost) }
}

fn plain(password: String, is_truncated: bool) -> Result<Scheme, AuthError> {
    let password = Zeroizing::new(password);
    if password.is_empty() {
        Err(AuthError::MalformedHash)
    } else {
        Ok(Scheme::Plain { password, is_truncated })
    }
}

/// Parses `length-password`. A password of exactly that length is treated as truncated.
fn read_truncated(text: &str) -> Result<Scheme, AuthError> {
    let (length, password) = text.split_once('-').ok_or(AuthError::MalformedHash)?;
    let length: usize = length.parse().map_err(|_| AuthError::MalformedHash)?;
    plain(password.to_owned(), password.len() == length)
}

/// Parses `length-hash`.
fn read_truncated_argon2(text: &str) -> Result<Scheme, AuthError> {
    let (length, hash) = text.split_once('-').ok_or(AuthError::MalformedHash)?;
    let length = length.parse().map_err(|_| AuthError::MalformedHash)?;
    check_argon2(hash)?;
    Ok(Scheme::Argon2Trunc(length, hash.to_owned()))
}

fn digest(function: HashFunction, value: &Value<'_>) -> Result<Scheme, AuthError> {
    Ok(Scheme::Digest { function, hash: value.exactly(function.length())?, salt: Vec::new() })
}

fn salted(function: HashFunction, value: &Value<'_>) -> Result<Scheme, AuthError> {
    let mut hash = value.bytes()?;
    if hash.len() <= function.length() {
        return Err(AuthError::MalformedHash);
    }
    let salt = hash.split_off(function.length());
    Ok(Scheme::Digest { function, hash, salt })
}

fn read_rounds(text: &str) -> Result<NonZeroU32, AuthError> {
    let rounds: NonZeroU32 = text.parse().map_err(|_| AuthError::MalformedHash)?;
    if rounds.get() <= PBKDF2_ROUNDS_MAX { Ok(rounds) } else { Err(AuthError::ExcessiveHashCost) }
}

/// Parses `$1$salt$rounds$key`.
fn read_pbkdf2(text: &str) -> Result<Scheme, AuthError> {
    let fields: Vec<&str> = text.trim().split('$').collect();
    let ["", "1", salt, count, key] = fields[..] else {
        return Err(AuthError::MalformedHash);
    };
    let key = hex::decode(key).ok().filter(|key| key.len() == 20);
    Ok(Scheme::Pbkdf2 {
        rounds: read_rounds(count)?,
        salt: salt.to_owned(),
        key: key.ok_or(AuthError::MalformedHash)?,
    })
}

/// Parses `rounds$salt$key` in base64, for whose `+` OpenLDAP writes `.`.
fn read_ldap_pbkdf2(algorithm: pbkdf2::Algorithm, key_bytes: usize, text: &str) -> Result<Scheme, AuthError> {
    let text = text.trim().replace('.', "+");
    let [count, salt, key] = text.split('$').collect::<Vec<_>>()[..] else {
        return Err(AuthError::MalformedHash);
    };
    let key = Some(base64(key)?).filter(|key| key.len() == key_bytes);
    Ok(Scheme::LdapPbkdf2 {
        algorithm,
        rounds: read_rounds(count)?,
        salt: base64(salt)?,
        key: key.ok_or(AuthError::MalformedHash)?,
    })
}

/// Iterations, salt, `StoredKey` and `ServerKey` of SCRAM.
type ScramFields<const N: usize> = (NonZeroU32, Vec<u8>, [[u8; N]; 2]);

/// Parses `rounds,salt,StoredKey,ServerKey`.
fn read_scram<const N: usize>(text: &str) -> Result<ScramFields<N>, AuthError> {
    let fields: Vec<&str> = text.trim().split(',').collect();
    let [count, salt, stored_key, server_key] = fields[..] else {
        return Err(AuthError::MalformedHash);
    };
    let key = |text| -> Result<[u8; N], AuthError> {
        let key = base64(text)?;
        key.try_into().map_err(|_| AuthError::MalformedHash)
    };
    Ok((read_rounds(count)?, base64(salt)?, [key(stored_key)?, key(server_key)?]))
}
