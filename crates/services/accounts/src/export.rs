//! Routes mail exports to the leader of the account's group.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{AccountSelector, Export, ExportItem, ExportQuery, ExportedMessage};

use crate::AccountRouter;

#[async_trait]
impl Export for AccountRouter {
    async fn export_messages(
        &self,
        account: &AccountSelector,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        let account = self.select(account).await?;
        let query = &query;
        self.at_leader(account, |node| async move { node.exported_messages(account, query.clone()).await })
            .await
    }

    async fn export_items(&self, account: &AccountSelector) -> Result<Vec<ExportItem>, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.exported_items(account).await }).await
    }

    async fn export_queued(
        &self,
        account: &AccountSelector,
        number: OutgoingNumber,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.exported_queued(account, number, offset).await })
            .await
    }
}
