//! Passthrough logins during a migration. Accounts are moved one by one, so a user whose account is still on a backend
//! is logged in there and the session is relayed to it.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use listener::ByteStream;
use mailstore::StoreError;
use mailstore::backend::{BackendLoginResult, BackendServer};
use mailstore::ports::{Login, LoginFailure, SaslExchange, SaslOutcome};
use sasl::{Mechanism, Secret};

use crate::exchange::{Exchange, Verdict};
use crate::options::LoginOptions;

/// Connects to the backends that still serve accounts.
#[async_trait]
pub trait BackendConnector: Send + Sync {
    /// Logs a user in at a backend.
    ///
    /// # Errors
    ///
    /// Fails if the backend refuses the login or does not respond.
    async fn connect(
        &self,
        backend: &BackendServer,
        credentials: BackendCredentials<'_>,
    ) -> Result<BackendConnection, BackendLoginError>;
}

/// The user to log in at a backend.
pub struct BackendCredentials<'a> {
    /// The protocol: `imap`, `pop3` or `managesieve`. `submission` only checks whether the login succeeds.
    pub protocol: &'static str,
    /// The user name.
    pub user: &'a str,
    /// The password that the user supplied. Without one, the user is already authenticated here and a master user logs
    /// them in.
    pub password: Option<Secret<Vec<u8>>>,
    /// The client's address.
    pub address: IpAddr,
}

/// An authenticated connection to a backend.
pub struct BackendConnection {
    /// The stream, positioned after the login response.
    pub stream: Box<dyn ByteStream>,
    /// The capabilities that an IMAP backend advertised; empty for other protocols.
    pub capabilities: String,
}

/// Why a backend login failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackendLoginError {
    /// The user name or password is wrong.
    Refused,
    /// The backend gave no verdict.
    Unanswered,
}

/// The backend connector, wrapped for use in options.
#[derive(Clone)]
pub struct PassthroughConnector(pub Arc<dyn BackendConnector>);

impl fmt::Debug for PassthroughConnector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PassthroughConnector")
    }
}

impl Exchange<'_> {
    /// Tries the client's password at the backend and reports the result to the storage.
    pub(crate) async fn log_in_at_backend(
        &mut self,
        mut relayed: Box<dyn SaslExchange>,
        backend: BackendServer,
        message: &[u8],
    ) -> Result<Verdict, StoreError> {
        let password = password_in(self.mechanism, message);
        let connection = match self.named.acts_for {
            None => {
                let credentials = self.credentials(&self.named.user, Some(password));
                connect(&self.logins.options, &backend, credentials).await
            }
            // This is a master user's password, and the backend's master users are unknown.
            Some(_) => Err(BackendLoginError::Unanswered),
        };
        self.backend = Some(backend);
        let result = match &connection {
            Ok(_) => BackendLoginResult::Accepted,
            Err(BackendLoginError::Refused) => BackendLoginResult::Refused,
            Err(BackendLoginError::Unanswered) => BackendLoginResult::NoResponse,
        };
        let outcome = relayed.respond(Bytes::from_static(result.message())).await;
        self.subscription = relayed.take_subscription();
        match outcome.inspect_err(|error| self.record_unavailable(error))? {
            SaslOutcome::Success { login, .. } => Ok(self.admit(login, connection.ok()).await),
            SaslOutcome::Failure(failure) => Ok(self.refuse(failure).await),
            SaslOutcome::Challenge(_) | SaslOutcome::Handoff { .. } | SaslOutcome::Passthrough(_) => {
                Ok(self.refuse(LoginFailure::Malformed).await)
            }
        }
    }

    /// Logs in at the backend a user who is already authenticated here.
    pub(crate) async fn master_login_at_backend(
        &mut self,
        login: &Login,
        backend: &BackendServer,
    ) -> Result<BackendConnection, BackendLoginError> {
        self.backend = Some(backend.clone());
        let credentials = self.credentials(login.address.as_str(), None);
        connect(&self.logins.options, backend, credentials).await
    }

    fn credentials<'v>(&self, user: &'v str, password: Option<Secret<Vec<u8>>>) -> BackendCredentials<'v> {
        BackendCredentials { protocol: self.logins.protocol, user, password, address: self.client.address }
    }
}

async fn connect(
    options: &LoginOptions,
    backend: &BackendServer,
    credentials: BackendCredentials<'_>,
) -> Result<BackendConnection, BackendLoginError> {
    match &options.backends {
        Some(PassthroughConnector(backends)) => backends.connect(backend, credentials).await,
        None => Err(BackendLoginError::Unanswered),
    }
}

/// Extracts the password from the message of a plaintext mechanism.
fn password_in(mechanism: Mechanism, message: &[u8]) -> Secret<Vec<u8>> {
    let password = match mechanism {
        // RFC 4616 §2.
        Mechanism::Plain => message.rsplit(|byte| *byte == 0).next().unwrap_or_default(),
        Mechanism::Login => message.strip_suffix(b"\0").unwrap_or(message),
        Mechanism::ScramSha256
        | Mechanism::ScramSha256Plus
        | Mechanism::OAuthBearer
        | Mechanism::XOAuth2
        | Mechanism::External => b"",
    };
    Secret::new(password.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_extracted_from_the_last_message() {
        let check = |mechanism, message: &[u8], expected: &[u8]| {
            assert_eq!(password_in(mechanism, message).expose(), expected);
        };
        check(Mechanism::Plain, b"\0anna\0a secret", b"a secret");
        check(Mechanism::Login, b"a secret", b"a secret");
        check(Mechanism::Login, b"a secret\0", b"a secret");
        check(Mechanism::ScramSha256, b"n,,n=anna,r=1", b"");
    }
}
