//! The listeners for an MTA's recipient lookups and SASL authentication. They are disabled by default.

use std::net::SocketAddr;

use crate::ServerOptions;
use crate::ports::free_address;

/// The addresses of the MTA-facing listeners.
#[derive(Clone, Copy, Debug)]
pub struct MtaListeners {
    /// For recipient lookups.
    pub lookup: SocketAddr,
    /// For authenticating submission users.
    pub sasl: SocketAddr,
}

impl MtaListeners {
    /// Chooses free addresses.
    #[must_use]
    pub fn choose() -> Self {
        Self { lookup: free_address(), sasl: free_address() }
    }

    /// Enables these listeners in a server's options.
    #[must_use]
    pub fn enable(&self, options: ServerOptions) -> ServerOptions {
        let at = |address: SocketAddr| format!("[\"{address}\"]");
        options.set("listen", "lookup", &at(self.lookup)).set("listen", "sasl", &at(self.sasl))
    }
}
