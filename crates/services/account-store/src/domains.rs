//! The domains of a group, and the domain's say in a quota.

use consensus::CallCost;
use mailstore::account::{Account, QuotaChange, QuotaLimits};
use mailstore::domain::{Domain, DomainError, MemberCheck};
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use topology::FeatureLevel;

use crate::store::AccountStore;
use crate::tables;

impl AccountStore {
    /// Returns the domains of a group from this node's replica, which may be stale.
    ///
    /// # Errors
    /// If the tables cannot be read.
    pub async fn local_domains(&self, group: GroupId) -> Result<Vec<Domain>, StoreError> {
        let mut domains = Vec::new();
        for subject in self.replication().domains(group).await? {
            match self
                .query_local(CallCost::Short, group, subject, |rows| Ok(read::domain(rows)?))
                .await
            {
                Ok(domain) => domains.extend(domain),
                Err(error) if replicas::is_not_here(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(domains)
    }

    /// Records the quota that an account of this node is about to get in its domain.
    ///
    /// # Errors
    /// [`Rejection::Domain`](mailstore::Rejection::Domain) if the domain's settings do not allow it, or if its group is unavailable.
    pub async fn assign_quota(&self, account: AccountId, limits: QuotaLimits) -> Result<(), StoreError> {
        let account = self.read_account(account, tables::account).await?;
        if self.feature_level() < FeatureLevel::TENANTS
            || account.limits.storage_bytes == limits.storage_bytes
        {
            return Ok(());
        }
        self.router()?
            .assign_quota(&account, limits, MemberCheck::Limits)
            .await
    }

    /// Records a committed change of the quota in the domain. If that is unavailable, the next reconciliation does it.
    ///
    /// # Errors
    /// [`DomainError::TooMuchAssigned`] if another account has taken the space meanwhile, and the change was undone.
    pub async fn settle_quota(&self, before: &Account, change: QuotaChange) -> Result<(), StoreError> {
        let settled = async { self.router()?.confirm_quota(before, change).await };
        match Box::pin(settled).await {
            Err(error) if error != DomainError::TooMuchAssigned.into() => {
                tracing::debug!(account = %before.id, %error, "failed to record a quota in its domain");
                Ok(())
            }
            settled => settled,
        }
    }
}
