//! Decides whether a group fits on a node's disk.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::model::{Group, Topology};
use crate::moves::{MoveOutcome, SlotMove};
use crate::splits::Split;

/// A replica's tables, snapshots and log are estimated as the size of its bodies divided by this.
const METADATA_SHARE: u64 = 8;
/// An optional copy leaves this percentage of a disk free for new mail.
const ROOM_PERCENT: u64 = 15;
/// The most thorough compaction leaves one byte of garbage beside this many live ones.
const LIVE_BYTES_PER_GARBAGE: u64 = 19;

/// The disk space of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DiskSpace {
    /// Free bytes above the reserve.
    pub spare_bytes: u64,
    /// The size of the bodies that it stores for each group, before compression.
    pub groups: Vec<(GroupId, u64)>,
    /// `None` if the node's version does not report it.
    pub usage: Option<DiskUsage>,
}

impl DiskSpace {
    /// Returns the space that sweeps and compaction can free: that of deleted mail, and of mail that has moved away.
    #[must_use]
    pub fn garbage_bytes(&self) -> u64 {
        let Some(usage) = self.usage else { return 0 };
        let of_groups = self.groups.iter().map(|(_, bytes)| bytes).sum();
        let used = usage.used_bytes(usage.body_bytes.saturating_sub(of_groups));
        let taken = usage.capacity_bytes.saturating_sub(self.spare_bytes);
        taken.saturating_sub(used + used / LIVE_BYTES_PER_GARBAGE)
    }
}

/// What a node's bodies take of its disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskUsage {
    /// The size of all its bodies before compression.
    pub body_bytes: u64,
    /// The bodies' size in the blob segments.
    pub live_bytes: u64,
    /// The space that the node's replicas could take. What other programs use is not part of it.
    pub capacity_bytes: u64,
}

impl DiskUsage {
    /// Returns the usage of a disk with segments of this total size, and this much free space above the reserve.
    #[must_use]
    pub fn new(body_bytes: u64, live_bytes: u64, segment_bytes: u64, spare_bytes: u64) -> Self {
        let capacity_bytes = (segment_bytes + live_bytes / METADATA_SHARE).saturating_add(spare_bytes);
        Self { body_bytes, live_bytes, capacity_bytes }
    }

    /// Returns the space that its replicas take, without bodies of this size that only await their sweep.
    #[must_use]
    pub fn used_bytes(&self, departed_bytes: u64) -> u64 {
        let bytes = scaled(self.live_bytes, self.body_bytes.saturating_sub(departed_bytes), self.body_bytes);
        bytes + bytes / METADATA_SHARE
    }
}

/// The space that each node has left once its replicas and the slot moves in progress are complete.
#[derive(Debug)]
pub struct SpaceBudget {
    group_bytes: BTreeMap<GroupId, u64>,
    spare_bytes: BTreeMap<NodeId, u64>,
    /// The part of each node's spare space that optional copies leave free.
    room_bytes: BTreeMap<NodeId, u64>,
    /// The part that the later batches of splits will take. Necessary copies may take it first.
    promised_bytes: BTreeMap<NodeId, u64>,
}

