//! Asks the storage nodes for renewed certificates, and for the next step of a CA rotation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use pki::Certificates;
use router::TopologyCache;
use rpc::{AddressBook, Dialer, EnrolmentClient, EnrolmentError};
use tls::{ClusterTls, NodeName, Role};
use topology::NodeState;

use super::blocking;

/// The name in which this process calls, and the name and address of the storage node.
type Target = (NodeName, String, String);

/// Asks every storage node in turn, because any may have the CA key, and a rotation may run on any.
pub(in crate::compose) struct Renewer {
    certificates: Certificates,
    known: TopologyCache,
    book: AddressBook,
    clients: BTreeMap<Target, EnrolmentClient>,
    /// The last refusal that was logged for each.
    refusals: BTreeMap<Target, String>,
}

impl Renewer {
    pub(in crate::compose) fn new(
        certificates: Certificates,
        known: TopologyCache,
        book: AddressBook,
    ) -> Self {
        Self { certificates, known, book, clients: BTreeMap::new(), refusals: BTreeMap::new() }
    }

    /// Asks once in each period.
    pub(in crate::compose) async fn run(mut self, period: Duration) {
        loop {
            tokio::time::sleep(period).await;
            // A second round reports the change, and fetches what it has made possible.
            if self.ask_all().await {
                self.ask_all().await;
            }
        }
    }

    /// Returns whether a file has changed.
    async fn ask_all(&mut self) -> bool {
        self.connect();
        let mut is_changed = false;
        for (target, client) in &self.clients {
            let node = &target.1;
            match ask(&self.certificates, client, &target.0).await {
                Ok(has_stored) => {
                    is_changed |= has_stored;
                    self.refusals.remove(target);
                }
                Err(EnrolmentError::Unavailable(cause)) => {
                    tracing::debug!(node, cause, "failed to ask a storage node for renewed certificates");
                }
                Err(EnrolmentError::Refused(cause)) => {
                    if self.refusals.insert(target.clone(), cause.clone()).as_ref() != Some(&cause) {
                        tracing::warn!(
                            node,
                            cause,
                            "failed to get renewed certificates; the current ones will expire"
                        );
                    }
                }
            }
        }
        is_changed
    }

    /// Keeps a client for each other storage node, and for each name that this process's certificates have.
    fn connect(&mut self) {
        let Some(topology) = self.known.get() else { return };
        let mut callers = BTreeMap::<NodeName, Arc<ClusterTls>>::new();
        for cluster in self.certificates.of_cluster() {
            let identity = cluster.identity();
            // Only a connection in the storage role can renew that role's certificate.
            if identity.role == Role::Storage || !callers.contains_key(&identity.node) {
                callers.insert(identity.node, cluster);
            }
        }
        let mut earlier = std::mem::take(&mut self.clients);
        for node in
            topology.nodes.values().filter(|node| node.state != NodeState::Lost && !node.address.is_empty())
        {
            let Ok(name) = node.name.parse::<NodeName>() else { continue };
            for (own, cluster) in callers.iter().filter(|(own, _)| **own != name) {
                let target = (own.clone(), node.name.clone(), node.address.clone());
                let client = earlier.remove(&target).unwrap_or_else(|| {
                    let dialer = Dialer::storage(node.address.clone(), name.clone(), Arc::clone(cluster));
                    EnrolmentClient::new(&dialer.with_address_book(&self.book))
                });
                self.clients.insert(target, client);
            }
        }
        self.refusals.retain(|target, _| self.clients.contains_key(target));
    }
}

async fn ask(
    certificates: &Certificates,
    client: &EnrolmentClient,
    own: &NodeName,
) -> Result<bool, EnrolmentError> {
    let reader = certificates.clone();
    let writer = certificates.clone();
    let own = own.clone();
    let request = blocking(move || reader.renew_request(&own)).await?;
    let renewal = client.renew(&request).await?;
    blocking(move || writer.accept(renewal)).await
}
