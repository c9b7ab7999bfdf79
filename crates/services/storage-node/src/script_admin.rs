//! Administration of users' Sieve scripts and outgoing mail.

use account_store::tables;
use async_trait::async_trait;
use bytes::Bytes;
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{BoxStream, NodeScriptAdmin, QueueScope, ScriptDiagnostic};
use mailstore::script::{ScriptList, ScriptName};
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;

use crate::node::Node;

#[async_trait]
impl NodeScriptAdmin for Node {
    async fn scripts_of(&self, account: AccountId) -> Result<ScriptList, StoreError> {
        self.store
            .read_account(account, |rows| {
                tables::account(rows)?;
                read::scripts(rows).map_err(StoreError::from)
            })
            .await
    }

    async fn script_of(&self, account: AccountId, name: &ScriptName) -> Result<Bytes, StoreError> {
        let name = name.clone();
        self.store.read_account(account, move |rows| tables::script(rows, &name)).await
    }

    async fn script_diagnostics(&self, content: Bytes) -> Result<Vec<ScriptDiagnostic>, StoreError> {
        self.delivery.inbound.script_diagnostics(content).await
    }

    async fn queued_mail(
        &self,
        scope: QueueScope,
        filter: QueueFilter,
    ) -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError> {
        self.delivery.outbox.list(scope, filter).await
    }

    async fn remove_mail(
        &self,
        account: AccountId,
        number: OutgoingNumber,
        removal: QueueRemoval,
    ) -> Result<(), StoreError> {
        self.delivery.outbox.remove(account, number, removal).await
    }

    async fn may_file_into(
        &self,
        owner: AccountId,
        user: AccountId,
        mailbox: &MailboxName,
    ) -> Result<bool, StoreError> {
        self.store.may_file_into(owner, user, mailbox).await
    }
}
