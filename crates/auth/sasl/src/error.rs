//! Authentication errors and their classification.

use crate::password::HASH_SCHEMES;

/// The class of an error, which determines who is notified and whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The client sent invalid input.
    Client,
    /// A transient condition.
    Transient,
    /// Stored secrets, settings or code are at fault.
    Internal,
}

/// An authentication error. No variant contains any part of a password.
#[derive(Debug, thiserror::Error)]
pub enum AuthError {
    /// A user name is empty, too long, or has forbidden characters.
    #[error("invalid user name")]
    InvalidName,
    /// A new password has this code point, which nobody could type at a login.
    #[error("the password contains the invisible character U+{0:04X}")]
    InvisibleCharacter(u32),
    /// A new password is empty or too long.
    #[error("the password is empty or too long")]
    ForbiddenPassword,
    /// A password hash has an unsupported or unspecified scheme.
    #[error("expected a password hash such as {{SSHA512}}...; supported schemes: {}", HASH_SCHEMES)]
    UnsupportedHash,
    /// A password hash does not follow its scheme's format.
    #[error("malformed password hash")]
    MalformedHash,
    /// A password hash exceeds the cost limits.
    #[error(
        "the cost of the password hash is out of range; the limits are 256 MiB of memory, 1 GiB of memory times \
         passes, 64 passes, 16 lanes, bcrypt cost 14 and 1,000,000 rounds"
    )]
    ExcessiveHashCost,
    /// The hash function rejected its parameters or failed to allocate memory.
    #[error("password hashing failed: {0}")]
    Hashing(argon2::Error),
    /// Stored verifiers are corrupt.
    #[error("malformed credentials record")]
    MalformedVerifiers,
    /// Stored verifiers were written by a newer version.
    #[error("credentials record of unknown version {0}")]
    UnknownVerifiersVersion(u8),
    /// The bytes are not an Ed25519 key.
    #[error("malformed token key")]
    MalformedKey,
    /// A session token failed verification.
    #[error("session token refused")]
    Token(#[from] TokenError),
    /// An identity source is temporarily unavailable.
    #[error("identity source unavailable: {detail}")]
    SourceUnavailable {
        /// The source's error, for the log.
        detail: String,
    },
}

/// Why a session token failed verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token cannot be parsed.
    #[error("malformed token")]
    Malformed,
    /// Signed with a key that is not, or no longer, in the ring.
    #[error("unknown signing key")]
    UnknownKey,
    /// The signature is invalid.
    #[error("bad signature")]
    Signature,
    /// The token has expired.
    #[error("token expired")]
    Expired,
    /// Issued further in the future than the allowed clock skew.
    #[error("token not valid yet")]
    NotYetValid,
    /// Issued for another process.
    #[error("token for another audience")]
    Audience,
}

impl AuthError {
    /// Returns the class of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::InvalidName
            | Self::ForbiddenPassword
            | Self::InvisibleCharacter(_)
            | Self::UnsupportedHash
            | Self::MalformedHash
            | Self::ExcessiveHashCost
            | Self::Token(_) => ErrorKind::Client,
            Self::SourceUnavailable { .. } => ErrorKind::Transient,
            Self::Hashing(_)
            | Self::MalformedVerifiers
            | Self::UnknownVerifiersVersion(_)
            | Self::MalformedKey => ErrorKind::Internal,
        }
    }

    /// Returns whether retrying the same call may succeed without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }
}
