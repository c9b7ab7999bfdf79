//! Wraps a connection's stream in TLS or compression.

use std::sync::Arc;

use imap_wire::frame::Framer;
use listener::{ByteStream, Transport};
use tls::MailServer;

use super::{Connection, limits};
use crate::completion::Disconnect;
use crate::options::ProxyOptions;
use crate::session::Session;

/// The stream change to apply once the current command completes.
pub(crate) enum Upgrade {
    /// STARTTLS (RFC 3501 §6.2.1).
    Tls(Arc<MailServer>),
    /// COMPRESS (RFC 4978).
    Deflate,
    /// UNAUTHENTICATE turns compression off (RFC 8437 §4.1).
    Uncompressed,
}

impl Connection {
    /// Applies the change, after flushing the command's response on the old stream.
    pub(crate) async fn apply(&mut self, upgrade: Upgrade) -> Result<(), Disconnect> {
        self.client.transport.flush().await.map_err(Disconnect::Lost)?;
        match upgrade {
            Upgrade::Tls(server) => self.start_tls(&server).await,
            Upgrade::Deflate => {
                self.client.transport.start_compression();
                self.session.compressed = true;
                Ok(())
            }
            Upgrade::Uncompressed => {
                let ended = self.client.transport.end_compression().await;
                ended.map_err(Disconnect::Lost)
            }
        }
    }

    /// Starts TLS and discards the session state from before the handshake (RFC 3501 §6.2.1).
    async fn start_tls(&mut self, server: &MailServer) -> Result<(), Disconnect> {
        let handshake_max = self.services.options.times.handshake_max;
        let drain = &self.services.connections.drain;
        let transport = &mut self.client.transport;
        let started = transport.start_tls(server, handshake_max, drain).await;
        self.security = started.ok_or(Disconnect::Silent)?;
        self.client.framer = Framer::new(limits(&self.services.options, false), self.parse_options());
        self.session = Session {
            bad_commands: self.session.bad_commands,
            failed_logins: self.session.failed_logins,
            ..Session::default()
        };
        self.forget_originating_ip();
        Ok(())
    }
}

/// Returns a transport with the pre-login limits.
pub(crate) fn transport(stream: Box<dyn ByteStream>, options: &ProxyOptions) -> Transport {
    Transport::new(stream, output_bytes_max(options, false), options.times.write_max)
}

/// Returns the output buffer limit in bytes. Before login it is capped at the command size limit.
pub(crate) fn output_bytes_max(options: &ProxyOptions, logged_in: bool) -> usize {
    if logged_in {
        options.output_bytes_max
    } else {
        options.output_bytes_max.min(options.before_login.command_bytes_max)
    }
}
