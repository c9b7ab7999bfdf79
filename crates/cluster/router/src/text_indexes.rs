//! Queries between storage nodes about their full-text indexes.

use std::collections::BTreeSet;

use mailstore::{AccountId, GroupId};

use crate::router::Router;

impl Router {
    /// Returns the accounts of a group that have been searched, according to the replicas that respond.
    pub async fn searched_accounts(&self, group: GroupId) -> BTreeSet<AccountId> {
        let answers =
            self.at_nodes(self.candidates(group), |node| async move { node.searched_accounts(group).await });
        let answers = answers.await.into_iter();
        // A node that fails now is asked again on the next call.
        answers.filter_map(|(_, answer)| answer.ok()).flatten().collect()
    }
}
