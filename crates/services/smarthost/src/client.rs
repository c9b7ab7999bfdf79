//! Connects and authenticates to the smarthost.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use sasl::Secret;
use tls::MailClient;
use tokio::net::TcpStream;

use crate::error::SmarthostError;
use crate::port::{Connection, RecipientResult, Smarthost};
use crate::session::{SmtpSession, Transport};
use crate::transaction::SmtpConnection;

/// Timeout for the DNS lookup, and for connecting to each address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);

/// The protocol that a server speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// SMTP: one reply after DATA applies to all recipients.
    Smtp,
    /// LMTP (RFC 2033): one reply per recipient after DATA.
    Lmtp,
}

impl Protocol {
    /// Returns the hello command.
    pub(crate) fn hello(self) -> &'static str {
        match self {
            Self::Smtp => "EHLO",
            Self::Lmtp => "LHLO",
        }
    }
}

/// The TLS mode of the connection to the smarthost.
#[derive(Clone, Debug)]
pub enum Security {
    /// Plaintext.
    None,
    /// Mandatory STARTTLS (RFC 3207).
    StartTls(MailClient),
    /// Implicit TLS (RFC 8314 §3.3).
    Implicit(MailClient),
}

/// Credentials for SMTP AUTH.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The user name.
    pub user: String,
    /// The password.
    pub password: Secret<String>,
}

/// An SMTP or LMTP client for one server.
#[derive(Clone, Debug)]
pub struct SmtpClient {
    /// The server's protocol.
    pub protocol: Protocol,
    /// Host name or IP address, which the certificate must match.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The TLS mode.
    pub security: Security,
    /// Credentials, if the server requires authentication.
    pub credentials: Option<Credentials>,
    /// The local host name for EHLO or LHLO.
    pub host_name: String,
}

#[async_trait]
impl Smarthost for SmtpClient {
    async fn connect(&self) -> Result<Box<dyn Connection>, SmarthostError> {
        let stream = self.dial().await?;
        // Disable Nagle's algorithm, so that the last write is not delayed.
        let _ = stream.set_nodelay(true);
        Ok(Box::new(self.open(Box::new(stream)).await?))
    }
}

impl SmtpClient {
    /// Checks whether the server accepts a recipient, without sending a message.
    ///
    /// # Errors
    /// Fails if the server is unreachable or the session fails.
    pub async fn check_recipient(&self, recipient: &str) -> Result<RecipientResult, SmarthostError> {
        let stream = self.dial().await?;
        self.open(Box::new(stream)).await?.check_recipient(recipient).await
    }

    /// Connects to the first resolved address that accepts the connection.
    async fn dial(&self) -> Result<TcpStream, SmarthostError> {
        let failed = |source| SmarthostError::Connect { host: self.host.clone(), source };
        let timed_out = || io::Error::from(io::ErrorKind::TimedOut);
        let found = bulkhead::resolve(&self.host, self.port);
        let found = tokio::time::timeout(CONNECT_TIMEOUT, found).await;
        let addresses = found.unwrap_or_else(|_| Err(timed_out())).map_err(failed)?;
        let mut last = io::Error::from(io::ErrorKind::NotFound);
        for address in addresses {
            let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            match connected.unwrap_or_else(|_| Err(timed_out())) {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            }
        }
        Err(failed(last))
    }

    /// Sets up the session: greeting, hello, TLS and authentication.
    pub(crate) async fn open(&self, stream: Box<dyn Transport>) -> Result<SmtpConnection, SmarthostError> {
        let stream = match &self.security {
            Security::Implicit(client) => self.secured(client, stream).await?,
            Security::None | Security::StartTls(_) => stream,
        };
        let mut session = SmtpSession::new(stream);
        session.greeting().await?;
        session.hello(self.protocol, &self.host_name).await?;
        if let Security::StartTls(client) = &self.security {
            let stream = session.starttls().await?;
            session = SmtpSession::new(self.secured(client, stream).await?);
            // Extensions advertised before TLS may have been forged.
            session.hello(self.protocol, &self.host_name).await?;
        }
        if let Some(credentials) = &self.credentials {
            session.log_in(credentials).await?;
        }
        Ok(SmtpConnection::new(self.protocol, session))
    }

    async fn secured(
        &self,
        client: &MailClient,
        stream: Box<dyn Transport>,
    ) -> Result<Box<dyn Transport>, SmarthostError> {
        let secured = client.connect(stream, &self.host, HANDSHAKE_TIMEOUT).await;
        let stream = secured.map_err(|error| SmarthostError::Tls(Box::new(error)))?;
        Ok(Box::new(stream))
    }
}
