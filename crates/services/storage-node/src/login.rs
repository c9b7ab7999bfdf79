//! The `NodeLogin` port.

use async_trait::async_trait;
use mailstore::address::{Address, AddressRecord};
use mailstore::command::Subject;
use mailstore::ports::{BoxStream, Caller, LoginRequest, NodeLogin, SaslExchange, SessionNotice};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use crate::node::Node;

#[async_trait]
impl NodeLogin for Node {
    async fn address_record(&self, address: &Address) -> Result<Option<AddressRecord>, StoreError> {
        let subject = Subject::Address(address.clone());
        self.store.read_subject(subject, |rows| read::address_record(rows).map_err(StoreError::from)).await
    }

    async fn begin_login_at(
        &self,
        account: Option<AccountId>,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        self.authenticator.begin_login(account, request).await
    }

    async fn resume_login(
        &self,
        account: AccountId,
        request: LoginRequest,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        self.authenticator.resume_login(account, request).await
    }

    async fn notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError> {
        self.authenticator.notices(caller).await
    }

    async fn end_session(&self, caller: &Caller) -> Result<(), StoreError> {
        self.authenticator.end_session(caller)
    }
}
