//! SMTP authentication over Dovecot's authentication protocol (version 1.2).
//!
//! The MTA relays the mail client's SASL messages and receives the authenticated user.
//!
//! Deviates from the protocol: a transient failure closes the connection instead of sending `code=temp_fail`. Postfix
//! and Exim treat every `FAIL` as a wrong password, which makes clients prompt for a new one.

mod request;

use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use listener::{Client, Protection, take_line};
use logins::{Admitted, Logins, Mechanisms, SaslPrompter};
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::LoginFailure;
use sasl::Secret;

use crate::channel::{Channel, CloseReason};
use request::{Login, Request};

/// The protocol name in sessions, metrics and logs.
pub(crate) const PROTOCOL: &str = "submission";

/// Maximum line length. Most lines are short, but access tokens are not.
const LINE_BYTES_MAX: usize = 24 * 1024;

/// The end of the handshake. The ids would let another Dovecot service find the login; they are unused here.
const DONE: &str = "SPID\t1\nCUID\t1\nCOOKIE\t00000000000000000000000000000000\nDONE\n";

/// Authenticates users for MTAs.
pub(crate) struct Sasl {
    pub(crate) logins: Logins,
}

/// A line, which may contain a password.
type Line = Secret<Vec<u8>>;

/// One connection. It carries one login at a time, because each Postfix process serves one client.
struct AuthConnection<'a> {
    sasl: &'a Sasl,
    channel: Channel<'a>,
    /// The MTA's own address.
    mta: IpAddr,
    /// The id of the current or last login.
    login: u32,
    /// A new request that arrived instead of the expected response.
    pending_line: Option<Line>,
}

/// Why a login did not succeed.
enum Failure {
    /// The login was refused: the user, if known, and the reason.
    Refused(Option<Address>, &'static str),
    /// The client aborted the login, and the MTA sent a new request.
    Aborted,
    /// The connection is closed without a response.
    CloseReason(CloseReason),
}

impl Sasl {
    /// Serves an MTA until its connection ends.
    pub(crate) async fn serve(&self, channel: Channel<'_>, mta: IpAddr) -> CloseReason {
        let mut connection = AuthConnection { sasl: self, channel, mta, login: 0, pending_line: None };
        connection.greet();
        let close_reason = loop {
            if let Err(close_reason) = connection.step().await {
                break close_reason;
            }
        };
        connection.channel.close().await;
        close_reason
    }
}

impl AuthConnection<'_> {
    /// Sends the handshake with the mechanisms available over TLS. Exim waits for all of it before sending a request,
    /// and both MTAs disconnect if no mechanism precedes `SPID`.
    fn greet(&mut self) {
        let options = &self.sasl.logins.options;
        let secured = Protection { encrypted: true, ..Protection::default() };
        let offered = Mechanisms::offered(options, &self.client(None), &secured);
        let mut text = "VERSION\t1\t2\n".to_owned();
        for name in offered.announced(options) {
            // Postfix filters mechanisms by these properties (`smtpd_sasl_security_options`).
            let property = if name.starts_with("SCRAM") { "mutual-auth" } else { "plaintext" };
            // Writing to a string cannot fail.
            let _ = writeln!(text, "MECH\t{name}\t{property}");
        }
        self.channel.send(&text);
        self.channel.send(DONE);
    }

    /// Handles one request.
    async fn step(&mut self) -> Result<(), CloseReason> {
        let line = match self.pending_line.take() {
            Some(line) => line,
            None => self.next_line(self.channel.options.idle_max).await?,
        };
        let login = match Request::parse(line.expose())? {
            Request::Handshake => return Ok(()),
            Request::Begin(login) => login,
            Request::Continue(_) => return Err(CloseReason::ProtocolViolation),
        };
        let id = login.id;
        match self.log_in(&login).await {
            Ok(address) => self.channel.send(&format!("OK\t{id}\tuser={address}\n")),
            Err(Failure::Refused(user, reason)) => {
                let user = user.map_or_else(String::new, |user| format!("\tuser={user}"));
                self.channel.send(&format!("FAIL\t{id}{user}\treason={reason}\n"));
            }
            Err(Failure::Aborted) => {}
            Err(Failure::CloseReason(close_reason)) => return Err(close_reason),
        }
        Ok(())
    }

