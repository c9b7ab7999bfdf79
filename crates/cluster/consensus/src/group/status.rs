//! The externally visible status of a replica.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ServerState;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;
use tokio::time::Instant;

use super::Group;
use crate::machine::Machine;
use crate::types::{LogId, TypeConfig};
use crate::wire;
use crate::{Error, LeaderHint, LogPosition, NodeId, ReplicaId, Result};

/// The Raft role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Receives the log but does not vote.
    Learner,
    /// Votes and follows a leader.
    Follower,
    /// Requests votes.
    Candidate,
    /// Leads the group.
    Leader,
    /// Has stopped.
    Stopped,
}

/// A replica's view of its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    /// The current role.
    pub role: Role,
    /// The highest known term.
    pub term: u64,
    /// The known leader.
    pub leader: Option<LeaderHint>,
    /// The index of the last log entry.
    pub last_index: Option<u64>,
    /// The last entry known to be committed.
    pub committed: Option<LogPosition>,
    /// The last entry applied to the tables.
    pub applied: Option<LogPosition>,
    /// The position of the newest snapshot.
    pub snapshot: Option<LogPosition>,
    /// The last purged entry.
    pub purged: Option<LogPosition>,
    /// The voters; during a membership change, both old and new.
    pub voters: Vec<ReplicaId>,
    /// The voter sets that each need a majority: one, or two during joint consensus.
    pub quorums: Vec<BTreeSet<ReplicaId>>,
    /// The entry that set the voters and learners. It may not be committed yet.
    pub membership: Option<LogPosition>,
    /// The nodes that host the members.
    pub members: BTreeMap<ReplicaId, NodeId>,
    /// The members that do not vote.
    pub learners: Vec<ReplicaId>,
    /// Whether the replica is running.
    pub is_running: bool,
}

/// Watches the status of a replica.
#[derive(Clone)]
pub struct GroupWatch {
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
}

impl GroupWatch {
    /// Returns the current status.
    pub fn status(&self) -> GroupStatus {
        status(&self.metrics.borrow_watched())
    }

    /// Waits for a status that this watch has not returned yet.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica has stopped.
    pub async fn changed(&mut self) -> Result<GroupStatus> {
        self.metrics.changed().await.map_err(|_| Error::Stopped)?;
        Ok(status(&self.metrics.borrow_and_update()))
    }

    /// Waits until the status satisfies the condition, which it may already do.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica stops first.
    pub async fn wait_for(&mut self, mut condition: impl FnMut(&GroupStatus) -> bool) -> Result<GroupStatus> {
        loop {
            let newest = status(&self.metrics.borrow_and_update());
            if condition(&newest) {
                return Ok(newest);
            }
            self.metrics.changed().await.map_err(|_| Error::Stopped)?;
        }
    }
}

impl GroupWatch {
    /// Waits until the leader knows that a replica has replicated the log up to `upto`.
    pub(super) async fn replicated(&mut self, replica: ReplicaId, upto: LogId) -> Result<()> {
        loop {
            {
                let metrics = self.metrics.borrow_and_update();
                let Some(replication) = &metrics.replication else {
                    return Err(Error::NotLeader { hint: status(&metrics).leader });
                };
                if replication.get(&replica).is_some_and(|matched| *matched >= Some(upto)) {
                    return Ok(());
                }
            }
            self.metrics.changed().await.map_err(|_| Error::Stopped)?;
        }
    }
}

impl<M: Machine> Group<M> {
    /// Returns the replica's current status. A fenced replica knows no leader.
    pub fn status(&self) -> GroupStatus {
        let mut status = self.watch().status();
        if self.fence.is_set() {
            status.leader = None;
            if status.role == Role::Leader {
                status.role = Role::Follower;
            }
        }
        status
    }

    /// Returns the term, and whether this replica is its leader and has quorum contact. Cheap enough to poll.
    pub fn leadership(&self) -> (u64, bool) {
        let observed = self.observe();
        (observed.term, observed.leads && !self.fence.is_set() && self.has_quorum_contact())
    }

    /// Returns whether this replica considers itself the leader.
    pub fn leads(&self) -> bool {
        self.observe().leads && !self.fence.is_set()
    }

    /// Returns whether this replica is a voter.
    pub fn votes(&self) -> bool {
        self.observe().voters.contains(&self.replica)
    }

    /// Returns the first entry that the local log has not synced yet. It may already be applied.
    pub fn first_unsynced(&self) -> Option<u64> {
        self.log.first_pending().map(|index| index.0)
    }

    /// Returns a member's match position, or `None` if this replica is not the leader or the member has not responded
    /// yet.
    pub fn replicated_to(&self, replica: ReplicaId) -> Option<LogPosition> {
        let metrics = self.metrics.borrow_watched();
        let matched = metrics.replication.as_ref()?.get(&replica)?;
        matched.as_ref().map(wire::position)
    }

    /// Returns whether this leader is in contact with a quorum. A leader without contact for longer than an election
    /// takes cannot commit, and may have been deposed without knowing it. While the group is quiesced, node pings count
    /// as contact.
    pub fn has_quorum_contact(&self) -> bool {
        let silence_max = self.options.election_timeout_max * 2;
        if self.quiescence.lock().excuses_silence(Instant::now(), silence_max) {
            return true;
        }
        let metrics = self.metrics.borrow_watched();
        let mut voters = metrics.membership_config.membership().voter_ids();
        let alone = voters.all(|voter| voter == self.replica);
        let heard = metrics.last_quorum_acked;
        alone || heard.is_some_and(|heard| heard.elapsed_by(&self.uptime) <= silence_max)
    }

    /// Returns whether this follower has heard from its leader recently. A dead leader remains the last known one until
    /// another is elected. While the group is quiesced, node pings count as contact.
    pub fn has_leader_contact(&self) -> bool {
        let silence_max = self.options.election_timeout_max * 2;
        self.quiescence.lock().has_leader_contact(Instant::now(), silence_max)
    }

    /// Returns a watch on the replica's status.
    pub fn watch(&self) -> GroupWatch {
        GroupWatch { metrics: self.metrics.clone() }
    }
}

fn status(metrics: &RaftMetrics<TypeConfig>) -> GroupStatus {
    let membership = metrics.membership_config.membership();
    let node = |replica: &ReplicaId| membership.get_node(replica).map(|host| host.node);
    let leader = metrics.current_leader.map(|replica| LeaderHint { replica, node: node(&replica) });
    GroupStatus {
        role: role(metrics.state),
        term: metrics.current_term,
        leader,
        last_index: metrics.last_log_index,
        committed: metrics.local_committed.as_ref().map(wire::position),
        applied: metrics.last_applied.as_ref().map(wire::position),
        snapshot: metrics.snapshot.as_ref().map(wire::position),
        purged: metrics.purged.as_ref().map(wire::position),
        membership: metrics.membership_config.log_id().as_ref().map(wire::position),
        voters: membership.voter_ids().collect(),
        learners: membership.non_write_voter_ids().collect(),
        quorums: membership.get_joint_config().clone(),
        members: membership.nodes().map(|(replica, host)| (*replica, host.node)).collect(),
        is_running: metrics.running_state.is_ok(),
    }
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}
