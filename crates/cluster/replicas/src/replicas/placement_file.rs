//! Persists this node's placement.
//!
//! After a restart a node must know its latest placement without contacting any peer: a removed replica has forgotten
//! its votes, and an older placement would revive it under the same id. Pending removals are recorded in the same file,
//! so that the next start completes an interrupted one.

use std::collections::BTreeMap;

use consensus::{NodeId, ReplicaId};
use disk::Disk;
use mailstore::GroupId;
use prost::Message;
use topology::Topology;

use super::StartError;
use super::checksummed_file::ChecksummedFile;
use super::placement::{GroupReplicas, NodeAddress, Placement, PlacementEpoch};

/// The placement file.
const FILE: ChecksummedFile = ChecksummedFile::new("current", b"fplace-1");

/// The last adopted placement and its pending removals.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PersistedPlacement {
    pub(super) placement: Placement,
    /// Departed replicas whose removal may be incomplete.
    pub(super) leaving: BTreeMap<ReplicaId, GroupId>,
}

impl PersistedPlacement {
    /// Reads the file; `None` if no placement was ever adopted. Blocks.
    pub(super) fn read(disk: &dyn Disk) -> Result<Option<Self>, StartError> {
        Ok(FILE.read_message::<WirePlacement>(disk)?.map(Self::from))
    }

    /// Replaces the file atomically and durably. Blocks.
    pub(super) fn write(&self, disk: &dyn Disk) -> Result<(), StartError> {
        FILE.write(disk, &WirePlacement::from(self).encode_to_vec())
    }
}

/// Checks that a node without the file may use the placement from its settings or its cluster. If that differs from what
/// the disk knows, the file is missing, and the node would start empty replicas and remove the bodies of the real ones.
pub(super) fn check_unneeded(
    given: &Placement,
    log: &wal::Log,
    known: Option<&Topology>,
) -> Result<(), StartError> {
    let here: Vec<_> = given.here().collect();
    let is_placed = |logged: &wal::GroupId| here.iter().any(|(_, replica)| replica.0 == logged.0);
    let is_founding = given.epoch == PlacementEpoch::default();
    let has_left = |known: &Topology| {
        let listed = Placement::of(known, given.this);
        here.iter().any(|(group, replica)| listed.replica_here(*group) != Some(*replica))
    };
    if log.groups().iter().all(is_placed) && !(is_founding && known.is_some_and(has_left)) {
        Ok(())
    } else {
        Err(FILE.corrupt("the file is missing"))
    }
}

#[derive(Clone, PartialEq, Message)]
struct WirePlacement {
    #[prost(uint64, tag = "1")]
    epoch: u64,
    #[prost(uint64, tag = "2")]
    this: u64,
    #[prost(message, repeated, tag = "3")]
    nodes: Vec<WireNode>,
    #[prost(message, repeated, tag = "4")]
    groups: Vec<WireGroup>,
    #[prost(message, repeated, tag = "5")]
    leaving: Vec<WireReplica>,
}

#[derive(Clone, PartialEq, Message)]
struct WireNode {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    address: String,
}

#[derive(Clone, PartialEq, Message)]
struct WireGroup {
    #[prost(uint32, tag = "1")]
    id: u32,
    #[prost(message, repeated, tag = "2")]
    replicas: Vec<WireReplica>,
    #[prost(uint64, optional, tag = "3")]
    founder: Option<u64>,
}

/// A replica with its node, and with its group if it is a pending removal.
#[derive(Clone, Copy, PartialEq, Message)]
struct WireReplica {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(uint32, tag = "3")]
    group: u32,
}

