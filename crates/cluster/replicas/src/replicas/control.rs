//! The control interface that the controller uses on this node's replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use consensus::{GroupStatus, LogPosition, NodeId, ReplicaId, Role};
use mailstore::{GroupId, StoreError};
use rpc::{
    DiskView, Generation, GroupControl, GroupView, LogEnd, MemberView, MembershipId, ReplicaProgress,
    VoterPoll,
};

use super::Replicas;
use super::any_group::AnyGroup;

/// How long a replica waits to apply committed entries before it reports its progress.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a replica fetches content before it reports what is still missing.
const FETCH_TIME_MAX: Duration = Duration::from_secs(5);

impl Replicas {
    /// Returns a group and its status, if this node leads it.
    fn require_leader(&self, id: GroupId) -> Result<(AnyGroup, GroupStatus), StoreError> {
        let group = self.any_group(id)?;
        let status = group.status();
        if status.role == Role::Leader {
            return Ok((group, status));
        }
        let hint = status.leader;
        Err(self.store_error(&consensus::Error::NotLeader { hint }))
    }

    /// Maps the error of a failed membership change to a retryable one: a concurrent change will end, and the caller
    /// detects an impossible one from the group's status.
    fn change_error(&self, group: GroupId, error: &consensus::Error) -> StoreError {
        match error {
            consensus::Error::Membership { detail } => {
                tracing::info!(group = group.0, detail, "membership change is not possible now");
                StoreError::unavailable("membership change is not possible now")
            }
            error => self.store_error(error),
        }
    }

    pub(super) fn missing_blobs(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        let lacking = self.inner.fills.lacking(group, replica)?;
        // A lagging voter has not seen entries that may reference more blobs.
        let is_known = lacking > 0 || !self.is_catching_up(group);
        if is_known { u64::try_from(lacking).ok() } else { None }
    }

    /// Fails unless every learner among these voters is complete, and a quorum of all. Once a change has begun, the group
    /// commits nothing without that quorum.
    async fn check_new_voters(
        &self,
        id: GroupId,
        status: &GroupStatus,
        voters: &BTreeSet<ReplicaId>,
    ) -> Result<(), StoreError> {
        let mut members = status.members.clone();
        members.retain(|replica, _| voters.contains(replica));
        if members.len() < voters.len() {
            return Err(StoreError::unavailable("the new voter is not a member yet"));
        }
        let upto = status.committed.map_or(0, |committed| committed.index);
        // A swap must not depend on every node of its site.
        let is_swap = !status.voters.iter().any(|voter| voters.contains(voter));
        for (replica, node) in
            members.iter().filter(|(replica, _)| !is_swap && !status.voters.contains(replica))
        {
            self.check_complete(id, *replica, *node, upto).await?;
        }
        self.check_quorum_complete(id, &members, upto).await
    }
}

#[async_trait]
impl GroupControl for Replicas {
    async fn group_status(&self, id: GroupId) -> Result<GroupView, StoreError> {
        let group = self.any_group(id)?;
        let status = group.status();
        let is_missing_from = |voters: Option<&BTreeSet<ReplicaId>>, replica: &ReplicaId| {
            status.voters.contains(replica) && voters.is_some_and(|voters| !voters.contains(replica))
        };
        let members = status.members.iter().map(|(replica, node)| MemberView {
            replica: replica.0,
            node: node.0,
            votes: status.voters.contains(replica),
            matched_index: group.replicated_to(*replica).map(|matched| matched.index),
            is_incoming: is_missing_from(status.quorums.first(), replica),
            is_outgoing: is_missing_from(status.quorums.last(), replica),
        });
        Ok(GroupView {
            replica: group.replica().0,
            // A partitioned leader may have been replaced, and cannot commit anything.
            leads: status.role == Role::Leader && group.has_quorum_contact(),
            term: status.term,
            leader: status.leader.map(|leader| leader.replica.0),
            members: members.collect(),
            membership: status.membership.map(|LogPosition { term, index }| MembershipId { term, index }),
            changing: status.quorums.len() > 1,
            last_index: status.last_index,
            committed_index: status.committed.map(|committed| committed.index),
            applied_index: status.applied.map(|applied| applied.index),
            missing_blobs: self.missing_blobs(id, group.replica()),
            content_bytes: Some(self.inner.content.size_of_group(id)),
            disk_at_reserve: self.disk_at_reserve(),
            refuses_bodies: self.disk_at_reserve() && self.inner.content.spare_bytes() == 0,
            disk_stall: self.disk_stall(),
            certificate: self.inner.certificates.get().and_then(|first| first()),
            backup: self.inner.backup_health.lock().clone(),
            recovery_point: self.recovery_point(id),
            fitness: Some(self.fitness(group.replica())),
        })
    }

