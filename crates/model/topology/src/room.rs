//! Finds the nodes whose garbage keeps a split or a balancing move waiting.

use std::collections::BTreeSet;

use mailstore::ids::NodeId;

use crate::command::Command;
use crate::layout::LayoutStep;
use crate::liveness::NodeLiveness;
use crate::model::{ChangeReason, Topology};
use crate::plan::{PlanLimits, plan};
use crate::space::{SpaceBudget, hosts};
use crate::split_plan::SplitPlanner;

/// Returns the nodes on which compaction would let an optional copy start. `bytes_max` is as for [`SplitPlanner::plan`].
#[must_use]
pub fn nodes_to_compact(
    topology: &Topology,
    observed: &NodeLiveness,
    limits: &PlanLimits,
    bytes_max: u64,
) -> BTreeSet<NodeId> {
    let space = SpaceBudget::new(topology, &observed.disks);
    let largest = topology.groups.keys().map(|id| space.size(*id)).max().unwrap_or(0);
    let disks = observed.disks.iter();
    let cramped =
        disks.filter(|(node, disk)| disk.garbage_bytes() > 0 && !space.leaves_room(**node, largest));
    let cramped: BTreeSet<_> = cramped.map(|(node, _)| *node).collect();
    if cramped.is_empty() {
        return cramped;
    }
    let compacted = observed.without_garbage();
    let mut targets = BTreeSet::new();
    let possible = SplitPlanner::new(topology, observed).plan(bytes_max);
    for step in SplitPlanner::new(topology, &compacted).plan(bytes_max) {
        if let Command::BeginSlotMove { to, .. } = &step
            && !possible.contains(&step)
        {
            targets.extend(topology.groups.get(to).into_iter().flat_map(hosts));
        } else if let Command::Layout(LayoutStep::BeginSplit(new)) = step
            && !possible.iter().any(|step| matches!(step, Command::Layout(LayoutStep::BeginSplit(_))))
        {
            targets.extend(new.nodes);
        }
    }
    for change in plan(topology, &compacted, limits) {
        let waits = |node: &NodeId| !space.leaves_room(*node, space.size(change.group));
        targets.extend(change.add_on.filter(|node| change.reason == ChangeReason::Balance && waits(node)));
    }
    &targets & &cramped
}
