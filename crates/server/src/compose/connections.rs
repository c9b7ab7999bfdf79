//! Routers and connections to local and remote storage nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use accounts::AccountRouter;
use host::exit::{Exit, Failure};
use mailstore::ports::StorageNode;
use replicas::NodeAddress;
use router::{Layout, Nodes, Router, TopologyReceiver};
use rpc::{AddressBook, Dialer, NodeClient};
use storage_node::Node;
use tls::Role;
use topology::{NodeState, Topology};

use super::ProcessContext;
use crate::options;

/// Returns dialers for all other storage nodes, using this role's certificate.
///
/// # Errors
///
/// Fails if the role has no certificate.
pub fn dialers(context: &ProcessContext, role: Role) -> Result<BTreeMap<String, Dialer>, Failure> {
    let topology = &context.topology;
    let others: Vec<_> =
        topology.addresses.iter().filter(|(name, _)| topology.this.as_ref() != Some(name)).collect();
    if others.is_empty() {
        return Ok(BTreeMap::new());
    }
    let cluster = context.certificates.cluster(role, &context.name)?;
    let dialer = |(name, address): (&String, &String)| {
        let node = name.parse().expect("invariant: nodes are named by number");
        let dialer = Dialer::storage(address.clone(), node, Arc::clone(&cluster));
        (name.clone(), dialer.with_address_book(&context.address_book))
    };
    Ok(others.into_iter().map(dialer).collect())
}

/// Returns the storage role's mTLS configuration, or `None` for a standalone process.
///
/// # Errors
///
/// Fails if the role has no certificate.
pub fn storage_cluster(context: &ProcessContext) -> Result<Option<Arc<tls::ClusterTls>>, Failure> {
    let networked = context.topology.is_networked();
    let cluster = networked.then(|| context.certificates.cluster(Role::Storage, &context.name));
    cluster.transpose()
}

/// Returns a factory of dialers to other storage nodes, using this node's certificate.
///
/// # Errors
///
/// Fails if the node has no certificate.
pub fn dial_storage(
    context: &ProcessContext,
) -> Result<impl Fn(&NodeAddress) -> Option<Dialer> + use<>, Failure> {
    let cluster = storage_cluster(context)?;
    let book = context.address_book.clone();
    Ok(move |node: &NodeAddress| {
        let name = node.name.parse().ok()?;
        let cluster = Arc::clone(cluster.as_ref()?);
        Some(Dialer::storage(node.address.clone(), name, cluster).with_address_book(&book))
    })
}

/// Returns the router through which a role reaches every account. It transparently calls the local node directly and
/// the others over gRPC.
///
/// # Errors
///
/// Fails if the role has no certificate or the account settings are invalid.
pub fn router(context: &ProcessContext, role: Role, local: Option<&Node>) -> Result<AccountRouter, Failure> {
    let mut nodes: BTreeMap<String, Arc<dyn StorageNode>> = BTreeMap::new();
    for (name, dialer) in dialers(context, role)? {
        nodes.insert(name, Arc::new(NodeClient::new(&dialer.with_detours())));
    }
    if let Some((name, node)) = context.topology.this.clone().zip(local) {
        nodes.insert(name, Arc::new(node.clone()));
    }
    let settings = &context.settings;
    let routing = options::accounts::router(settings, context.data.private("spool")?);
    let near = if local.is_some() { context.topology.this.clone() } else { None };
    let router = Router::new(context.topology.layout.clone(), nodes, routing)
        .with_default_backends(options::passthrough::default_backends(settings))
        .with_request_limits(options::accounts::requests(settings))
        .with_read_ahead(options::accounts::shared_memory_bytes(settings))
        .with_links(context.address_book.links().clone())
        .with_near(near.into_iter().collect());
    let defaults = options::accounts::defaults(settings)
        .map_err(|error| Failure::new(Exit::Config, format!("settings: `account.mailboxes`: {error}")))?;
    Ok(AccountRouter::new(router, defaults)
        .with_delimiters(options::lmtp::subaddresses(settings))
        .with_master_separator(options::logins::names(settings).master_separator))
}

/// Returns a task that updates a router on each topology change, until the sender is dropped.
///
/// # Errors
///
/// Fails if the role has no certificate.
pub fn follow(
    context: &ProcessContext,
    role: Role,
    router: &Router,
    local: Option<&Node>,
    mut known: TopologyReceiver,
) -> Result<impl Future<Output = ()> + Send + use<>, Failure> {
    let networked = context.topology.is_networked();
    let cluster = networked.then(|| context.certificates.cluster(role, &context.name));
    let mut nodes = NodeConnections {
        cluster: cluster.transpose()?,
        local: context.topology.this.clone().zip(local.cloned()),
        book: context.address_book.clone(),
        cache: BTreeMap::new(),
    };
    let router = router.clone();
    Ok(async move {
        loop {
            let newest = known.borrow_and_update().clone();
            if let Some(topology) = newest {
                router.adopt(Layout::of(&topology), nodes.of(&topology));
            }
            if known.changed().await.is_err() {
                return;
            }
        }
    })
}

/// Connections to storage nodes, cached while the topology lists them.
struct NodeConnections {
    cluster: Option<Arc<tls::ClusterTls>>,
    local: Option<(String, Node)>,
    book: AddressBook,
    /// Keyed by name and address.
    cache: BTreeMap<(String, String), Arc<dyn StorageNode>>,
}

impl NodeConnections {
    fn of(&mut self, topology: &Topology) -> Nodes {
        let named = topology.nodes.values().filter(|node| node.state != NodeState::Lost);
        let wanted: Vec<_> = named.map(|node| (node.name.clone(), node.address.clone())).collect();
        self.cache.retain(|cache, _| wanted.contains(cache));
        let mut nodes = Nodes::new();
        for (name, address) in wanted {
            if let Some(node) = self.node(&name, &address) {
                nodes.insert(name, node);
            }
        }
        nodes
    }

    fn node(&mut self, name: &str, address: &str) -> Option<Arc<dyn StorageNode>> {
        if let Some((local, node)) = &self.local
            && local == name
        {
            return Some(Arc::new(node.clone()));
        }
        let key = (name.to_owned(), address.to_owned());
        if let Some(cache) = self.cache.get(&key) {
            return Some(Arc::clone(cache));
        }
        let dialer =
            Dialer::storage(address.to_owned(), name.parse().ok()?, Arc::clone(self.cluster.as_ref()?));
        let node: Arc<dyn StorageNode> =
            Arc::new(NodeClient::new(&dialer.with_address_book(&self.book).with_detours()));
        self.cache.insert(key, Arc::clone(&node));
        Some(node)
    }
}
