//! Pre-authentication commands: STARTTLS, SASL and password login.

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use listener::{Limit, Transport};
use logins::{Admitted, Exchange, SaslPrompter, StorageSession, Verdict};
use mailstore::ErrorKind;
use mailstore::ports::LoginFailure;
use sasl::{Mechanism, Secret};

use crate::connection::LoggedIn;
use crate::service::Shared;
use crate::session::{Disconnect, Failure, Refusal, Reply, Session};
use crate::session_io::{SessionIo, with_support_code};

impl<S: Session> SessionIo<S> {
    /// Starts TLS. Any input after the command is treated as the start of the handshake.
    pub(crate) async fn start_tls(&mut self) -> Result<Option<S::Reply>, Failure<S::Reply>> {
        let connection = &mut self.connection;
        connection.expect_no_login()?;
        let Some(server) = connection.protection.starttls.clone() else {
            return Err(Refusal::NoTls.into());
        };
        connection.write_reply(&S::Reply::done("Begin TLS now"));
        connection.transport.flush().await?;
        let handshake_max = connection.shared.options.timeouts.handshake_max;
        let drain = &connection.shared.connections.drain;
        let started = connection.transport.start_tls(&server, handshake_max, drain);
        let Some(protection) = started.await else {
            return Err(Failure::Disconnect(Disconnect::Silent));
        };
        connection.protection = protection;
        Ok(self.session.on_tls_started(connection))
    }

    /// Logs in with a SASL mechanism.
    pub(crate) async fn log_in(
        &mut self,
        mechanism: Mechanism,
        initial: Option<Secret<Vec<u8>>>,
    ) -> Result<S::Reply, Failure<S::Reply>> {
        let initial = initial.map(|text| decode(text.expose())).transpose()?;
        let shared = Arc::clone(&self.connection.shared);
        let mut exchange = self.begin(&shared, mechanism);
        let verdict = exchange.run(initial, self).await?;
        self.conclude(verdict).await
    }

    /// Logs in with a user name and password.
    pub(crate) async fn log_in_as(
        &mut self,
        user: &[u8],
        password: &[u8],
    ) -> Result<S::Reply, Failure<S::Reply>> {
        let shared = Arc::clone(&self.connection.shared);
        let exchange = self.begin(&shared, Mechanism::Plain);
        let verdict = exchange.password(user, password, self.transport()).await?;
        self.conclude(verdict).await
    }

    /// Starts a login exchange for this connection.
    fn begin<'a>(&self, shared: &'a Shared, mechanism: Mechanism) -> Exchange<'a> {
        let connection = &self.connection;
        let logins = &shared.logins;
        let connections = &shared.connections;
        logins.begin(connections, connection.protocol, connection.client, &connection.protection, mechanism)
    }

    /// Starts the session, or returns the reply for a failed login.
    async fn conclude(&mut self, verdict: Verdict) -> Result<S::Reply, Failure<S::Reply>> {
        let Admitted { login, permit, passthrough, subscription } = match verdict {
            Ok(admitted) => admitted,
            Err(failure @ LoginFailure::Unavailable) => {
                return Ok(with_support_code(Reply::refusal(failure), "unavailable"));
            }
            Err(failure) => {
                if logins::is_guess(failure) {
                    self.count_failure()?;
                }
                return Ok(Reply::refusal(failure));
            }
        };
        let protocol = self.connection.shared.logins.protocol;
        let session = StorageSession::new(&login, protocol, self.connection.client.address);
        let session = Arc::new(session.with_subscription(subscription));
        self.passthrough = passthrough;
        if self.passthrough.is_none()
            && let Err(error) = self.session.log_in(&login, Arc::clone(&session)).await
        {
            let shared = &self.connection.shared;
            shared.logins.end_session(&shared.connections, &session);
            return Err(error.into());
        }
        self.connection.log_in(LoggedIn { session, _permit: permit });
        Ok(Reply::done("Logged in"))
    }

    /// Counts a failed login and closes the connection after too many.
    fn count_failure(&mut self) -> Result<(), Disconnect<S::Reply>> {
        self.failed_logins += 1;
        let connection = &self.connection;
        if self.failed_logins < connection.shared.logins.options.failures_max {
            return Ok(());
        }
        connection.record_rejection(Limit::FailuresPerConnection);
        Err(Disconnect::with_reply("Too many failed logins", ErrorKind::Client))
    }

    /// Logs out. A logout cannot be refused, so the connection is closed if it cannot continue unauthenticated.
    pub(crate) fn log_out(&mut self) -> Result<S::Reply, Failure<S::Reply>> {
        self.end_session(true);
        match self.connection.wait_for_login() {
            Ok(()) => Ok(Reply::done("Logged out, log in again")),
            Err(limit) => {
                self.connection.record_rejection(limit);
                let end = Disconnect::with_reply(logins::explain_limit(limit), ErrorKind::Transient);
                Err(Failure::Disconnect(end))
            }
        }
    }
}

#[async_trait]
impl<S: Session> SaslPrompter for SessionIo<S> {
    type Failure = Failure<S::Reply>;

    async fn send_challenge(&mut self, challenge: &[u8]) -> Result<Bytes, Failure<S::Reply>> {
        S::write_challenge(&STANDARD.encode(challenge), self.connection.output());
        let line = self.next_command().await?;
        let response = S::challenge_response(line.expose())?;
        if *response == b"*"[..] { Err(Refusal::Cancelled.into()) } else { Ok(decode(&response)?) }
    }

    fn transport(&self) -> Option<&Transport> {
        Some(&self.connection.transport)
    }

    fn on_abandoned(&mut self, reason: Failure<S::Reply>) -> Failure<S::Reply> {
        match self.count_failure() {
            Ok(()) => reason,
            Err(over) => Failure::Disconnect(over),
        }
    }
}

fn decode(text: &[u8]) -> Result<Bytes, Refusal> {
    match STANDARD.decode(text) {
        Ok(message) => Ok(Bytes::from_owner(Secret::new(message))),
        Err(_) => Err(Refusal::Encoding),
    }
}
