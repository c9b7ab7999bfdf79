//! Authenticates to a remote IMAP server as a user or a master user.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sasl::Secret;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::Connection;

/// Login credentials.
#[derive(Clone, Debug)]
pub enum Login {
    /// A user with their own password, or a master user with a combined name such as `user*master`.
    Password {
        /// The name.
        name: String,
        /// The password.
        password: Secret<String>,
    },
    /// A master user with the user as authorization identity (RFC 4616 §2).
    Master {
        /// The user.
        user: String,
        /// The master user.
        master: String,
        /// The master user's password.
        password: Secret<String>,
    },
    /// A master user on Sun and Oracle servers, who switches to the user with PROXYAUTH after login.
    ProxyAuth {
        /// The user.
        user: String,
        /// The master user.
        master: String,
        /// The master user's password.
        password: Secret<String>,
    },
    /// A user with an OAuth access token.
    Token {
        /// The user.
        user: String,
        /// The token.
        token: Secret<String>,
    },
}

impl Login {
    /// Returns the SASL PLAIN message, or `None` for other login methods.
    pub(crate) fn plain_message(&self) -> Option<Secret<String>> {
        match self {
            Self::Password { name, password } => Some(plain("", name, password)),
            Self::Master { user, master, password } => Some(plain(user, master, password)),
            Self::ProxyAuth { .. } | Self::Token { .. } => None,
        }
    }

    /// Logs in and refreshes the capabilities.
    pub(crate) async fn log_in(&self, connection: &mut Connection) -> Result<(), ImportError> {
        let done = match self {
            Self::Password { name, password } => with_password(connection, name, password).await,
            Self::Master { user, master, password } => {
                authenticate(connection, "PLAIN", &plain(user, master, password)).await
            }
            Self::ProxyAuth { user, master, password } => {
                with_password(connection, master, password).await?;
                let become_user = Command::new("PROXYAUTH").string(user.as_bytes());
                connection.run(become_user).await.map(drop)
            }
            Self::Token { user, token } => {
                let (mechanism, message) = token_message(connection, user, token);
                authenticate(connection, mechanism, &message).await
            }
        };
        done.map_err(|error| match error {
            ImportError::Refused { text, .. } => ImportError::Login(text),
            error => error,
        })?;
        connection.refresh_capabilities().await
    }
}

async fn with_password(
    connection: &mut Connection,
    name: &str,
    password: &Secret<String>,
) -> Result<(), ImportError> {
    // LOGIN does not define non-ASCII characters, whereas PLAIN uses UTF-8.
    let is_ascii = name.is_ascii() && password.expose().is_ascii();
    if is_ascii && !connection.offers("LOGINDISABLED") {
        let login = Command::new("LOGIN").string(name.as_bytes());
        return connection.run(login.string(password.expose().as_bytes())).await.map(drop);
    }
    authenticate(connection, "PLAIN", &plain("", name, password)).await
}

/// `message = [authzid] UTF8NUL authcid UTF8NUL passwd` (RFC 4616 §2)
fn plain(user: &str, name: &str, password: &Secret<String>) -> Secret<String> {
    format!("{user}\0{name}\0{}", password.expose()).into()
}

/// Returns the SASL mechanism and message for a token: OAUTHBEARER (RFC 7628 §3.1), or Google's and Microsoft's
/// XOAUTH2.
fn token_message(
    connection: &Connection,
    user: &str,
    token: &Secret<String>,
) -> (&'static str, Secret<String>) {
    let token = token.expose();
    if connection.offers("AUTH=XOAUTH2") {
        let message = format!("user={user}\x01auth=Bearer {token}\x01\x01");
        return ("XOAUTH2", message.into());
    }
    // RFC 5801 §4: `,` and `=` in a name are escaped.
    let name = user.replace('=', "=3D").replace(',', "=2C");
    let message = format!("n,a={name},\x01auth=Bearer {token}\x01\x01");
    ("OAUTHBEARER", message.into())
}

/// Runs a single-message SASL exchange (RFC 4959 §3, RFC 3501 §6.2.2).
async fn authenticate(
    connection: &mut Connection,
    mechanism: &'static str,
    message: &Secret<String>,
) -> Result<(), ImportError> {
    if !connection.offers(&format!("AUTH={mechanism}")) {
        return Err(ImportError::NotOffered(mechanism));
    }
    let message = Secret::new(STANDARD.encode(message.expose()));
    let command = Command::new("AUTHENTICATE").words(mechanism);
    if connection.offers("SASL-IR") {
        return connection.run(command.words(message.expose())).await.map(drop);
    }
    let tag = connection.begin(command).await?;
    connection.wait_for_continuation("AUTHENTICATE").await?;
    let line = Secret::new(format!("{}\r\n", message.expose()));
    connection.send(line.expose().as_bytes()).await?;
    connection.end("AUTHENTICATE", &tag).await.map(drop)
}
