//! The `NodeDelivery` port.

use async_trait::async_trait;
use mailstore::account::AccountState;
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendServer;
use mailstore::ports::{
    BlobUpload, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, NodeAdmin, NodeDelivery,
};
use mailstore::{AccountId, GroupId, Rejection, StoreError};

use crate::node::Node;

#[async_trait]
impl NodeDelivery for Node {
    async fn auto_provision(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        self.authenticator
            .provisioner()
            .provision_for_delivery(address)
            .await
    }

    async fn check_delivery(&self, account: AccountId, size: u64) -> Result<(), StoreError> {
        // This comes first, so that a removed account does not bounce the mail of the next user of its address.
        self.authenticator.provisioner().check_owner(account).await?;
        self.delivery.inbound.check_delivery(account, size).await
    }

    async fn delivery_backend(&self, account: AccountId) -> Result<Option<BackendServer>, StoreError> {
        self.delivery.inbound.delivery_backend(account).await
    }

    async fn login_address(&self, account: AccountId) -> Result<Address, StoreError> {
        let account = NodeAdmin::account(self, account).await?.account;
        match account.state {
            AccountState::Active | AccountState::Suspended => Ok(account.address),
            AccountState::Removed { .. } => Err(Rejection::NoSuchAccount.into()),
        }
    }

    async fn upload_to_group(
        &self,
        group: GroupId,
        size: u64,
        recipient: Option<AccountId>,
    ) -> Result<Box<dyn BlobUpload>, StoreError> {
        match recipient {
            Some(account) => self.store.upload_for(group, account, size).await,
            None => self.store.upload(group, size).await,
        }
    }

    async fn deliver(
        &self,
        account: AccountId,
        detail: Option<&str>,
        content: DeliveryContent,
        envelope: &DeliveryEnvelope,
    ) -> Result<DeliveryOutcome, StoreError> {
        self.delivery
            .inbound
            .deliver(account, detail, content, envelope)
            .await
    }
}
