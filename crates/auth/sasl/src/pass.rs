//! Login passes: a storage node's short-lived, signed statement that a user has authenticated.
//!
//! A pass lets the login continue on the leader of the target account. Proxies relay passes but cannot mint them, so a
//! proxy's claims about a login are never trusted.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use mailstore::address::Address;
use mailstore::time::Timestamp;

use crate::codec::Reader;
use crate::error::TokenError;
use crate::token::{
    KeyRing, TokenSigner, after, optional_address, put_address, put_text, text, truncate_text,
};

/// Validity of a pass: as long as a login may take to find the next node.
const PASS_LIFETIME: Duration = Duration::from_secs(60);

/// First byte of a pass; see `permit.rs`.
const KIND: u8 = 0xc2;
/// Bits of a pass's flags.
const IS_ENTITLED: u8 = 1;
const HAS_VERSION: u8 = 2;
const HAS_LOGIN_NAME: u8 = 4;

/// The claims in a pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassClaims {
    /// The authenticated user.
    pub user: Address,
    /// The account to act for, if not the user's own.
    pub acts_for: Option<Address>,
    /// Whether the user's own account has been checked and permits acting for `acts_for`. Without `acts_for`, the own
    /// account always remains to be checked.
    pub is_entitled: bool,
    /// The process that may present the pass.
    pub audience: String,
    /// When the pass expires.
    pub expires: Timestamp,
    /// When the user logged in at the issuer of their token.
    pub authenticated: Option<Timestamp>,
    /// The version of an entitled user's credentials.
    pub credentials_version: Option<u64>,
    /// The name with which the user gave their identity source's password.
    pub login_name: Option<Address>,
}

impl PassClaims {
    /// Returns claims that are valid from `issued` for the lifetime of a pass.
    pub fn new(user: Address, acts_for: Option<Address>, audience: &str, issued: Timestamp) -> Self {
        Self {
            user,
            acts_for,
            is_entitled: false,
            audience: truncate_text(audience),
            expires: after(issued, PASS_LIFETIME),
            authenticated: None,
            credentials_version: None,
            login_name: None,
        }
    }

    /// Returns the account that the login must check next.
    pub fn next_account(&self) -> &Address {
        match &self.acts_for {
            Some(other) if self.is_entitled => other,
            Some(_) | None => &self.user,
        }
    }
}

impl TokenSigner {
    /// Returns a signed pass.
    pub fn mint_pass(&self, claims: &PassClaims) -> Bytes {
        let mut body = vec![KIND];
        body.put_u32(self.id().0);
        body.put_u64(claims.expires.0);
        let has_version = claims.credentials_version.map_or(0, |_| HAS_VERSION);
        let has_login_name = claims.login_name.as_ref().map_or(0, |_| HAS_LOGIN_NAME);
        body.put_u8(if claims.is_entitled { IS_ENTITLED } else { 0 } | has_version | has_login_name);
        put_text(&mut body, &claims.audience);
        put_address(&mut body, Some(&claims.user));
        put_address(&mut body, claims.acts_for.as_ref());
        if let Some(version) = claims.credentials_version {
            body.put_u64(version);
        }
        if let Some(name) = &claims.login_name {
            put_address(&mut body, Some(name));
        }
        if let Some(time) = claims.authenticated {
            body.put_u64(time.0);
        }
        self.sign(body)
    }
}

impl KeyRing {
    /// Verifies a pass's signature, expiry and audience, and returns its claims. `audience` is the verified name of the
    /// presenting process.
    pub fn verify_pass(&self, pass: &[u8], audience: &str, now: Timestamp) -> Result<PassClaims, TokenError> {
        let mut reader = self.signed_body(pass, KIND)?;
        let claims = decode(&mut reader).ok_or(TokenError::Malformed)?;
        if claims.audience != audience {
            Err(TokenError::Audience)
        } else if now >= claims.expires {
            Err(TokenError::Expired)
        } else {
            Ok(claims)
        }
    }
}

