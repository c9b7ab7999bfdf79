//! Checks Raft, the nodes' replicas and the topology against each other, by looking into every running node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::{GroupControl, GroupView};
use topology::{NodeState, Topology};

use crate::machine::RunningNode;
use crate::sites::Commits;
use crate::topology::VOTERS;
use crate::world::World;

/// The age of a recovery point in a cluster at rest, as a voter knows it.
const RECOVERY_POINT_AGE_MAX: Duration = Duration::from_secs(3);

/// Checks what must hold at every moment.
#[derive(Default)]
pub(crate) struct Agreement {
    /// The highest term seen in each group. The leader of an earlier one may have outdated members.
    terms: BTreeMap<GroupId, u64>,
    /// The first voters of a group that their nodes have yet to create. The others may elect a leader before.
    uncreated: BTreeSet<ReplicaId>,
    commits: Commits,
}

impl Agreement {
    /// Returns the first violation. `topology` may be outdated.
    pub(crate) async fn violation(&mut self, world: &World, topology: &Topology) -> Option<String> {
        for (id, group) in &topology.groups {
            let views = views(world, *id).await;
            if let Some(violation) = self.commits.check(*id, &views) {
                return Some(violation);
            }
            if !self.terms.contains_key(id) {
                self.uncreated.extend(group.replicas.keys());
            }
            for replica in nodes(world).filter_map(|running| running.replicas.placement().replica_here(*id)) {
                self.uncreated.remove(&replica);
            }
            let term = self.terms.entry(*id).or_default();
            *term = views.iter().map(|view| view.term).fold(*term, u64::max);
            let Some(view) = views.iter().find(|view| view.leads && view.term == *term) else {
                continue;
            };
            let voters = voters(view);
            for (replica, node) in &voters {
                // A standby may have been promoted since.
                if *replica < topology.next_replica && !group.members().any(|(member, _)| member == *replica)
                {
                    return Some(format!("the topology has dropped {replica}, a voter of {id:?}"));
                }
                let mut placements = nodes(world).map(|running| running.replicas.placement());
                if !self.uncreated.contains(replica)
                    && placements
                        .any(|placed| placed.this == *node && placed.replica_here(*id) != Some(*replica))
                {
                    return Some(format!("node {node} has erased {replica}, a voter of {id:?}"));
                }
            }
            let swapped = group.change.and_then(|change| change.add.zip(change.remove));
            if !view.changing
                && swapped.is_some_and(|(new, old)| voters.contains_key(&new) && voters.contains_key(&old))
            {
                return Some(format!("{id:?} rests at an extra voter: {voters:?}"));
            }
        }
        let mut diverged = nodes(world).flat_map(|running| running.replicas.diverged_groups());
        diverged.next().map(|group| format!("a replica of {group:?} has diverged"))
    }
}

/// Returns what keeps the cluster from being at rest with all its voters, if anything.
pub async fn unfinished(world: &World, topology: &Topology) -> Option<String> {
    for (id, node) in &topology.nodes {
        let running = nodes(world).find(|running| running.replicas.placement().this == *id);
        let Some(running) = running.filter(|_| !matches!(node.state, NodeState::Lost | NodeState::Leaving))
        else {
            return Some(format!("node {id} is still listed, as {}", node.state.as_str()));
        };
        if !running.replicas.placement().here().eq(topology.replicas_on(*id)) {
            return Some(format!("node {id} has other replicas than the topology gives it"));
        }
    }
    for (id, group) in &topology.groups {
        let views = views(world, *id).await;
        let leader = views.iter().find(|view| view.leads && !view.changing);
        let standbys = topology.standbys_wanted()[id];
        let is_placed = topology.switching_groups().is_empty()
            && group.filling.is_empty()
            && group.standbys.len() == standbys
            && group.standbys.values().all(|node| topology.is_remote(*node));
        let agrees = leader.is_some_and(|view| {
            let is_current = view.recovery_point.is_some_and(|point| point.age() < RECOVERY_POINT_AGE_MAX);
            let has_members =
                voters(view) == group.replicas && view.members.len() == VOTERS as usize + standbys;
            is_placed && has_members && (is_current || standbys == 0)
        });
        if group.change.is_some() || !agrees {
            return Some(format!("{id:?} is {group:?} in the topology, and {leader:?} in Raft"));
        }
        if id.0 != 0 && views.iter().any(|view| view.missing_blobs != Some(0)) {
            return Some(format!("a voter of {id:?} lacks bodies"));
        }
    }
    // These come last, because they may only be waiting for one of the above.
    if !topology.moves.is_empty() {
        return Some(format!("{} slot moves did not end", topology.moves.len()));
    }
    if !topology.layout.splits.is_empty() {
        return Some(format!("{} splits did not end", topology.layout.splits.len()));
    }
    None
}

fn nodes(world: &World) -> impl Iterator<Item = &RunningNode> {
    world.names().iter().filter_map(|name| world.running(name))
}

/// Returns the views of all running replicas of a group, at one instant.
async fn views(world: &World, group: GroupId) -> Vec<GroupView> {
    let mut views = Vec::new();
    for running in nodes(world) {
        views.extend(running.replicas.group_status(group).await);
    }
    views
}

fn voters(view: &GroupView) -> BTreeMap<ReplicaId, NodeId> {
    let voting = view.members.iter().filter(|member| member.votes);
    voting.map(|member| (ReplicaId(member.replica), NodeId(member.node))).collect()
}
