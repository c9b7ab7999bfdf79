//! Session tokens: short-lived, signed proof of a login that every node can verify locally.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use bytes::{BufMut, Bytes};
use mailstore::address::Address;
use mailstore::backend::BackendServer;
use mailstore::login::AppPasswordNumber;
use mailstore::standing::{HeldLogin, Proof};
use mailstore::time::Timestamp;
use mailstore::{AccountId, SessionId};

use crate::codec::Reader;
use crate::error::{AuthError, TokenError};
use crate::secret::Secret;

/// Validity of a token. It is renewed as long as its session is in the registry.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(600);

/// Maximum clock skew between nodes.
const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// The format version, covered by the signature.
const VERSION: u8 = 2;
/// Replaces the version in tokens of submission servers; the layout is the same.
const SUBMISSION_VERSION: u8 = 3;
/// Replaces the version in tokens of passthrough sessions; the user and backend follow the other fields.
const PASSTHROUGH_VERSION: u8 = 4;
const SIGNATURE_BYTES: usize = 64;
/// Maximum length of a string in a token; the length prefix is one byte.
const TEXT_BYTES_MAX: usize = 255;

/// Identifies a key in the ring. Keys may share an id; a token is then valid if any of them signed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub u32);

/// The claims in a session token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionClaims {
    /// The account that was logged in to.
    pub account: AccountId,
    /// The session.
    pub session: SessionId,
    /// The proxy that may present the token.
    pub audience: String,
    /// The client's protocol, for session listings.
    pub protocol: String,
    /// The client's address, for session listings and limits.
    pub peer: String,
    /// The version of the account's credentials that authenticated the session.
    pub credentials_version: u64,
    /// The master user who logged in to the account, if not its owner.
    pub master: Option<Address>,
    /// The version of the master user's credentials.
    pub master_version: Option<u64>,
    /// The app password that authenticated the session.
    pub app_password: Option<AppPasswordNumber>,
    /// Whether the account belongs to a submission server, which may fetch URLAUTH URLs issued for submission.
    pub submits: bool,
    /// Set for a passthrough session. Such a token grants no access here: the backend authenticated the user, and only
    /// the proxy vouches for that.
    pub passthrough: Option<PassthroughClaims>,
    /// When the token was signed.
    pub issued: Timestamp,
    /// When the token expires.
    pub expires: Timestamp,
}

/// A session that is passed through to a backend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassthroughClaims {
    /// The authenticated user, who may have no account here.
    pub address: Address,
    /// The backend.
    pub server: BackendServer,
}

impl SessionClaims {
    /// Returns the login that the token stands for in its account.
    pub fn held(&self) -> HeldLogin<'static> {
        HeldLogin::Session(self.proof())
    }

    /// Returns the credentials that the login has proved.
    pub fn proof(&self) -> Proof {
        Proof { credentials_version: self.credentials_version, app_password: self.app_password }
    }

    /// Returns claims that are valid from `issued` for [`TOKEN_LIFETIME`]. The audience is truncated to 255 bytes,
    /// which no node name reaches.
    pub fn new(account: AccountId, session: SessionId, audience: &str, issued: Timestamp) -> Self {
        Self {
            account,
            session,
            audience: truncate_text(audience),
            protocol: String::new(),
            peer: String::new(),
            credentials_version: 0,
            master: None,
            master_version: None,
            app_password: None,
            submits: false,
            passthrough: None,
            issued,
            expires: after(issued, TOKEN_LIFETIME),
        }
    }

    /// Adds the client's protocol and address, so that whichever node serves the session next knows them. Both are
    /// truncated like the audience.
    #[must_use]
    pub fn with_client(self, protocol: &str, peer: &str) -> Self {
        Self { protocol: truncate_text(protocol), peer: truncate_text(peer), ..self }
    }

    fn encode(&self, key: KeyId) -> Vec<u8> {
        let texts = [&self.audience, &self.protocol, &self.peer];
        let length: usize = texts.iter().map(|text| 1 + text.len()).sum();
        let mut token = Vec::with_capacity(69 + length + SIGNATURE_BYTES);
        token.put_u8(self.version());
        token.put_u32(key.0);
        token.put_slice(&self.account.0);
        token.put_slice(&self.session.0);
        token.put_u64(self.issued.0);
        token.put_u64(self.expires.0);
        for text in texts {
            put_text(&mut token, text);
        }
        token.put_u64(self.credentials_version);
        // The remaining fields are optional. The master's address comes first, and is empty if only a later one is present.
        if self.master.is_some() || self.passthrough.is_some() || self.app_password.is_some() {
            put_address(&mut token, self.master.as_ref());
        }
        if let Some(passthrough) = &self.passthrough {
            put_address(&mut token, Some(&passthrough.address));
            put_text(&mut token, passthrough.server.as_str());
        }
        if let Some(version) = self.master.as_ref().and(self.master_version) {
            token.put_u64(version);
        }
        if let Some(number) = self.app_password {
            token.put_u32(number.0);
        }
        token
    }

    fn version(&self) -> u8 {
        if self.passthrough.is_some() {
            PASSTHROUGH_VERSION
        } else if self.submits {
            SUBMISSION_VERSION
        } else {
            VERSION
        }
    }
}

