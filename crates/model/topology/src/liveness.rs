//! What the nodes report to the planners.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::space::DiskSpace;
use crate::split_plan::GroupUsage;

/// The liveness and disk space of nodes, which the topology does not record.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeLiveness {
    /// Unreachable nodes, and how long each has been unreachable.
    pub unreachable: BTreeMap<NodeId, Duration>,
    /// The disks of the nodes that report them.
    pub disks: BTreeMap<NodeId, DiskSpace>,
    /// The standbys that are filled and keep up with their groups; during a switchover, also such voters.
    pub current_standbys: BTreeSet<ReplicaId>,
    /// The replicas that are catching up or lack bodies, by group and node.
    pub behind: BTreeSet<(GroupId, NodeId)>,
    /// The mail in each group, as far as its leader has measured it.
    pub usage: BTreeMap<GroupId, GroupUsage>,
    /// The nodes whose backups do not work.
    pub failing_backups: BTreeSet<NodeId>,
    /// The new groups of the splits that have moved no slot for a long time.
    pub stalled_splits: BTreeSet<GroupId>,
    /// The nodes that differ in settings that must match, if they have been compared.
    pub misconfigured: BTreeSet<NodeId>,
}

impl NodeLiveness {
    /// Returns the same liveness with unlimited free space. What is planned only then is blocked by a lack of space. Sizes and
    /// capacities stay, because other shares would invent moves.
    #[must_use]
    pub fn ignoring_space(&self) -> Self {
        let mut unlimited = self.clone();
        for disk in unlimited.disks.values_mut() {
            disk.spare_bytes = u64::MAX;
        }
        unlimited
    }

    /// Returns the same liveness after sweeps and compaction have freed what they can.
    #[must_use]
    pub fn without_garbage(&self) -> Self {
        let mut compacted = self.clone();
        for disk in compacted.disks.values_mut() {
            disk.spare_bytes = disk.spare_bytes.saturating_add(disk.garbage_bytes());
        }
        compacted
    }

    /// Like [`ignoring_space`](Self::ignoring_space), and as if all nodes responded.
    #[must_use]
    pub fn ignoring_faults(&self) -> Self {
        Self { unreachable: BTreeMap::new(), ..self.ignoring_space() }
    }

    /// Returns whether a node's disk has reached its reserve.
    pub(crate) fn is_full(&self, node: NodeId) -> bool {
        self.disks.get(&node).is_some_and(|disk| disk.spare_bytes == 0)
    }
}
