//! Credentials for a backend login.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use logins::BackendCredentials;
use sasl::Secret;

use crate::error::BackendError;
use crate::options::BackendMasterUser;

/// The user name and password sent to a backend.
pub(crate) struct BackendLogin {
    /// The authorization identity, if different from `user`. Only SASL can express it.
    pub(crate) acts_for: Option<String>,
    pub(crate) user: String,
    pub(crate) password: Secret<Vec<u8>>,
}

impl BackendLogin {
    /// Returns the credentials for this user: their own password, or the master user's.
    pub(crate) fn of(
        visitor: &BackendCredentials<'_>,
        master: Option<&BackendMasterUser>,
    ) -> Result<Self, BackendError> {
        let credentials = match (&visitor.password, master) {
            (Some(password), _) => {
                Self { acts_for: None, user: visitor.user.to_owned(), password: password.clone() }
            }
            (None, Some(master)) => {
                let separator = master.separator.as_deref();
                Self {
                    acts_for: separator.is_none().then(|| visitor.user.to_owned()),
                    user: match separator {
                        Some(separator) => [visitor.user, separator, &master.user].concat(),
                        None => master.user.clone(),
                    },
                    password: Secret::new(master.password.expose().clone().into_bytes()),
                }
            }
            (None, None) => return Err(BackendError::NoMaster),
        };
        // CR or LF would end a command, and NUL a SASL PLAIN field.
        let ends = |byte: &u8| matches!(byte, b'\0' | b'\r' | b'\n');
        let has_delimiter = credentials.parts().iter().any(|part| part.iter().any(ends));
        if has_delimiter {
            Err(BackendError::Refused("credentials contain NUL, CR or LF".to_owned()))
        } else {
            Ok(credentials)
        }
    }

    /// Returns the base64-encoded SASL PLAIN message (RFC 4616 §2).
    pub(crate) fn plain(&self) -> Secret<String> {
        let message = Secret::new(self.parts().join(&b'\0'));
        Secret::new(STANDARD.encode(message.expose()))
    }

    fn parts(&self) -> [&[u8]; 3] {
        let acts_for = self.acts_for.as_deref().unwrap_or_default();
        [acts_for.as_bytes(), self.user.as_bytes(), self.password.expose()]
    }
}
