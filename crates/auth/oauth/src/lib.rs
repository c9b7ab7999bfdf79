//! Validation of OAuth 2.0 access tokens (RFC 6749).
//!
//! [`Issuer`] implements the port `sasl::TokenIssuer`. JWTs (RFC 7519) are verified locally with the issuer's published
//! keys (RFC 7517); other tokens are checked by introspection (RFC 7662). Endpoints come from the settings or the
//! issuer's own discovery document, never from a token, and redirects are not followed.
//!
//! This crate knows nothing of SASL or of whether a user has an account. It requests tokens only for the web console.
//!
//! Start reading at `issuer.rs`, then `claims.rs`, which defines the required claims.
#![deny(missing_docs)]

mod claims;
mod client;
mod console;
mod error;
mod http_client;
mod introspection;
mod issuer;
mod issuers;
mod jwt;
mod key_cache;
mod key_set;
mod options;
#[cfg(test)]
mod testing;

pub use claims::{Identity, NoAddress};
pub use client::{IssuerRequest, Transport};
pub use console::{AuthorizationCode, ConsoleClient, ProviderEndpoints};
pub use error::{ErrorKind, OAuthError};
pub use issuer::Issuer;
pub use issuers::Issuers;
pub use options::{ClientCredentials, IssuerOptions, SignatureAlgorithm, TokenRules};