impl SpaceBudget {
    /// Computes the budget. The reports may be older than the topology: a replica that they omit counts as empty.
    #[must_use]
    pub fn new(topology: &Topology, disks: &BTreeMap<NodeId, DiskSpace>) -> Self {
        let mut budget = Self {
            group_bytes: BTreeMap::new(),
            spare_bytes: BTreeMap::new(),
            room_bytes: BTreeMap::new(),
            promised_bytes: BTreeMap::new(),
        };
        let mut stored = BTreeMap::new();
        // One ratio for the whole cluster keeps a group's size the same wherever it moves.
        let usages = disks.values().filter_map(|disk| disk.usage);
        let live: u64 = usages.clone().map(|usage| usage.live_bytes).sum();
        let bodies: u64 = usages.map(|usage| usage.body_bytes).sum();
        for (node, disk) in disks {
            budget.spare_bytes.insert(*node, disk.spare_bytes);
            let capacity = disk.usage.map_or(0, |usage| usage.capacity_bytes);
            budget.room_bytes.insert(*node, scaled(capacity, ROOM_PERCENT, 100));
            for (group, bytes) in &disk.groups {
                let bytes = if bodies == 0 { *bytes } else { scaled(*bytes, live, bodies) };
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
        let open = topology.moves.values().filter(|moved| moved.outcome == MoveOutcome::Open);
        for moved in open {
            let bytes = budget.size_of_move(topology, moved);
            for node in target_nodes(topology, moved) {
                budget.subtract(node, bytes);
            }
        }
        for (to, split) in &topology.layout.splits {
            let moving = topology.open_batch(*to).map_or(0, |batch| budget.size_of_move(topology, batch));
            let bytes = budget.size_left(topology, split).saturating_sub(moving);
            for node in topology.groups.get(to).into_iter().flat_map(hosts) {
                *budget.promised_bytes.entry(node).or_default() += bytes;
            }
        }
        budget
    }

    /// Returns the size of a replica of each group once the splits in progress have ended. A split that lacks the room to end is
    /// taken to stay where it is, so that it keeps no node from being relieved.
    pub(crate) fn sizes_after_splits(&self, topology: &Topology) -> BTreeMap<GroupId, u64> {
        let mut sizes = self.group_bytes.clone();
        for (to, split) in &topology.layout.splits {
            let mut targets = topology.groups.get(to).into_iter().flat_map(hosts);
            if !topology.is_moving_slots(*to) && !targets.all(|node| self.leaves_room(node, 0)) {
                continue;
            }
            sizes.insert(split.from, self.size(split.from) - self.size_left(topology, split));
            // The new group already stores a part of the open batch, so a sum would count that twice.
            let all = self.size_of_slots(topology, split.from, split.slots.len());
            sizes.insert(*to, all.clamp(self.size(*to), self.size(*to) + self.size_left(topology, split)));
        }
        sizes
    }

    /// Returns a node on which the mail of a slot move does not fit, if the topology does not have the move yet.
    #[must_use]
    pub fn overflowed_by(&self, topology: &Topology, moved: &SlotMove) -> Option<NodeId> {
        let bytes = self.size_of_move(topology, moved);
        target_nodes(topology, moved).find(|node| !self.has_room(*node, bytes))
    }

    fn size_of_move(&self, topology: &Topology, moved: &SlotMove) -> u64 {
        self.size_of_slots(topology, moved.from, moved.slots.len())
    }

    fn size_left(&self, topology: &Topology, split: &Split) -> u64 {
        self.size_of_slots(topology, split.from, topology.slots_left(split).count())
    }

    /// Assumes that the source's mail is spread evenly over its slots. Its own copy is only freed by a later sweep.
    pub(crate) fn size_of_slots(&self, topology: &Topology, from: GroupId, slots: usize) -> u64 {
        scaled(self.size(from), slots as u64, topology.slots.count(from) as u64)
    }

    /// Returns whether a new replica of the group fits on the node. It does if the node's version reports no space.
    #[must_use]
    pub fn fits(&self, group: GroupId, node: NodeId) -> bool {
        self.has_room(node, self.size(group))
    }

    /// Returns whether a new copy of this size, which the cluster could do without, leaves the node enough room for new mail.
    #[must_use]
    pub fn leaves_room(&self, node: NodeId, bytes: u64) -> bool {
        let promised = self.promised_bytes.get(&node).unwrap_or(&0);
        self.batch_leaves_room(node, bytes.saturating_add(*promised))
    }

    /// As [`leaves_room`](Self::leaves_room), for a batch of a split. Promises do not count, or two splits could wait for each other.
    pub(crate) fn batch_leaves_room(&self, node: NodeId, bytes: u64) -> bool {
        self.has_room(node, bytes.saturating_add(*self.room_bytes.get(&node).unwrap_or(&0)))
    }

    fn has_room(&self, node: NodeId, bytes: u64) -> bool {
        self.spare_bytes.get(&node).is_none_or(|spare| bytes < *spare)
    }

    /// Reserves the space for a new replica.
    pub(crate) fn reserve(&mut self, group: GroupId, node: NodeId) {
        self.subtract(node, self.size(group));
    }

    /// Returns the space that a replica of the group takes.
    #[must_use]
    pub fn size(&self, group: GroupId) -> u64 {
        self.group_bytes.get(&group).copied().unwrap_or(0)
    }

    fn subtract(&mut self, node: NodeId, bytes: u64) {
        if let Some(spare) = self.spare_bytes.get_mut(&node) {
            *spare = spare.saturating_sub(bytes);
        }
    }
}

/// Returns `value * numerator / denominator`, where a denominator of zero counts as one.
pub(crate) fn scaled(value: u64, numerator: u64, denominator: u64) -> u64 {
    let exact = u128::from(value) * u128::from(numerator) / u128::from(denominator.max(1));
    u64::try_from(exact).unwrap_or(u64::MAX)
}

fn target_nodes(topology: &Topology, moved: &SlotMove) -> impl Iterator<Item = NodeId> {
    topology.groups.get(&moved.to).into_iter().flat_map(hosts)
}

/// Returns the nodes that hold a group once its change has finished.
pub(crate) fn hosts(group: &Group) -> impl Iterator<Item = NodeId> {
    group.voters().into_values().chain(group.standbys.values().copied())
}