/// Truncates a string to the length that fits in a token.
pub(crate) fn truncate_text(text: &str) -> String {
    let end = text.floor_char_boundary(TEXT_BYTES_MAX);
    text.get(..end).unwrap_or_default().to_owned()
}

/// Appends a length-prefixed string of at most 255 bytes.
pub(crate) fn put_text(body: &mut Vec<u8>, text: &str) {
    let text = text.as_bytes();
    let text = text.get(..TEXT_BYTES_MAX).unwrap_or(text);
    body.put_u8(u8::try_from(text.len()).expect("invariant: truncated to 255 above"));
    body.put_slice(text);
}

pub(crate) fn text(reader: &mut Reader<'_>) -> Option<String> {
    let length = reader.u8()?;
    let text = std::str::from_utf8(reader.bytes(length.into())?).ok()?;
    Some(text.to_owned())
}

/// Appends an optional address, which may be longer than other strings.
pub(crate) fn put_address(body: &mut Vec<u8>, address: Option<&Address>) {
    let text = address.map_or("", Address::as_str);
    body.put_u16(u16::try_from(text.len()).expect("invariant: addresses have at most 320 bytes"));
    body.put_slice(text.as_bytes());
}

/// Returns `None` for a malformed address and `Some(None)` for an absent one.
pub(crate) fn optional_address(reader: &mut Reader<'_>) -> Option<Option<Address>> {
    let length = reader.u16()?;
    match std::str::from_utf8(reader.bytes(length.into())?).ok()? {
        "" => Some(None),
        text => Address::parse(text).map(Some),
    }
}

pub(crate) fn after(time: Timestamp, duration: Duration) -> Timestamp {
    Timestamp(time.0.saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
}

/// Signs tokens with one private key.
pub struct TokenSigner {
    id: KeyId,
    pair: Ed25519KeyPair,
}

impl fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenSigner").field("id", &self.id).finish_non_exhaustive()
    }
}

impl TokenSigner {
    /// Creates a signer from a private key: the 32 random bytes of RFC 8032 §5.1.5.
    pub fn from_seed(id: KeyId, seed: &Secret<[u8; 32]>) -> Result<Self, AuthError> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed.expose()).map_err(|_| AuthError::MalformedKey)?;
        Ok(Self { id, pair })
    }

    /// Returns the key id.
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the public key, which is published in the topology.
    pub fn public_key(&self) -> [u8; 32] {
        self.pair.public_key().as_ref().try_into().expect("invariant: Ed25519 public keys have 32 bytes")
    }

    /// Returns a signed token.
    pub fn mint(&self, claims: &SessionClaims) -> Bytes {
        self.sign(claims.encode(self.id))
    }

    /// Appends the signature to the body.
    pub(crate) fn sign(&self, mut body: Vec<u8>) -> Bytes {
        let signature = self.pair.sign(&body);
        body.extend_from_slice(signature.as_ref());
        body.into()
    }
}

/// The trusted public keys. There are several during key rotation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyRing {
    keys: BTreeSet<(KeyId, [u8; 32])>,
}

impl KeyRing {
    /// Adds a key.
    pub fn insert(&mut self, id: KeyId, public_key: [u8; 32]) {
        self.keys.insert((id, public_key));
    }

    /// Removes the keys with this id; tokens signed with them are refused from now on.
    pub fn remove(&mut self, id: KeyId) {
        self.keys.retain(|(known, _)| *known != id);
    }

