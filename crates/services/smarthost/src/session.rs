//! SMTP command and reply I/O, and session setup.

use std::io;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sasl::{Secret, plain_message};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use crate::client::{Credentials, Protocol};
use crate::envelope::EhloExtensions;
use crate::error::SmarthostError;
use crate::reply::Reply;

/// Timeout for the greeting, the setup commands, MAIL and RCPT (RFC 5321 §4.5.3.2).
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Timeout for QUIT, whose reply is not needed.
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a reply, in bytes.
const REPLY_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of pipelined commands. Their replies must fit into the socket buffers.
const PIPELINE_DEPTH: usize = 100;

/// A byte stream, with or without TLS.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// An SMTP or LMTP session.
pub(crate) struct SmtpSession {
    stream: BufReader<Box<dyn Transport>>,
    pub(crate) offers: EhloExtensions,
}

impl SmtpSession {
    pub(crate) fn new(stream: Box<dyn Transport>) -> Self {
        Self { stream: BufReader::new(stream), offers: EhloExtensions::default() }
    }

    /// Waits for the server's greeting.
    pub(crate) async fn greeting(&mut self) -> Result<(), SmarthostError> {
        let reply = self.reply(COMMAND_TIMEOUT).await?;
        positive("the connection", reply).map(drop)
    }

    /// Sends EHLO or LHLO, and records the advertised extensions.
    pub(crate) async fn hello(&mut self, protocol: Protocol, host_name: &str) -> Result<(), SmarthostError> {
        let hello = protocol.hello();
        let reply = self.request(&format!("{hello} {host_name}")).await?;
        self.offers = EhloExtensions::of(positive(hello, reply)?);
        Ok(())
    }

    /// Sends STARTTLS, and returns the stream for the handshake.
    pub(crate) async fn starttls(mut self) -> Result<Box<dyn Transport>, SmarthostError> {
        if !self.offers.has("STARTTLS") {
            return Err(SmarthostError::NotOffered("STARTTLS"));
        }
        let reply = self.request("STARTTLS").await?;
        positive("STARTTLS", reply)?;
        if self.stream.buffer().is_empty() {
            Ok(self.stream.into_inner())
        } else {
            // Buffered plaintext may have been injected, and would be treated as protected by TLS (RFC 3207 §4.2).
            Err(SmarthostError::Malformed)
        }
    }

    /// Authenticates (RFC 4954).
    pub(crate) async fn log_in(&mut self, credentials: &Credentials) -> Result<(), SmarthostError> {
        let mechanisms = self.offers.find("AUTH").unwrap_or_default();
        let offers = |name: &str| mechanisms.split(' ').any(|offered| offered.eq_ignore_ascii_case(name));
        let user = credentials.user.as_str();
        let password = credentials.password.expose();
        let encoded = |bytes: &[u8]| STANDARD.encode(bytes);
        let commands = match plain_message(user, password) {
            Some(message) if offers("PLAIN") => {
                vec![Secret::new(format!("AUTH PLAIN {}", encoded(message.expose())))]
            }
            _ if offers("LOGIN") => vec![
                Secret::new("AUTH LOGIN".to_owned()),
                Secret::new(encoded(user.as_bytes())),
                Secret::new(encoded(password.as_bytes())),
            ],
            _ => return Err(SmarthostError::NotOffered("AUTH PLAIN or AUTH LOGIN")),
        };
        for command in &commands {
            let reply = self.request(command.expose()).await?;
            if reply.code != 334 {
                return positive("AUTH", reply).map(drop);
            }
        }
        Err(SmarthostError::Malformed)
    }

    /// Sends a command and returns the reply.
    pub(crate) async fn request(&mut self, command: &str) -> Result<Reply, SmarthostError> {
        self.request_with_timeout(COMMAND_TIMEOUT, command).await
    }

    /// Like [`request`](Self::request), with a custom timeout.
    pub(crate) async fn request_with_timeout(
        &mut self,
        limit: Duration,
        command: &str,
    ) -> Result<Reply, SmarthostError> {
        self.write(format!("{command}\r\n").as_bytes(), limit).await?;
        self.reply(limit).await
    }

    /// Sends commands and returns the reply to each. They are pipelined if the server supports it (RFC 2920).
    pub(crate) async fn request_all(&mut self, commands: &[&str]) -> Result<Vec<Reply>, SmarthostError> {
        let ahead = if self.offers.has("PIPELINING") { PIPELINE_DEPTH } else { 1 };
        let mut replies = Vec::with_capacity(commands.len());
        for chunk in commands.chunks(ahead) {
            let lines: String = chunk.iter().flat_map(|command| [*command, "\r\n"]).collect();
            self.write(lines.as_bytes(), COMMAND_TIMEOUT).await?;
            for _ in chunk {
                replies.push(self.reply(COMMAND_TIMEOUT).await?);
            }
        }
        Ok(replies)
    }

    /// Sends raw bytes.
    pub(crate) async fn write(&mut self, bytes: &[u8], limit: Duration) -> Result<(), SmarthostError> {
        let written = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        Ok(within(limit, written).await??)
    }

    /// Waits for a reply.
    pub(crate) async fn reply(&mut self, limit: Duration) -> Result<Reply, SmarthostError> {
        within(limit, self.read_reply()).await?
    }

    async fn read_reply(&mut self) -> Result<Reply, SmarthostError> {
        let mut bytes = Vec::new();
        loop {
            let begin = bytes.len();
            let remaining = REPLY_BYTES_MAX.saturating_sub(begin) as u64;
            let mut rest = (&mut self.stream).take(remaining);
            rest.read_until(b'\n', &mut bytes).await?;
            let line = bytes.get(begin..).unwrap_or_default();
            if line.last() != Some(&b'\n') {
                return Err(if bytes.len() < REPLY_BYTES_MAX {
                    io::Error::from(io::ErrorKind::UnexpectedEof).into()
                } else {
                    SmarthostError::Malformed
                });
            }
            if line.get(3) != Some(&b'-') {
                return Reply::parse(&bytes).ok_or(SmarthostError::Malformed);
            }
        }
    }

    /// Sends QUIT.
    pub(crate) async fn quit(mut self) {
        // The session ends whatever the reply is.
        let _ = self.request_with_timeout(QUIT_TIMEOUT, "QUIT").await;
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, SmarthostError> {
    let done = tokio::time::timeout(limit, work).await;
    done.map_err(|_| SmarthostError::Timeout(limit))
}

fn positive(command: &'static str, reply: Reply) -> Result<Reply, SmarthostError> {
    if reply.is_positive() { Ok(reply) } else { Err(SmarthostError::Refused { command, reply }) }
}
