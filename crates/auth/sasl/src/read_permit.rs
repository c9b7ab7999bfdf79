//! Read permits: a leader's short-lived, signed authorization to read certain messages.
//!
//! With a permit, any replica can serve the messages without contacting the leader.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use mailstore::AccountId;
use mailstore::time::Timestamp;

use crate::codec::Reader;
use crate::error::TokenError;
use crate::token::{KeyRing, TokenSigner, after, put_text, text, truncate_text};

/// Validity of a permit.
pub const READ_PERMIT_LIFETIME: Duration = Duration::from_secs(60);

/// First byte of a permit. Session tokens start with a different byte, so neither is accepted as the other.
const KIND: u8 = 0xc1;

/// The claims in a permit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadPermitClaims {
    /// The account that owns the messages.
    pub account: AccountId,
    /// The process that may present the permit.
    pub audience: String,
    /// A digest over the messages and their content, computed by both signer and verifier.
    pub digest: [u8; 32],
    /// When the permit expires.
    pub expires: Timestamp,
}

impl ReadPermitClaims {
    /// Returns claims that are valid from `issued` for [`READ_PERMIT_LIFETIME`].
    pub fn new(account: AccountId, audience: &str, digest: [u8; 32], issued: Timestamp) -> Self {
        Self {
            account,
            audience: truncate_text(audience),
            digest,
            expires: after(issued, READ_PERMIT_LIFETIME),
        }
    }
}

impl TokenSigner {
    /// Returns a signed permit.
    pub fn mint_read_permit(&self, claims: &ReadPermitClaims) -> Bytes {
        let mut body = Vec::with_capacity(62 + claims.audience.len() + 64);
        body.put_u8(KIND);
        body.put_u32(self.id().0);
        body.put_slice(&claims.account.0);
        body.put_slice(&claims.digest);
        body.put_u64(claims.expires.0);
        put_text(&mut body, &claims.audience);
        self.sign(body)
    }
}

impl KeyRing {
    /// Verifies a permit's signature, expiry and audience, and returns its claims. `audience` is the verified name of
    /// the presenting process.
    pub fn verify_read_permit(
        &self,
        permit: &[u8],
        audience: &str,
        now: Timestamp,
    ) -> Result<ReadPermitClaims, TokenError> {
        let mut reader = self.signed_body(permit, KIND)?;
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

fn decode(reader: &mut Reader<'_>) -> Option<ReadPermitClaims> {
    let claims = ReadPermitClaims {
        account: AccountId(reader.array()?),
        digest: reader.array()?,
        expires: Timestamp(reader.u64()?),
        audience: text(reader)?,
    };
    reader.is_empty().then_some(claims)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;
    use crate::token::{KeyId, SessionClaims};

    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    fn parts() -> (TokenSigner, KeyRing, ReadPermitClaims) {
        let signer = TokenSigner::from_seed(KeyId(1), &Secret::new([1; 32])).unwrap();
        let mut ring = KeyRing::default();
        ring.insert(signer.id(), signer.public_key());
        (signer, ring, ReadPermitClaims::new(AccountId([1; 16]), "proxy-1", [7; 32], NOW))
    }

    #[test]
    fn permit_is_valid_for_one_minute_and_one_audience() {
        let (signer, ring, claims) = parts();
        let permit = signer.mint_read_permit(&claims);
        let at = |seconds: u64| Timestamp(NOW.0 + seconds * 1000);
        assert_eq!(ring.verify_read_permit(&permit, "proxy-1", at(59)), Ok(claims));
        assert_eq!(ring.verify_read_permit(&permit, "proxy-1", at(60)), Err(TokenError::Expired));
        assert_eq!(ring.verify_read_permit(&permit, "proxy-2", NOW), Err(TokenError::Audience));
    }

    #[test]
    fn bit_flips_and_truncation_are_detected() {
        let (signer, ring, claims) = parts();
        let permit = signer.mint_read_permit(&claims);
        for position in 0..permit.len() {
            for bit in 0..8 {
                let mut tampered = permit.to_vec();
                tampered[position] ^= 1 << bit;
                assert!(ring.verify_read_permit(&tampered, "proxy-1", NOW).is_err());
            }
            assert!(ring.verify_read_permit(&permit[..position], "proxy-1", NOW).is_err());
        }
    }

    #[test]
    fn tokens_and_permits_are_not_interchangeable() {
        let (signer, ring, claims) = parts();
        let session = SessionClaims::new(claims.account, mailstore::SessionId([2; 16]), "proxy-1", NOW);
        let token = signer.mint(&session);
        assert_eq!(ring.verify_read_permit(&token, "proxy-1", NOW), Err(TokenError::Malformed));
        let permit = signer.mint_read_permit(&claims);
        assert_eq!(ring.verify(&permit, "proxy-1", NOW), Err(TokenError::Malformed));
    }
}
