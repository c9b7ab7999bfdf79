//! The shares of the disks, the splits, and what keeps optional steps waiting.

use std::time::Duration;

use mailstore::ids::NodeId;
use mailstore::{GroupId, Slot};
use rpc::{LayoutReport, UsageReport};
use topology::{
    Command, DiskSpace, DiskUsage, GroupUsage, Hold, LayoutStep, NodeLiveness, PlanLimits, Shares,
    SplitPlanner, nodes_to_compact,
};

use crate::plans::ReplicaChange;
use crate::quorum::Counting;
use crate::refusal::Refusal;
use crate::state::ClusterState;

/// A split that is in progress or due.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitState {
    /// The group that is too large.
    pub from: GroupId,
    /// The new group; `None` until the split begins.
    pub to: Option<GroupId>,
    /// The slots that have yet to move; zero until the split begins.
    pub slots_left: usize,
    /// The size of the group that is compared with the limit, if it has been measured.
    pub bytes: Option<u64>,
    /// The estimated bytes of the open batch that have been copied, and its size.
    pub batch: Option<(u64, u64)>,
    /// What the split's next step waits for.
    pub hold: Option<Hold>,
}

/// Adds what a node reports to the planners' input. `groups` has the size of the bodies that it stores for each.
pub fn observe_node(
    observed: &mut NodeLiveness,
    node: NodeId,
    spare_bytes: u64,
    groups: Vec<(GroupId, u64)>,
    report: Option<&LayoutReport>,
) {
    let mut disk = DiskSpace { spare_bytes, groups, usage: None };
    if let Some(report) = report {
        disk.usage = Some(DiskUsage {
            body_bytes: report.body_bytes,
            live_bytes: report.live_bytes,
            capacity_bytes: report.capacity_bytes,
        });
        for (id, bytes) in &mut disk.groups {
            let departed = report.departed.iter().find(|(group, _)| group == id);
            *bytes = bytes.saturating_sub(departed.map_or(0, |(_, departed)| *departed));
        }
        observed.behind.extend(report.behind.iter().map(|group| (*group, node)));
        observed.usage.extend(report.usage.iter().map(|usage| (usage.group, group_usage(usage))));
        if report.has_failing_backups {
            observed.failing_backups.insert(node);
        }
        observed.stalled_splits.extend(&report.stalled_splits);
    }
    observed.disks.insert(node, disk);
}

fn group_usage(report: &UsageReport) -> GroupUsage {
    let slots =
        report.slots.iter().filter_map(|usage| Some((Slot(usage.slot.try_into().ok()?), usage.bytes)));
    GroupUsage {
        slot_count: report.slot_count as usize,
        slot_bytes: slots.collect(),
        awaits_backup: report.awaits_backup,
        grown_bytes: report.grown_bytes,
    }
}

impl ClusterState {
    /// Returns the used share of each disk, counting a replica that is moving at its source. `None` while replicas are counted instead.
    #[must_use]
    pub fn shares(&self) -> Option<Shares> {
        let mut present = self.topology.clone();
        for change in present.groups.values_mut().filter_map(|group| group.change.as_mut()) {
            change.abandoned = true;
        }
        Shares::new(&present, &self.observed().disks)
    }

    /// Returns whether the controller balances and splits without a further command, unless it is paused.
    #[must_use]
    pub fn balances(&self) -> bool {
        self.topology.balancing || self.controller_report().is_some_and(|report| report.rebalances)
    }

    /// Returns the size above which a group splits; `None` if splits are off.
    #[must_use]
    pub fn split_limit(&self) -> Option<u64> {
        let bytes_max = self.controller_report()?.group_bytes_max;
        SplitPlanner::new(&self.topology, &self.observed()).limit(bytes_max)
    }

    /// Returns whether further splits may turn out to be due in a moment, because a leader has yet to measure its group.
    #[must_use]
    pub fn is_measuring(&self) -> bool {
        let measures = |id: &GroupId| {
            let report = self.leader(*id).and_then(|(node, _)| self.reports.get(&node)?.layout.as_ref());
            report.is_some_and(|report| report.group_bytes_max > 0)
        };
        self.topology.groups.keys().all(measures)
            && !SplitPlanner::new(&self.topology, &self.observed()).is_measured()
    }

    /// Returns the splits in progress, followed by those that are due.
    #[must_use]
    pub fn splits(&self) -> Vec<SplitState> {
        let topology = &self.topology;
        let observed = self.observed();
        let planner = SplitPlanner::new(topology, &observed);
        let begun = topology.layout.splits.iter().map(|(to, split)| SplitState {
            from: split.from,
            to: Some(*to),
            slots_left: topology.slots_left(split).count(),
            bytes: planner.divisible_bytes(split.from),
            batch: planner.batch_progress(*to),
            hold: match planner.advance(*to, split) {
                Ok(command) => self.hold_by_check(&command, *to),
                Err(_) if topology.is_moving_slots(*to) => None,
                Err(hold) => Some(hold),
            },
        });
        let mut splits: Vec<_> = begun.into_iter().collect();
        if let Some(limit) = self.split_limit() {
            let due = planner.due(limit).into_iter();
            splits.extend(due.map(|from| SplitState {
                from,
                to: None,
                slots_left: 0,
                bytes: planner.divisible_bytes(from),
                batch: None,
                hold: planner.begin(from, limit).err(),
            }));
        }
        splits
    }

