//! Administration of the full-text indexes.

use futures::future::BoxFuture;
use mailstore::ports::TextIndexStatus;
use mailstore::{AccountId, GroupId, StoreError};

use crate::service::SearchService;

/// Maximum number of searched accounts reported to another node per group (2 MB).
const SEARCHED_ACCOUNTS_MAX: usize = 100_000;

impl SearchService {
    /// Returns the accounts that a group's index covers on this node.
    pub fn searched_accounts(&self, group: GroupId) -> BoxFuture<'_, Result<Vec<AccountId>, StoreError>> {
        Box::pin(async move {
            let Some(indexes) = self.text_indexes() else {
                return Ok(Vec::new());
            };
            let listed = self.store.content_pool().run(move || indexes.listed(group)).await?;
            Ok(listed.into_iter().take(SEARCHED_ACCOUNTS_MAX).collect())
        })
    }

    /// Returns the status of one group's index, or of all, on the node with this name.
    pub fn index_status<'a>(
        &'a self,
        node: &'a str,
        group: Option<GroupId>,
    ) -> BoxFuture<'a, Result<Vec<TextIndexStatus>, StoreError>> {
        Box::pin(async move {
            let mut groups = self.store.replication().groups();
            groups.retain(|id| group.is_none_or(|group| group == *id));
            let node = node.to_owned();
            let now = self.store.environment().now();
            let Some(indexes) = self.text_indexes() else {
                let none = |group| TextIndexStatus {
                    node: node.clone(),
                    group,
                    is_enabled: false,
                    is_complete: false,
                    messages: 0,
                    waiting: 0,
                    bytes: 0,
                    written: None,
                    damaged: None,
                };
                return Ok(groups.into_iter().map(none).collect());
            };
            let collect_status =
                move || groups.into_iter().map(|group| indexes.status(group, node.as_str(), now)).collect();
            self.store.content_pool().run(collect_status).await
        })
    }

    /// Discards a group's index and requests a rebuild. Returns `false` if this node has no replica or no indexes.
    pub fn rebuild_index(&self, group: GroupId) -> BoxFuture<'_, Result<bool, StoreError>> {
        Box::pin(async move {
            if !self.store.replication().groups().contains(&group) {
                return Ok(false);
            }
            let Some(indexes) = self.text_indexes() else {
                return Ok(false);
            };
            self.store.content_pool().run(move || indexes.rebuild(group)).await?;
            Ok(true)
        })
    }
}
