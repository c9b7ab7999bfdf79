//! The supported SASL mechanisms.

use std::fmt;
use std::str::FromStr;

use mailstore::ports::ChannelBinding;

/// A SASL mechanism (RFC 4422).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mechanism {
    /// `PLAIN`, RFC 4616.
    Plain,
    /// `LOGIN`, never standardised (draft-murchison-sasl-login-00), used by Outlook.
    Login,
    /// `SCRAM-SHA-256`, RFC 7677.
    ScramSha256,
    /// `SCRAM-SHA-256-PLUS`, RFC 7677, with channel binding.
    ScramSha256Plus,
    /// `OAUTHBEARER`, RFC 7628.
    OAuthBearer,
    /// `XOAUTH2`, Google's predecessor of `OAUTHBEARER`, also adopted by Microsoft.
    XOAuth2,
    /// `EXTERNAL`, RFC 4422 appendix A, using the TLS client certificate.
    External,
}

impl Mechanism {
    /// Every mechanism.
    pub const ALL: [Self; 7] = [
        Self::ScramSha256Plus,
        Self::ScramSha256,
        Self::Plain,
        Self::Login,
        Self::OAuthBearer,
        Self::XOAuth2,
        Self::External,
    ];

    /// Returns the registered name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Login => "LOGIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha256Plus => "SCRAM-SHA-256-PLUS",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::XOAuth2 => "XOAUTH2",
            Self::External => "EXTERNAL",
        }
    }

    /// Returns whether the credential itself identifies the user, so that the client may omit the name.
    pub fn credential_identifies_user(self) -> bool {
        match self {
            Self::OAuthBearer | Self::XOAuth2 | Self::External => true,
            Self::Plain | Self::Login | Self::ScramSha256 | Self::ScramSha256Plus => false,
        }
    }

    /// Returns the challenge for a client that sent no initial response (RFC 4959 §3). It is empty for client-first
    /// mechanisms.
    pub fn opening_challenge(self) -> &'static [u8] {
        match self {
            Self::Login => b"Username:",
            Self::Plain
            | Self::ScramSha256
            | Self::ScramSha256Plus
            | Self::OAuthBearer
            | Self::XOAuth2
            | Self::External => b"",
        }
    }
}

/// Returns whether any channel binding exists on the connection.
pub(crate) fn has_binding(binding: &ChannelBinding) -> bool {
    binding.tls_exporter.is_some() || binding.tls_server_end_point.is_some()
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The name is not a supported mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown SASL mechanism")]
pub struct UnknownMechanism;

impl FromStr for Mechanism {
    type Err = UnknownMechanism;

    /// Mechanism names are upper case (RFC 4422 §3.1), but IMAP arguments are not case-sensitive
    /// (RFC 3501 §9).
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|m| m.as_str().eq_ignore_ascii_case(name)).ok_or(UnknownMechanism)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_in_any_case() {
        for mechanism in Mechanism::ALL {
            assert_eq!(mechanism.as_str().parse(), Ok(mechanism));
            assert_eq!(mechanism.as_str().to_lowercase().parse(), Ok(mechanism));
        }
        assert_eq!("CRAM-MD5".parse::<Mechanism>(), Err(UnknownMechanism));
    }
}