    /// Verifies a token's signature, validity period and audience, and returns its claims. `audience` is the verified
    /// name of the presenting process, so that a token is useless elsewhere.
    pub fn verify(&self, token: &[u8], audience: &str, now: Timestamp) -> Result<SessionClaims, TokenError> {
        let known = [SUBMISSION_VERSION, PASSTHROUGH_VERSION];
        let version = token.first().copied().filter(|version| known.contains(version));
        let version = version.unwrap_or(VERSION);
        let reader = self.signed_body(token, version)?;
        let claims = decode_claims(reader, version).ok_or(TokenError::Malformed)?;
        check_claims(&claims, audience, now)?;
        Ok(claims)
    }

    /// Verifies the kind and signature of a token, and returns a reader positioned after the kind and key id.
    pub(crate) fn signed_body<'t>(&self, token: &'t [u8], kind: u8) -> Result<Reader<'t>, TokenError> {
        let body_length = token.len().checked_sub(SIGNATURE_BYTES).ok_or(TokenError::Malformed)?;
        let (body, signature) = token.split_at_checked(body_length).ok_or(TokenError::Malformed)?;
        let mut reader = Reader::new(body);
        if reader.u8() != Some(kind) {
            return Err(TokenError::Malformed);
        }
        let id = KeyId(reader.u32().ok_or(TokenError::Malformed)?);
        let mut keys = self.keys.iter().filter(|(known, _)| *known == id).peekable();
        if keys.peek().is_none() {
            return Err(TokenError::UnknownKey);
        }
        let is_by = |key: &[u8; 32]| {
            let key = UnparsedPublicKey::new(&ED25519, key);
            key.verify(body, signature).is_ok()
        };
        if keys.any(|(_, key)| is_by(key)) { Ok(reader) } else { Err(TokenError::Signature) }
    }
}

fn check_claims(claims: &SessionClaims, audience: &str, now: Timestamp) -> Result<(), TokenError> {
    if claims.audience != audience {
        Err(TokenError::Audience)
    } else if now >= claims.expires {
        Err(TokenError::Expired)
    } else if claims.issued > after(now, CLOCK_SKEW) {
        Err(TokenError::NotYetValid)
    } else {
        Ok(())
    }
}

