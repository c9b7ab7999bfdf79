//! Identity source errors.

use std::path::PathBuf;
use std::time::Duration;

/// The class of an error, which determines whether a retry can help.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The source is unreachable or misbehaving.
    Transient,
    /// The configuration is invalid.
    Internal,
}

/// An error while querying a source. No variant contains a password.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The LDAP directory is unreachable or rejected the request.
    #[error(transparent)]
    Ldap(Box<ldap3::LdapError>),
    /// The database is unreachable or rejected the query.
    #[error(transparent)]
    Sql(#[from] sqlx::Error),
    /// The passwd-file cannot be read.
    #[error("{}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The database URL is invalid.
    #[error("not a PostgreSQL, MySQL or SQLite database URL")]
    DatabaseUrl,
    /// A fallback host cannot be put into the database URL.
    #[error("`sql.fallback_hosts`: `{0}` is not `host` or `host:port`")]
    FallbackHost(String),
    /// No server is configured.
    #[error("no server is configured")]
    NoServer,
    /// A column cannot be read as text.
    #[error("column `{0}` has an unsupported type; cast it to text")]
    ColumnType(String),
    /// The result lacks a required field.
    #[error("the result has no `{0}`")]
    MissingField(String),
    /// The name matches several users.
    #[error("the lookup matched several users")]
    Ambiguous,
    /// The source timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The lookup was not sent, because too many are already pending.
    #[error("too many pending lookups")]
    Busy,
    /// The lookup was not sent, because the source timed out recently.
    #[error("skipped after a recent timeout")]
    BackingOff,
    /// The response is malformed.
    #[error("malformed response")]
    Malformed,
}

impl From<ldap3::LdapError> for IdentityError {
    fn from(error: ldap3::LdapError) -> Self {
        Self::Ldap(Box::new(error))
    }
}

impl IdentityError {
    /// Returns the class of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::DatabaseUrl
            | Self::FallbackHost(_)
            | Self::NoServer
            | Self::ColumnType(_)
            | Self::MissingField(_)
            | Self::Ambiguous => ErrorKind::Internal,
            Self::Ldap(_)
            | Self::Sql(_)
            | Self::File { .. }
            | Self::Timeout(_)
            | Self::Busy
            | Self::BackingOff
            | Self::Malformed => ErrorKind::Transient,
        }
    }

    /// Returns whether retrying the same lookup may succeed without intervention.
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    /// Formats the error with its source chain, for the log.
    pub(crate) fn detail(&self) -> String {
        let text = log_lines::with_causes(self);
        match self.settings_to_check(text.contains("certificate")) {
            Some(settings) => format!("{text}; check {settings}"),
            None => text,
        }
    }

    fn settings_to_check(&self, is_about_certificate: bool) -> Option<&'static str> {
        Some(match self {
            Self::Ldap(error) => match &**error {
                ldap3::LdapError::FilterParsing => "`ldap.filter`",
                // RFC 4511 appendix A.
                ldap3::LdapError::LdapResult { result } => match result.rc {
                    2 | 8 | 13 => "`ldap.start_tls`",
                    10 | 32 => "`ldap.base`",
                    34 => "`ldap.base` and `ldap.bind_dn`",
                    1 | 48..=50 => "`ldap.bind_dn` and `ldap.password_file`",
                    _ => return None,
                },
                _ if is_about_certificate => "`ldap.ca_file`",
                _ => "`ldap.urls`",
            },
            // The class of the SQLSTATE.
            Self::Sql(sqlx::Error::Database(error)) => match error.code()?.get(..2) {
                Some("28") => "`sql.url` and `sql.password_file`",
                Some("08" | "3D") => "`sql.url`",
                _ => "`sql.query` and `sql.url`",
            },
            Self::Sql(_) if is_about_certificate => "`sql.ca_file`",
            Self::Sql(_) => "`sql.url`",
            Self::MissingField(_) => "`sql.query`",
            Self::File { .. } => "`identity.passwd_file`",
            _ => return None,
        })
    }
}
