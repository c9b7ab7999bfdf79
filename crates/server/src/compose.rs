//! Wires the components of one process together.
//!
//! [`ProcessContext`] is the context that all components share: settings, data directory, certificates and peers. From it,
//! `storage.rs` builds the storage node, `connections.rs` the routers to local and remote storage nodes, `frontends.rs`
//! the client-facing roles, and `listeners.rs` their sockets. `server.rs` starts them, with their tasks in
//! `tasks.rs`, and shuts them down in reverse order.

pub mod addresses;
mod certificate_check;
pub(crate) mod checks;
pub mod clients;
pub mod connections;
mod enrolment;
mod external_auth;
mod fencing;
mod frontends;
mod gauges;
mod health;
pub(crate) mod joining;
pub mod last_node;
mod links;
pub(crate) mod listeners;
mod maintenance;
pub mod members;
mod moved_nodes;
mod mta_sockets;
pub mod original;
mod progress;
pub mod rescue;
mod rspamd;
pub mod server;
pub mod static_topology;
pub mod storage;
mod tables;
mod tasks;
mod time;
mod topology_clients;
mod topology_service;
pub mod user_sources;
pub mod webhook;

pub use diagnosis::remedy;
pub use fencing::failure as fence_failure;

use consensus::Formats;
use data_dir::DataDir;
use host::exit::{Exit, Failure};
use pki::Certificates;
use router::TopologyCache;
use rpc::{AddressBook, OwnCluster};
use settings::{Role, Settings};
use tls::NodeName;

use crate::Build;
use static_topology::StaticTopology;

/// The context that all components of the process share.
pub struct ProcessContext {
    /// The settings.
    pub settings: Settings,
    /// The data directory.
    pub data: DataDir,
    /// The storage nodes and what each holds.
    pub topology: StaticTopology,
    /// The process's certificates.
    pub certificates: Certificates,
    /// The process's name in the cluster.
    pub name: NodeName,
    /// The host name, for greetings and certificates.
    pub host: String,
    /// The version of the binary.
    pub version: &'static str,
    /// The format versions in which logs and snapshots are written.
    pub formats: Formats,
    /// Storage node addresses learned outside the settings and the topology.
    pub address_book: AddressBook,
    /// The newest topology. A process without the storage role gets it from a storage node.
    pub known: TopologyCache,
}

impl ProcessContext {
    /// Opens the data directory and the certificates.
    ///
    /// # Errors
    ///
    /// Fails if the directory is in use or the settings conflict.
    pub fn open(settings: Settings, build: &Build) -> Result<Self, Failure> {
        let data = DataDir::open(&settings)?;
        Self::of(settings, data, build)
    }

    /// Opens the certificates for a data directory that is already open.
    ///
    /// # Errors
    ///
    /// Fails if the settings conflict.
    pub fn of(settings: Settings, data: DataDir, build: &Build) -> Result<Self, Failure> {
        let host = host_name(&settings);
        let name = name_in_cluster(&settings, &host)?;
        let topology = StaticTopology::of(&settings)?;
        let certificates = Certificates::open(&settings, &data, topology.is_networked())?;
        let known = TopologyCache::default();
        let cached = known.clone();
        let cluster = OwnCluster::new(
            move || cached.get().map(|known| (known.cluster, known.takeover)),
            settings.server.roles.contains(&Role::Storage),
        );
        Ok(Self {
            settings,
            data,
            topology,
            certificates,
            name,
            host,
            version: build.version,
            formats: build.formats.clone(),
            address_book: AddressBook::of(cluster),
            known,
        })
    }

    /// Returns whether the process has this role.
    pub fn has_role(&self, role: Role) -> bool {
        self.settings.server.roles.contains(&role)
    }
}

/// Returns the configured host name, or else the machine's.
pub fn host_name(settings: &Settings) -> String {
    settings.server.host_name.clone().unwrap_or_else(host::name)
}

/// Returns the process's name in the cluster: a storage node is named after its node id, any other process after its
/// host.
///
/// # Errors
///
/// Fails if the host name is not valid in a certificate.
pub fn name_in_cluster(settings: &Settings, host: &str) -> Result<NodeName, Failure> {
    let name = if settings.server.roles.contains(&Role::Storage) {
        static_topology::node_name(settings.cluster.node_id)
    } else {
        host.to_ascii_lowercase()
    };
    name.parse().map_err(|_| {
        Failure::new(
            Exit::Config,
            format!("settings: `server.host_name`: {name:?} is not a valid name for a cluster process"),
        )
    })
}
