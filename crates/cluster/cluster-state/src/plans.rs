//! Predicts the replica changes that the controller will make.

use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use topology::{
    ChangeReason, Command, Group, NodeLiveness, PlanLimits, PlannedChange, Shares, StandbyChange, Topology,
    apply, plan_ahead, plan_leaders, plan_standbys,
};

use crate::sites::Standby;
use crate::state::ClusterState;

/// Maximum number of planning rounds per group.
const ROUNDS_PER_GROUP_MAX: usize = 16;
/// Only the controller decides when an unreachable node is given up.
const REBALANCE: PlanLimits =
    PlanLimits { gone_after: Duration::MAX, changes_per_node_max: 1, balances: true };
pub(crate) const UNBALANCED: PlanLimits = PlanLimits { balances: false, ..REBALANCE };

/// All planned replica changes and the resulting topology.
pub struct RebalancePlan {
    /// The changes, starting with those in progress.
    pub steps: Vec<ReplicaChange>,
    /// The topology after them.
    pub end: Topology,
}

/// One change of a group's replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaChange {
    /// The group.
    pub group: GroupId,
    /// The node that loses its replica.
    pub from: Option<NodeId>,
    /// The node that gets one.
    pub to: Option<NodeId>,
    /// The reason, as it is printed.
    pub reason: &'static str,
    /// Whether the change is in progress.
    pub begun: bool,
    /// Whether the change concerns a standby, and so no quorum.
    pub is_standby: bool,
}

impl ReplicaChange {
    /// The reason of a move that evens out the disks.
    pub const BALANCE: &str = "balance";
    /// The reason of a move from a filling disk.
    pub const RELIEF: &str = "relief";
    /// The reason of a move to another zone.
    pub const ZONE: &str = "zone";

    /// Returns whether `layout pause` keeps it from starting.
    #[must_use]
    pub fn is_optional(&self) -> bool {
        [Self::BALANCE, Self::RELIEF, Self::ZONE].contains(&self.reason)
    }
}

impl ClusterState {
    fn begun(&self, id: GroupId) -> Option<ReplicaChange> {
        let group = self.topology.groups.get(&id)?;
        let change = group.change?;
        let (add, remove) = if change.abandoned { (None, change.add) } else { (change.add, change.remove) };
        let node = |replica: Option<ReplicaId>| group.replicas.get(&replica?).copied();
        Some(ReplicaChange {
            group: id,
            from: node(remove),
            to: node(add),
            reason: change.reason.as_str(),
            begun: true,
            is_standby: false,
        })
    }

    /// Returns the standby of a group that is being filled, if any.
    fn begun_standby(&self, id: GroupId, wanted: usize) -> Option<ReplicaChange> {
        let group = self.topology.groups.get(&id)?;
        let (_, newest) = group.standbys.last_key_value()?;
        (group.standbys.len() > wanted || !group.filling.is_empty() || self.standby(id) == Standby::Filling)
            .then(|| ReplicaChange { begun: true, ..standby_step(id, *newest) })
    }

    /// Runs the planner on a copy of the topology until replicas are balanced across zones and nodes.
    #[must_use]
    pub fn rebalance_plan(&self) -> RebalancePlan {
        self.simulate(&self.observed(), REBALANCE)
    }

    /// As [`rebalance_plan`](Self::rebalance_plan), with the moves that have to wait for unreachable nodes or for space.
    #[must_use]
    pub fn full_rebalance_plan(&self) -> RebalancePlan {
        self.simulate(&self.observed().ignoring_faults(), REBALANCE)
    }

    /// Returns the changes that the controller makes without another command. The settings of an earlier version are
    /// inferred from the changes that it has started.
    #[must_use]
    pub fn pending_changes(&self, observed: &NodeLiveness) -> Vec<ReplicaChange> {
        let begun = |reason: ChangeReason| {
            let begun = self.topology.groups.keys().filter_map(|id| self.begun(*id));
            begun.filter(move |step| step.reason == reason.as_str())
        };
        let mut observed = observed.clone();
        let gone = begun(ChangeReason::Repair).filter_map(|step| step.to.and(step.from));
        observed.unreachable.extend(gone.map(|node| (node, REBALANCE.gone_after)));
        let balances = self.balances() || begun(ChangeReason::Balance).next().is_some();
        let mut steps = self.simulate(&observed, PlanLimits { balances, ..REBALANCE }).steps;
        steps.retain(|step| step.begun || !step.is_optional() || !self.topology.layout.is_paused);
        steps
    }

