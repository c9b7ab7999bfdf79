//! Admission and implicit TLS for new connections of protocols that have a login.

use std::time::Duration;

use crate::accept_rate::Arrival;
use crate::admission::AdmissionPermit;
use crate::client::Client;
use crate::connections::{Connections, IncomingConnection};
use crate::error::ServeError;
use crate::limit::Limit;
use crate::metrics::ConnectionMetrics;
use crate::security::{Protection, Security};
use crate::socket::Peer;
use crate::stream::ByteStream;
use crate::transport::Transport;

/// Timeout of a TLS handshake whose only purpose is to deliver a rejection.
const REFUSAL_HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// A role's parameters for accepting connections.
pub struct AcceptOptions<'a> {
    /// Protocol label for metrics and logs.
    pub protocol: &'static str,
    /// Counts rejected connections.
    pub metrics: &'a ConnectionMetrics,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
    /// Encodes the protocol's rejection reply.
    pub refusal: fn(Limit) -> Vec<u8>,
}

/// An admitted connection whose client has not logged in.
pub struct PreAuthConnection {
    /// The stream, after the handshake for implicit TLS.
    pub stream: Box<dyn ByteStream>,
    /// The client.
    pub client: Client,
    /// The TLS state.
    pub protection: Protection,
    /// The connection's permit.
    pub permit: AdmissionPermit,
    /// The permit for an unauthenticated connection, to be released at login.
    pub before_login: AdmissionPermit,
}

impl Connections {
    /// Admits a connection, or sends it a rejection reply (after the handshake, for implicit TLS). Returns `None` for a
    /// health check, for a client that has gone before its handshake, or during shutdown.
    ///
    /// # Errors
    ///
    /// Fails if the handshake fails or there are too many connections.
    pub async fn receive(
        &self,
        stream: Box<dyn ByteStream>,
        peer: Peer,
        security: Security,
        accept_options: AcceptOptions<'_>,
    ) -> Result<Option<PreAuthConnection>, ServeError> {
        let Some(arrival) = Box::pin(self.arrival(stream, peer)).await else {
            return Ok(None);
        };
        let IncomingConnection { stream, client, permit } = arrival;
        let record_rejection =
            |limit| self.record_rejection(accept_options.metrics, limit, accept_options.protocol, &client);
        let before_login = |permit| Ok((permit, self.admission.before_login(&client)?));
        let permits = match permit.and_then(before_login) {
            Ok(permits) => self.load.cpu.pass().await.map(|()| permits),
            Err(limit) => Err(limit),
        };
        self.count_arrival(permits.as_ref().err());
        let (permit, before_login) = match permits {
            Ok(permits) => permits,
            Err(limit) => {
                record_rejection(limit);
                Box::pin(self.refuse(stream, security, (accept_options.refusal)(limit))).await;
                return Err(ServeError::TooMany);
            }
        };
        if has_abandoned_handshake(&*stream, &security) {
            return Ok(None);
        }
        let protected = tokio::select! {
            protected = Box::pin(security.protect(stream, accept_options.handshake_max)) => protected,
            // Unauthenticated connections have nothing to lose, so close them immediately.
            () = self.drain.begun() => return Ok(None),
        };
        let (stream, protection) = protected.inspect_err(|error| {
            if error.is_unexpected_header() {
                record_rejection(Limit::ProxyHeader);
            }
        })?;
        Ok(Some(PreAuthConnection { stream, client, protection, permit, before_login }))
    }

    /// Other limits concern one client, which must not slow down the listener for everybody.
    fn count_arrival(&self, refusal: Option<&Limit>) {
        self.load.accept_rate.count(match refusal {
            None => Arrival::Greeted,
            Some(Limit::Cpu) => Arrival::RefusedForCpu,
            Some(Limit::Memory | Limit::StorageRequests) => Arrival::RefusedAtOnce,
            Some(_) => return,
        });
    }

    async fn refuse(&self, stream: Box<dyn ByteStream>, security: Security, text: Vec<u8>) {
        let Some(_permit) = self.begin_refusal() else {
            return;
        };
        // The handshake costs a large part of what serving the client would, so it gets only spare CPU time.
        let is_cpu_short = self.load.cpu.is_shedding() || self.load.accept_rate.limit().is_some();
        if matches!(security, Security::Implicit(_)) && (is_cpu_short || self.load.cpu.pass().await.is_err())
        {
            return;
        }
        if has_abandoned_handshake(&*stream, &security) {
            return;
        }
        let Ok((stream, _)) = security.protect(stream, REFUSAL_HANDSHAKE_MAX).await else {
            return;
        };
        let mut transport = Transport::new(stream, text.len(), REFUSAL_HANDSHAKE_MAX);
        transport.output().extend_from_slice(&text);
        transport.close().await;
    }
}

/// A client that has closed its sending side cannot finish a handshake. Without TLS, it may still expect responses.
fn has_abandoned_handshake(stream: &dyn ByteStream, security: &Security) -> bool {
    matches!(security, Security::Implicit(_)) && stream.has_stopped_sending()
}
