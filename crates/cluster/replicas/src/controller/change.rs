//! Brings a group's Raft membership to what the topology wants, and then ends the change.
//!
//! The two are separate Raft groups, and requests to either may be delayed without bound. Three rules keep them in
//! agreement:
//!
//! - The topology is read after the group's status, and each request to the group expects the membership in that status.
//! - Before a change ends, the group commits its membership again, which makes all such requests fail.
//! - The change ends only if the topology still holds it as it was read.

use std::collections::BTreeSet;

use mailstore::ids::{NodeId, ReplicaId};
use mailstore::{GroupId, StoreError};
use rpc::GroupView;
use topology::{Command, Group, MoveOutcome, NodeLiveness, NodeState, Topology};

use super::Controller;
use super::submit::unchanged;
use crate::replicas::{GroupLeader, Members, voters_of};

/// Maximum steps of one group in a round; an undisturbed change takes three.
const STEPS_MAX: usize = 4;

/// What a group needs next.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    AddLearner(ReplicaId, NodeId),
    RemoveLearner(ReplicaId),
    TransferLeader(ReplicaId),
    ChangeVoters(Members),
    Abandon,
    Finish,
}

/// Where a group stands after its steps of one round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Progress {
    /// The group's members are those of the topology.
    Agrees,
    /// The next round takes its next step.
    Continues,
    /// The group takes no step, for this reason.
    Waits(&'static str),
}

/// What a node can do for a group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Prospect {
    Stays,
    /// The node is being decommissioned, or is not in the primary site.
    Leaves,
    /// The node is lost, or has been unreachable for too long.
    Gone,
}

impl Controller {
    /// Takes the steps that a group is ready for. `earlier` was read before this call.
    pub(super) async fn advance(
        &self,
        earlier: &Topology,
        observed: &NodeLiveness,
        id: GroupId,
    ) -> Result<Progress, StoreError> {
        let Some(placed) = earlier.groups.get(&id).map(|group| &group.replicas) else {
            return Ok(Progress::Agrees);
        };
        for _ in 0..STEPS_MAX {
            let leader = self.replicas.find_leader(id, placed).await?;
            let topology = self.replicas.read_topology().await?;
            let Some((topology, group)) =
                topology.as_ref().and_then(|known| Some((known, known.groups.get(&id)?)))
            else {
                return Ok(Progress::Agrees);
            };
            let GroupLeader { control, view } = &leader;
            let preferred = topology.preferred_leaders().get(&id).copied();
            let step = next_step(group, view, preferred, |node| self.prospect(topology, observed, node));
            tracing::debug!(group = id.0, ?step, change = ?group.change, "next step of a replica change");
            match step {
                Step::AddLearner(replica, node) => {
                    control.add_learner(id, replica.0, node.0, view.membership).await?
                }
                Step::RemoveLearner(replica) => control.remove_learner(id, replica.0).await?,
                Step::ChangeVoters(voters) => {
                    control.change_voters(id, ids(&voters), view.membership).await?
                }
                Step::TransferLeader(to) => {
                    return control.transfer_leader(id, to.0).await.map(|()| Progress::Continues);
                }
                Step::Abandon => {
                    let is_current = |now: &Topology| unchanged(now.groups.get(&id) == Some(group));
                    if self.submit_if(&Command::AbandonChange(id), &is_current).await?.is_committed() {
                        tracing::info!(
                            group = id.0,
                            "abandoning a replica change, because a node that it needs is gone, leaving or in the standby site"
                        );
                    }
                }
                Step::Finish if group.change.is_none() => return Ok(Progress::Agrees),
                Step::Finish => return self.finish(earlier, id, group, &leader).await,
            }
        }
        Ok(Progress::Continues)
    }

    fn prospect(&self, topology: &Topology, observed: &NodeLiveness, node: NodeId) -> Prospect {
        let silent = observed.unreachable.get(&node);
        match topology.nodes.get(&node).map(|node| node.state) {
            _ if silent.is_some_and(|silent| *silent >= self.options.node_gone_after) => Prospect::Gone,
            None | Some(NodeState::Lost) => Prospect::Gone,
            Some(NodeState::Leaving) => Prospect::Leaves,
            Some(_) if topology.is_remote(node) => Prospect::Leaves,
            Some(NodeState::Active | NodeState::Cordoned | NodeState::Drained) => Prospect::Stays,
        }
    }

    /// Drops the departing replica from the topology, once the voters can do without it.
    async fn finish(
        &self,
        earlier: &Topology,
        id: GroupId,
        group: &Group,
        leader: &GroupLeader,
    ) -> Result<Progress, StoreError> {
        let has_no_new_slots =
            |topology: &Topology| topology.slots == earlier.slots && !awaits_slot_move(topology, id);
        if !has_no_new_slots(earlier) {
            return Ok(Progress::Waits("a move of slots to the group has yet to be closed"));
        }
        let voters = voters_of(&leader.view);
        let upto = leader.view.last_index.unwrap_or_default();
        self.replicas.check_quorum_complete(id, &voters, upto).await?;
        leader.control.change_voters(id, ids(&voters), leader.view.membership).await?;
        let is_current =
            |now: &Topology| unchanged(now.groups.get(&id) == Some(group) && has_no_new_slots(now));
        if !self.submit_if(&Command::FinishChange(id), &is_current).await?.is_committed() {
            return Ok(Progress::Continues);
        }
        tracing::info!(group = id.0, "replica change ended");
        Ok(Progress::Agrees)
    }
}