    pub(crate) fn simulate(&self, observed: &NodeLiveness, limits: PlanLimits) -> RebalancePlan {
        let mut copy = Some(self.topology.clone());
        let begun = self.topology.groups.keys();
        let mut steps: Vec<ReplicaChange> = begun.filter_map(|id| self.begun(*id)).collect();
        for step in &steps {
            // A rejected command changes nothing, so the plan does not rely on it.
            let _ = apply(&mut copy, Command::FinishChange(step.group));
        }
        steps.extend(
            self.topology
                .standbys_wanted()
                .into_iter()
                .filter(|(_, wanted)| *wanted > 0)
                .filter_map(|(id, wanted)| self.begun_standby(id, wanted)),
        );
        for _ in 0..=self.topology.groups.len() * ROUNDS_PER_GROUP_MAX {
            let Some(current) = &copy else { break };
            let planned = plan_ahead(current, observed, &limits);
            if planned.is_empty() {
                if place_standbys(&mut copy, observed, &limits, &mut steps) {
                    continue;
                } else {
                    break;
                }
            }
            let violations = current.zone_violations();
            let shares = Shares::new(current, &observed.disks);
            let is_filling = |node| shares.as_ref().is_some_and(|shares| shares.is_filling(node));
            for change in planned {
                let mut step = step(current_group(&copy, change.group), &change);
                // The topology records all three under one reason, which all versions support.
                if change.reason == ChangeReason::Balance && violations.contains(&change.group) {
                    step.reason = ReplicaChange::ZONE;
                } else if change.reason == ChangeReason::Balance && step.from.is_some_and(is_filling) {
                    step.reason = ReplicaChange::RELIEF;
                }
                steps.push(step);
                let _ = apply(&mut copy, change.into());
                let _ = apply(&mut copy, Command::FinishChange(change.group));
            }
        }
        place_leaders(&mut copy, observed);
        RebalancePlan { steps, end: copy.unwrap_or_else(|| self.topology.clone()) }
    }
}

/// Changes the recorded leaders until they are balanced.
fn place_leaders(copy: &mut Option<Topology>, observed: &NodeLiveness) {
    for _ in 0..ROUNDS_PER_GROUP_MAX {
        let planned = copy.as_ref().map(|current| plan_leaders(current, observed)).unwrap_or_default();
        if planned.is_empty() {
            return;
        }
        for change in planned {
            let _ = apply(copy, change.into());
        }
    }
}

/// Makes one round of changes to the standbys, as if all were filled. Returns whether there were any.
fn place_standbys(
    copy: &mut Option<Topology>,
    observed: &NodeLiveness,
    limits: &PlanLimits,
    steps: &mut Vec<ReplicaChange>,
) -> bool {
    let Some(current) = copy.as_ref() else {
        return false;
    };
    let standbys =
        current.groups.values().flat_map(|group| group.standbys.keys().chain(group.replicas.keys()));
    let observed = NodeLiveness { current_standbys: standbys.copied().collect(), ..observed.clone() };
    let planned = plan_standbys(current, &observed, limits);
    for (id, change) in &planned {
        match *change {
            StandbyChange::Add(to) => steps.push(standby_step(*id, to)),
            StandbyChange::Drop(replica) => {
                let from = current_group(copy, *id).and_then(|group| group.standbys.get(&replica).copied());
                if let Some(added) = steps.iter_mut().rfind(|step| step.group == *id && step.is_standby) {
                    added.from = from;
                }
            }
            StandbyChange::MarkFilled(_) | StandbyChange::Promote => {}
        }
        let _ = apply(copy, Command::ChangeStandbys(*id, *change));
        if *change == StandbyChange::Promote {
            steps.push(ReplicaChange {
                group: *id,
                from: None,
                to: None,
                reason: ChangeReason::Switchover.as_str(),
                begun: false,
                is_standby: false,
            });
            let _ = apply(copy, Command::FinishChange(*id));
        }
    }
    !planned.is_empty()
}

fn standby_step(group: GroupId, to: NodeId) -> ReplicaChange {
    ReplicaChange { group, from: None, to: Some(to), reason: "standby", begun: false, is_standby: true }
}

fn current_group(topology: &Option<Topology>, id: GroupId) -> Option<&Group> {
    topology.as_ref()?.groups.get(&id)
}

fn step(group: Option<&Group>, change: &PlannedChange) -> ReplicaChange {
    let from = group.and_then(|group| group.replicas.get(&change.remove?).copied());
    ReplicaChange {
        group: change.group,
        from,
        to: change.add_on,
        reason: change.reason.as_str(),
        begun: false,
        is_standby: false,
    }
}
