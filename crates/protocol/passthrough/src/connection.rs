//! Line-based I/O with a backend, up to the end of the login.

use std::time::Duration;

use listener::ByteStream;
use sasl::Secret;
use tls::MailClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::error::BackendError;
use crate::options::BackendTlsMode;

/// TLS handshake timeout.
const HANDSHAKE_MAX: Duration = Duration::from_secs(20);
/// Maximum line length.
const LINE_BYTES_MAX: usize = 64 * 1024;

/// The TLS settings for a connection to a backend.
pub(crate) struct TlsParameters<'a> {
    pub(crate) host: &'a str,
    pub(crate) tls: &'a MailClient,
    pub(crate) tls_mode: BackendTlsMode,
}

impl TlsParameters<'_> {
    /// Starts a connection, with a TLS handshake if TLS is implicit.
    pub(crate) async fn begin(&self, stream: Box<dyn ByteStream>) -> Result<LineConnection, BackendError> {
        let connection = LineConnection { stream };
        match self.tls_mode {
            BackendTlsMode::Implicit => self.start_tls(connection).await,
            BackendTlsMode::StartTls => Ok(connection),
        }
    }

    /// Upgrades the connection to TLS.
    pub(crate) async fn start_tls(&self, connection: LineConnection) -> Result<LineConnection, BackendError> {
        let secured = self.tls.connect(connection.stream, self.host, HANDSHAKE_MAX).await;
        let stream = secured.map_err(|error| BackendError::Tls(Box::new(error)))?;
        Ok(LineConnection { stream: Box::new(stream) })
    }
}

/// A line-oriented connection to a backend.
pub(crate) struct LineConnection {
    stream: Box<dyn ByteStream>,
}

impl LineConnection {
    /// Sends a line.
    pub(crate) async fn write_line(&mut self, line: impl AsRef<[u8]> + Send) -> Result<(), BackendError> {
        let line = Secret::new([line.as_ref(), b"\r\n"].concat());
        self.stream.write_all(line.expose()).await?;
        Ok(self.stream.flush().await?)
    }

    /// Reads a line and returns it without its terminator. It reads byte by byte, because the following bytes belong to
    /// the stream's next owner: a TLS handshake or the user's session. TLS buffers the bytes in memory.
    pub(crate) async fn read_line(&mut self) -> Result<String, BackendError> {
        let mut line = Vec::new();
        loop {
            match self.stream.read_u8().await? {
                b'\n' => break,
                byte if line.len() < LINE_BYTES_MAX => line.push(byte),
                _ => return Err(BackendError::Malformed),
            }
        }
        let line = line.strip_suffix(b"\r").unwrap_or(&line);
        Ok(String::from_utf8_lossy(line).into_owned())
    }

    /// Returns the stream, for passing the session through.
    pub(crate) fn into_stream(self) -> Box<dyn ByteStream> {
        self.stream
    }
}
