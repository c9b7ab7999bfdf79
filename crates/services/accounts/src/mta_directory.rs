//! Tells MTAs which domains are hosted, and who may send as an address.

use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::address::Address;
use mailstore::backend::passthrough_account_id;
use mailstore::domain::{DomainName, Hosting};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::members::SentMail;
use mailstore::ports::{MtaDirectory, RecipientRefusal};
use mailstore::support::SendingVerdict;
use mailstore::{Rejection, StoreError};
use router::AWAITS_INITIAL_NODE;
use tokio::time::timeout;

use crate::AccountRouter;
use crate::recipients::{Purpose, temporary};

/// How long a message waits for the history of the account that it is sent as.
const RECORD_TIME_MAX: Duration = Duration::from_secs(2);

#[async_trait]
impl MtaDirectory for AccountRouter {
    async fn hosts_domain(&self, name: &DomainName) -> Result<bool, RecipientRefusal> {
        if self.backends().default_backends.names(name) {
            return Ok(true);
        }
        let completeness = self.deferral().check_domain(name);
        match self.for_mta().indexed_domain(name).await.map_err(temporary)? {
            Some(domain) if domain.settings.hosting == Hosting::On => Ok(true),
            None if self.awaits_initial_node() => Err(temporary(AWAITS_INITIAL_NODE)),
            Some(_) | None => completeness.map(|()| false).map_err(temporary),
        }
    }

    async fn admit_sender(
        &self,
        login: &Address,
        client: IpAddr,
        recipients: u32,
        is_dry_run: bool,
    ) -> Result<SendingVerdict, StoreError> {
        let at_backend =
            || self.backends().default_backends.of(login).map(|_| passthrough_account_id(login.as_str()));
        match self.account_of_address(login).await?.or_else(at_backend) {
            Some(account) => {
                self.at_leader(account, |node| async move {
                    node.admit_sending(account, client, recipients, is_dry_run).await
                })
                .await
            }
            // It was renamed or purged after the login.
            None => Ok(SendingVerdict::LogInAgain),
        }
    }

    async fn record_sending(&self, login: &Address, mail: &SentMail) {
        let recorded = timeout(RECORD_TIME_MAX, Box::pin(self.record_member_sending(login, mail))).await;
        if let Err(error) = recorded.unwrap_or(Err(StoreError::unavailable("timed out"))) {
            tracing::warn!(%login, senders = ?mail.senders, %error, "failed to record who has sent as an account; its history may lack the message");
        }
    }

    async fn sender_logins(&self, address: &EnvelopeAddress) -> Result<Vec<Address>, RecipientRefusal> {
        let owner = Box::pin(self.resolve_recipient(address, Purpose::Sending)).await?;
        if owner.backend.is_some() {
            // The user has no account here yet.
            return Ok(Address::prepared(owner.address.as_str()).into_iter().collect::<Vec<_>>());
        }
        let account = owner.account;
        match self.at_leader(account, |node| async move { node.sender_logins(account).await }).await {
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Err(RecipientRefusal::Unknown),
            logins => logins.map_err(temporary),
        }
    }
}
