//! The share of each disk that its node's replicas use. Garbage counts as free, so it causes no moves.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::{NodeId, SLOT_COUNT};

use crate::model::Topology;
use crate::space::{DiskSpace, SpaceBudget, hosts, scaled};

/// Balancing fills no disk beyond this share.
const BALANCED_MAX: Share = Share::percent(85);
/// A move leaves its target with at most this percentage of the share that its source had. The reverse move is then impossible,
/// even if the measurements vary by a few percent.
const TARGET_PERCENT_OF_SOURCE: u64 = 95;
/// All groups together weigh at least the capacity of the primary site divided by this, so that an empty cluster is balanced too.
const EMPTY_DIVISOR: u64 = 100;

/// A part of a disk's capacity, in millionths.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Share(u64);

impl Share {
    /// A node above this share is relieved of replicas, even of pinned groups.
    pub const FILLING: Self = Self::percent(90);

    /// Returns a share of this many percent.
    #[must_use]
    pub const fn percent(percent: u64) -> Self {
        Self(percent * 10_000)
    }

    /// Returns the share of `bytes` in `capacity`.
    #[must_use]
    pub fn of(bytes: u64, capacity: u64) -> Self {
        Self(scaled(bytes, 1_000_000, capacity))
    }

    /// Returns the share in percent, rounded.
    #[must_use]
    pub fn as_percent(self) -> u64 {
        self.0.saturating_add(5_000) / 10_000
    }

    /// Returns the highest share that counts as equal to this one: two points more, or less than that in a nearly empty cluster.
    pub(crate) fn with_tolerance(self) -> Self {
        Self(self.0.saturating_add((self.0 / 25).min(Self::percent(2).0)))
    }

    fn is_clearly_below(self, source: Self) -> bool {
        self.0 <= scaled(source.0, TARGET_PERCENT_OF_SOURCE, 100)
    }
}

/// The space that one or more replicas take.
#[derive(Clone, Copy, Debug, Default)]
struct Footprint {
    bytes: u64,
    /// The bytes for balancing, where even an empty group counts.
    weight: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Disk {
    capacity: u64,
    used: Footprint,
}

/// The used shares of all disks once the running changes and splits have ended.
#[derive(Clone, Debug)]
pub struct Shares {
    groups: BTreeMap<GroupId, Footprint>,
    disks: BTreeMap<NodeId, Disk>,
}

impl Shares {
    /// Computes the shares. Returns `None` if the reports do not allow it; replicas are then counted instead.
    /// A node that has not reported counts with the mean capacity.
    #[must_use]
    pub fn new(topology: &Topology, disks: &BTreeMap<NodeId, DiskSpace>) -> Option<Self> {
        let capacities = disks.iter().map(|(node, disk)| Some((*node, disk.usage?.capacity_bytes)));
        let capacities: BTreeMap<NodeId, u64> = capacities.collect::<Option<_>>()?;
        let mean = sum(capacities.values().copied()).checked_div(capacities.len() as u64)?;
        let capacity = |node: NodeId| capacities.get(&node).copied().unwrap_or(mean);
        let empty = |node: &NodeId| (*node, Disk { capacity: capacity(*node), ..Disk::default() });
        let mut shares = Self { groups: BTreeMap::new(), disks: topology.nodes.keys().map(empty).collect() };
        let weight_min = sum(topology.primary_nodes().map(capacity)) / EMPTY_DIVISOR;
        let slots = topology.slots_after_splits();
        // A group without slots is about to get some.
        let mean_slots = usize::from(SLOT_COUNT) / slots.len().max(1);
        let sizes = SpaceBudget::new(topology, disks).sizes_after_splits(topology);
        for (id, group) in topology.groups.iter().filter(|(id, _)| id.0 != 0) {
            let bytes = sizes.get(id).copied().unwrap_or(0);
            let slots = slots.get(id).copied().unwrap_or(mean_slots);
            let weight = bytes.max(scaled(weight_min, slots as u64, SLOT_COUNT.into()));
            shares.groups.insert(*id, Footprint { bytes, weight });
            hosts(group).for_each(|node| shares.add(*id, node));
        }
        Some(shares)
    }

    /// Returns the share of a node's disk that its replicas use.
    #[must_use]
    pub fn used(&self, node: NodeId) -> Share {
        self.used_by_all([node])
    }

    /// Returns the used share of these nodes' disks together.
    pub fn used_by_all(&self, nodes: impl IntoIterator<Item = NodeId> + Clone) -> Share {
        let total = |part: fn(Disk) -> u64| sum(nodes.clone().into_iter().map(|node| part(self.disk(node))));
        Share::of(total(|disk| disk.used.bytes), total(|disk| disk.capacity))
    }

    /// Returns whether a node needs relief.
    #[must_use]
    pub fn is_filling(&self, node: NodeId) -> bool {
        self.used(node) > Share::FILLING
    }

    /// Returns a node's share for balancing.
    pub(crate) fn load(&self, node: NodeId) -> Share {
        self.load_with_bytes(node, 0)
    }

    /// Returns the load that a node would have with a replica of the group.
    pub(crate) fn load_with(&self, node: NodeId, id: GroupId) -> Share {
        self.load_with_bytes(node, self.footprint(id).weight)
    }

    /// Returns the load that a node would have without its replica of the group.
    pub(crate) fn load_without(&self, node: NodeId, id: GroupId) -> Share {
        let disk = self.disk(node);
        Share::of(disk.used.weight.saturating_sub(self.footprint(id).weight), disk.capacity)
    }

    pub(crate) fn load_with_bytes(&self, node: NodeId, bytes: u64) -> Share {
        let disk = self.disk(node);
        Share::of(disk.used.weight.saturating_add(bytes), disk.capacity)
    }

    /// Returns whether moving a replica evens out two disks enough to be worth its copy.
    pub(crate) fn balances(&self, id: GroupId, from: NodeId, to: NodeId) -> bool {
        let after = self.load_with(to, id);
        self.footprint(id).weight > 0 && after <= BALANCED_MAX && after.is_clearly_below(self.load(from))
    }

    /// Returns whether moving a replica puts off the day on which a filling node defers mail.
    pub(crate) fn relieves(&self, id: GroupId, from: NodeId, to: NodeId) -> bool {
        let bytes = self.footprint(id).bytes;
        let target = self.disk(to);
        let after = Share::of(target.used.bytes.saturating_add(bytes), target.capacity);
        bytes > 0 && self.is_filling(from) && after.is_clearly_below(self.used(from).min(Share::percent(100)))
    }

    pub(crate) fn add(&mut self, id: GroupId, node: NodeId) {
        self.adjust(id, node, u64::saturating_add);
    }

    pub(crate) fn remove(&mut self, id: GroupId, node: NodeId) {
        self.adjust(id, node, u64::saturating_sub);
    }

    fn adjust(&mut self, id: GroupId, node: NodeId, combine: fn(u64, u64) -> u64) {
        let replica = self.footprint(id);
        if let Some(Disk { used, .. }) = self.disks.get_mut(&node) {
            used.bytes = combine(used.bytes, replica.bytes);
            used.weight = combine(used.weight, replica.weight);
        }
    }

    fn footprint(&self, id: GroupId) -> Footprint {
        self.groups.get(&id).copied().unwrap_or_default()
    }

    fn disk(&self, node: NodeId) -> Disk {
        self.disks.get(&node).copied().unwrap_or_default()
    }
}

fn sum(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0, u64::saturating_add)
}
