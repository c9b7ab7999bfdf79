//! Changes a group's voters and learners.
//!
//! A change may name the membership that it was planned for, by its [position](crate::GroupStatus::membership). It then
//! fails if another change has come in between, so a delayed request cannot undo a later one.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use openraft::errors::{InitializeError, RaftError};

use super::{Group, Role};
use crate::machine::Machine;
use crate::types::{Host, LogId, log_id};
use crate::{LogPosition, NodeId, ReplicaId, Result};

impl<M: Machine> Group<M> {
    /// Initializes the group with these voters. Call it once, on one of them, when the group is created.
    ///
    /// # Errors
    /// [`crate::Error::Membership`] if the group is already initialized.
    pub async fn initialize(&self, voters: BTreeMap<ReplicaId, NodeId>) -> Result<()> {
        self.raft.initialize(hosts(voters)).await.map_err(|error| self.membership_error(error))
    }

    /// Initializes the group with these voters unless it already is, and returns whether it did. Call it on the same
    /// voter at every start: only the replica itself knows for certain what its log holds.
    ///
    /// # Errors
    /// [`crate::Error::Membership`] if this replica is not one of the voters.
    pub async fn initialize_if_needed(&self, voters: BTreeMap<ReplicaId, NodeId>) -> Result<bool> {
        match self.raft.initialize(hosts(voters)).await {
            Ok(()) => Ok(true),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(false),
            Err(error) => Err(self.membership_error(error)),
        }
    }

    /// Adds a learner and returns once the change is committed. An existing member keeps its role.
    ///
    /// # Errors
    /// [`crate::Error::NotLeader`] and [`crate::Error::Membership`].
    pub async fn add_learner_no_wait(
        &self,
        replica: ReplicaId,
        node: NodeId,
        expected: Option<LogPosition>,
    ) -> Result<()> {
        let status = self.status();
        if status.role == Role::Leader && status.members.get(&replica) == Some(&node) {
            return Ok(());
        }
        let added = ChangeMembers::AddNodes(hosts([(replica, node)].into()));
        self.change_members(added, expected).await.map(drop)
    }

    /// Adds a learner and waits until it has replicated the log up to the entry that added it.
    ///
    /// # Errors
    /// [`crate::Error::NotLeader`] if this replica is not the leader or loses leadership, and [`crate::Error::Membership`].
    pub async fn add_learner(&self, replica: ReplicaId, node: NodeId) -> Result<()> {
        let added = ChangeMembers::AddNodes(hosts([(replica, node)].into()));
        let added = self.change_members(added, None).await?;
        self.watch().replicated(replica, added).await
    }

    /// Removes a learner. Does nothing for a non-member.
    ///
    /// # Errors
    /// [`crate::Error::NotLeader`] and [`crate::Error::Membership`].
    pub async fn remove_learner(&self, learner: ReplicaId) -> Result<()> {
        let leaving = ChangeMembers::RemoveNodes([learner].into());
        self.change_members(leaving, None).await.map(drop)
    }

    /// Replaces the voters with these, which must already be members. Omitted voters leave the group. Commits an entry
    /// even if the voters stay the same.
    ///
    /// # Errors
    /// [`crate::Error::NotLeader`] and [`crate::Error::Membership`].
    pub async fn change_voters(
        &self,
        voters: impl IntoIterator<Item = ReplicaId>,
        expected: Option<LogPosition>,
    ) -> Result<()> {
        let voters: BTreeSet<_> = voters.into_iter().collect();
        if !voters.iter().eq([&self.replica]) {
            self.yield_sole_vote();
        }
        if !voters.contains(&self.replica) {
            // A sole successor elects itself at once, whatever lease it has granted.
            self.yield_leadership();
        }
        self.change_members(voters.into(), expected).await.map(drop)
    }

    async fn change_members(
        &self,
        change: ChangeMembers<ReplicaId, Host>,
        expected: Option<LogPosition>,
    ) -> Result<LogId> {
        self.wake().await?;
        let expected = expected.map(|at| log_id(at.term, at.index));
        let changed = self.while_leader(self.raft.change_membership(change, expected)).await?;
        Ok(changed.map_err(|error| self.write_error(error))?.log_id)
    }
}

fn hosts(voters: BTreeMap<ReplicaId, NodeId>) -> BTreeMap<ReplicaId, Host> {
    let host = |(replica, node)| (replica, Host { node });
    voters.into_iter().map(host).collect()
}
