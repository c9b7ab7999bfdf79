//! Console tickets: a storage node's signed statement that somebody has logged in to the web console.
//!
//! A browser keeps the ticket instead of the password or API token. It names what the login rested on, which every request checks again,
//! so a new password or a revocation ends it.

use bytes::{BufMut, Bytes};
use mailstore::AccountId;
use mailstore::address::Address;
use mailstore::time::Timestamp;

use crate::codec::Reader;
use crate::error::TokenError;
use crate::token::{KeyRing, TokenSigner, optional_address, put_address};

/// First byte of a console ticket; see `ticket.rs`.
const KIND: u8 = 0xc3;
const USER: u8 = 1;
const STAFF: u8 = 2;
const DOWNLOAD: u8 = 7;
/// The tags of optional fields.
const AUTHENTICATED: u8 = 3;
const HASH_DIGEST: u8 = 4;
const ACTIVE: u8 = 5;
const LOGIN_NAME: u8 = 6;

/// The claims in a console ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsoleClaims {
    /// Who has logged in.
    pub holder: TicketHolder,
    /// When the ticket expires.
    pub expires: Timestamp,
    /// When the holder proved who they are. Without this time, the login never counts as recent.
    pub authenticated: Option<Timestamp>,
    /// A keyed digest of the password's hash in the identity source then.
    pub hash_digest: Option<[u8; 32]>,
    /// The name that a user has given with their password, unless it was their address.
    pub login_name: Option<Address>,
    /// The last action of the holder, if they have been at work without a break since they proved who they are.
    pub active: Option<Timestamp>,
}

/// The holder of a console ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TicketHolder {
    /// The owner of an account.
    User {
        /// The account.
        account: AccountId,
        /// The version of its credentials at the login.
        credentials_version: u64,
    },
    /// The owner of an account, who may start a download of its mail and nothing else.
    Download {
        /// The account.
        account: AccountId,
        /// The version of its credentials at the login.
        credentials_version: u64,
    },
    /// The holder of an API token.
    Staff {
        /// The hash under which the token is stored.
        token: [u8; 32],
        /// When the token was created. A person at an identity provider has the same hash with each new token.
        created: Timestamp,
    },
}

impl TokenSigner {
    /// Returns a signed console ticket.
    pub fn mint_console_ticket(&self, claims: &ConsoleClaims) -> Bytes {
        let mut body = vec![KIND];
        body.put_u32(self.id().0);
        body.put_u64(claims.expires.0);
        match claims.holder {
            TicketHolder::User { account, credentials_version } => {
                body.put_u8(USER);
                body.put_slice(&account.0);
                body.put_u64(credentials_version);
            }
            TicketHolder::Download { account, credentials_version } => {
                body.put_u8(DOWNLOAD);
                body.put_slice(&account.0);
                body.put_u64(credentials_version);
            }
            TicketHolder::Staff { token, created } => {
                body.put_u8(STAFF);
                body.put_slice(&token);
                body.put_u64(created.0);
            }
        }
        if let Some(authenticated) = claims.authenticated {
            body.put_u8(AUTHENTICATED);
            body.put_u64(authenticated.0);
        }
        if let Some(digest) = claims.hash_digest {
            body.put_u8(HASH_DIGEST);
            body.put_slice(&digest);
        }
        if let Some(active) = claims.active {
            body.put_u8(ACTIVE);
            body.put_u64(active.0);
        }
        if let Some(name) = &claims.login_name {
            body.put_u8(LOGIN_NAME);
            put_address(&mut body, Some(name));
        }
        self.sign(body)
    }
}

impl KeyRing {
    /// Verifies a console ticket's signature and expiry, and returns its claims.
    pub fn verify_console_ticket(&self, ticket: &[u8], now: Timestamp) -> Result<ConsoleClaims, TokenError> {
        let claims = decode(&mut self.signed_body(ticket, KIND)?).ok_or(TokenError::Malformed)?;
        if now >= claims.expires {
            return Err(TokenError::Expired);
        }
        Ok(claims)
    }
}

fn decode(reader: &mut Reader<'_>) -> Option<ConsoleClaims> {
    let expires = Timestamp(reader.u64()?);
    let holder = match reader.u8()? {
        USER => {
            TicketHolder::User { account: AccountId(reader.array()?), credentials_version: reader.u64()? }
        }
        DOWNLOAD => {
            TicketHolder::Download { account: AccountId(reader.array()?), credentials_version: reader.u64()? }
        }
        STAFF => TicketHolder::Staff { token: reader.array()?, created: Timestamp(reader.u64()?) },
        _ => return None,
    };
    let mut claims = ConsoleClaims {
        holder,
        expires,
        authenticated: None,
        hash_digest: None,
        login_name: None,
        active: None,
    };
    while !reader.is_empty() {
        match reader.u8()? {
            AUTHENTICATED => claims.authenticated = Some(Timestamp(reader.u64()?)),
            HASH_DIGEST => claims.hash_digest = Some(reader.array()?),
            ACTIVE => claims.active = Some(Timestamp(reader.u64()?)),
            LOGIN_NAME => claims.login_name = optional_address(reader)?,
            _ => return None,
        }
    }
    Some(claims)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;
    use crate::token::KeyId;

    #[test]
    fn ticket_is_valid_only_unchanged_in_time_and_for_the_console() {
        let signer = TokenSigner::from_seed(KeyId(1), &Secret::new([1; 32])).unwrap();
        let mut ring = KeyRing::default();
        ring.insert(signer.id(), signer.public_key());
        let user = TicketHolder::User { account: AccountId([2; 16]), credentials_version: 3 };
        let staff = TicketHolder::Staff { token: [4; 32], created: Timestamp(5) };
        let download = TicketHolder::Download { account: AccountId([2; 16]), credentials_version: 3 };
        let dated = Some(Timestamp(6));
        for (holder, authenticated, hash_digest) in
            [(user, None, None), (user, dated, Some([7; 32])), (staff, dated, None), (download, None, None)]
        {
            let claims = ConsoleClaims {
                holder,
                expires: Timestamp(100),
                authenticated,
                hash_digest,
                login_name: hash_digest.and(Address::parse("web12p1")),
                active: authenticated.filter(|_| holder == staff),
            };
            let ticket = signer.mint_console_ticket(&claims);
            let verify = |ticket: &[u8], now| ring.verify_console_ticket(ticket, Timestamp(now));
            assert_eq!(verify(&ticket, 99), Ok(claims));
            assert_eq!(verify(&ticket, 100), Err(TokenError::Expired));
            assert_eq!(ring.verify(&ticket, "", Timestamp(0)), Err(TokenError::Malformed));
            for position in 0..ticket.len() {
                let mut tampered = ticket.to_vec();
                tampered[position] ^= 1;
                assert!(verify(&tampered, 0).is_err() && verify(&ticket[..position], 0).is_err());
            }
        }
    }
}
