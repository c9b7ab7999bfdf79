//! Decides whether a group fits on a node's disk.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::model::{Group, Topology};
use crate::moves::{MoveOutcome, SlotMove};

/// A replica's tables, snapshots and log are estimated as the size of its bodies divided by this.
const METADATA_SHARE: u64 = 8;

/// The disk space of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DiskSpace {
    /// Free bytes above the reserve.
    pub spare_bytes: u64,
    /// The size of the bodies that it stores for each group, before compression.
    pub groups: Vec<(GroupId, u64)>,
}

/// The space that each node has left once its replicas and the slot moves in progress are complete.
#[derive(Debug)]
pub struct SpaceBudget {
    group_bytes: BTreeMap<GroupId, u64>,
    spare_bytes: BTreeMap<NodeId, u64>,
}

impl SpaceBudget {
    /// Computes the budget. The reports may be older than the topology: a replica that they omit counts as empty.
    #[must_use]
    pub fn new(topology: &Topology, disks: &BTreeMap<NodeId, DiskSpace>) -> Self {
        let mut budget = Self {
            group_bytes: BTreeMap::new(),
            spare_bytes: BTreeMap::new(),
        };
        let mut stored = BTreeMap::new();
        for (node, disk) in disks {
            budget.spare_bytes.insert(*node, disk.spare_bytes);
            for (group, bytes) in &disk.groups {
                let bytes = bytes.saturating_add(bytes / METADATA_SHARE);
                stored.insert((*group, *node), bytes);
                budget.group_bytes.insert(*group, budget.size(*group).max(bytes));
            }
        }
        for (id, group) in &topology.groups {
            for node in hosts(group) {
                let stored = stored.get(&(*id, node)).unwrap_or(&0);
                budget.subtract(node, budget.size(*id) - stored);
            }
        }
        let open = topology
            .moves
            .values()
            .filter(|moved| moved.outcome == MoveOutcome::Open);
        for moved in open {
            let bytes = budget.size_of_move(topology, moved);
            for node in target_nodes(topology, moved) {
                budget.subtract(node, bytes);
            }
        }
        budget
    }

    /// Returns a node on which the mail of a slot move does not fit, if the topology does not have the move yet.
    #[must_use]
    pub fn overflowed_by(&self, topology: &Topology, moved: &SlotMove) -> Option<NodeId> {
        let bytes = self.size_of_move(topology, moved);
        let is_full = |node: &NodeId| self.spare_bytes.get(node).is_some_and(|spare| bytes >= *spare);
        target_nodes(topology, moved).find(is_full)
    }

    /// Assumes that the source's mail is spread evenly over its slots. Its own copy is only freed by a later sweep.
    fn size_of_move(&self, topology: &Topology, moved: &SlotMove) -> u64 {
        let held = topology.slots.count(moved.from).max(1) as u128;
        let bytes = u128::from(self.size(moved.from)) * moved.slots.len() as u128 / held;
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// Returns whether a new replica of the group fits on the node. It does if the node's version reports no space.
    #[must_use]
    pub fn fits(&self, group: GroupId, node: NodeId) -> bool {
        let spare = self.spare_bytes.get(&node);
        spare.is_none_or(|spare| self.size(group) < *spare)
    }

    /// Reserves the space for a new replica.
    pub(crate) fn reserve(&mut self, group: GroupId, node: NodeId) {
        self.subtract(node, self.size(group));
    }

    fn size(&self, group: GroupId) -> u64 {
        self.group_bytes.get(&group).copied().unwrap_or(0)
    }

    fn subtract(&mut self, node: NodeId, bytes: u64) {
        if let Some(spare) = self.spare_bytes.get_mut(&node) {
            *spare = spare.saturating_sub(bytes);
        }
    }
}

fn target_nodes(topology: &Topology, moved: &SlotMove) -> impl Iterator<Item = NodeId> {
    topology.groups.get(&moved.to).into_iter().flat_map(hosts)
}

/// Returns the nodes that hold a group once its change has finished.
fn hosts(group: &Group) -> impl Iterator<Item = NodeId> {
    group
        .voters()
        .into_values()
        .chain(group.standbys.values().copied())
}