/// Returns whether a group's change must not end before a committed move of slots to it is closed. Voters check the bodies of moved slots
/// only once they own them, and the departing replica may be one of the quorum that has fetched them.
///
/// A swap must not wait, because closing the move needs the standbys that only the swap's end gives the group. Nor need it: its new voters
/// fetched those bodies as standbys, before the move was committed.
fn awaits_slot_move(topology: &Topology, id: GroupId) -> bool {
    let mut arriving = topology.moves.values().filter(|moved| moved.to == id);
    !topology.groups.get(&id).is_some_and(Group::is_swapping)
        && arriving.any(|moved| matches!(moved.outcome, MoveOutcome::Done(_)))
}

/// Returns the step that brings the membership in a leader's view closer to the group's voters in the topology.
fn next_step(
    group: &Group,
    view: &GroupView,
    preferred: Option<ReplicaId>,
    prospect: impl Fn(NodeId) -> Prospect,
) -> Step {
    let voters = voters_of(view);
    let mut wanted = group.voters();
    let is_member = |replica: &ReplicaId| view.members.iter().any(|member| member.replica == replica.0);
    let absent_standby = group.standbys.iter().find(|(replica, _)| !is_member(replica));
    if let Some((replica, node)) = absent_standby
        && !view.changing
    {
        return Step::AddLearner(*replica, *node);
    }
    if let Some(change) = group.change.filter(|change| !change.abandoned) {
        let added: Vec<_> = change.add.iter().chain(&group.incoming).collect();
        let added_on = added.iter().filter_map(|replica| group.replicas.get(replica));
        let gone = wanted.values().filter(|node| prospect(**node) == Prospect::Gone);
        let is_doomed = added_on.filter(|node| prospect(**node) != Prospect::Stays).count() * 2 > added.len()
            || gone.count() * 2 >= wanted.len();
        // What Raft has begun is completed: the old replica may no longer be there to go back to.
        let has_begun = if added.is_empty() {
            view.changing || voters == wanted
        } else {
            added.iter().any(|added| voters.contains_key(added))
        };
        if is_doomed && !has_begun {
            // Without the learner, a delayed promotion fails.
            return change.add.filter(is_member).map_or(Step::Abandon, Step::RemoveLearner);
        }
    }
    // A replica on a node that is gone cannot be promoted. The planner replaces it later.
    let is_possible = |replica: &ReplicaId, node: &NodeId| {
        voters.contains_key(replica) || prospect(*node) != Prospect::Gone
    };
    if wanted.iter().any(|(replica, node)| is_possible(replica, node)) {
        wanted.retain(|replica, node| is_possible(replica, node));
    }
    if let Some((replica, node)) = wanted.iter().find(|(replica, _)| !is_member(replica)) {
        return Step::AddLearner(*replica, *node);
    }
    if !wanted.contains_key(&ReplicaId(view.replica)) {
        let staying = wanted.keys().filter(|replica| voters.contains_key(replica));
        if let Some(successor) = successor(view, &staying.map(|replica| replica.0).collect(), preferred) {
            return Step::TransferLeader(ReplicaId(successor));
        }
    }
    if voters != wanted || view.changing {
        // One joint change, which two survivors of three can finish alone. Promoting first would make four voters,
        // and with the old replica dead, their quorum would depend on the new one.
        return Step::ChangeVoters(wanted);
    }
    let mut learners = view.members.iter().filter(|member| !member.votes);
    // Those that leave in a swap become standbys.
    let stays = |replica| {
        group.standbys.contains_key(&replica)
            || (group.is_swapping() && group.replicas.contains_key(&replica))
    };
    let learner = learners.find(|member| !stays(ReplicaId(member.replica)));
    learner.map_or(Step::Finish, |learner| Step::RemoveLearner(ReplicaId(learner.replica)))
}

fn ids(members: &Members) -> Vec<u64> {
    members.keys().map(|replica| replica.0).collect()
}

/// Picks the successor of a departing leader: the preferred replica if it has all committed entries, otherwise the one
/// with the longest log. A dead replica falls behind at the latest after one transfer attempt.
fn successor(view: &GroupView, wanted: &BTreeSet<u64>, preferred: Option<ReplicaId>) -> Option<u64> {
    let staying = view.members.iter().filter(|member| wanted.contains(&member.replica));
    let best = staying.max_by_key(|member| {
        let is_caught_up = member.matched_index >= view.committed_index;
        let preferred = preferred == Some(ReplicaId(member.replica));
        (is_caught_up && preferred, member.matched_index)
    });
    best.map(|member| member.replica)
}

#[cfg(test)]
mod tests;