    /// Authenticates a client and returns the address of its account.
    async fn log_in(&mut self, login: &Login<'_>) -> Result<Address, Failure> {
        let logins = &self.sasl.logins;
        let connections = self.channel.connections;
        let protection = Protection { encrypted: login.is_secured, ..Protection::default() };
        let client = self.client(login.client).at_port(login.client.and(login.port));
        let offered = Mechanisms::offered(&logins.options, &client, &protection);
        let Some(mechanism) = login.mechanism.filter(|one| offered.has(*one)) else {
            // RFC 8314 §4.1: no password without TLS.
            let reason = if offered.passwords { "Mechanism is not available" } else { "Start TLS first" };
            return Err(Failure::Refused(None, reason));
        };
        let initial = login.initial.map(decode).transpose()?;
        let mut exchange = logins.begin(connections, PROTOCOL, client, &protection, mechanism);
        self.login = login.id;
        let verdict = exchange.run(initial, self).await?;
        match verdict {
            Ok(Admitted { login, .. }) => {
                logins.log_out(connections, Arc::new(login.caller()));
                Ok(login.address)
            }
            Err(failure) => Err(refusal(failure, exchange.user())),
        }
    }

    /// Returns the client that a login is attributed to: the mail client, if the MTA reports its address.
    fn client(&self, address: Option<IpAddr>) -> Client {
        let networks = self.channel.connections.admission.networks();
        networks.client_behind(self.mta, address.unwrap_or(self.mta))
    }

    async fn next_line(&mut self, read_timeout: Duration) -> Result<Line, CloseReason> {
        loop {
            if let Some(line) = self.channel.transport.consume(take_line) {
                self.channel.transport.erase_consumed();
                return Ok(Secret::new(line));
            }
            if self.channel.transport.unread().len() >= LINE_BYTES_MAX {
                return Err(CloseReason::ProtocolViolation);
            }
            self.channel.read_more(read_timeout).await?;
        }
    }
}

#[async_trait]
impl SaslPrompter for AuthConnection<'_> {
    type Failure = Failure;

    async fn send_challenge(&mut self, challenge: &[u8]) -> Result<Bytes, Failure> {
        let id = self.login;
        let challenge = STANDARD.encode(challenge);
        self.channel.send(&format!("CONT\t{id}\t{challenge}\n"));
        let line = self.next_line(self.channel.options.answer_max).await?;
        let answer = match Request::parse(line.expose())? {
            Request::Continue(answer) if answer.id == id => Some(decode(answer.message)),
            Request::Begin(_) => None,
            Request::Continue(_) | Request::Handshake => return Err(CloseReason::ProtocolViolation.into()),
        };
        answer.unwrap_or_else(|| {
            self.pending_line = Some(line);
            Err(Failure::Aborted)
        })
    }

    fn storage_max(&self) -> Duration {
        self.channel.options.storage_max
    }
}

/// Decodes a client's base64 message. `=` means empty, as in an SMTP initial response.
fn decode(message: &str) -> Result<Bytes, Failure> {
    let message = if message == "=" { "" } else { message };
    match STANDARD.decode(message) {
        Ok(message) => Ok(Bytes::from_owner(Secret::new(message))),
        Err(_) => Err(Failure::Refused(None, "What was sent is not valid base64")),
    }
}

/// Maps a login failure to the response. Only failures that other credentials could fix are reported as `FAIL`.
fn refusal(failure: LoginFailure, user: &str) -> Failure {
    match failure {
        LoginFailure::Credentials
        | LoginFailure::Malformed
        | LoginFailure::Cancelled
        | LoginFailure::AccessToken(_)
        | LoginFailure::Forbidden(_)
        | LoginFailure::Certificate => Failure::Refused(Address::parse(user), logins::explain(failure)),
        LoginFailure::Limited(_)
        | LoginFailure::TooManySessions(_)
        | LoginFailure::Mechanism
        | LoginFailure::Unavailable => CloseReason::Quiet.into(),
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self::CloseReason(CloseReason::Storage(error))
    }
}

impl From<CloseReason> for Failure {
    fn from(close_reason: CloseReason) -> Self {
        Self::CloseReason(close_reason)
    }
}
