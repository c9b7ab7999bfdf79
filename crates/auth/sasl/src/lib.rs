//! Authentication: SASL exchanges, password hashes, session tokens and brute-force protection.
//!
//! This crate does no I/O. An [`Exchange`] is a state machine that consumes the client's messages and returns what it
//! needs next: the user's [`Verifiers`], or the result of a password check. Time, random bytes and secrets are passed
//! in. The caller performs the lookups and runs [`PasswordCheck::run`] on a bounded pool, because it is deliberately
//! slow.
//!
//! The crate knows nothing of sockets, IMAP, storage or where accounts are stored. It does not decide whether one user
//! may act for another; it only reports the request (`authzid`). Access token issuers and client certificate CAs are
//! behind ports ([`ExternalVerifiers`]).
//!
//! SCRAM is implemented here instead of using a library. The exchange must suspend for a lookup in the account's group,
//! give unknown users a salt that is stable across attempts and nodes, decode escaped names, and compare in constant
//! time. The SASL library considered (rsasl 2.3) uses synchronous callbacks, generates a fresh salt for unknown users
//! and sends the client `e=unknown-user`, leaves `=2C` in names, and compares with `==`.
//!
//! Start reading at [`Exchange`], then [`Verifiers`] and [`KeyRing`].
#![deny(missing_docs)]

mod app_password;
mod bearer;
mod cache;
mod claimed_names;
mod codec;
mod console_ticket;
mod decoy;
mod error;
mod exchange;
mod external;
mod identity;
mod limiter;
mod mechanism;
mod name;
mod pass;
mod password;
mod password_check;
mod plain;
mod read_permit;
mod scram;
mod secret;
mod token;
mod urlauth_token;
mod verifiers;
mod weak_password;
mod wrong_passwords;

pub use app_password::AppVerifier;
pub use bearer::TokenHint;
pub use cache::{LoginCache, LoginCacheOptions};
pub use claimed_names::{ClaimedNames, NameRules, claimed_names};
pub use console_ticket::{ConsoleClaims, TicketHolder};
pub use decoy::DecoyCredentials;
pub use error::{AuthError, ErrorKind, TokenError};
pub use exchange::{
    Authenticated, Credential, Exchange, ExchangeOptions, ExternalCredential, Failure, Limits, Step,
};
pub use external::{CertificateNames, ExternalVerifiers, TokenIssuer, TokenUser};
pub use identity::{
    FROM_SOURCE, IdSearch, IdentityQuery, IdentitySource, KnownUser, PasswordLocation, Restrictions,
    StoredAccounts, UserProfile,
};
pub use limiter::{Admission, FailureLimiter, LimiterOptions, Origin, RateLimit};
pub use mechanism::{Mechanism, UnknownMechanism};
pub use name::login_name;
pub use pass::PassClaims;
pub use password::{
    HASH_SCHEMES, HashParameters, LOCKED_HASH, PasswordHash, Salts, check_new_password, has_scheme_prefix,
    is_lock_marker, is_marker_or_hash, is_plaintext_scheme, is_tagged_hash, looks_like_des_hash,
    looks_like_digest,
};
pub use password_check::{PasswordCheck, SourceCheck, Verdict};
pub use plain::plain_message;
pub use read_permit::{READ_PERMIT_LIFETIME, ReadPermitClaims};
pub use scram::ServerNonce;
pub use secret::Secret;
pub use token::{KeyId, KeyRing, PassthroughClaims, SessionClaims, TOKEN_LIFETIME, TokenSigner};
pub use urlauth_token::{urlauth_token, verify_urlauth_token};
pub use verifiers::{ScramVerifier, Verifiers};
pub use weak_password::is_weak;
pub use wrong_passwords::WrongPasswords;
