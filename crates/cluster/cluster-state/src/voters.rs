//! A group's voters according to Raft, their state, and how they differ from the topology.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::{MemberView, ReplicaReport};
use topology::Group;

use crate::state::ClusterState;

/// Voters that need a majority among themselves.
pub(crate) type VoterSet = BTreeMap<ReplicaId, NodeId>;

/// A voter's self-reported state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Voter {
    /// The voter has caught up, and has all message bodies.
    Complete,
    /// The voter lacks this many message bodies.
    LacksBodies(u64),
    /// The voter is unreachable, starting or behind its leader.
    Behind,
}

/// How Raft and the topology differ for a group that is not being changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Disagreement {
    /// The nodes of the voters that the topology lacks. They may have erased their replicas.
    pub unplaced: Vec<NodeId>,
    /// The nodes of the topology's replicas that do not vote.
    pub not_voting: Vec<NodeId>,
    /// Whether the voters that both know are a quorum, so that they can correct it.
    pub has_quorum: bool,
}

impl ClusterState {
    /// Returns the state of a group's replica on a node.
    #[must_use]
    pub fn voter(&self, group: GroupId, replica: ReplicaId, node: NodeId) -> Voter {
        match self.replica(node, replica).map(|report| report.missing_blobs) {
            Some(Some(0)) => Voter::Complete,
            Some(Some(missing)) => Voter::LacksBodies(missing),
            // Group 0 has no bodies.
            Some(None) if group == GroupId(0) => Voter::Complete,
            Some(None) | None => Voter::Behind,
        }
    }

    /// Returns whether a node's replica of a group has stopped because its history differs from its leader's.
    #[must_use]
    pub fn has_diverged(&self, group: GroupId, node: NodeId) -> bool {
        let report = self.reports.get(&node);
        report.is_some_and(|report| report.diverged.contains(&group))
    }

    /// Compares a group's voters with its replicas. Returns `None` if they agree, or may still be changing.
    #[must_use]
    pub fn disagreement(&self, id: GroupId) -> Option<Disagreement> {
        let group = self.topology.groups.get(&id).filter(|group| group.change.is_none())?;
        let sets = self.voter_sets(id, group);
        let voters: VoterSet = sets.iter().flatten().map(|(replica, node)| (*replica, *node)).collect();
        // The reports are newer than the topology, and may show a change that has begun since.
        if voters == group.replicas
            || voters
                .keys()
                .any(|replica| *replica >= self.topology.next_replica || group.standbys.contains_key(replica))
        {
            return None;
        }
        let absent = |these: &VoterSet, among: &VoterSet| -> Vec<NodeId> {
            let absent = these.iter().filter(|(replica, _)| !among.contains_key(replica));
            absent.map(|(_, node)| *node).collect()
        };
        Some(Disagreement {
            unplaced: absent(&voters, &group.replicas),
            not_voting: absent(&group.replicas, &voters),
            has_quorum: sets.iter().all(|set| absent(set, &group.replicas).len() * 2 < set.len()),
        })
    }

    /// Returns the voters that a group needs a quorum of: one set, or the old and the new ones during a change. They are
    /// taken from the leader, or from the most advanced replica that responds, or else from the topology.
    pub(crate) fn voter_sets(&self, id: GroupId, group: &Group) -> Vec<VoterSet> {
        let reports = group.replicas.iter();
        let reports = reports.filter_map(|(replica, node)| self.replica(*node, *replica));
        let progress = |report: &&ReplicaReport| (report.last_index, report.term);
        let witness = self.leader(id).map(|(_, leader)| leader);
        let witness = witness.or_else(|| reports.clone().max_by_key(progress));
        let Some(witness) = witness.filter(|witness| !witness.members.is_empty()) else {
            // The topology records a promotion only later.
            let promoted = reports.filter(|report| report.votes);
            let mut voters = group.current_voters();
            voters.extend(promoted.filter_map(|report| group.replicas.get_key_value(&report.replica)));
            return vec![voters];
        };
        voter_sets_of(witness)
    }
}

/// Returns the voters in a replica's own log: one set, or the old and the new ones during a change.
pub(crate) fn voter_sets_of(witness: &ReplicaReport) -> Vec<VoterSet> {
    let without = |is_excluded: fn(&MemberView) -> bool| -> VoterSet {
        let voters = witness.members.iter().filter(|member| member.votes && !is_excluded(member));
        voters.map(|member| (ReplicaId(member.replica), NodeId(member.node))).collect()
    };
    let mut sets = vec![without(|member| member.is_incoming), without(|member| member.is_outgoing)];
    sets.dedup();
    sets
}
