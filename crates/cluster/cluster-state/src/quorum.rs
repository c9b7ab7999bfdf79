//! The checks that precede a change of the cluster: above all, that every group keeps a quorum of up-to-date voters.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::slots::SlotSet;
use topology::{Command, Group, MoveOutcome, NodeState, SlotMove};

use self::Counting::UpToDate;
use crate::plans::ReplicaChange;
use crate::refusal::{Refusal, format_groups};
use crate::state::ClusterState;
use crate::voters::Voter;

/// What a command does to the voters.
#[derive(Clone, Copy)]
pub enum Disruption<'a> {
    /// The node is about to be stopped, and returns with its data.
    Drain(NodeId),
    /// The node's data is abandoned. It remains a voter until a quorum of the others replaces it.
    Replace(NodeId),
    /// The node's replicas move to other nodes, or are dropped where no node can take them.
    Decommission(NodeId),
    /// These replicas move.
    Moves(&'a [ReplicaChange]),
}

/// Which voters count towards a quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Counting {
    /// The voters that respond.
    Reachable,
    /// The voters that respond, have caught up, and lack no message bodies.
    UpToDate,
}

/// Voters by node. A future one has no replica here: it is promoted only once it is up to date.
type Voters = BTreeMap<NodeId, Option<ReplicaId>>;

