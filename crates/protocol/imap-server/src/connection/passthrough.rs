//! Passthrough: relays sessions to the backend that serves their user.

use std::sync::Arc;

use listener::{AdmissionPermit, ByteStream};
use logins::{BackendConnection, Stage, StorageSession, ended, session_end};

use super::Connection;

/// A session that is passed through to a backend.
pub(crate) struct PassthroughSession {
    stream: Box<dyn ByteStream>,
    session: Arc<StorageSession>,
    _permit: AdmissionPermit,
}

impl PassthroughSession {
    pub(crate) fn new(session: StorageSession, backend: BackendConnection, permit: AdmissionPermit) -> Self {
        Self { stream: backend.stream, session: Arc::new(session), _permit: permit }
    }
}

impl Connection {
    /// Relays between the client and the backend until either disconnects. The stream is not parsed, so no response can
    /// be injected: a terminated session is simply closed. `drain_position` is its position in the drain order.
    pub(crate) async fn relay(&mut self, passthrough: PassthroughSession, drain_position: f64) {
        self.enter(Stage::Authenticated);
        let services = Arc::clone(&self.services);
        let session = passthrough.session;
        let authentication = Arc::clone(&services.logins.authentication);
        let mut session_end = Some(session_end(authentication, Arc::clone(&session)));
        let silence_max = services.options.times.autologout;
        let relayed = tokio::select! {
            relayed = self.client.transport.relay(passthrough.stream, silence_max) => relayed,
            reason = ended(&mut session_end) => {
                tracing::debug!(reason, "passthrough session terminated");
                Ok(())
            }
            () = services.connections.drain.reaches(drain_position) => Ok(()),
        };
        if let Err(error) = relayed {
            tracing::debug!(%error, "passthrough relay failed; closing the connection");
        }
        services.logins.end_session(&services.connections, &session);
    }
}
