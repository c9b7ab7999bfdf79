//! Queries on the rows of a subject: linearizable ones on the leader, and possibly stale ones on any replica.

use std::time::Duration;

use consensus::CallCost;
use mailstore::command::Subject;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::rows::ReadRows;
use tokio::sync::oneshot;

use crate::store::AccountStore;

/// Number of messages whose rows can be read faster than another thread can be woken.
const FEW_MESSAGES: u64 = 64;
/// How often a request that waits for another group confirms that this node still leads its own.
const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl AccountStore {
    /// Runs a short linearizable query on the rows of an account.
    pub async fn read_account<T, Q>(&self, account: AccountId, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        self.read_subject(Subject::Account(account), query).await
    }

    /// Runs a linearizable query on the rows of up to `count` messages of an account.
    pub async fn read_messages<T, Q>(&self, account: AccountId, count: u64, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        let effort = if count <= FEW_MESSAGES { CallCost::Short } else { CallCost::Long };
        let subject = Subject::Account(account);
        self.query_linearizable(effort, self.group_of_subject(&subject), subject, query).await
    }

    /// Runs a short linearizable query on the rows of a subject.
    pub async fn read_subject<T, Q>(&self, subject: Subject, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        let group = self.group_of_subject(&subject);
        self.query_linearizable(CallCost::Short, group, subject, query).await
    }

    /// Runs a linearizable query on a subject's rows in a given group.
    pub async fn query_group<T, Q>(&self, group: GroupId, subject: Subject, query: Q) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        self.query_linearizable(CallCost::Long, group, subject, query).await
    }

    /// Runs a cancel-safe lookup in other groups on behalf of an account. A node that is cut off reaches none of them, so
    /// the lookup ends with the node's leadership, and the client turns to the next leader.
    pub async fn while_leading<T>(
        &self,
        account: AccountId,
        lookup: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let deposed = async {
            loop {
                tokio::time::sleep(LEADERSHIP_CHECK_INTERVAL).await;
                self.replication().read_barrier(self.group_of(account)).await?;
            }
        };
        tokio::select! {
            biased;
            found = Box::pin(lookup) => found,
            error = deposed => error,
        }
    }

    async fn query_linearizable<T, Q>(
        &self,
        effort: CallCost,
        group: GroupId,
        subject: Subject,
        query: Q,
    ) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        self.replication().read_barrier(group).await?;
        self.query_local(effort, group, subject, query).await
    }

    /// Runs a query on this node's rows of a subject, which may be stale.
    pub async fn query_local<T, Q>(
        &self,
        effort: CallCost,
        group: GroupId,
        subject: Subject,
        query: Q,
    ) -> Result<T, StoreError>
    where
        T: Send + 'static,
        Q: FnOnce(&dyn ReadRows) -> Result<T, StoreError> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let query = Box::new(move |rows: &dyn ReadRows| {
            // The receiver is gone if the call was cancelled.
            let _ = sender.send(query(rows));
        });
        self.replication().query_rows(group, &subject, effort, query).await?;
        receiver.await.map_err(|_| StoreError::Internal("a query was dropped before it ran".into()))?
    }
}