impl ClusterState {
    /// Fails if a command of an administrator is unsafe in this state. `counting` is `None` if the command is forced.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn check_command(&self, command: &Command, counting: Option<Counting>) -> Result<(), Refusal> {
        let check = |disruption: Disruption<'_>| {
            counting.map_or(Ok(()), |counting| self.check_quorum(disruption, counting))
        };
        match *command {
            Command::SetNodeState(node, NodeState::Drained) => check(Disruption::Drain(node)),
            Command::SetNodeState(node, state) if self.state_of(node).is_none_or(|is| is == state) => Ok(()),
            Command::SetNodeState(node, NodeState::Lost) => check(Disruption::Replace(node)),
            // No operator has looked, so it cannot be forced.
            Command::ReplaceDisk(node) => self.check_replacement(node, counting.unwrap_or(UpToDate)),
            Command::SetNodeState(node, NodeState::Leaving) if self.others_usable(node) == 0 => {
                Err(Refusal::LastNode)
            }
            Command::SetNodeState(node, NodeState::Leaving) => check(Disruption::Decommission(node)),
            Command::ForgetNode(node) => self.check_voteless(node).and(self.check_leaving(node)),
            Command::CreateGroup { on, .. } => self.check_new_group(on),
            Command::BeginChange { group, add_on, remove, reason } => {
                if let Some(node) = add_on.filter(|node| !self.space().fits(group, *node)) {
                    return Err(self.no_space(node, group));
                }
                let replicas = self.topology.groups.get(&group).map(|group| &group.replicas);
                check(Disruption::Moves(&[ReplicaChange {
                    group,
                    from: remove.and_then(|replica| replicas?.get(&replica).copied()),
                    to: add_on,
                    reason: reason.as_str(),
                    begun: false,
                    is_standby: false,
                }]))
            }
            Command::SetBalancing(true) if !self.topology.balancing => {
                check(Disruption::Moves(&self.rebalance_plan().steps))
            }
            Command::BeginSlotMove { ref slots, to } => self.check_slot_move(slots, to),
            Command::ChangeSites(ref change) => self.check_sites(change),
            Command::Layout(ref step) => self.check_layout_step(step),
            Command::SetNodeState(_, NodeState::Active | NodeState::Cordoned)
            | Command::Bootstrap(_)
            | Command::Announce(_)
            | Command::FinishChange(_)
            | Command::AbandonChange(_)
            | Command::MarkGroupInitialized(_)
            | Command::SetBalancing(_)
            | Command::SetVoters(_)
            | Command::FinishSlotMove(_)
            | Command::AbandonSlotMove(_)
            | Command::CloseSlotMove(_)
            | Command::RaiseFeatureLevel(_)
            | Command::Begin
            | Command::ForceSingleNode(_)
            | Command::AdmitNode(_)
            | Command::Enrol(_)
            | Command::SetLacksScram(_)
            | Command::MarkDomainsIndexed
            | Command::MarkDomainsLinked
            | Command::WatchUse(_)
            | Command::MarkRolledBack
            | Command::TakeOver(_)
            | Command::ChangeStandbys(..)
            | Command::Reconcile(..)
            | Command::Backup(_)
            | Command::IssueApiToken(..)
            | Command::AddApiToken(_)
            | Command::RevokeApiToken(_)
            | Command::RevokeDomain(_)
            | Command::RenewBucketClaim { .. }
            | Command::Recall(_) => Ok(()),
        }
    }

    pub(crate) fn check_new_group(&self, on: NodeId) -> Result<(), Refusal> {
        if !self.topology.backup.forks.is_empty() {
            return Err(Refusal::CatchingUp);
        }
        if self.is_usable(on) && !self.is_reachable(on) {
            Err(Refusal::Silent { node: self.name(on) })
        } else {
            Ok(())
        }
    }

    /// Fails if the target of a new slot move has fewer voters than its source or too little space, or if it would have to wait
    /// for the second site.
    fn check_slot_move(&self, slots: &SlotSet, to: GroupId) -> Result<(), Refusal> {
        let from = slots.iter().next().map(|slot| self.topology.slots.group_of(slot));
        let moved =
            SlotMove { slots: slots.clone(), from: from.unwrap_or(to), to, outcome: MoveOutcome::Open };
        let is_repeated = self.topology.moves.values().any(|known| *known == moved);
        let voters = |id| Some(self.topology.groups.get(&id)?.current_voters().len());
        if !is_repeated && voters(to).is_some() && voters(to) < voters(moved.from) {
            return Err(Refusal::TooFewVoters { group: to.0 });
        }
        if !is_repeated && voters(to).is_some() && moved.from != to {
            self.check_standbys([GroupId(0), moved.from, to].into_iter())?;
        }
        match self.space().overflowed_by(&self.topology, &moved) {
            Some(node) if !is_repeated => Err(self.no_space(node, to)),
            _ => Ok(()),
        }
    }

    /// Fails if the disruption is unsafe in this state.
    ///
    /// # Errors
    /// The groups at risk, and the voters that do not count.
    pub fn check_quorum(&self, disruption: Disruption<'_>, counting: Counting) -> Result<(), Refusal> {
        if let Disruption::Decommission(node) = disruption
            && let Some(groups) = self.reports.get(&node).and_then(|report| format_groups(&report.diverged))
        {
            let node = self.name(node);
            return Err(Refusal::Diverged { node, groups });
        }
        let mut at_risk = BTreeSet::new();
        let mut causes = BTreeSet::new();
        let mut last_copies = BTreeSet::new();
        let mut holder = None;
        for (id, group) in &self.topology.groups {
            if matches!(disruption, Disruption::Replace(_)) && self.topology.is_disposable(*id) {
                continue;
            }
            let sets = self.possible_voters(*id, group);
            for before in &sets {
                let Some((after, stopped)) = self.outcome(disruption, *id, before) else {
                    continue;
                };
                if after.keys().all(|node| Some(*node) == stopped) {
                    last_copies.insert(*id);
                    holder = before.keys().next().copied();
                }
                // A membership change needs a quorum of both the old and the new voters.
                let needed = [(before, Counting::Reachable), (&after, counting)];
                let missed = needed.into_iter().find_map(|(voters, counting)| {
                    let obstacles = voters.iter().filter_map(|(node, replica)| {
                        let is_stopped = Some(*node) == stopped;
                        let reason = match self.absence(*id, group, *node, *replica) {
                            Some(reason) => reason,
                            None if is_stopped => "is running and needed",
                            None if counting == Counting::UpToDate => {
                                self.backlog(*id, (*replica)?, *node)?
                            }
                            None => return None,
                        };
                        Some(format!("{} {reason}", self.name(*node)))
                    });
                    Some(obstacles.collect::<Vec<_>>())
                        .filter(|obstacles| obstacles.len() * 2 >= voters.len())
                });
                if let Some(obstacles) = missed {
                    at_risk.insert(*id);
                    causes.extend(obstacles);
                }
            }
        }
        if let Some((node, groups)) = holder.zip(format_groups(&last_copies.into_iter().collect::<Vec<_>>()))
        {
            let node = self.name(node);
            return Err(Refusal::LastCopy { node, groups });
        }
        if let Some(groups) = format_groups(&at_risk.into_iter().collect::<Vec<_>>()) {
            let causes = causes.into_iter().collect::<Vec<_>>().join(", ");
            return Err(Refusal::QuorumAtRisk { groups, causes });
        }
        if let Disruption::Moves(moves) = disruption
            && let Some(mismatch) = moves.iter().find_map(|step| self.settings_mismatch(step.to?))
        {
            return Err(Refusal::Misconfigured { mismatch });
        }
        Ok(())
    }

    /// Returns how many other nodes can keep hosting replicas; only in its site, if it has any.
    #[must_use]
    pub fn others_usable(&self, node: NodeId) -> usize {
        let is_empty = self.topology.replicas_on(node).next().is_none();
        let is_near = |other: NodeId| self.topology.site_of(other) == self.topology.site_of(node);
        let nodes = self.topology.nodes.keys().copied();
        nodes
            .filter(|other| *other != node && self.is_usable(*other) && (is_empty || is_near(*other)))
            .count()
    }

    /// Fails if the node is listed, and neither leaving nor lost.
    ///
    /// # Errors
    /// [`Refusal::NotLeaving`].
    pub fn check_leaving(&self, node: NodeId) -> Result<(), Refusal> {
        if self.is_usable(node) { Err(Refusal::NotLeaving { node: self.name(node) }) } else { Ok(()) }
    }

    /// Fails unless a process with an empty disk may take the place of a node.
    fn check_replacement(&self, id: NodeId, counting: Counting) -> Result<(), Refusal> {
        let node = self.name(id);
        let report = self.reports.get(&id);
        match report.and_then(|report| format_groups(&report.diverged)) {
            _ if self.state_of(id) == Some(NodeState::Lost) => Ok(()),
            _ if report.is_some_and(|report| report.reachable) => Err(Refusal::StillRuns { node }),
            Some(groups) => Err(Refusal::Diverged { node, groups }),
            None => self.check_quorum(Disruption::Replace(id), counting),
        }
    }

    /// Fails if Raft counts a replica on the node that the topology has dropped.
    fn check_voteless(&self, node: NodeId) -> Result<(), Refusal> {
        let groups = self.topology.groups.iter().filter(|(id, group)| {
            let mut voters = self.voter_sets(**id, group).into_iter().flatten();
            group.on(node).is_none() && voters.any(|(_, host)| host == node)
        });
        let groups = format_groups(&groups.map(|(id, _)| *id).collect::<Vec<_>>());
        let node = self.name(node);
        groups.map_or(Ok(()), |groups| Err(Refusal::StillVotes { node, groups }))
    }

    fn no_space(&self, node: NodeId, group: GroupId) -> Refusal {
        let node = self.name(node);
        let group = group.0;
        Refusal::NoSpace { node, group }
    }

    /// Returns the voters of a group now, and those that the controller may give it at any moment.
    fn possible_voters(&self, id: GroupId, group: &Group) -> Vec<Voters> {
        let sets = self.voter_sets(id, group);
        let votes = |replica: &ReplicaId| sets.iter().any(|set| set.contains_key(replica));
        let by_node = |(replica, node): (&ReplicaId, &NodeId)| (*node, Some(*replica).filter(votes));
        let mut possible: Vec<Voters> = sets.iter().map(|set| set.iter().map(by_node).collect()).collect();
        let target: Voters = group.voters().iter().map(by_node).collect();
        // The leader makes a change only if its new voters, and a quorum of all, respond.
        let mut silent = target.iter().filter(|(node, _)| !self.is_reachable(**node));
        if silent.clone().count() * 2 < target.len() && silent.all(|(_, replica)| replica.is_some()) {
            possible.push(target);
        }
        possible.dedup();
        possible
    }

    /// Returns why a voter takes no part in its group.
    fn absence(
        &self,
        id: GroupId,
        group: &Group,
        node: NodeId,
        replica: Option<ReplicaId>,
    ) -> Option<&'static str> {
        let report = self.reports.get(&node).filter(|report| report.reachable);
        match report {
            _ if self.state_of(node) == Some(NodeState::Lost) => Some("is lost"),
            None => Some("does not respond"),
            Some(report) if !report.disk_stall.is_zero() => Some("has a hung disk"),
            Some(_) if self.has_diverged(id, node) => Some("has diverged"),
            Some(_) => {
                replica.filter(|replica| !group.replicas.contains_key(replica)).map(|_| "has no replica")
            }
        }
    }

    /// Returns why a voter is not up to date.
    fn backlog(&self, id: GroupId, replica: ReplicaId, node: NodeId) -> Option<&'static str> {
        match self.voter(id, replica, node) {
            Voter::Behind => Some("is catching up"),
            Voter::LacksBodies(_) => Some("lacks message bodies"),
            Voter::Complete => None,
        }
    }

    /// Returns a group's voters after the disruption and the one among them that stops, or `None` if it is not affected.
    fn outcome(
        &self,
        disruption: Disruption<'_>,
        group: GroupId,
        before: &Voters,
    ) -> Option<(Voters, Option<NodeId>)> {
        let mut after = before.clone();
        match disruption {
            // A group with one voter cannot be maintained without downtime, and loses nothing by it.
            Disruption::Drain(_) if before.len() == 1 => return None,
            Disruption::Drain(node) | Disruption::Replace(node) => {
                return before.contains_key(&node).then_some((after, Some(node)));
            }
            Disruption::Decommission(node) => {
                after.remove(&node)?;
                let spare = self.topology.primary_nodes().find(|spare| {
                    let is_active = self.state_of(*spare) == Some(NodeState::Active);
                    is_active && self.is_reachable(*spare) && !before.contains_key(spare)
                });
                after.extend(spare.map(|spare| (spare, None)));
            }
            Disruption::Moves(moves) => {
                for step in moves.iter().filter(|step| step.group == group && !step.is_standby) {
                    after.retain(|node, _| Some(*node) != step.from);
                    step.to.into_iter().for_each(|to| _ = after.entry(to).or_default());
                }
            }
        }
        (after != *before).then_some((after, None))
    }

    fn state_of(&self, node: NodeId) -> Option<NodeState> {
        self.topology.nodes.get(&node).map(|node| node.state)
    }
}

#[cfg(test)]
mod tests;
