//! The assignment of replicas to nodes.

use std::collections::BTreeMap;

use consensus::{NodeId, ReplicaId};
use mailstore::{GroupId, StoreError};
use topology::{ClusterId, Epoch, FeatureLevel, Group, Node, NodeState, SlotMap, Topology};

use super::{StartError, TOPOLOGY};

/// Orders placements. Zero is the placement derived from the settings; the topology counts from one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct PlacementEpoch(pub u64);

/// A storage node's name and address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeAddress {
    /// The node's name, as in its certificate.
    pub name: String,
    /// `host:port`; empty for a standalone process.
    pub address: String,
}

/// The replicas of one group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupReplicas {
    /// Every replica, voting or not, and its node; at most one on each node.
    pub replicas: BTreeMap<ReplicaId, NodeId>,
    /// The replica that bootstraps the group, with all of `replicas` as voters. `None` once the group is known to be
    /// initialized, so that it is never bootstrapped again.
    pub founder: Option<ReplicaId>,
}

impl GroupReplicas {
    /// Returns the replica on a node.
    #[must_use]
    pub fn on(&self, node: NodeId) -> Option<ReplicaId> {
        let mut replicas = self.replicas.iter();
        replicas.find(|(_, host)| **host == node).map(|(replica, _)| *replica)
    }
}

/// One node's view of all nodes and the replicas that they host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Placement {
    /// Higher for newer placements.
    pub epoch: PlacementEpoch,
    /// The local node.
    pub this: NodeId,
    /// All storage nodes.
    pub nodes: BTreeMap<NodeId, NodeAddress>,
    /// The replicas of each group.
    pub groups: BTreeMap<GroupId, GroupReplicas>,
}

/// A static list of nodes and groups, from which every node derives the same node and replica ids.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FixedLayout {
    /// All storage nodes, sorted by name. A node's id is its 1-based position in this list.
    pub nodes: Vec<NodeAddress>,
    /// The nodes with a replica of each group; the first bootstraps the group.
    pub replicas: BTreeMap<GroupId, Vec<String>>,
}

impl FixedLayout {
    /// Returns the epoch-zero placement for the named node.
    ///
    /// # Errors
    /// [`StartError::UnknownNode`] when that node, or one that hosts a replica, is not in the list.
    pub fn placement(&self, this: &str) -> Result<Placement, StartError> {
        let number = |name: &str| {
            let index = self.nodes.iter().position(|node| node.name == name);
            let number = index.map(|index| NodeId(index as u64 + 1));
            number.ok_or_else(|| StartError::UnknownNode { node: name.to_owned() })
        };
        let mut groups = BTreeMap::new();
        for (group, names) in &self.replicas {
            let mut replicas = BTreeMap::new();
            for name in names {
                let node = number(name)?;
                replicas.insert(fixed_replica(*group, node), node);
            }
            let founder = names.first().map(|name| number(name)).transpose()?;
            let founder = founder.map(|node| fixed_replica(*group, node));
            groups.insert(*group, GroupReplicas { replicas, founder });
        }
        let nodes = self.nodes.iter().zip(1..);
        Ok(Placement {
            epoch: PlacementEpoch::default(),
            this: number(this)?,
            nodes: nodes.map(|(node, number)| (NodeId(number), node.clone())).collect(),
            groups,
        })
    }
}

impl Placement {
    /// Derives a node's placement from the topology. Lost nodes are kept as peers, since their data may still be
    /// useful.
    #[must_use]
    pub fn of(topology: &Topology, this: NodeId) -> Self {
        let nodes = topology.nodes.iter().map(|(id, node)| {
            let address = NodeAddress { name: node.name.clone(), address: node.address.clone() };
            (*id, address)
        });
        let groups = topology.groups.iter().map(|(id, group)| {
            let replicas = GroupReplicas { replicas: group.members().collect(), founder: group.founder };
            (*id, replicas)
        });
        Self {
            epoch: PlacementEpoch(topology.epoch.0),
            this,
            nodes: nodes.collect(),
            groups: groups.collect(),
        }
    }

