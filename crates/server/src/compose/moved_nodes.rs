//! Discovers the new addresses of storage nodes that have moved.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::join_all;
use router::{AddressSources, TopologyCache};
use rpc::{AddressBook, AddressesClient};

use super::topology_clients::TopologyClients;

/// Every storage node known from the settings, the seeds and the topology.
pub struct KnownPeers {
    /// Provides dialers for them.
    pub clients: Arc<TopologyClients>,
    /// The process's view of the topology.
    pub known: TopologyCache,
    /// Holds the local storage node's address.
    pub book: AddressBook,
}

#[async_trait]
impl AddressSources for KnownPeers {
    async fn exchange(&self) -> Vec<(String, String)> {
        let dialers = self.clients.dialers(self.known.get().as_deref()).await;
        let asked = dialers.iter().map(|dialer| async {
            let response = AddressesClient::new(dialer).exchange(self.book.own_address()).await;
            response.unwrap_or_default()
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}
