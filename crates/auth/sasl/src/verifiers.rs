//! Password verifiers: what an account stores instead of its password.

use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use bytes::{BufMut, Bytes};
use mailstore::account::Credentials;
use mailstore::login_method::LoginMethod;
use zeroize::Zeroizing;

use crate::codec::Reader;
use crate::error::AuthError;
use crate::password::{COMMON_MARKERS, HashParameters, PasswordHash, Salts, prepare_new};

/// The record's format version.
const VERSION: u8 = 1;
/// Replaces the version if the first release does not support the hash scheme; the layout is the same.
const LATER_VERSION: u8 = 2;
/// Maximum number of SCRAM iterations that a record may require of clients.
const SCRAM_ITERATIONS_MAX: u32 = 10_000_000;
/// Length in base64 of the 16-byte salts of builds that hashed a lock marker like a password. Salts are now one byte
/// longer, which tells the records apart without a new format.
const EARLIER_SALT_CHARS: usize = 22;

/// The keys that SCRAM-SHA-256 stores (RFC 5802 §3).
#[derive(Clone, PartialEq, Eq)]
pub struct ScramVerifier {
    /// PBKDF2 iterations.
    pub iterations: NonZeroU32,
    /// Salt, sent to the client.
    pub salt: Box<[u8]>,
    /// `H(HMAC(SaltedPassword, "Client Key"))`.
    pub stored_key: [u8; 32],
    /// `HMAC(SaltedPassword, "Server Key")`.
    pub server_key: [u8; 32],
}

impl std::fmt::Debug for ScramVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ScramVerifier").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

impl ScramVerifier {
    /// Returns whether both verifiers have the same salt and iteration count.
    pub(crate) fn has_salt_of(&self, other: &Self) -> bool {
        (self.iterations, &self.salt) == (other.iterations, &other.salt)
    }

    /// Returns whether the keys were derived from a common lock marker. Slow: run it on the bounded pool.
    pub(crate) fn is_of_lock_marker(&self) -> bool {
        let mut markers = COMMON_MARKERS.split(' ');
        markers.any(|marker| Self::derive(marker, self.iterations, &self.salt) == *self)
    }

    /// Derives the keys from a normalized password. Slow: run it on the bounded pool.
    pub(crate) fn derive(prepared: &str, iterations: NonZeroU32, salt: &[u8]) -> Self {
        let mut salted = Zeroizing::new([0; 32]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, salt, prepared.as_bytes(), &mut *salted);
        let client_key = Zeroizing::new(hmac_sha256(&*salted, b"Client Key"));
        Self {
            iterations,
            salt: salt.into(),
            stored_key: sha256(&*client_key),
            server_key: hmac_sha256(&*salted, b"Server Key"),
        }
    }
}

/// Everything an account stores to check its password.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verifiers {
    /// For mechanisms that send the password.
    pub password: Option<PasswordHash>,
    /// For SCRAM; absent after a hash import until the first plaintext login.
    pub scram: Option<ScramVerifier>,
}

impl Verifiers {
    /// Derives all verifiers of a new password. Slow: run it on the bounded pool.
    pub fn derive(password: &str, parameters: &HashParameters, salts: &Salts) -> Result<Self, AuthError> {
        Self::derive_with_shared_salt(password, parameters, salts, None)
    }

    /// Like [`derive`](Self::derive), but reuses the salt and iterations of the account's `other` password, as SCRAM
    /// requires.
    pub fn derive_with_shared_salt(
        password: &str,
        parameters: &HashParameters,
        salts: &Salts,
        other: Option<&ScramVerifier>,
    ) -> Result<Self, AuthError> {
        let prepared = prepare_new(password)?;
        let iterations = NonZeroU32::new(parameters.scram_iterations).unwrap_or(NonZeroU32::MIN);
        let (iterations, salt) = match other {
            Some(other) => (other.iterations, &*other.salt),
            None => (iterations, &salts.scram[..]),
        };
        Ok(Self {
            password: Some(PasswordHash::derive(
                prepared.expose(),
                parameters,
                // See `EARLIER_SALT_CHARS`.
                &[&salts.password[..], &[0]].concat(),
            )?),
            scram: Some(ScramVerifier::derive(prepared.expose(), iterations, salt)),
        })
    }

    /// Imports a hash from another server, in a format that [`PasswordHash::parse`] accepts. Unless it is a SCRAM hash,
    /// SCRAM works only after the first plaintext login.
    pub fn import(hash: &str) -> Result<Self, AuthError> {
        let password = PasswordHash::parse(hash)?;
        Ok(Self { scram: password.scram().cloned(), password: Some(password) })
    }

    /// Returns whether these are the verifiers of a user's password. Slow: run it on the bounded pool.
    #[must_use]
    pub fn is_of_password(&self, user: &str, password: &str) -> bool {
        self.password.as_ref().is_some_and(|hash| hash.verify(user, password))
    }