fn decode(reader: &mut Reader<'_>) -> Option<PassClaims> {
    let expires = Timestamp(reader.u64()?);
    let flags = reader.u8()?;
    let claims = PassClaims {
        expires,
        is_entitled: flags & IS_ENTITLED != 0,
        audience: text(reader)?,
        user: optional_address(reader)??,
        acts_for: optional_address(reader)?,
        credentials_version: match flags & HAS_VERSION {
            0 => None,
            _ => Some(reader.u64()?),
        },
        login_name: match flags & HAS_LOGIN_NAME {
            0 => None,
            _ => optional_address(reader)?,
        },
        authenticated: reader.u64().map(Timestamp),
    };
    reader.is_empty().then_some(claims)
}

#[cfg(test)]
mod tests {
    use mailstore::AccountId;

    use super::*;
    use crate::read_permit::ReadPermitClaims;
    use crate::secret::Secret;
    use crate::token::KeyId;

    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    fn parts() -> (TokenSigner, KeyRing, PassClaims) {
        let signer = TokenSigner::from_seed(KeyId(1), &Secret::new([1; 32])).unwrap();
        let mut ring = KeyRing::default();
        ring.insert(signer.id(), signer.public_key());
        let address = |text: String| Address::parse(&text).unwrap();
        let long = address(format!("{}@example.org", "x".repeat(300)));
        let claims = PassClaims::new(long, Some(address("u@example.org".to_owned())), "proxy-1", NOW);
        (signer, ring, claims)
    }

    #[test]
    fn pass_is_valid_for_one_minute_and_one_audience() {
        let (signer, ring, claims) = parts();
        let pass = signer.mint_pass(&claims);
        let at = |seconds: u64| Timestamp(NOW.0 + seconds * 1000);
        assert_eq!(ring.verify_pass(&pass, "proxy-1", at(59)), Ok(claims));
        assert_eq!(ring.verify_pass(&pass, "proxy-1", at(60)), Err(TokenError::Expired));
        assert_eq!(ring.verify_pass(&pass, "proxy-2", NOW), Err(TokenError::Audience));
    }

    #[test]
    fn optional_claims_survive_in_every_combination() {
        let (signer, ring, claims) = parts();
        for (is_entitled, credentials_version) in [(false, None), (true, None), (true, Some(7))] {
            let name = Address::parse("web12p1");
            for (authenticated, login_name) in
                [(None, None), (Some(NOW), None), (None, name.clone()), (Some(NOW), name)]
            {
                let claims = PassClaims {
                    login_name,
                    is_entitled,
                    authenticated,
                    credentials_version,
                    ..claims.clone()
                };
                let pass = signer.mint_pass(&claims);
                assert_eq!(ring.verify_pass(&pass, "proxy-1", NOW), Ok(claims));
            }
        }
    }

    #[test]
    fn tampered_passes_and_permits_are_rejected() {
        let (signer, ring, claims) = parts();
        let pass = signer.mint_pass(&claims);
        for position in 0..pass.len() {
            let mut tampered = pass.to_vec();
            tampered[position] ^= 1;
            assert!(ring.verify_pass(&tampered, "proxy-1", NOW).is_err());
            assert!(ring.verify_pass(&pass[..position], "proxy-1", NOW).is_err());
        }
        let permit =
            signer.mint_read_permit(&ReadPermitClaims::new(AccountId([1; 16]), "proxy-1", [7; 32], NOW));
        assert_eq!(ring.verify_pass(&permit, "proxy-1", NOW), Err(TokenError::Malformed));
    }

    #[test]
    fn own_account_is_checked_before_target_account() {
        let (_, _, claims) = parts();
        assert_eq!(claims.next_account(), &claims.user);
        let entitled = PassClaims { is_entitled: true, ..claims };
        assert_eq!(Some(entitled.next_account()), entitled.acts_for.as_ref());
    }
}
