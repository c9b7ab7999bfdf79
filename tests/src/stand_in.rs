//! Substitutes Debian's Dovecot for our server, to distinguish a client's bugs from ours.

use crate::Server;
use crate::dovecot::{Dovecot, DovecotOptions};
use crate::server::Access;

/// A server that mail clients are tested against.
#[derive(Debug)]
pub struct Target {
    access: Access,
    // Stopped on drop.
    _server: Running,
}

#[derive(Debug)]
enum Running {
    Ours { _server: Box<Server> },
    Dovecot { _server: Box<Dovecot> },
}

impl Target {
    /// Starts our server, or the one that `FACTEUR_STAND_IN` names.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start() -> Self {
        match std::env::var("FACTEUR_STAND_IN").as_deref() {
            Ok("dovecot") => Self::dovecot(),
            _ => {
                let server = Box::new(Server::start());
                Self { access: server.access().clone(), _server: Running::Ours { _server: server } }
            }
        }
    }

    /// Starts Debian's Dovecot.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn dovecot() -> Self {
        let server = Box::new(Dovecot::start(&DovecotOptions::default()));
        Self { access: server.access().clone(), _server: Running::Dovecot { _server: server } }
    }

    /// Returns how to reach it.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.access
    }
}
