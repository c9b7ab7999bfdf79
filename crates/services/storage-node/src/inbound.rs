//! The `NodeDelivery` port.

use std::collections::BTreeSet;

use accounts::{FoundTarget, Reach};
use async_trait::async_trait;
use mailstore::account::AccountState;
use mailstore::address::{Address, AddressRecord};
use mailstore::backend::BackendServer;
use mailstore::border::AccountMarks;
use mailstore::domain::DomainName;
use mailstore::members::MemberState;
use mailstore::ports::{
    Acceptance, BlobUpload, DeliveryContent, DeliveryEnvelope, DeliveryOutcome, NodeAdmin, NodeDelivery,
};
use mailstore::{AccountId, GroupId, Rejection, StoreError};

use crate::node::Node;

impl Node {
    /// Returns the addresses that disagree with the identity source, each with the name of its conflict.
    #[must_use]
    pub fn address_conflicts(&self) -> Vec<(Address, &'static str)> {
        self.authenticator.provisioner().address_conflicts()
    }
}

#[async_trait]
impl NodeDelivery for Node {
    async fn auto_provision(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        self.authenticator.provisioner().provision_for_delivery(address).await
    }

    async fn check_delivery(&self, account: AccountId, size: u64) -> Result<Acceptance, StoreError> {
        // This comes first, so that a removed account does not bounce the mail of the next user of its address.
        let has_lost_address = self.authenticator.provisioner().check_owner(account).await?;
        Ok(Acceptance { has_lost_address, ..self.delivery.inbound.check_delivery(account, size).await? })
    }

    async fn delivery_backend(&self, account: AccountId) -> Result<Option<BackendServer>, StoreError> {
        self.delivery.inbound.delivery_backend(account).await
    }

    async fn confirm_holder(
        &self,
        address: &Address,
        holder: Option<AccountId>,
    ) -> Result<Option<AccountId>, StoreError> {
        let provisioner = self.authenticator.provisioner();
        match holder {
            Some(holder) => provisioner.confirm_holder(address, holder).await,
            None => Ok(provisioner.provision_shared(address).await?.map(|team| team.account)),
        }
    }

    async fn sender_logins(&self, account: AccountId) -> Result<Vec<Address>, StoreError> {
        let mut info = NodeAdmin::account(self, account).await?;
        if info.account.marks.has(AccountMarks::TEAM_FROM_SOURCE) {
            // Its users may have lost the alias since its last message.
            match self.authenticator.provisioner().check_owner(account).await {
                Err(StoreError::Rejected(Rejection::NoSuchAddress)) => {
                    return Err(Rejection::NoSuchAccount.into());
                }
                Err(error) => return Err(error),
                Ok(_) => {}
            }
            info = NodeAdmin::account(self, account).await?;
        }
        let domain = DomainName::of(&info.account.address);
        match info.account.state {
            AccountState::Removed { .. } => Err(Rejection::NoSuchAccount.into()),
            _ if info.account.is_team() => {
                let router = self.store.router()?;
                let found = router.look_up_targets(&info.account, &info.forwarding.forward.targets).await;
                let is_unchecked = |found: &FoundTarget| found.reach == Reach::Unknown;
                if found.iter().any(is_unchecked) {
                    return Err(StoreError::unavailable("a target cannot be looked up"));
                }
                let logins = found.into_iter().flat_map(|found| match found.reach {
                    Reach::Member(_, login) => Address::candidates(login.as_str()),
                    // A user of a passthrough backend has no account.
                    Reach::Elsewhere => Address::candidates(found.target.address.as_str()),
                    Reach::Account(_) | Reach::Unknown | Reach::Nobody => Vec::new(),
                });
                let logins: BTreeSet<_> = logins.filter(|login| DomainName::of(login) == domain).collect();
                Ok(logins.into_iter().collect())
            }
            // Its own login is refused when it tries to send.
            AccountState::Suspended => Ok(vec![info.account.address]),
            AccountState::Active => {
                if !info.members.is_empty() {
                    // While the node starts or stops it can look nobody up, and the MTA must ask again instead of refusing them all.
                    self.store.router()?;
                }
                let members = self.store.member_entries(&info).await.into_iter();
                let active = members.filter(|member| member.state == MemberState::Active);
                let logins = active.flat_map(|member| Address::candidates(member.address.as_str()));
                Ok([info.account.address].into_iter().chain(logins).collect())
            }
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
        self.delivery.inbound.deliver(account, detail, content, envelope).await
    }
}