    /// Like [`is_of_password`](Self::is_of_password), for a hash. One with another salt cannot be compared, and counts as another.
    #[must_use]
    pub fn is_of_hash(&self, user: &str, hash: &str) -> bool {
        PasswordHash::parse(hash).is_ok_and(|hash| match hash.plaintext() {
            Some((password, _)) => self.is_of_password(user, password),
            None => self.password.as_ref() == Some(&hash),
        })
    }

    /// Returns whether an earlier build derived the verifiers, so that the password may be a lock marker.
    pub(crate) fn may_be_of_lock_marker(&self) -> bool {
        let hash = self.password.as_ref().map(PasswordHash::as_str);
        let salt = hash.and_then(|hash| hash.strip_prefix("$argon2id$")?.rsplit('$').nth(1));
        self.scram.is_some() && salt.is_some_and(|salt| salt.len() == EARLIER_SALT_CHARS)
    }

    /// Returns whether the hash is really a plaintext password, as in `{PLAIN}secret`.
    pub fn is_plaintext(&self) -> bool {
        let plaintext = self.password.as_ref().and_then(PasswordHash::plaintext);
        plaintext.is_some()
    }

    /// Returns verifiers that are safe to store, hashing a plaintext password if there is one. That is slow: run it on
    /// the bounded pool. `other` is as in [`derive_with_shared_salt`](Self::derive_with_shared_salt).
    pub fn hashed(
        self,
        parameters: &HashParameters,
        salts: &Salts,
        other: Option<&ScramVerifier>,
    ) -> Result<Self, AuthError> {
        match self.password.as_ref().and_then(PasswordHash::plaintext) {
            None => Ok(self),
            Some((password, false)) => Self::derive_with_shared_salt(password, parameters, salts, other),
            Some((beginning, true)) => Ok(Self {
                password: Some(PasswordHash::derive_truncated(beginning, parameters, &salts.password)?),
                scram: None,
            }),
        }
    }

    /// Returns whether the verifiers should be derived again at the next plaintext login. `other` is the verifier of
    /// another password of the account, if any.
    pub fn is_outdated(&self, parameters: &HashParameters, other: Option<&ScramVerifier>) -> bool {
        let scram_current = self.scram.as_ref().is_some_and(|scram| match other {
            Some(other) => scram.has_salt_of(other),
            None => scram.iterations.get() == parameters.scram_iterations,
        });
        !scram_current || self.password.as_ref().is_some_and(|hash| hash.is_outdated(parameters))
    }

    /// Encodes the record that the account stores: version, length-prefixed hash, then SCRAM's presence flag,
    /// iterations, length-prefixed salt and both keys.
    pub fn encode(&self) -> Credentials {
        let is_old = self.password.as_ref().is_none_or(PasswordHash::is_readable_by_first_release);
        let mut record = vec![if is_old { VERSION } else { LATER_VERSION }];
        let hash = self.password.as_ref().map_or("", PasswordHash::as_str);
        record.put_u16(u16::try_from(hash.len()).expect("invariant: hash texts are short"));
        record.put_slice(hash.as_bytes());
        record.put_u8(u8::from(self.scram.is_some()));
        if let Some(scram) = &self.scram {
            let salt = scram.salt.get(..255).unwrap_or(&scram.salt);
            record.put_u32(scram.iterations.get());
            record.put_u8(u8::try_from(salt.len()).expect("invariant: truncated to 255 above"));
            record.put_slice(salt);
            record.put_slice(&scram.stored_key);
            record.put_slice(&scram.server_key);
        }
        LoginMethod::Password(Bytes::from(record)).into()
    }

    /// Decodes the record that an account stores. An account without a password of its own has no verifiers, which match no password.
    pub fn decode(credentials: &Credentials) -> Result<Self, AuthError> {
        let record = match credentials.login_method() {
            LoginMethod::Password(record) => record,
            LoginMethod::Unset | LoginMethod::MembersOnly | LoginMethod::AtSource(_) => {
                return Ok(Self::default());
            }
        };
        let mut reader = Reader::new(&record);
        match reader.u8().ok_or(AuthError::MalformedVerifiers)? {
            VERSION | LATER_VERSION => {}
            version => return Err(AuthError::UnknownVerifiersVersion(version)),
        }
        let verifiers = decode_fields(&mut reader).ok_or(AuthError::MalformedVerifiers)?;
        if reader.is_empty() { Ok(verifiers) } else { Err(AuthError::MalformedVerifiers) }
    }
}

fn decode_fields(reader: &mut Reader<'_>) -> Option<Verifiers> {
    let hash_length = reader.u16()?;
    let hash = std::str::from_utf8(reader.bytes(hash_length.into())?).ok()?;
    let password = match hash {
        "" => None,
        text => Some(PasswordHash::parse(text).ok()?),
    };
    let scram = match reader.u8()? {
        0 => None,
        1 => Some(decode_scram(reader)?),
        _ => return None,
    };
    Some(Verifiers { password, scram })
}