impl From<&PersistedPlacement> for WirePlacement {
    fn from(persisted: &PersistedPlacement) -> Self {
        let nodes = persisted.placement.nodes.iter().map(|(id, node)| WireNode {
            id: id.0,
            name: node.name.clone(),
            address: node.address.clone(),
        });
        let replica =
            |(replica, node): (&ReplicaId, &NodeId)| WireReplica { id: replica.0, node: node.0, group: 0 };
        let groups = persisted.placement.groups.iter().map(|(id, group)| WireGroup {
            id: id.0,
            replicas: group.replicas.iter().map(replica).collect(),
            founder: group.founder.map(|founder| founder.0),
        });
        let leaving = persisted.leaving.iter().map(|(replica, group)| WireReplica {
            id: replica.0,
            node: persisted.placement.this.0,
            group: group.0,
        });
        Self {
            epoch: persisted.placement.epoch.0,
            this: persisted.placement.this.0,
            nodes: nodes.collect(),
            groups: groups.collect(),
            leaving: leaving.collect(),
        }
    }
}

impl From<WirePlacement> for PersistedPlacement {
    fn from(wire: WirePlacement) -> Self {
        let node = |node: WireNode| {
            let WireNode { id, name, address } = node;
            (NodeId(id), NodeAddress { name, address })
        };
        let replica = |replica: &WireReplica| (ReplicaId(replica.id), NodeId(replica.node));
        let group = |group: WireGroup| {
            let replicas = GroupReplicas {
                replicas: group.replicas.iter().map(replica).collect(),
                founder: group.founder.map(ReplicaId),
            };
            (GroupId(group.id), replicas)
        };
        let leaving = wire.leaving.iter();
        Self {
            placement: Placement {
                epoch: PlacementEpoch(wire.epoch),
                this: NodeId(wire.this),
                nodes: wire.nodes.into_iter().map(node).collect(),
                groups: wire.groups.into_iter().map(group).collect(),
            },
            leaving: leaving.map(|left| (ReplicaId(left.id), GroupId(left.group))).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use disk::DiskPath;
    use sim_disk::SimDisk;

    use super::*;

    fn persisted() -> PersistedPlacement {
        let group = GroupReplicas {
            replicas: [(ReplicaId(7), NodeId(1)), (ReplicaId(8), NodeId(2))].into(),
            founder: Some(ReplicaId(7)),
        };
        let node = NodeAddress { name: "a".into(), address: "a:1".into() };
        PersistedPlacement {
            placement: Placement {
                epoch: PlacementEpoch(3),
                this: NodeId(2),
                nodes: [(NodeId(1), node)].into(),
                groups: [(GroupId(5), group), (GroupId(6), GroupReplicas::default())].into(),
            },
            leaving: [(ReplicaId(4), GroupId(6))].into(),
        }
    }

    #[test]
    fn placement_survives_power_loss() {
        let disk = SimDisk::new(1);
        assert_eq!(PersistedPlacement::read(&disk).expect("read"), None);
        persisted().write(&disk).expect("written");
        let mut later = persisted();
        later.leaving.clear();
        later.write(&disk).expect("written again");
        disk.crash();
        assert_eq!(PersistedPlacement::read(&disk).expect("read"), Some(later));
    }

    #[test]
    fn write_is_atomic_under_power_loss() {
        let mut later = persisted();
        later.placement.epoch = PlacementEpoch(4);
        for steps in 0..16 {
            let disk = SimDisk::new(steps);
            persisted().write(&disk).expect("written");
            disk.cut_power_after(steps);
            let written = later.write(&disk);
            disk.crash();
            let found = PersistedPlacement::read(&disk).expect("read").expect("a placement exists");
            assert!(found == persisted() || found == later, "after {steps} steps");
            assert!(written.is_err() || found == later, "after {steps} steps");
        }
    }

    #[test]
    fn corruption_is_detected() {
        let disk = SimDisk::new(1);
        persisted().write(&disk).expect("written");
        let path = DiskPath::new("placement/current").expect("a path");
        assert!(disk.flip_bits(&path, 50, 1));
        assert!(matches!(PersistedPlacement::read(&disk), Err(StartError::Damaged { .. })));
    }
}
