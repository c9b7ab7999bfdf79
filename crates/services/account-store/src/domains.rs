//! The domains of a group.

use consensus::CallCost;
use mailstore::domain::Domain;
use mailstore::{GroupId, StoreError};
use mailstore_engine::read;

use crate::store::AccountStore;

impl AccountStore {
    /// Returns the domains of a group from this node's replica, which may be stale.
    pub async fn local_domains(&self, group: GroupId) -> Result<Vec<Domain>, StoreError> {
        let mut domains = Vec::new();
        for subject in self.replication().domains(group).await? {
            match self.query_local(CallCost::Short, group, subject, |rows| Ok(read::domain(rows)?)).await {
                Ok(domain) => domains.extend(domain),
                Err(error) if replicas::is_not_here(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(domains)
    }
}
