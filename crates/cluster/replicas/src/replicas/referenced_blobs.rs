//! Collects the blobs that a replica's rows reference, except offloaded bodies.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus::{Group, MailMachine, Role};
use mailstore::command::Subject;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use mailstore_engine::read;

use super::Replicas;
use super::stable_reads::catching_up;
use crate::content::ReferencedBlobs;

/// How long a scan waits for the replica to apply the entries that it has when the scan starts.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

impl Replicas {
    /// See [`Replication::referenced_blobs`](crate::Replication::referenced_blobs).
    pub(super) async fn collect_referenced_blobs(
        &self,
        id: GroupId,
        after: Option<BlobId>,
        count_max: usize,
    ) -> Result<ReferencedBlobs, StoreError> {
        let group = self.group(id)?;
        let mut referenced = ReferencedBlobs::starting(after, self.inner.content.arrivals(id));
        catch_up(&group).await?;
        let mut stable = self.stable_rows(&group).await?;
        let mut foreign = self.foreign_slots(&group).await?;
        let mut slots = BTreeSet::new();
        // The second round reads the accounts that changed during the first. They may have received a reference from
        // an account that was read later, and had dropped it by then.
        for changed_after in [None, Some(stable.applied.index)] {
            for account in self.changed_accounts(&group, changed_after, &mut stable).await? {
                slots.insert(account.slot());
                referenced.add(self.stable_blobs(&group, account, &mut stable).await?, count_max);
                if referenced.len() > count_max {
                    referenced = self.narrow(referenced, count_max - count_max / 4).await?;
                }
            }
        }
        foreign.extend(self.foreign_slots(&group).await?);
        referenced.has_foreign_rows = !foreign.is_disjoint(&slots);
        self.narrow(referenced, count_max).await
    }

    async fn narrow(&self, referenced: ReferencedBlobs, count: usize) -> Result<ReferencedBlobs, StoreError> {
        let narrowed = self.inner.blocking.run(move || referenced.narrowed_to(count));
        narrowed.await.map_err(|error| self.store_error(&error))
    }

    /// See [`StoredContent::announce_arrival`](crate::StoredContent::announce_arrival).
    pub(crate) async fn announce_arrival(&self, group: GroupId) -> Result<(), StoreError> {
        let content = self.inner.content.clone();
        let announced = self.inner.blocking.run(move || content.announce_arrival(group));
        announced.await.map_err(|error| self.store_error(&error))
    }

    pub(crate) async fn blobs_referenced_by(
        &self,
        group: &Group<MailMachine>,
        account: AccountId,
    ) -> Result<Vec<BlobId>, StoreError> {
        let subject = consensus::mail_subject(&Subject::Account(account));
        let referenced = group.read(subject, |rows| {
            let mut referenced = Vec::new();
            read::local_blobs(rows, &mut |blob| referenced.push(blob)).map(|()| referenced)
        });
        let referenced = referenced.await.map_err(|error| self.store_error(&error))?;
        referenced.map_err(StoreError::from)
    }
}

/// Waits until the replica has applied its whole log: the rest may be committed without its knowledge. It must be in
/// contact with a leader that would send more.
async fn catch_up(group: &Group<MailMachine>) -> Result<(), StoreError> {
    let status = group.status();
    let is_led = match status.role {
        Role::Leader => group.has_quorum_contact(),
        _ => status.leader.is_some() && group.has_leader_contact(),
    };
    if !status.is_running || !is_led || status.committed.is_none() {
        return Err(catching_up());
    }
    let mut watch = group.watch();
    let applied = watch.wait_for(|now| now.applied.map(|applied| applied.index) >= status.last_index);
    match tokio::time::timeout(APPLY_TIMEOUT, applied).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(catching_up()),
    }
}
