//! The view of a client connection that is exposed to its session.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use listener::{
    AdmissionPermit, Client, Limit, PreAuthConnection, Protection, Transport, is_unexpected_header,
};
use logins::{Mechanisms, Stage, StorageSession};
use mailstore::ErrorKind;
use sasl::Mechanism;

use crate::service::Shared;
use crate::session::{Disconnect, Refusal, Reply};

/// Maximum command length in bytes, excluding literals. Most commands are short, but access tokens are not.
pub const LINE_BYTES_MAX: usize = 24 * 1024;

/// A client connection. The session writes its replies to it.
pub struct Connection {
    pub(crate) shared: Arc<Shared>,
    pub(crate) transport: Transport,
    /// Protocol label for metrics and logs.
    pub(crate) protocol: &'static str,
    pub(crate) client: Client,
    pub(crate) protection: Protection,
    /// Set while a user is logged in.
    pub(crate) login: Option<LoggedIn>,
    /// Permit for an unauthenticated connection; released at login.
    before_login: Option<AdmissionPermit>,
    /// Permit for the connection itself.
    _permit: AdmissionPermit,
}

/// A session registered with the storage, and its admission permit.
pub(crate) struct LoggedIn {
    pub(crate) session: Arc<StorageSession>,
    pub(crate) _permit: AdmissionPermit,
}

impl Connection {
    pub(crate) fn new(shared: Arc<Shared>, protocol: &'static str, accepted: PreAuthConnection) -> Self {
        let options = &shared.options;
        let transport = Transport::new(accepted.stream, options.output_bytes_max, options.timeouts.write_max);
        let held = shared.connections.load.track_usage();
        let connection = Self {
            transport: transport.counted(shared.metrics.traffic(protocol), held),
            protocol,
            client: accepted.client,
            protection: accepted.protection,
            login: None,
            before_login: Some(accepted.before_login),
            _permit: accepted.permit,
            shared,
        };
        connection.enter(None, Some(Stage::NotAuthenticated));
        connection
    }

    /// Returns the output buffer for replies.
    pub fn output(&mut self) -> &mut Vec<u8> {
        self.transport.output()
    }

    /// Writes a reply to the output buffer without closing the connection.
    pub fn write_reply(&mut self, reply: &impl Reply) {
        reply.encode(self.output());
    }

    /// Flushes the output buffer if it is large. Call this between the parts of a long reply, so that a client that
    /// stops reading causes back-pressure instead of memory growth.
    ///
    /// # Errors
    ///
    /// Fails if the client does not read.
    pub async fn checkpoint(&mut self) -> io::Result<()> {
        self.transport.checkpoint().await
    }

    /// Returns the input that has arrived after the current command.
    #[must_use]
    pub fn unread(&self) -> &[u8] {
        self.transport.unread()
    }

    /// Returns how long reads and writes have waited for the client so far.
    #[must_use]
    pub fn waited(&self) -> Duration {
        self.transport.waited()
    }

    /// Counts memory from which replies are yet to be written as buffered, until the connection waits for input.
    pub fn set_pending_bytes(&mut self, bytes: usize) {
        self.transport.set_pending_bytes(bytes);
    }

    /// Waits until the client has been sent all earlier replies.
    ///
    /// # Errors
    /// If the client has gone, or does not read.
    pub async fn deliver(&mut self) -> io::Result<()> {
        self.transport.deliver().await
    }

    /// Returns whether STARTTLS is available.
    #[must_use]
    pub fn offers_tls(&self) -> bool {
        self.protection.starttls.is_some()
    }

    /// Returns whether the client may still be passed through to a backend. Some clients rely on the pre-login
    /// capabilities, so those must be limited to what every server supports.
    #[must_use]
    pub fn may_pass_through(&self) -> bool {
        self.login.is_none() && self.shared.logins.options.backends.is_some()
    }

    /// Returns the SASL mechanisms to advertise. Without TLS the list may be empty.
    #[must_use]
    pub fn mechanisms(&self) -> Vec<&'static str> {
        self.offered().announced(&self.shared.logins.options)
    }

    /// Guards commands that are only valid before login.
    ///
    /// # Errors
    ///
    /// Fails if a user is logged in.
    pub fn expect_no_login(&self) -> Result<(), Refusal> {
        match self.login {
            Some(_) => Err(Refusal::LoggedIn),
            None => Ok(()),
        }
    }

    /// Checks that the client may log in now: passwords require TLS (RFC 8314 §4.1).
    ///
    /// # Errors
    ///
    /// Fails if a user is already logged in or TLS must be started first.
    pub fn expect_privacy(&self) -> Result<(), Refusal> {
        self.expect_no_login()?;
        if self.offered().passwords { Ok(()) } else { Err(Refusal::TlsFirst) }
    }

    /// Looks up a SASL mechanism by name.
    ///
    /// # Errors
    ///
    /// Fails if the client may not use the mechanism now.
    pub fn mechanism(&self, name: &[u8]) -> Result<Mechanism, Refusal> {
        self.expect_privacy()?;
        let name = std::str::from_utf8(name).ok();
        let mechanism =
            name.and_then(|name| name.parse().ok()).filter(|one: &Mechanism| self.offered().has(*one));
        mechanism.ok_or(Refusal::Mechanism)
    }

    fn offered(&self) -> Mechanisms {
        let shared = &self.shared;
        Mechanisms::offered(&shared.logins.options, &self.client, &self.protection)
    }

    /// Marks the connection as authenticated.
    pub(crate) fn log_in(&mut self, login: LoggedIn) {
        self.login = Some(login);
        self.before_login = None;
        self.enter(Some(Stage::NotAuthenticated), Some(Stage::Authenticated));
    }

    /// Releases the login, if any, and returns its session.
    pub(crate) fn log_out(&mut self) -> Option<Arc<StorageSession>> {
        let login = self.login.take()?;
        self.enter(Some(Stage::Authenticated), Some(Stage::NotAuthenticated));
        Some(login.session)
    }

    /// Counts the connection as unauthenticated again.
    ///
    /// # Errors
    ///
    /// Returns the limit that would be exceeded.
    pub(crate) fn wait_for_login(&mut self) -> Result<(), Limit> {
        let permit = self.shared.connections.admission.before_login(&self.client)?;
        self.before_login = Some(permit);
        Ok(())
    }

    /// Records in the metrics that the connection has closed. It must already be logged out.
    pub(crate) fn leave(&self) {
        self.enter(Some(Stage::NotAuthenticated), None);
    }

    fn enter(&self, from: Option<Stage>, to: Option<Stage>) {
        self.shared.logins.metrics.stage(self.protocol, from, to);
    }

    /// Records that the connection is closed because it hit a limit.
    pub(crate) fn record_rejection(&self, limit: Limit) {
        let logins = &self.shared.logins;
        let connections = &self.shared.connections;
        logins.record_rejection(connections, limit, self.protocol, &self.client);
    }

    /// Maps a stream error to a disconnect. A client that sent a PROXY header from an untrusted address gets an error
    /// reply.
    pub(crate) fn on_stream_error<R: Reply>(&self, error: io::Error) -> Disconnect<R> {
        if !is_unexpected_header(&error) {
            return Disconnect::Lost(error);
        }
        self.record_rejection(Limit::ProxyHeader);
        let text = "The PROXY protocol is not expected from your address";
        Disconnect::with_reply(text, ErrorKind::Internal)
    }
}