    async fn replica_progress(&self, id: GroupId, upto: u64) -> Result<ReplicaProgress, StoreError> {
        let group = self.any_group(id)?;
        let mut watch = group.watch();
        let applied = watch.wait_for(|status| status.applied.is_some_and(|applied| applied.index >= upto));
        // On timeout, report the progress so far.
        drop(tokio::time::timeout(APPLY_TIMEOUT, applied).await);
        let applied_index = group.status().applied.map(|applied| applied.index);
        let (checked, missing) = match &group {
            // Its rows reference no blobs.
            AnyGroup::Topology(_) => (applied_index, 0),
            AnyGroup::Mail(_) => {
                let filled = match tokio::time::timeout(FETCH_TIME_MAX, self.fill(id)).await {
                    Ok(Ok(filled)) => filled,
                    Ok(Err(StoreError::Unavailable(_))) | Err(_) => self.filled(id)?,
                    Ok(Err(error)) => return Err(error),
                };
                (filled.checked, filled.missing)
            }
        };
        Ok(ReplicaProgress {
            replica: group.replica().0,
            applied_index: group.status().applied.map(|applied| applied.index),
            // No other replica of its site has what a standby has not synced.
            checked_index: if self.is_standby(id) { group.synced_up_to(checked) } else { checked },
            missing_blobs: u64::try_from(missing).unwrap_or(u64::MAX),
        })
    }

    async fn poll_voters(&self, polls: Vec<VoterPoll>) -> Result<Vec<LogEnd>, StoreError> {
        Ok(self.answer_polls(polls))
    }

    async fn await_standby(&self, id: GroupId) -> Result<bool, StoreError> {
        self.await_own_standby(id).await
    }

    async fn prepare_takeover(
        &self,
        directory: bytes::Bytes,
        epoch: u64,
    ) -> Result<bytes::Bytes, StoreError> {
        self.prepare_order(directory, topology::Epoch(epoch)).await
    }

    async fn commit_takeover(&self, number: u64) -> Result<(), StoreError> {
        match self.commit_order(mailstore::Takeover(number)).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(StoreError::unavailable("this takeover has not been prepared here")),
            Err(error) => Err(StoreError::Unavailable(error.to_string().into())),
        }
    }

    async fn gather_bodies(&self, id: GroupId, nodes: Vec<NodeId>) -> Result<bool, StoreError> {
        let gathered = tokio::time::timeout(FETCH_TIME_MAX, self.gather(id, &nodes)).await;
        Ok(gathered.ok().transpose()?.is_some())
    }

    async fn shared_settings(&self) -> Result<Vec<rpc::SettingDigest>, StoreError> {
        Ok(self.inner.settings.own())
    }

    async fn disk_space(&self, needs_room: bool) -> Result<DiskView, StoreError> {
        let content = &self.inner.content;
        if needs_room {
            content.request_room();
        }
        let groups = self.inner.groups.all().into_iter().map(|group| group.id());
        Ok(DiskView {
            groups: groups.map(|id| (id, content.size_of_group(id))).collect(),
            diverged: self.diverged_groups(),
            current_standbys: self.current_standbys(),
            layout: Some(self.layout_report()),
            spare_bytes: self.spare_bytes(),
        })
    }

    async fn group_history(&self, id: GroupId) -> Result<bytes::Bytes, StoreError> {
        let history = self.any_group(id)?.confirmed_history().await;
        history.map_err(|error| match self.store_error(&error) {
            // Version 0.6.0 takes an internal error for a history that agrees with its own.
            StoreError::Internal(reason) => StoreError::Unavailable(reason.into()),
            error => error,
        })
    }

    async fn report_generation(
        &self,
        node: NodeId,
        generation: Generation,
        is_starting: bool,
        diverged: Vec<GroupId>,
    ) -> Result<bool, StoreError> {
        Ok(self.inner.generations.record(node, generation, is_starting, &diverged))
    }

    async fn add_learner(
        &self,
        id: GroupId,
        replica: u64,
        node: u64,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError> {
        let (group, _) = self.require_leader(id)?;
        let admitted = group.admit(ReplicaId(replica), NodeId(node), expected.map(position)).await;
        admitted.map_err(|error| self.change_error(id, &error))
    }

    async fn change_voters(
        &self,
        id: GroupId,
        voters: Vec<u64>,
        expected: Option<MembershipId>,
    ) -> Result<(), StoreError> {
        let (group, status) = self.require_leader(id)?;
        let voters: BTreeSet<_> = voters.into_iter().map(ReplicaId).collect();
        if status.quorums != [voters.clone()] {
            self.check_new_voters(id, &status, &voters).await?;
        } else if expected.is_none() {
            return Ok(());
        }
        // The checks take time, so even an unconditional change must not outlast what it was checked against.
        let expected = expected.map(position).or(status.membership);
        let changed = group.change_voters(voters, expected).await;
        changed.map_err(|error| self.change_error(id, &error))
    }

    async fn remove_learner(&self, id: GroupId, replica: u64) -> Result<(), StoreError> {
        let (group, status) = self.require_leader(id)?;
        let replica = ReplicaId(replica);
        if !status.learners.contains(&replica) {
            return Ok(());
        }
        let expelled = group.expel(replica).await;
        expelled.map_err(|error| self.change_error(id, &error))
    }

    async fn transfer_leader(&self, id: GroupId, replica: u64) -> Result<(), StoreError> {
        let (group, status) = self.require_leader(id)?;
        let to = ReplicaId(replica);
        if to == group.replica() {
            return Ok(());
        }
        if !status.voters.contains(&to) {
            return Err(StoreError::unavailable("the replica is not a voter"));
        }
        let transferred = group.transfer_leader(to).await;
        transferred.map_err(|error| self.store_error(&error))
    }
}

fn position(MembershipId { term, index }: MembershipId) -> LogPosition {
    LogPosition { term, index }
}
