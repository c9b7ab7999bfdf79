//! Connects to a remote server, with or without TLS.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tls::MailClient;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::error::ImportError;

/// Timeout for the TCP connection, and again for the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// A byte stream, with or without TLS.
pub trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// The TLS mode of a connection.
#[derive(Clone, Debug)]
pub enum Security {
    /// Plaintext: anyone on the network path can read passwords and mail.
    None,
    /// Mandatory STARTTLS.
    StartTls(MailClient),
    /// Implicit TLS.
    Implicit(MailClient),
}

/// Opens connections.
#[async_trait]
pub trait Dial: Debug + Send + Sync {
    /// Connects to `host` on `port`.
    async fn dial(&self, host: &str, port: u16) -> io::Result<Box<dyn Transport>>;
}

/// Connects over TCP.
#[derive(Clone, Copy, Debug)]
struct TcpDialer;

#[async_trait]
impl Dial for TcpDialer {
    async fn dial(&self, host: &str, port: u16) -> io::Result<Box<dyn Transport>> {
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }
}

/// A remote server.
#[derive(Clone, Debug)]
pub struct Server {
    /// Host name or IP address, which the certificate must match.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The TLS mode.
    pub security: Security,
    /// Opens the connections.
    pub dial: Arc<dyn Dial>,
}

impl Server {
    /// Creates a server that is reached over TCP.
    #[must_use]
    pub fn new(host: String, port: u16, security: Security) -> Self {
        let dial = Arc::new(TcpDialer);
        Self { host, port, security, dial }
    }

    fn name(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Connects, and performs the handshake if TLS is implicit.
    pub(crate) async fn connect(&self) -> Result<Box<dyn Transport>, ImportError> {
        let dialled = timeout(CONNECT_TIMEOUT, self.dial.dial(&self.host, self.port)).await;
        let dialled = dialled.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let stream = dialled.map_err(|source| ImportError::Connect { server: self.name(), source })?;
        match &self.security {
            Security::Implicit(client) => self.start_tls(client, stream).await,
            Security::None | Security::StartTls(_) => Ok(stream),
        }
    }

    /// Performs the TLS handshake.
    pub(crate) async fn start_tls(
        &self,
        client: &MailClient,
        stream: Box<dyn Transport>,
    ) -> Result<Box<dyn Transport>, ImportError> {
        let start_tls = client.connect(stream, &self.host, CONNECT_TIMEOUT).await;
        let stream = start_tls.map_err(|error| ImportError::handshake(self.name(), error))?;
        Ok(Box::new(stream))
    }
}
