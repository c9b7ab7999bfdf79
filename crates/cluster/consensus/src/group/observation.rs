//! The part of openraft's metrics that decides quiescence and leader placement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;

use super::Group;
use crate::machine::Machine;
use crate::quiescence::QuiescePoint;
use crate::types::TypeConfig;
use crate::{NodeId, ReplicaId};

/// The state of a replica at one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Observation {
    pub(crate) is_running: bool,
    pub(crate) term: u64,
    pub(crate) leads: bool,
    pub(crate) leader: Option<ReplicaId>,
    pub(crate) members: BTreeMap<ReplicaId, NodeId>,
    pub(crate) voters: BTreeSet<ReplicaId>,
    /// The nodes of the other members.
    pub(crate) others: BTreeSet<NodeId>,
    /// The last log index, if that entry is committed and applied locally and no membership change is in progress.
    settled: Option<u64>,
    /// Each other replica's known lag behind the leader, in entries.
    behind: BTreeMap<ReplicaId, u64>,
    /// The voter sets that each need a majority: one, or two during joint consensus.
    pub(super) quorums: Vec<BTreeSet<ReplicaId>>,
    /// The log range of the current leadership, if this replica is the leader.
    leader_range: Option<LeaderRange>,
}

/// The last log index when a replica was first observed as leader of its term, and the last log index now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LeaderRange {
    since: u64,
    last: u64,
}

/// Maximum lag, in entries, at which a replica can take over quickly.
const LAG_MAX: u64 = 256;

impl Observation {
    /// Returns the state that all members must share for the group to quiesce now.
    pub(crate) fn quiesce_point(&self) -> Option<QuiescePoint> {
        if !self.is_running {
            return None;
        }
        Some(QuiescePoint { term: self.term, leader: self.leader?, last_index: self.settled? })
    }

    /// Returns whether every other member has replicated the leader's whole log.
    pub(crate) fn is_complete(&self, this: ReplicaId) -> bool {
        self.members.keys().all(|member| *member == this || self.behind.get(member) == Some(&0))
    }

    /// Returns whether a member has replicated nearly all of the leader's log.
    pub(crate) fn is_caught_up(&self, member: ReplicaId) -> bool {
        self.behind.get(&member).is_some_and(|behind| *behind <= LAG_MAX)
    }

    /// Returns a member's lag behind this leader, in entries. A member that has not responded yet lacks at least the
    /// entries of this leadership.
    pub(super) fn lag(&self, member: ReplicaId) -> u64 {
        let unheard = self
            .leader_range
            .map_or(0, |leader_range| leader_range.last.saturating_sub(leader_range.since) + 1);
        self.behind.get(&member).copied().unwrap_or(unheard)
    }

    /// Returns whether the voters on the nodes that satisfy `counts` are a majority of every voter set.
    pub(crate) fn is_quorum(&self, counts: impl Fn(NodeId) -> bool) -> bool {
        self.quorums.iter().all(|voters| {
            let nodes = voters.iter().filter_map(|voter| self.members.get(voter));
            nodes.filter(|node| counts(**node)).count() * 2 > voters.len()
        })
    }

    /// Returns the term and leader that the replica follows.
    pub(crate) fn follows(&self) -> Option<(u64, ReplicaId)> {
        self.leader.map(|leader| (self.term, leader))
    }

    /// Returns the node of the leader that the replica follows.
    pub(crate) fn leader_node(&self) -> Option<NodeId> {
        self.leader.and_then(|leader| self.members.get(&leader)).copied()
    }
}

impl<M: Machine> Group<M> {
    /// Returns the replica's current state. It is cached, so polling many quiesced replicas costs almost nothing.
    pub(crate) fn observe(&self) -> Arc<Observation> {
        let mut last_observed = self.last_observed.lock();
        // Read the version before the value: a value newer than its version is merely recomputed once more.
        let version = self.metrics.version();
        if let Some((seen, observed)) = &*last_observed
            && *seen == version
        {
            return Arc::clone(observed);
        }
        let before = last_observed.as_ref().map(|(_, observed)| &**observed);
        let observed = Arc::new(observe(&self.metrics.borrow_watched(), self.replica, before));
        *last_observed = Some((version, Arc::clone(&observed)));
        observed
    }
}

fn observe(metrics: &RaftMetrics<TypeConfig>, this: ReplicaId, before: Option<&Observation>) -> Observation {
    let membership = metrics.membership_config.membership();
    let last = metrics.last_log_index;
    let is_at_end = |position: &Option<crate::types::LogId>| {
        position.as_ref().map(|position| position.index) == last && last.is_some()
    };
    let settled = is_at_end(&metrics.local_committed)
        && is_at_end(&metrics.last_applied)
        && membership.get_joint_config().len() == 1;
    let matched = metrics.replication.iter().flatten();
    let behind = matched.filter_map(|(replica, matched)| {
        let matched = matched.as_ref()?.index;
        Some((*replica, last?.saturating_sub(matched)))
    });
    let others = membership.nodes().filter(|(member, _)| **member != this);
    let leads = metrics.state == ServerState::Leader;
    let same_term = before.filter(|before| before.term == metrics.current_term);
    let since = same_term.and_then(|before| Some(before.leader_range?.since));
    Observation {
        is_running: metrics.running_state.is_ok(),
        term: metrics.current_term,
        leads,
        leader: metrics.current_leader,
        members: membership.nodes().map(|(replica, host)| (*replica, host.node)).collect(),
        voters: membership.voter_ids().collect(),
        others: others.map(|(_, host)| host.node).collect(),
        settled: if settled { last } else { None },
        behind: behind.collect(),
        quorums: membership.get_joint_config().clone(),
        leader_range: if leads {
            last.map(|last| LeaderRange { since: since.unwrap_or(last), last })
        } else {
            None
        },
    }
}
