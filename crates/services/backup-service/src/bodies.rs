//! Single bodies in the backup, for offloading and for the repair of lost mail.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::GroupBodies;
use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use tokio::sync::MappedMutexGuard;
use tokio::sync::MutexGuard;
use tokio::time::Instant;

use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::node_backups::NodeBackups;

/// How long an index of a group's packs is used. Pruning deletes a pack much later than it condemns it.
const INDEX_AGE_MAX: Duration = Duration::from_mins(10);

/// The index of the group whose bodies were needed last.
pub(crate) type RecentBodies = tokio::sync::Mutex<Option<(GroupId, Instant, GroupBodies)>>;

impl NodeBackups {
    /// Returns bodies of an account as they were stored; `None` for those that the backup lacks, and for all without a backup.
    pub fn bodies<'a>(
        &'a self,
        group: GroupId,
        account: AccountId,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, StoreError>> {
        Box::pin(async move {
            let Ok(agent) = self.agent() else {
                return Ok(vec![None; blobs.len()]);
            };
            let bodies = async { agent.group_bodies(group).await?.read(blobs).await };
            let bodies = bodies.await.map_err(store_error)?;
            let lacking = blobs.iter().zip(&bodies).filter(|(_, body)| body.is_none());
            let lacking: Vec<_> = lacking.map(|(blob, _)| *blob).collect();
            if lacking.is_empty() {
                return Ok(bodies);
            }
            // This reads every index again, but also finds damaged and condemned packs, and those of a former group.
            // It fails at a destination without the account, which may be the wrong one.
            let found = async {
                let (_, saved) = agent.repository().await?.account_at(account, None).await?;
                saved.bodies(&lacking).await
            };
            let found = found.await.map_err(store_error)?;
            let found: BTreeMap<_, _> = lacking.iter().zip(found).collect();
            let merged = blobs.iter().zip(bodies);
            Ok(merged.map(|(blob, body)| body.or_else(|| found.get(blob)?.clone())).collect())
        })
    }

    /// Reads bodies of an account back from the backup, and saves those again that it lacks. Returns the ones that it still lacks.
    pub fn secure<'a>(
        &'a self,
        group: GroupId,
        account: AccountId,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<Vec<BlobId>, StoreError>> {
        Box::pin(async move {
            let agent = self.agent()?;
            let secured = async {
                agent.writable_repository().await?;
                let mut bodies = agent.group_bodies(group).await?;
                bodies.secure(&agent.source(group), account, blobs).await
            };
            secured.await.map_err(store_error)
        })
    }

    /// Frees the memory of an index that is no longer used.
    pub fn forget_old_index(&self) {
        if let Some(mut recent) = self.agent().ok().and_then(|agent| agent.recent_bodies.try_lock().ok()) {
            recent.take_if(|(_, opened, _)| opened.elapsed() >= INDEX_AGE_MAX);
        }
    }
}

impl BackupAgent {
    async fn group_bodies(&self, group: GroupId) -> backup::Result<MappedMutexGuard<'_, GroupBodies>> {
        let mut recent = self.recent_bodies.lock().await;
        let current =
            recent.take().filter(|(own, opened, _)| *own == group && opened.elapsed() < INDEX_AGE_MAX);
        let current = match current {
            Some(current) => current,
            None => (group, Instant::now(), GroupBodies::new(self.repository().await?.group(group))),
        };
        Ok(MutexGuard::map(recent, |recent| &mut recent.insert(current).2))
    }
}
