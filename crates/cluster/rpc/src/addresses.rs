//! Exchange of storage node addresses between processes.

use std::time::Duration;

use mailstore::StoreError;
use proto_convert::messages;

use crate::call::{CallError, Channel, Context, Service};
use crate::generated::node as proto;
use crate::status::decoded;
use crate::transport::{Access, AddressBook, Dialer, Services};
use crate::wire::{Wire, wrappers};

/// Timeout for a node's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

impl Services {
    /// Serves the contents of `book`, and records in it the addresses that storage nodes advertise.
    pub fn add_addresses(&mut self, book: AddressBook) {
        Service::new(self, book).route(proto::addresses::EXCHANGE, Access::TopologyRead, exchange);
    }
}

/// Address exchange client for one storage node.
#[derive(Clone)]
pub struct AddressesClient {
    channel: Channel,
}

impl AddressesClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        Self { channel: Channel::new(dialer.quiet_channel()).timeout(RESPONSE_TIMEOUT) }
    }

    /// Advertises this process's address, if it is a storage node, and returns the node names and addresses that the
    /// peer knows.
    pub async fn exchange(&self, own_address: &str) -> Result<Vec<(String, String)>, StoreError> {
        let request = proto::ExchangeAddressesRequest { address: own_address.to_owned() };
        decoded(self.channel.call(proto::addresses::EXCHANGE, request).await?)
    }
}

async fn exchange(
    book: AddressBook,
    context: Context,
    request: proto::ExchangeAddressesRequest,
) -> Result<proto::ExchangeAddressesResponse, CallError> {
    // A node can only advertise its own address.
    if let Some(node) = context.peer.storage_node() {
        book.learn(node, &request.address);
    }
    Ok(book.known().into_iter().collect::<Vec<_>>().to_wire())
}

messages! {
    (String, String) [(name, address)] => NodeAddress { name, address };
}

wrappers! {
    ExchangeAddressesResponse { nodes: Vec<proto::NodeAddress> };
}
