//! External credentials: client certificates, and the reasons for rejecting an access token.

use bytes::Bytes;

/// The certificate that a client presented in its TLS handshake, with proof of possession of the key. The verifier
/// therefore need not trust the process that relays the login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientCertificate {
    /// The DER-encoded leaf certificate, followed by its intermediates.
    pub chain: Vec<Bytes>,
    /// The data that the client signed: the TLS 1.3 CertificateVerify content (RFC 8446 §4.4.3).
    pub signed: Bytes,
    /// The signature scheme's code point (RFC 8446 §4.2.3).
    pub scheme: u16,
    /// The signature.
    pub signature: Bytes,
}

/// Why an access token was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AccessTokenFault {
    /// The token is missing or malformed.
    Malformed,
    /// The settings do not allow its signature algorithm.
    Algorithm,
    /// The issuer has no such key.
    Key,
    /// The signature is invalid.
    Signature,
    /// The token is from another issuer.
    Issuer,
    /// The token's audience is another service.
    Audience,
    /// The token has expired.
    Expired,
    /// The token is not valid yet.
    NotYetValid,
    /// The token lacks the required scope.
    Scope,
    /// The issuer reports it as inactive.
    Inactive,
    /// The token names no user, or a different user than the client claims.
    User,
    /// A newer storage node gave a reason that this version does not know.
    Unspecified,
}

impl AccessTokenFault {
    /// Every fault.
    pub const ALL: [Self; 12] = [
        Self::Malformed,
        Self::Algorithm,
        Self::Key,
        Self::Signature,
        Self::Issuer,
        Self::Audience,
        Self::Expired,
        Self::NotYetValid,
        Self::Scope,
        Self::Inactive,
        Self::User,
        Self::Unspecified,
    ];
}
