//! Routes mail exports to the leader of the account's group.

use async_trait::async_trait;
use mailstore::StoreError;
use mailstore::ports::{AccountSelector, Export, ExportQuery, ExportedMessage};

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
        self.at_leader(account, |node| async move {
            node.exported_messages(account, query.clone()).await
        })
        .await
    }
}
