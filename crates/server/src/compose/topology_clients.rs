//! Clients of the topology group, through the local storage node or remote ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use host::exit::Failure;
use parking_lot::Mutex;
use router::{TopologyNode, TopologyNodes};
use rpc::{AddressBook, Dialer, DirectoryClient};
use settings::{Role, Settings};
use topology::{NodeState, Topology};

use super::ProcessContext;
use super::static_topology::node_name;

/// Timeout of a DNS lookup, and of a test call.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(2);

/// A node to contact: its name (`None` if any node may answer) and its address.
type Target = (Option<String>, String);

/// The process's clients of the topology group.
pub struct TopologyClients {
    cluster: Option<Arc<tls::ClusterTls>>,
    /// The nodes listed in the settings.
    listed: Vec<Target>,
    /// Seed host names and addresses.
    seeds: Vec<String>,
    local: OnceLock<(String, Arc<dyn TopologyNode>)>,
    book: AddressBook,
    /// Cache of open clients.
    clients: Mutex<BTreeMap<Target, Arc<dyn TopologyNode>>>,
}

impl TopologyClients {
    /// Builds the clients from the settings.
    ///
    /// # Errors
    ///
    /// Fails if the process has no cluster certificate.
    pub fn open(context: &ProcessContext) -> Result<Self, Failure> {
        let topology = &context.topology;
        let role = match (context.has_role(Role::Storage), context.has_role(Role::Proxy)) {
            (true, _) => tls::Role::Storage,
            (false, true) => tls::Role::Proxy,
            (false, false) => tls::Role::Lmtp,
        };
        let networked = topology.is_networked();
        let cluster = networked.then(|| context.certificates.cluster(role, &context.name));
        let others = topology.addresses.iter().filter(|(name, _)| topology.this.as_ref() != Some(name));
        let listed = others.map(|(name, address)| (Some(name.clone()), address.clone()));
        Ok(Self {
            cluster: cluster.transpose()?,
            listed: listed.collect(),
            seeds: topology.seeds.clone(),
            local: OnceLock::new(),
            book: context.address_book.clone(),
            clients: Mutex::default(),
        })
    }

    /// Returns whether a process that starts with these settings, and knows no topology, would miss a cluster that is up.
    pub async fn would_miss(&self, settings: &Settings, known: &Topology) -> bool {
        let listed = settings.cluster.nodes.iter();
        let listed: Vec<Target> =
            listed.map(|node| (Some(node_name(node.id)), node.address.clone())).collect();
        let members = known.nodes.values().filter(|node| node.state != NodeState::Lost);
        let members: Vec<Target> =
            members.map(|node| (Some(node.name.clone()), node.address.clone())).collect();
        // A member that is down is a finding of its own.
        if members.iter().any(|member| listed.contains(member) || settings.cluster.seeds.contains(&member.1))
        {
            return false;
        }
        let seeds = join_all(settings.cluster.seeds.iter().map(|seed| resolved(seed))).await;
        let configured = listed.into_iter().chain(seeds.into_iter().flatten().map(|address| (None, address)));
        !self.reaches_any(configured.collect()).await && self.reaches_any(members).await
    }

    async fn reaches_any(&self, targets: Vec<Target>) -> bool {
        let asked = targets.iter().filter_map(|(name, address)| self.dialer(name.as_deref(), address));
        let mut asked: FuturesUnordered<_> = asked
            .map(|dialer| async move {
                tokio::time::timeout(LOOKUP_TIME_MAX, DirectoryClient::new(&dialer).describe()).await
            })
            .collect();
        while let Some(answer) = asked.next().await {
            if matches!(answer, Ok(Ok(node)) if node.directory.is_some()) {
                return true;
            }
        }
        false
    }

    /// Registers the local storage node. Later calls have no effect.
    pub fn set_local(&self, name: &str, node: Arc<dyn TopologyNode>) {
        let _ = self.local.set((name.to_owned(), node));
    }

    fn client(&self, name: Option<&str>, address: &str) -> Option<Arc<dyn TopologyNode>> {
        if let Some((local, node)) = self.local.get()
            && name == Some(local)
        {
            return Some(Arc::clone(node));
        }
        let dialer = self.dialer(name, address)?;
        let key = (name.map(str::to_owned), address.to_owned());
        let mut clients = self.clients.lock();
        let node = clients.entry(key).or_insert_with(|| Arc::new(DirectoryClient::new(&dialer)));
        Some(Arc::clone(node))
    }

    /// Returns the dialer of a storage node, or `None` in a standalone process.
    pub fn dialer(&self, name: Option<&str>, address: &str) -> Option<Dialer> {
        let cluster = Arc::clone(self.cluster.as_ref()?);
        let dialer = match name {
            Some(name) => Dialer::storage(address.to_owned(), name.parse().ok()?, cluster),
            None => Dialer::any_storage(address.to_owned(), cluster),
        };
        Some(dialer.with_address_book(&self.book))
    }

    /// Returns dialers for all other storage nodes known from the settings, the seeds and the topology.
    pub async fn dialers(&self, known: Option<&Topology>) -> Vec<Dialer> {
        let nodes = known.into_iter().flat_map(|known| known.nodes.values());
        let nodes = nodes.filter(|node| node.state != NodeState::Lost);
        let named = nodes.map(|node| (Some(node.name.clone()), node.address.clone()));
        let seeds = self.seed_addresses().await.into_iter().map(|address| (None, address));
        // A removed node may still be listed. Accept any node at its address, and expect none.
        let is_there = |name: &String| known.is_none_or(|known| known.node_named(name).is_some());
        let listed = self.listed.iter();
        let listed = listed.map(|(name, address)| (name.clone().filter(is_there), address.clone()));
        let targets: BTreeSet<Target> = listed.chain(named).chain(seeds).collect();
        let local = self.local.get().map(|(name, _)| name);
        let others = targets.iter().filter(|(name, _)| name.is_none() || name.as_ref() != local);
        others.filter_map(|(name, address)| self.dialer(name.as_deref(), address)).collect()
    }

    /// Resolves all seeds.
    async fn seed_addresses(&self) -> BTreeSet<String> {
        let found = join_all(self.seeds.iter().map(|seed| resolved(seed))).await;
        found.into_iter().flatten().collect()
    }
}

/// Resolves a seed. On failure it returns the name itself, so that the connection attempt reports the cause.
async fn resolved(seed: &str) -> BTreeSet<String> {
    let found = tokio::time::timeout(LOOKUP_TIME_MAX, tokio::net::lookup_host(seed)).await;
    let found = found.map_err(io::Error::from).flatten();
    match found {
        Ok(addresses) => addresses.map(|address| address.to_string()).collect(),
        Err(error) => {
            tracing::debug!(seed, %error, "failed to resolve seed");
            [seed.to_owned()].into()
        }
    }
}

#[async_trait]
impl TopologyNodes for TopologyClients {
    async fn seeds(&self) -> Vec<Arc<dyn TopologyNode>> {
        let found = self.seed_addresses().await;
        self.clients.lock().retain(|(name, address), _| name.is_some() || found.contains(address));
        let local = self.local.get().map(|(_, node)| Arc::clone(node));
        let listed = self.listed.iter();
        let listed = listed.filter_map(|(name, address)| self.client(name.as_deref(), address));
        let seeds = found.iter().filter_map(|address| self.client(None, address));
        local.into_iter().chain(listed).chain(seeds).collect()
    }

    fn node(&self, name: &str, address: &str) -> Option<Arc<dyn TopologyNode>> {
        self.client(Some(name), address)
    }
}
