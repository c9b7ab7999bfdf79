//! Import and export errors.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mailstore::StoreError;
use tls::TlsError;

/// The class of an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// The operator's request names something unusable.
    Client,
    /// A transient failure; a retry may succeed.
    Transient,
    /// A failure that the servers' administrator has to fix.
    Internal,
}

/// An import or export error.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A file or directory cannot be read or written.
    #[error("{path}", path = .path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The given path contains no mail.
    #[error("{path}: no mail found", path = .path.display())]
    NoMail {
        /// The path that was searched.
        path: PathBuf,
    },
    /// The mail is in Dovecot's dbox format, which only Dovecot can read.
    #[error("{path}: Dovecot's dbox format is not supported; import it over IMAP", path = .path.display())]
    DboxFormat {
        /// The mail directory.
        path: PathBuf,
    },
    /// An export would change files that it did not write for this account and mailbox.
    #[error("refusing to write to {path}: {reason}", path = .path.display())]
    Occupied {
        /// The file or directory.
        path: PathBuf,
        /// What the path holds, and what to do.
        reason: String,
    },
    /// An export or a state file belongs to another account that had the same address.
    #[error("{path} belongs to {accounts}; {remedy}", path = .path.display())]
    OtherAccount {
        /// The directory or file.
        path: PathBuf,
        /// Describes the earlier account and the present one.
        accounts: String,
        /// What to do.
        remedy: &'static str,
    },
    /// The account to export lacks mail that a restore has yet to add.
    #[error("the restore of this account is not complete; repeat `facteur restore` first")]
    NotRestored,
    /// A complete export cannot begin.
    #[error("cannot list the account's mailboxes, deleted mail and queue")]
    NotListed(#[source] StoreError),
    /// A file was modified while it was being read.
    #[error("{path} changed while it was being read", path = .path.display())]
    Changed {
        /// The file.
        path: PathBuf,
    },
    /// A file is not a readable message.
    #[error("the message is {0}")]
    Unreadable(&'static str),
    /// A source mailbox has a name that is invalid on this server.
    #[error("the name is too long or too deep for a mailbox")]
    InvalidName,
    /// Connecting to a server failed.
    #[error("cannot connect to {server}")]
    Connect {
        /// The server and its port.
        server: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The TLS handshake failed.
    #[error("TLS handshake with {server} failed")]
    Tls {
        /// The server and its port.
        server: String,
        /// The TLS error.
        source: Box<TlsError>,
    },
    /// The certificate of a server failed verification.
    #[error(
        "the certificate of {server} is not trusted: {cause}; pass its CA, or the certificate itself, with --trust FILE"
    )]
    Certificate {
        /// The server and its port.
        server: String,
        /// Why verification failed.
        cause: String,
    },
    /// The connection was lost.
    #[error("the connection was lost")]
    Lost(#[from] io::Error),
    /// The server did not respond within this timeout.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The server closed the connection.
    #[error("the server closed the connection: {0}")]
    ClosedByServer(String),
    /// The server rejected a command.
    #[error("{command} was refused: {text}")]
    Refused {
        /// The command's name.
        command: &'static str,
        /// The server's response text.
        text: String,
    },
    /// The server rejected the login.
    #[error("login refused: {0}")]
    Login(String),
    /// There are no credentials for a user.
    #[error("neither a password nor a master user was given")]
    NoPassword,
    /// The server lacks a required capability.
    #[error("the server does not offer {0}")]
    NotOffered(&'static str),
    /// The server violated its protocol. The text names what was expected.
    #[error("invalid server response: expected {0}")]
    Malformed(&'static str),
    /// A grantee in a mailbox's ACL has no local address.
    #[error("{0} has no local address")]
    NoSuchUser(String),
    /// The server listed no mailboxes, although every account has an INBOX.
    #[error("the server listed no mailboxes; the login user may lack rights on them")]
    NothingListed,
    /// The source's UIDVALIDITY has changed since the messages were imported.
    #[error(
        "UIDVALIDITY at the source changed from {from} to {to}, so the target's messages cannot be matched; move the \
         target's mailbox away and run again"
    )]
    Renumbered {
        /// UIDVALIDITY when messages were imported.
        from: u32,
        /// UIDVALIDITY now.
        to: u32,
    },
    /// Local messages do not match the source.
    #[error("UID {uids} {what}")]
    Differs {
        /// The mismatch.
        what: &'static str,
        /// The UIDs, as in `1:3,7`.
        uids: String,
    },
    /// A message is larger than the storage allows.
    #[error("larger than the maximum message size of {max} bytes")]
    TooLarge {
        /// The limit, in bytes.
        max: u64,
    },
    /// A Sieve script is larger than the storage allows.
    #[error("larger than the maximum script size of {} bytes", mailstore::limits::SCRIPT_BYTES_MAX)]
    ScriptTooLarge,
    /// An export would take disk space that a storage node needs for incoming mail.
    #[error(
        "{path} shares a file system with the node's data: the export needs {needed} more bytes, and only {spare} are \
         free above the node's reserve; export to another file system",
        path = .path.display()
    )]
    NoRoom {
        /// The export's directory.
        path: PathBuf,
        /// What is to be written, in bytes.
        needed: u64,
        /// What may be written, in bytes.
        spare: u64,
    },
    /// A storage error.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl ImportError {
    /// Returns a function that wraps an I/O error with `path`.
    pub fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    /// Returns the error of a failed TLS handshake.
    pub(crate) fn handshake(server: String, error: TlsError) -> Self {
        // The TLS library's error types are private to the `tls` crate, so its text is all there is to go by.
        const CAUSES: [(&str, &str); 6] = [
            ("UnknownIssuer", "it is self-signed, or its CA is unknown"),
            ("CaUsedAsEndEntity", "it is self-signed"),
            ("BadSignature", "it is self-signed, or its signature is invalid"),
            ("UnsupportedCertVersion", "it is not an X.509 version 3 certificate"),
            ("NotValidForName", "it is for another host name"),
            ("Expired", "it has expired"),
        ];
        let text = log_lines::with_causes(&error);
        let Some((_, detail)) = text.split_once("invalid peer certificate: ") else {
            let source = Box::new(error);
            return Self::Tls { server, source };
        };
        let known = CAUSES.iter().find(|(name, _)| detail.contains(name));
        let cause = known.map_or(detail, |(_, cause)| cause).to_owned();
        Self::Certificate { server, cause }
    }

    /// Returns the error's class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Lost(_) | Self::Timeout(_) | Self::ClosedByServer(_) | Self::Connect { .. } => {
                ErrorKind::Transient
            }
            Self::Changed { .. } => ErrorKind::Transient,
            Self::NotRestored
            | Self::Occupied { .. }
            | Self::OtherAccount { .. }
            | Self::Certificate { .. } => ErrorKind::Client,
            Self::Refused { text, .. } if is_transient_response(text) => ErrorKind::Transient,
            Self::Refused { .. } | Self::Login(_) | Self::NoPassword | Self::NotOffered(_) => {
                ErrorKind::Client
            }
            Self::NoMail { .. } | Self::DboxFormat { .. } | Self::Unreadable(_) => ErrorKind::Client,
            Self::InvalidName | Self::Renumbered { .. } | Self::NoSuchUser(_) | Self::NothingListed => {
                ErrorKind::Client
            }
            Self::TooLarge { .. } | Self::ScriptTooLarge | Self::NoRoom { .. } => ErrorKind::Client,
            Self::Tls { source, .. } if source.is_retryable() => ErrorKind::Transient,
            Self::File { .. } | Self::Tls { .. } | Self::Malformed(_) | Self::Differs { .. } => {
                ErrorKind::Internal
            }
            Self::Store(error) | Self::NotListed(error) => match error.kind() {
                mailstore::ErrorKind::Client => ErrorKind::Client,
                mailstore::ErrorKind::Transient => ErrorKind::Transient,
                mailstore::ErrorKind::Internal => ErrorKind::Internal,
            },
        }
    }

    /// Returns whether a retry may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }
}

/// Returns whether a response text indicates a temporary failure (RFC 5530 §3).
fn is_transient_response(text: &str) -> bool {
    const WORDS: [&str; 4] = ["[UNAVAILABLE]", "[INUSE]", "[LIMIT]", "Suggested Backoff Time"];
    WORDS.iter().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_certificate_names_the_cause_and_the_option() {
        let shown = |text: &str| {
            let error = TlsError::Handshake(io::Error::new(io::ErrorKind::InvalidData, text));
            ImportError::handshake("old:993".to_owned(), error).to_string()
        };
        for cause in ["UnknownIssuer", "Other(OtherError(CaUsedAsEndEntity))"] {
            let text = shown(&format!("invalid peer certificate: {cause}"));
            assert!(text.contains("self-signed") && text.contains("--trust"), "{text}");
        }
        assert!(!shown("received corrupt message").contains("--trust"));
    }
}
