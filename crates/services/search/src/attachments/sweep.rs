//! Removes the extracts of messages that are gone.
//!
//! The sweep of bodies cannot tell, because it leaves out offloaded ones. This one needs none of its precautions: an extract that is removed by
//! mistake, for example while a replica catches up, is made again.

use std::collections::BTreeSet;

use account_store::AccountStore;
use futures::future::BoxFuture;
use mailstore::{BlobId, GroupId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::ExtractId;
use throttle::DiskJob;

use crate::service::SearchService;

/// Number of extracts that are compared with the rows at once. The rows of a group that has more are read several times.
const RANGE_EXTRACTS: usize = 250_000;

impl SearchService {
    /// Removes the extracts of a group whose messages no row names, or all of them if attachments are not searched.
    pub fn sweep_extracts(&self, group: GroupId) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let pool = self.store.content_pool();
            let extracts = self.store.content_store().extracts(group);
            if self.attachments.is_none() {
                return pool.run(move || extracts.clear()).await?;
            }
            let mut after = None;
            loop {
                let listed = extracts.clone();
                let range = pool.run(move || listed.list(after, RANGE_EXTRACTS)).await??;
                if range.is_empty() {
                    return Ok(());
                }
                after = range.last().copied();
                let unnamed = without_named(&self.store, group, range).await?;
                if !unnamed.is_empty() {
                    tracing::debug!(
                        group = group.0,
                        count = unnamed.len(),
                        "removing the extracts of deleted mail"
                    );
                    let swept = extracts.clone();
                    pool.run(move || swept.remove(&unnamed)).await??;
                }
            }
        })
    }
}

/// Returns those of the extracts whose messages no account of the group has.
async fn without_named(
    store: &AccountStore,
    group: GroupId,
    mut extracts: BTreeSet<ExtractId>,
) -> Result<BTreeSet<ExtractId>, StoreError> {
    let mut walk = store.walk(group, DiskJob::LeaderScan).on_any_replica();
    while !extracts.is_empty()
        && let Some(scanned) = walk.step(bodies_of).await?
    {
        let subtract = move || -> Result<BTreeSet<ExtractId>, StoreError> {
            for (_, bodies) in scanned {
                for body in bodies?? {
                    extracts.remove(&ExtractId::of(body));
                }
            }
            Ok(extracts)
        };
        extracts = store.content_pool().run(subtract).await??;
    }
    Ok(extracts)
}

fn bodies_of(rows: &dyn ReadRows) -> Result<Vec<BlobId>, StoreError> {
    let mut bodies = Vec::new();
    read::live_blobs(rows, &mut |body| bodies.push(body))?;
    Ok(bodies)
}