fn decode_claims(mut reader: Reader<'_>, version: u8) -> Option<SessionClaims> {
    let account = AccountId(reader.array()?);
    let session = SessionId(reader.array()?);
    let issued = Timestamp(reader.u64()?);
    let expires = Timestamp(reader.u64()?);
    let audience = text(&mut reader)?;
    let protocol = text(&mut reader)?;
    let peer = text(&mut reader)?;
    let credentials_version = reader.u64()?;
    let master = if reader.is_empty() { None } else { optional_address(&mut reader)? };
    let passthrough = match version {
        PASSTHROUGH_VERSION => Some(PassthroughClaims {
            address: optional_address(&mut reader)??,
            server: BackendServer::parse(&text(&mut reader)?)?,
        }),
        _ => None,
    };
    // The number of an app password alone is too short to be read as this.
    let master_version = reader.u64();
    let app_password = if reader.is_empty() { None } else { Some(AppPasswordNumber(reader.u32()?)) };
    reader.is_empty().then_some(SessionClaims {
        account,
        session,
        audience,
        protocol,
        peer,
        credentials_version,
        master,
        master_version,
        app_password,
        submits: version == SUBMISSION_VERSION,
        passthrough,
        issued,
        expires,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    fn signer(id: u32) -> TokenSigner {
        TokenSigner::from_seed(KeyId(id), &Secret::new([u8::try_from(id).unwrap(); 32])).unwrap()
    }

    fn ring(signers: &[&TokenSigner]) -> KeyRing {
        let mut ring = KeyRing::default();
        signers.iter().for_each(|signer| ring.insert(signer.id(), signer.public_key()));
        ring
    }

    fn claims() -> SessionClaims {
        SessionClaims::new(AccountId([1; 16]), SessionId([2; 16]), "proxy-1", NOW)
            .with_client("imap", "2001:db8::7")
    }

    #[test]
    fn claims_round_trip() {
        let signer = signer(1);
        let long = Address::parse(&format!("{}@example.org", "x".repeat(300))).unwrap();
        let passthrough = PassthroughClaims {
            address: long.clone(),
            server: BackendServer::parse("imap.old.example.org").unwrap(),
        };
        for (master, submits, passthrough) in [
            (None, false, None),
            (Some(long.clone()), false, None),
            (None, true, None),
            (Some(long.clone()), true, None),
            (None, false, Some(passthrough.clone())),
            (Some(long), false, Some(passthrough)),
        ] {
            let claims = SessionClaims { credentials_version: 7, master, submits, passthrough, ..claims() };
            for app_password in [None, Some(AppPasswordNumber(3))] {
                for master_version in [None, claims.master.as_ref().map(|_| 9)] {
                    let claims = SessionClaims { master_version, app_password, ..claims.clone() };
                    let token = signer.mint(&claims);
                    assert_eq!(ring(&[&signer]).verify(&token, "proxy-1", NOW), Ok(claims));
                }
            }
        }
    }

    #[test]
    fn token_is_valid_for_ten_minutes_and_one_audience() {
        let signer = signer(1);
        let (ring, token) = (ring(&[&signer]), signer.mint(&claims()));
        let at = |seconds: i64| Timestamp(NOW.0.saturating_add_signed(seconds * 1000));
        let check = |audience, seconds, expected| {
            let outcome = ring.verify(&token, audience, at(seconds)).map(|_| ());
            assert_eq!(outcome, expected, "{audience} {seconds}");
        };
        check("proxy-1", 599, Ok(()));
        check("proxy-1", 600, Err(TokenError::Expired));
        check("proxy-1", -60, Ok(()));
        check("proxy-1", -61, Err(TokenError::NotYetValid));
        check("proxy-2", 0, Err(TokenError::Audience));
        check("", 0, Err(TokenError::Audience));
    }

    #[test]
    fn key_rotation_keeps_sessions_valid() {
        let (old, new) = (signer(1), signer(2));
        let token = old.mint(&claims());
        let mut both = ring(&[&old, &new]);
        assert!(both.verify(&token, "proxy-1", NOW).is_ok());
        both.remove(old.id());
        assert_eq!(both.verify(&token, "proxy-1", NOW), Err(TokenError::UnknownKey));
    }

    #[test]
    fn keys_sharing_an_id_are_all_trusted() {
        let seed = |byte| Secret::new([byte; 32]);
        let [old, new, other] = [1, 2, 3].map(|byte| TokenSigner::from_seed(KeyId(1), &seed(byte)).unwrap());
        let both = ring(&[&old, &new]);
        for (signer, expected) in [(old, true), (new, true), (other, false)] {
            let token = signer.mint(&claims());
            assert_eq!(both.verify(&token, "proxy-1", NOW).is_ok(), expected);
        }
    }

    #[test]
    fn wrong_key_with_same_id_is_rejected() {
        let token = signer(1).mint(&claims());
        let mut ring = KeyRing::default();
        ring.insert(KeyId(1), signer(2).public_key());
        assert_eq!(ring.verify(&token, "proxy-1", NOW), Err(TokenError::Signature));
    }

    #[test]
    fn bit_flips_and_truncation_are_detected() {
        let signer = signer(1);
        let (ring, token) = (ring(&[&signer]), signer.mint(&claims()));
        for position in 0..token.len() {
            for bit in 0..8 {
                let mut tampered = token.to_vec();
                tampered[position] ^= 1 << bit;
                assert!(ring.verify(&tampered, "proxy-1", NOW).is_err(), "byte {position} bit {bit}");
            }
            assert!(ring.verify(&token[..position], "proxy-1", NOW).is_err(), "truncated at {position}");
        }
        assert!(ring.verify(&[&token[..], b"x"].concat(), "proxy-1", NOW).is_err());
    }

    #[test]
    fn long_audience_is_truncated_at_char_boundary() {
        let claims = SessionClaims::new(AccountId([1; 16]), SessionId([2; 16]), &"ä".repeat(200), NOW);
        let signer = signer(1);
        let verified = ring(&[&signer]).verify(&signer.mint(&claims), &"ä".repeat(127), NOW);
        assert_eq!(verified, Ok(claims));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_neither_panic_nor_verify(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(ring(&[&signer(1)]).verify(&bytes, "proxy-1", NOW).is_err());
        }
    }
}
