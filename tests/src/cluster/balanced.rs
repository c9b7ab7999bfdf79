//! A cluster behind a load balancer.

use std::net::SocketAddr;
use std::path::Path;

use super::{Cluster, Plan};
use crate::certificates::Certificates;
use crate::mta_listeners::MtaListeners;
use crate::network::Party;
use crate::relay::Relay;
use crate::server::{Access, PASSWORD};
use crate::services::Services;
use crate::{Scratch, Server, ServerOptions};

/// Three storage nodes and two proxies that appear as one server: each protocol has one address, which distributes
/// connections round-robin.
#[derive(Debug)]
pub struct BalancedCluster {
    /// Its processes.
    pub cluster: Cluster,
    /// How clients reach it.
    pub access: Access,
    /// The addresses of its other protocols.
    pub services: Services,
    // Holds the certificate that both proxies present.
    _scratch: Scratch,
}

impl BalancedCluster {
    /// Starts it with one group, so that one node leads everything, and with long election timeouts.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(adjust: impl Fn(Party, ServerOptions) -> ServerOptions) -> Self {
        let scratch = Scratch::new();
        let certificates = Certificates::make(&scratch);
        let quoted = |path: &Path| format!("{path:?}");
        let each = [(); 2].map(|()| Services::choose());
        let plan = Plan { proxies: each.len(), ..Plan::default() };
        let cluster = Cluster::build(plan, |party, options| {
            let options = options.slow_elections().set("storage", "groups", "1");
            let options = match party {
                Party::Proxy(index) => each[index]
                    .enable(options)
                    .set("tls", "cert_file", &quoted(&certificates.certificate))
                    .set("tls", "key_file", &quoted(&certificates.key)),
                Party::Node(_) | Party::Clients => options,
            };
            adjust(party, options)
        });
        let reached = |address: fn(&Access) -> SocketAddr| {
            let proxies = cluster.proxies.iter();
            round_robin(proxies.map(|proxy| address(proxy.access())))
        };
        let service_address = |address: fn(&Services) -> SocketAddr| round_robin(each.iter().map(address));
        let access = Access {
            imap: reached(|access| access.imap),
            imaps: reached(|access| access.imaps),
            lmtp: reached(|access| access.lmtp),
            certificates,
            ..cluster.access().clone()
        };
        let services = Services {
            pop3: service_address(|services| services.pop3),
            pop3s: service_address(|services| services.pop3s),
            managesieve: service_address(|services| services.managesieve),
            mta_listeners: MtaListeners {
                lookup: service_address(|services| services.mta_listeners.lookup),
                sasl: service_address(|services| services.mta_listeners.sasl),
            },
        };
        Self { cluster, access, services, _scratch: scratch }
    }

    /// Returns a process that serves admin commands.
    ///
    /// # Panics
    /// Never: there are storage nodes.
    #[must_use]
    pub fn administrator(&self) -> &Server {
        self.cluster.nodes.first().expect("invariant: three nodes")
    }

    /// Creates an account and returns how its user reaches the server.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn user(&self, name: &str) -> Access {
        let user = format!("{name}@example.org");
        self.administrator().add_account(&user, PASSWORD, &[]);
        Access { user, ..self.access.clone() }
    }
}

/// Returns an address that forwards to these addresses round-robin.
fn round_robin(backends: impl Iterator<Item = SocketAddr>) -> SocketAddr {
    let relay = Relay::begin();
    relay.set_backends(backends);
    relay.address()
}