    /// Returns the name of an account in a stuck slot, if it has one and its group has been measured.
    #[must_use]
    pub fn stuck_account(&self, slot: Slot) -> Option<&str> {
        let reports = self.reports.values().filter_map(|report| report.layout.as_ref());
        let mut accounts = reports.flat_map(|report| &report.usage).flat_map(|usage| &usage.stuck_accounts);
        let found = accounts.find(|stuck| stuck.slot == u32::from(slot.0))?;
        Some(&found.account)
    }

    /// Returns the nodes whose garbage keeps a split waiting, with its size.
    #[must_use]
    pub fn garbage_in_the_way(&self) -> Vec<(NodeId, u64)> {
        let observed = self.observed();
        let bytes_max = self.controller_report().map_or(0, |report| report.group_bytes_max);
        let no_moves = PlanLimits { gone_after: Duration::MAX, changes_per_node_max: 0, balances: false };
        let nodes = nodes_to_compact(&self.topology, &observed, &no_moves, bytes_max);
        let with_garbage = |node| Some((node, observed.disks.get(&node)?.garbage_bytes()));
        nodes.into_iter().filter_map(with_garbage).collect()
    }

    /// Returns for how long the layout has been paused, at least.
    #[must_use]
    pub fn pause_time(&self) -> Duration {
        if !self.topology.layout.is_paused {
            return Duration::ZERO;
        }
        self.reports
            .values()
            .filter_map(|report| Some(report.layout.as_ref()?.paused))
            .max()
            .unwrap_or_default()
    }

    /// Returns what keeps a planned change from starting, other than the changes before it.
    #[must_use]
    pub fn hold_on(&self, step: &ReplicaChange, observed: &NodeLiveness) -> Option<Hold> {
        let topology = &self.topology;
        if step.begun || !step.is_optional() {
            None
        } else if step.reason == ReplicaChange::BALANCE {
            topology.hold_on_balancing(observed).or_else(|| topology.hold_by_voters(step.group, observed))
        } else {
            topology.layout.is_paused.then_some(Hold::Paused)
        }
    }

    /// Describes a hold in a clause.
    #[must_use]
    pub fn describe_hold(&self, hold: Hold) -> String {
        match hold {
            Hold::Paused => "the layout is paused (layout resume)".to_owned(),
            Hold::Repairs => "repairs and decommissions come first".to_owned(),
            Hold::SlotMoves => "splits and slot moves come first".to_owned(),
            Hold::Silent(node) => format!("{} does not respond", self.name(node)),
            Hold::Behind(node) => format!("{} is catching up", self.name(node)),
            Hold::Recall => "offloaded mail is being recalled".to_owned(),
            Hold::Recovery => "a restore, catch-up or takeover has not finished".to_owned(),
            Hold::Switchover => "a switchover has not finished".to_owned(),
            Hold::BackupFailure(node) => format!("backups fail on {}", self.name(node)),
            Hold::BackupRun(group) => format!("group {} awaits its backup run", group.0),
            Hold::Unmeasured(group) => format!("group {} has not been measured yet", group.0),
            Hold::Changing(group) => format!("the replicas of group {} are changing", group.0),
            Hold::Redundancy(group) => format!("group {} lacks voters, zones or current standbys", group.0),
            Hold::NoSpace => {
                "too few nodes are active, respond and would keep 15 % of their disk space free".to_owned()
            }
            Hold::GroupLimit => "the cluster has the maximum number of groups".to_owned(),
        }
    }

    pub(crate) fn check_layout_step(&self, step: &LayoutStep) -> Result<(), Refusal> {
        match step {
            LayoutStep::PinLeader(_, node) => self.check_may_lead(*node),
            LayoutStep::BeginSplit(new) => new.nodes.iter().try_for_each(|node| {
                self.check_new_group(*node)?;
                self.settings_mismatch(*node)
                    .map_or(Ok(()), |mismatch| Err(Refusal::Misconfigured { mismatch }))
            }),
            LayoutStep::PreferLeader(..)
            | LayoutStep::Unpin(_)
            | LayoutStep::SetPaused(_)
            | LayoutStep::EndSplit(_)
            | LayoutStep::RetireTarget(_) => Ok(()),
        }
    }

    /// Fails if a node would pass leadership on at once.
    fn check_may_lead(&self, id: NodeId) -> Result<(), Refusal> {
        let report = self.reports.get(&id);
        let cause = match self.topology.nodes.get(&id) {
            Some(node) if !self.topology.may_lead(id) => format!("it is {}", node.state.as_str()),
            _ if report.is_some_and(|report| report.disk_at_reserve) => {
                "its disk has reached its reserve".to_owned()
            }
            _ => return Ok(()),
        };
        Err(Refusal::CannotLead { node: self.name(id), cause })
    }

    fn hold_by_check(&self, command: &Command, to: GroupId) -> Option<Hold> {
        let refusal = self.check_command(command, Some(Counting::UpToDate)).err()?;
        Some(if matches!(refusal, Refusal::NoSpace { .. }) { Hold::NoSpace } else { Hold::Redundancy(to) })
    }

    fn controller_report(&self) -> Option<&LayoutReport> {
        let (node, _) = self.leader(GroupId(0))?;
        self.reports.get(&node)?.layout.as_ref()
    }
}
