//! A node's delivery port.

use bytes::Bytes;
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendServer;
use mailstore::ports::{
    Acceptance, BlobUpload, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, NodeDelivery,
};
use mailstore::{AccountId, DecodeError, GroupId, StoreError};
use proto_convert::messages;

use super::{NodeClient, upload};
use crate::call::calls;
use crate::generated::node as proto;
use crate::generated::node::upload_start::Target;
use crate::wire::{Wire, wrappers};

calls! {
    impl NodeDelivery for NodeClient, served by routes;

    fn check_delivery(account: AccountId, size: u64) -> Acceptance
        = delivery::CHECK_DELIVERY(CheckDeliveryRequest { account, size }) for Delivery via checks;
    fn delivery_backend(account: AccountId) -> Option<BackendServer>
        = delivery::HOME(HomeRequest { account }) for Delivery via bulk;
    fn sender_logins(account: AccountId) -> Vec<Address>
        = delivery::LOGIN_ADDRESS(LoginAddressRequest { account }) for Delivery via bulk;
    fn confirm_holder(alias: &Address, holder: Option<AccountId>) -> Option<AccountId>
        = delivery::SHARED_ALIAS(SharedAliasRequest { alias, holder }) for Delivery via requests;
    fn deliver(account: AccountId, detail: Option<&str>, content: DeliveryContent, envelope: &DeliveryEnvelope)
        -> DeliveryOutcome
        = delivery::DELIVER((account, detail, content, envelope)) for Delivery via bulk_calls;

    client {
        async fn auto_provision(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
            self.lookup_address_record(address, true).await
        }

        async fn upload_to_group(&self, group: GroupId, size: u64, recipient: Option<AccountId>)
            -> Result<Box<dyn BlobUpload>, StoreError> {
            Ok(upload::begin(&self.bulk, Target::Group(group.0), size, recipient))
        }
    }
}

wrappers! {
    HomeResponse { server: Option<String> };
    SharedAliasResponse { account: Option<Bytes> };
}

messages! {
    Acceptance => CheckDeliveryResponse { passes_on => team, has_lost_address };
}

impl Wire<proto::LoginAddressResponse> for Vec<Address> {
    fn to_wire(&self) -> proto::LoginAddressResponse {
        let mut logins = self.iter().map(Wire::to_wire);
        proto::LoginAddressResponse { address: logins.next().unwrap_or_default(), others: logins.collect() }
    }

    fn from_wire(wire: proto::LoginAddressResponse) -> Result<Self, DecodeError> {
        let first = Some(wire.address).filter(|address| !address.is_empty());
        first.into_iter().chain(wire.others).map(Wire::from_wire).collect()
    }
}

impl Wire<proto::DeliverRequest> for (AccountId, Option<String>, DeliveryContent, DeliveryEnvelope) {
    fn to_wire(&self) -> proto::DeliverRequest {
        let (account, detail, content, envelope) = self;
        let (encoded_content, octets) = match content {
            DeliveryContent::Stored(stored) => (stored.to_wire(), None),
            DeliveryContent::Inline(bytes) => (Bytes::new(), Some(bytes.clone())),
        };
        proto::DeliverRequest {
            account: account.to_wire(),
            detail: detail.clone(),
            encoded_content,
            encoded_envelope: envelope.to_wire(),
            octets,
        }
    }

    fn from_wire(wire: proto::DeliverRequest) -> Result<Self, DecodeError> {
        let content = match wire.octets {
            Some(bytes) => DeliveryContent::Inline(bytes),
            None => DeliveryContent::Stored(Wire::from_wire(wire.encoded_content)?),
        };
        let envelope = Wire::from_wire(wire.encoded_envelope)?;
        Ok((Wire::from_wire(wire.account)?, wire.detail, content, envelope))
    }
}