fn decode_scram(reader: &mut Reader<'_>) -> Option<ScramVerifier> {
    let iterations = NonZeroU32::new(reader.u32()?).filter(|n| n.get() <= SCRAM_ITERATIONS_MAX)?;
    let salt_length = reader.u8()?;
    let salt = reader.bytes(salt_length.into())?.into();
    Some(ScramVerifier { iterations, salt, stored_key: reader.array()?, server_key: reader.array()? })
}

/// HMAC-SHA-256 (RFC 2104).
pub(crate) fn hmac_sha256(key: &[u8], message: &[u8]) -> [u8; 32] {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message);
    tag.as_ref().try_into().expect("invariant: SHA-256 has 32 bytes")
}

/// SHA-256.
pub(crate) fn sha256(message: &[u8]) -> [u8; 32] {
    let digest = digest::digest(&digest::SHA256, message);
    digest.as_ref().try_into().expect("invariant: SHA-256 has 32 bytes")
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;
    use crate::password::tests::cheap;

    fn salts() -> Salts {
        Salts { password: [1; 16], scram: [2; 16] }
    }

    #[test]
    fn records_round_trip() {
        let derived = Verifiers::derive("pencil", &cheap(), &salts()).unwrap();
        assert_eq!(Verifiers::decode(&derived.encode()).unwrap(), derived);
        let imported = Verifiers { scram: None, ..derived.clone() };
        assert_eq!(Verifiers::decode(&imported.encode()).unwrap(), imported);
        let empty = Verifiers::default();
        assert_eq!(Verifiers::decode(&empty.encode()).unwrap(), empty);
        assert_eq!(Verifiers::decode(&Credentials::default()).unwrap(), empty);
    }

    #[test]
    fn newer_version_is_rejected() {
        let record = Credentials(Bytes::from_static(&[3, 0, 0, 0]));
        assert_matches!(Verifiers::decode(&record), Err(AuthError::UnknownVerifiersVersion(3)));
    }

    #[test]
    fn truncated_record_is_rejected() {
        let record = Verifiers::derive("pencil", &cheap(), &salts()).unwrap().encode().0;
        for length in 1..record.len() {
            let cut = Credentials(record.slice(..length));
            assert_matches!(Verifiers::decode(&cut), Err(AuthError::MalformedVerifiers), "{length}");
        }
        let longer = Credentials([&record[..], b"x"].concat().into());
        assert_matches!(Verifiers::decode(&longer), Err(AuthError::MalformedVerifiers));
    }

    #[test]
    fn changed_parameters_or_missing_scram_mark_outdated() {
        let derived = Verifiers::derive("pencil", &cheap(), &salts()).unwrap();
        assert!(!derived.is_outdated(&cheap(), None));
        let more_rounds = HashParameters { scram_iterations: 5000, ..cheap() };
        let more_memory = HashParameters { argon2_kib: 16, ..cheap() };
        assert!(derived.is_outdated(&more_rounds, None));
        assert!(derived.is_outdated(&more_memory, None));
        // App passwords cannot be derived again, so the main password keeps their salt and iterations.
        assert!(!derived.is_outdated(&more_rounds, derived.scram.as_ref()));
        assert!(Verifiers { scram: None, ..derived }.is_outdated(&cheap(), None));
    }

    #[test]
    fn imported_plaintext_is_hashed_before_storage() {
        let import = |hash: &str| Verifiers::import(hash).unwrap();
        let own = import(
            "{SCRAM-SHA-256}4096,AgICAgICAgICAgICAgICAg==,zCcY1XHVEpfFXPCIcskXXJFmIKKBpKMsJJYUTw2/5ro=,SFMKbXMTfoGkkiBqJWxuOaT57zW8t3F5G2Pz29mrSxM=",
        );
        assert_eq!(own.scram.as_ref().unwrap().salt[..], [2; 16]);
        let plaintext = import("{PLAIN}pencil");
        assert!(plaintext.is_plaintext() && !own.is_plaintext());
        let hashed = plaintext.hashed(&cheap(), &salts(), None).unwrap();
        assert_eq!(hashed, Verifiers::derive("pencil", &cheap(), &salts()).unwrap());
        for hash in ["{PLAIN-TRUNC}3-pen", "{SHA}2njt5THUyy/Yf96M+em2TDVtFIE="] {
            let record = import(hash).hashed(&cheap(), &salts(), None).unwrap().encode();
            assert!(!Verifiers::decode(&record).unwrap().is_plaintext());
            assert_eq!(record.0[0], LATER_VERSION);
        }
        assert_eq!(hashed.encode().0[0], VERSION);
    }

    #[test]
    fn debug_output_is_redacted() {
        let derived = Verifiers::derive("pencil", &cheap(), &salts()).unwrap();
        let printed = format!("{derived:?}");
        assert!(!printed.contains("$argon2id$") && !printed.contains("stored_key"), "{printed}");
    }

    proptest! {
        #[test]
        fn arbitrary_record_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Verifiers::decode(&Credentials(bytes.into()));
        }
    }
}
