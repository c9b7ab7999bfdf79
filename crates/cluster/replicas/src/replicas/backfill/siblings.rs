//! Shares bodies among a group's replicas in one site: so that each crosses the link once, and so that a takeover loses none that has.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Group, MailMachine, NodeId, ReplicaId};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::{BlobId, GroupId, StoreError};
use rpc::GroupControl;
use tokio::time::timeout;

use super::{Backfill, Replicas};
use crate::content::Content;

/// A standby does not wait for a sibling whose recovery point is this much older than its own.
const SUPPLIER_LAG_MAX: Duration = Duration::from_secs(2);
/// Timeouts for a sibling's status, and for its progress.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10);
/// Less than one call to gather may take, so that a hung survivor is reported.
const BODY_TIMEOUT: Duration = Duration::from_secs(4);
const INTERRUPTION_INTERVAL: Duration = Duration::from_millis(100);
const CONCURRENT_BODIES: usize = 16;
const READ_BYTES: usize = 1024 * 1024;

impl Replicas {
    /// Lets an older standby fetch the missing bodies first, for as long as it makes progress.
    pub(super) async fn await_supplier(&self, id: GroupId, fill: &Backfill) {
        if fill.missing.is_empty() {
            return;
        }
        let Some(supplier) = self.supplier(id, fill.replica).await else {
            return;
        };
        let upto = fill.checked.unwrap_or_default().index;
        let mut missing = None;
        while let Ok(Ok(progress)) = timeout(PROGRESS_TIMEOUT, supplier.replica_progress(id, upto)).await {
            let is_stalled = progress.applied_index < Some(upto)
                || missing.is_some_and(|before| progress.missing_blobs >= before);
            if is_stalled || progress.is_complete(upto) {
                return;
            }
            missing = Some(progress.missing_blobs);
        }
    }

    /// Returns the oldest standby that is older than this one, and not behind it.
    async fn supplier(&self, id: GroupId, own: ReplicaId) -> Option<Arc<dyn GroupControl>> {
        let standbys = self.standbys_of(id);
        standbys.get(&own)?;
        let needed = self.own_point(own).map(|point| point.time.before(SUPPLIER_LAG_MAX));
        for (_, node) in standbys.range(..own) {
            let control = self.control_of(*node)?;
            if let Ok(Ok(view)) = timeout(STATUS_TIMEOUT, control.group_status(id)).await
                && !view.disk_at_reserve
                && view.recovery_point.map(|point| point.time) >= needed
            {
                return Some(control);
            }
        }
        None
    }

    /// Copies the bodies that the local replica's rows and log reference from these nodes. Returns those that none has. Cancel-safe.
    ///
    /// # Errors
    /// If a node does not respond, or a body cannot be stored.
    pub fn gather<'a>(
        &'a self,
        id: GroupId,
        nodes: &'a [NodeId],
    ) -> BoxFuture<'a, Result<BTreeSet<BlobId>, StoreError>> {
        Box::pin(async move {
            let group = self.group(id)?;
            let mut wanted = self.unapplied_bodies(&group).await.map_err(|error| self.store_error(&error))?;
            wanted.extend(self.missing_bodies(&group).await?);
            let copies = stream::iter(wanted).map(|blob| async move {
                Ok::<_, StoreError>((!self.copy_body(id, blob, nodes).await?).then_some(blob))
            });
            let absent: Vec<_> = copies.buffer_unordered(CONCURRENT_BODIES).try_collect().await?;
            Ok(absent.into_iter().flatten().collect())
        })
    }

    /// A takeover commits these entries, and a sibling may know that they were.
    async fn unapplied_bodies(&self, group: &Group<MailMachine>) -> consensus::Result<BTreeSet<BlobId>> {
        let mut blobs = BTreeSet::new();
        let mut after = group.applied().unwrap_or_default();
        let end = group.status().last_index;
        while Some(after.index) < end
            && let Some(entries) = group.logged_after(after, READ_BYTES).await?
            && let Some((last, _)) = entries.last()
        {
            after = *last;
            blobs.extend(
                entries
                    .into_iter()
                    .filter_map(|(_, entry)| entry)
                    .flat_map(|entry| entry.command.new_blobs()),
            );
        }
        Ok(blobs)
    }

    async fn missing_bodies(&self, group: &Arc<Group<MailMachine>>) -> Result<BTreeSet<BlobId>, StoreError> {
        let fills = &self.inner.fills;
        let fill = fills.of(group.id());
        let mut locked = pin!(fill.lock());
        let mut fill = loop {
            match timeout(INTERRUPTION_INTERVAL, &mut locked).await {
                Ok(fill) => break fill,
                Err(_) => fills.interruption.notify_waiters(),
            }
        };
        // After a power loss, the rows can be behind a position at which they had all bodies.
        if fill.checked.is_some()
            || !fills.positions.is_pending(
                group.id(),
                group.applied().unwrap_or_default().index,
                group.status().last_index,
            )
        {
            self.count(group, &mut fill).await?;
        }
        Ok(&fill.missing | &fill.lost)
    }

    /// Returns whether the body is here afterwards.
    async fn copy_body(&self, id: GroupId, blob: BlobId, nodes: &[NodeId]) -> Result<bool, StoreError> {
        if self.inner.content.has(id, blob) {
            return Ok(true);
        }
        let mut outcome = Ok(false);
        for link in nodes.iter().filter_map(|node| self.peer(*node)) {
            let fetched = timeout(
                BODY_TIMEOUT,
                self.inner.content.fetch_from(&*link.content, id, blob, rpc::FetchPurpose::Urgent),
            )
            .await;
            match fetched.unwrap_or(Err(StoreError::unavailable("a survivor does not send a body"))) {
                Ok(()) => return Ok(true),
                Err(StoreError::ContentUnavailable) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}
