//! The steps of `facteur recover`, once the replicas of the last node run alone.

use std::time::Duration;

use mailstore::{GroupId, StoreError, Takeover};
use replicas::{Replicas, StartError};

use crate::node::Node;

/// How long a recovery compares its logs with the backup. The started node continues.
const COMPARISON_TIME_MAX: Duration = Duration::from_secs(60);

/// What the operator and the witnesses have said.
#[derive(Clone, Copy, Debug)]
pub struct Recovery {
    /// The number of the new history.
    pub takeover: Takeover,
    /// The highest group in the backup.
    pub last_group: Option<GroupId>,
    /// Whether the recovery supersedes a cluster that still runs.
    pub is_forced: bool,
    /// Whether the later changes in the backup are merged.
    pub catches_up: bool,
    /// Whether the backup destination has answered.
    pub reaches_backup: bool,
}

/// The result of a recovery.
#[derive(Debug)]
pub struct Recovered {
    /// The number of accounts.
    pub accounts: u64,
    /// Why the comparison with the backup is left to the started node.
    pub comparison_failure: Option<String>,
}

/// The step at which a recovery has failed. It can be repeated.
#[derive(Debug)]
pub enum RecoveryError {
    /// Changing the topology.
    Topology(StartError),
    /// Renewing the accounts.
    Accounts(StoreError),
    /// Recording the end.
    Finish(StartError),
}

impl Node {
    /// Makes this node a cluster of its own.
    pub async fn recover(&self, replicas: &Replicas, recovery: Recovery) -> Result<Recovered, RecoveryError> {
        replicas.force_single_voter(recovery.takeover).await.map_err(RecoveryError::Topology)?;
        let accounts = self.renew_uid_validity().await.map_err(RecoveryError::Accounts)?;
        if let Some(last) = recovery.last_group {
            replicas.create_lost_groups(last, recovery.takeover).await.map_err(RecoveryError::Topology)?;
        }
        replicas
            .finish_recovery(recovery.is_forced, recovery.catches_up)
            .await
            .map_err(RecoveryError::Finish)?;
        let comparison_failure =
            if recovery.reaches_backup { self.compare_with_backup(replicas).await.err() } else { None };
        Ok(Recovered { accounts, comparison_failure })
    }

    /// Records which groups are behind the backup, so that the others defer no mail.
    async fn compare_with_backup(&self, replicas: &Replicas) -> Result<(), String> {
        let compared = tokio::time::timeout(COMPARISON_TIME_MAX, self.backups.compare_forks(replicas)).await;
        for step in compared.map_err(|_| "it does not respond")?.map_err(|error| error.to_string())? {
            replicas.commit_recovered(step).await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}