    /// Returns the initial topology of a cluster with this placement.
    #[must_use]
    pub fn initial_topology(&self, cluster: ClusterId, slots: SlotMap, voters: u32) -> Topology {
        let nodes = self.nodes.iter().map(|(id, node)| {
            let node = Node {
                name: node.name.clone(),
                address: node.address.clone(),
                zone: String::new(),
                site: topology::DEFAULT_SITE.to_owned(),
                state: NodeState::Active,
                disk: None,
                feature_level_max: FeatureLevel::NEWEST,
                version: String::new(),
            };
            (*id, node)
        });
        let groups = self.groups.iter().map(|(id, group)| {
            let begun = *id == TOPOLOGY;
            let group = Group {
                replicas: group.replicas.clone(),
                standbys: Default::default(),
                filling: Default::default(),
                incoming: Default::default(),
                founder: if begun { None } else { group.founder },
                change: None,
            };
            (*id, group)
        });
        let replicas = self.groups.values().flat_map(|group| group.replicas.keys());
        let last_replica = replicas.max().copied().unwrap_or_default();
        let last_node = self.nodes.keys().max().copied().unwrap_or_default();
        Topology {
            cluster,
            epoch: Epoch(0),
            feature_level: FeatureLevel::NEWEST,
            voters,
            next_node: NodeId(last_node.0 + 1),
            next_replica: ReplicaId(last_replica.0 + 1),
            nodes: nodes.collect(),
            groups: groups.collect(),
            slots,
            balancing: false,
            moves: Default::default(),
            blocked_nodes: Default::default(),
            lacks_scram: false,
            founding_level: FeatureLevel::NEWEST,
            has_domain_index: false,
            has_domain_links: false,
            use_watch: None,
            enrolment: Default::default(),
            layout: Default::default(),
            api_tokens: Default::default(),
            bucket_claim: Default::default(),
            takeover: Default::default(),
            is_rolled_back: false,
            backup: Default::default(),
            sites: Default::default(),
        }
    }
}

/// Returns the id of a group's initial replica on a node. The topology assigns the ids of its replacements.
fn fixed_replica(group: GroupId, node: NodeId) -> ReplicaId {
    ReplicaId((u64::from(group.0) << 32) | node.0)
}

impl Placement {
    /// Returns the name of a node.
    #[must_use]
    pub fn name(&self, node: NodeId) -> Option<&str> {
        self.nodes.get(&node).map(|node| node.name.as_str())
    }

    /// Returns the replicas placed on this node.
    pub fn here(&self) -> impl Iterator<Item = (GroupId, ReplicaId)> {
        let groups = self.groups.iter();
        groups.filter_map(|(group, replicas)| Some((*group, replicas.on(self.this)?)))
    }

    /// Returns the replica of a group placed on this node.
    #[must_use]
    pub fn replica_here(&self, group: GroupId) -> Option<ReplicaId> {
        self.groups.get(&group)?.on(self.this)
    }

    /// Returns whether this node has the only replica of some group.
    #[must_use]
    pub fn has_only_replica(&self) -> bool {
        let is_only = |group: &GroupReplicas| group.replicas.values().eq([&self.this]);
        self.groups.values().any(is_only)
    }

    /// Returns the groups with no replica on this node.
    pub fn elsewhere(&self) -> impl Iterator<Item = GroupId> {
        let groups = self.groups.iter();
        groups.filter_map(|(group, replicas)| replicas.on(self.this).is_none().then_some(*group))
    }

    /// Converts a consensus error to a port error.
    pub(super) fn store_error(&self, error: &consensus::Error) -> StoreError {
        super::errors::store_error(error, |node| self.name(node).map(str::to_owned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout() -> FixedLayout {
        let node = |name: &str| NodeAddress { name: name.to_owned(), address: String::new() };
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        FixedLayout {
            nodes: ["a", "b", "c"].map(node).into(),
            replicas: [(GroupId(1), names(&["b", "c"])), (GroupId(2), names(&["c", "a"]))].into(),
        }
    }

    /// These ids are stored on the disks of clusters that were bootstrapped from settings.
    #[test]
    fn fixed_layout_derives_replica_ids_from_group_and_node() {
        let placement = layout().placement("c").expect("valid");
        assert_eq!(placement.this, NodeId(3));
        let here: Vec<_> = placement.here().collect();
        assert_eq!(here, [(GroupId(1), ReplicaId((1 << 32) | 3)), (GroupId(2), ReplicaId((2 << 32) | 3))]);
        let founders = placement.groups.values().map(|group| group.founder);
        assert_eq!(
            founders.collect::<Vec<_>>(),
            [Some(ReplicaId((1 << 32) | 2)), Some(ReplicaId((2 << 32) | 3))]
        );
    }

    /// Otherwise every group of a new cluster would transfer leadership right after bootstrap.
    #[test]
    fn founder_is_preferred_leader() {
        let names = ["a", "b", "c"].map(str::to_owned);
        let from = |first: u32| {
            let turned = names.iter().cycle().skip(first as usize % 3).take(3);
            turned.cloned().collect()
        };
        let mail = (1..=7).map(|group| (GroupId(group), from(group - 1)));
        let layout =
            FixedLayout { replicas: [(TOPOLOGY, from(0))].into_iter().chain(mail).collect(), ..layout() };
        let placement = layout.placement("a").expect("valid");
        let initial_topology = placement.initial_topology(ClusterId([1; 16]), SlotMap::even(7), 3);
        let begun = placement.groups.iter().map(|(group, replicas)| (*group, replicas.founder));
        let preferred = initial_topology.preferred_leaders().into_iter();
        assert!(begun.eq(preferred.map(|(group, replica)| (group, Some(replica)))));
    }

    #[test]
    fn unlisted_node_is_rejected() {
        assert!(matches!(
            layout().placement("d"),
            Err(StartError::UnknownNode { node }) if node == "d"
        ));
    }
}
