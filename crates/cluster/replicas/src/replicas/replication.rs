//! Implements the replication port.

use std::sync::Arc;

use async_trait::async_trait;
use consensus::{
    CallCost, LeaderHint, LogPosition, MailEntries, MailMachine, Role, Subject as SubjectName, account_of,
    mail_subject, subject_of,
};
use jobs::JobHealth;
use mailstore::address::AddressRecord;
use mailstore::command::{Entry, Subject};
use mailstore::domain::DomainId;
use mailstore::ports::{GroupStatus, LeaderStatus};
use mailstore::slots::SlotSet;
use mailstore::{AccountId, BlobId, GroupId, Rejection, Reply, Slot, StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::{MemoryRows, ReadRows};
use topology::{FeatureLevel, Topology};

use super::{PlacementEpoch, Replicas};
use crate::content::Content;
use crate::content::ReferencedBlobs;
use crate::replication::{AccountPredicate, Leadership, Replication, RowQuery};
use crate::slots::refusal;

impl Replicas {
    pub(crate) fn group(&self, group: GroupId) -> Result<Arc<consensus::Group<MailMachine>>, StoreError> {
        self.inner.groups.get(group).map_err(|error| self.store_error(&error))
    }

    fn describe(&self, replica: &consensus::Group<MailMachine>) -> GroupStatus {
        let status = replica.status();
        let group = replica.id();
        let placement = self.placement();
        let is_led = if status.role == Role::Leader {
            replica.has_quorum_contact()
        } else {
            replica.has_leader_contact()
        };
        let leader = match &status.leader {
            _ if !is_led => LeaderStatus::Unknown,
            _ if status.role == Role::Leader => LeaderStatus::Local,
            Some(LeaderHint { node: Some(node), .. }) => match placement.name(*node) {
                Some(name) => LeaderStatus::Remote(name.to_owned()),
                None => LeaderStatus::Unknown,
            },
            Some(LeaderHint { node: None, .. }) | None => LeaderStatus::Unknown,
        };
        let hosts = status.voters.iter().filter_map(|voter| status.members.get(voter));
        let names = hosts.filter_map(|node| placement.name(*node).map(str::to_owned));
        GroupStatus {
            group,
            leader,
            term: status.term,
            last_log_index: status.last_index.unwrap_or(0),
            applied_index: status.applied.map_or(0, |position| position.index),
            snapshot_index: status.snapshot.map_or(0, |position| position.index),
            voters: names.collect(),
        }
    }
}

/// Runs a query if the group serves the slot; otherwise returns the error to report.
fn query_if_owned(
    slot: Option<Slot>,
    header: &dyn ReadRows,
    rows: &dyn ReadRows,
    query: impl FnOnce(&dyn ReadRows),
) -> Result<Option<StoreError>, TableError> {
    if let Some(slot) = slot
        && let Err(rejection) = read::check_slot(header, slot)?
    {
        return refusal(header, slot, rejection).map(Some);
    }
    query(rows);
    Ok(None)
}

#[async_trait]
impl Replication for Replicas {
    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups.all().iter().map(|group| group.id()).collect()
    }

    fn jobs(&self) -> &JobHealth {
        &self.inner.jobs
    }

    fn leads(&self, group: GroupId) -> bool {
        self.inner.groups.get(group).is_ok_and(|group| group.leads()) && !self.is_lost(group)
    }

    fn feature_level(&self) -> FeatureLevel {
        self.inner.formats.level()
    }

    async fn reach_floor(&self) {
        self.inner.formats.reach(FeatureLevel::FLOOR).await;
    }

    fn departures(&self) -> tokio::sync::watch::Receiver<crate::Departures> {
        self.slot_work().departures()
    }

    fn known_topology(&self) -> Option<Arc<Topology>> {
        self.topology_cache().get()
    }

    async fn propose(&self, group: GroupId, entry: Entry) -> Result<Reply, StoreError> {
        self.check_serves(group).await?;
        let group = self.group(group)?;
        let slot = entry.subject.slot();
        let committed = group.propose(group.machine().encode(&entry)).await;
        let committed = committed.map_err(|error| self.store_error(&error));
        if matches!(committed, Err(StoreError::NoSpace)) {
            // The log checks its free space before its leadership, and a full follower must still redirect the caller.
            self.read_barrier(group.id()).await?;
        }
        let committed = committed?;
        match (committed.reply, slot) {
            (Ok(reply), _) => Ok(reply),
            (Err(rejection @ (Rejection::SlotMoving | Rejection::WrongGroup)), Some(slot)) => {
                let refused =
                    group.read(SubjectName::header(), move |header| refusal(header, slot, rejection));
                let refused = refused.await.map_err(|error| self.store_error(&error))?;
                Err(refused.map_err(StoreError::from)?)
            }
            (Err(rejection), _) => Err(rejection.into()),
        }
    }

    async fn read_barrier(&self, group: GroupId) -> Result<(), StoreError> {
        self.inner.content.pacer().note_query();
        self.check_serves(group).await?;
        self.group(group)?.read_barrier().await.map_err(|error| self.store_error(&error))
    }

    async fn query_rows(
        &self,
        group: GroupId,
        subject: &Subject,
        effort: CallCost,
        query: RowQuery,
    ) -> Result<(), StoreError> {
        let group = self.group(group)?;
        let slot = subject.slot();
        let asked = group.read_with_header(mail_subject(subject), effort, move |header, rows| {
            query_if_owned(slot, header, rows, query)
        });
        let refused = asked.await.map_err(|error| self.store_error(&error))?;
        refused.map_err(StoreError::from)?.map_or(Ok(()), Err)
    }

    fn query_rows_blocking(
        &self,
        group: GroupId,
        subject: &Subject,
        query: &mut dyn FnMut(&dyn ReadRows),
    ) -> Result<(), StoreError> {
        let asked = self.group(group)?.read_blocking(&mail_subject(subject), |header, rows| {
            query_if_owned(subject.slot(), header, rows, query)
        });
        let refused = asked.map_err(|error| self.store_error(&error))?;
        refused.map_err(StoreError::from)?.map_or(Ok(()), Err)
    }

    async fn accounts(
        &self,
        group: GroupId,
        after: Option<AccountId>,
        limit: usize,
    ) -> Result<Vec<AccountId>, StoreError> {
        let name = |id: [u8; 16]| -> SubjectName { mail_subject(&Subject::Account(AccountId(id))) };
        let first = name(after.map_or([0; 16], |after| after.0));
        // The range includes its first key, which the previous page already returned.
        let listed = self.group(group)?.subjects_between(first, name([0xff; 16]), limit + 1).await;
        let listed = listed.map_err(|error| self.store_error(&error))?;
        let accounts = listed.iter().filter_map(account_of).filter(|account| Some(*account) != after);
        Ok(accounts.take(limit).collect())
    }

    async fn domains(&self, group: GroupId) -> Result<Vec<Subject>, StoreError> {
        let [first, last] = [[0; 16], [0xff; 16]].map(|id| mail_subject(&Subject::Domain(DomainId(id))));
        let listed = self.group(group)?.subjects_between(first, last, usize::MAX).await;
        let listed = listed.map_err(|error| self.store_error(&error))?;
        Ok(listed.iter().filter_map(subject_of).collect())
    }

    async fn addresses(&self, group: GroupId) -> Result<Vec<AddressRecord>, StoreError> {
        let is_address = |name: &SubjectName| matches!(subject_of(name), Some(Subject::Address(_)));
        let group = self.group(group)?;
        let found = group.subjects_where(is_address, |rows| read::address_record(rows));
        let found = found.await.map_err(|error| self.store_error(&error))?;
        let mut records = Vec::with_capacity(found.len());
        for (_, _, record) in found {
            records.extend(record.map_err(StoreError::from)?);
        }
        Ok(records)
    }

    async fn accounts_where(
        &self,
        group: GroupId,
        slots: Option<SlotSet>,
        query: AccountPredicate,
    ) -> Result<Vec<AccountId>, StoreError> {
        let wanted = move |name: &SubjectName| {
            let account = account_of(name);
            account.is_some_and(|account| slots.as_ref().is_none_or(|slots| slots.contains(account.slot())))
        };
        let group = self.group(group)?;
        let found = group.subjects_where(wanted, move |rows| query(rows));
        let found = found.await.map_err(|error| self.store_error(&error))?;
        let mut accounts = Vec::new();
        for (name, _, result) in found {
            if result.map_err(StoreError::from)? {
                accounts.extend(account_of(&name));
            }
        }
        Ok(accounts)
    }

    async fn referenced_blobs(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        count_max: usize,
    ) -> Result<ReferencedBlobs, StoreError> {
        self.collect_referenced_blobs(group, after, count_max).await
    }

    async fn current_topology(&self) -> Result<Option<Topology>, StoreError> {
        self.read_topology().await
    }

    async fn propose_topology(&self, command: &topology::Command) -> Result<(), StoreError> {
        let applied = self.change_topology(command).await?;
        applied.map(drop).map_err(|rejection| StoreError::Unavailable(rejection.to_string().into()))
    }

    fn is_logged_everywhere(&self, group: GroupId, index: u64) -> bool {
        self.group(group).is_ok_and(|group| {
            let has_entry =
                |member| group.replicated_to(member).is_some_and(|matched| matched.index >= index);
            group.leads() && group.status().members.into_keys().all(has_entry)
        })
    }

    async fn is_on_standby(&self, group: GroupId) -> bool {
        self.standby_barrier(group).await
    }

    async fn has_full_followers(&self, group: GroupId) -> bool {
        self.ask_whether_full(group).await
    }

    async fn remove_stray_content(&self) -> Result<(), StoreError> {
        // A group placed here concurrently would lose the blobs arriving for its new replica.
        let _no_adoption = self.inner.adopting.lock().await;
        let placement = self.placement();
        // Only delete mail based on the topology, never on the settings.
        if placement.epoch == PlacementEpoch::default() {
            return Ok(());
        }
        for group in self.inner.content.groups() {
            if placement.replica_here(group).is_none() {
                self.inner.content.forget(group).await?;
                tracing::info!(
                    group = group.0,
                    "deleted the blobs of a group that the topology no longer places on this node"
                );
            }
        }
        Ok(())
    }

    fn applied(&self, group: GroupId) -> Option<LogPosition> {
        self.inner.groups.get(group).ok()?.applied()
    }

    async fn applied_after(
        &self,
        group: GroupId,
        after: LogPosition,
        bytes_max: usize,
    ) -> Result<Option<MailEntries>, StoreError> {
        let read = self.group(group)?.applied_after(after, bytes_max).await;
        read.map_err(|error| self.store_error(&error))
    }

    async fn rows_at_leader(&self, group: GroupId, account: AccountId) -> Result<MemoryRows, StoreError> {
        self.copy_at_leader(group, Subject::Account(account)).await
    }

    fn leadership(&self) -> Leadership {
        let groups = self.inner.groups.all().into_iter();
        let led = groups.map(|group| (group.id(), group.leadership()));
        led.map(|(id, (term, leads))| (id, (term, leads && !self.is_lost(id)))).collect()
    }

    fn status(&self) -> Vec<GroupStatus> {
        self.inner
            .groups
            .all()
            .iter()
            .filter(|group| !self.is_standby(group.id()))
            .map(|group| self.describe(group))
            .collect()
    }
}
