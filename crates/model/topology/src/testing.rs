//! Clusters for tests.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::{
    Announcement, ClusterId, Command, DiskId, Epoch, FeatureLevel, Group, Node, NodeState, SlotMap, Topology,
    apply,
};

/// Returns a one-node topology with this many mail groups.
pub(crate) fn one_node(groups: u32) -> Topology {
    let node = Node {
        name: "node-1".into(),
        address: "node-1:7700".into(),
        zone: String::new(),
        site: crate::DEFAULT_SITE.to_owned(),
        state: NodeState::Active,
        disk: None,
        feature_level_max: FeatureLevel::NEWEST,
        version: "test".into(),
    };
    let group = |id: u32| {
        let replica = ReplicaId(u64::from(id) + 1);
        let group = Group {
            filling: Default::default(),
            incoming: Default::default(),
            replicas: BTreeMap::from([(replica, NodeId(1))]),
            standbys: Default::default(),
            founder: None,
            change: None,
        };
        (GroupId(id), group)
    };
    Topology {
        cluster: ClusterId([7; 16]),
        epoch: Epoch(0),
        feature_level: FeatureLevel::NEWEST,
        voters: 3,
        next_node: NodeId(2),
        next_replica: ReplicaId(u64::from(groups) + 2),
        nodes: BTreeMap::from([(NodeId(1), node)]),
        groups: (0..=groups).map(group).collect(),
        slots: SlotMap::even(groups),
        balancing: false,
        moves: BTreeMap::new(),
        blocked_nodes: BTreeSet::new(),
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

/// Returns a node's announcement.
pub(crate) fn announcement(number: u8, zone: &str) -> Announcement {
    Announcement {
        name: format!("node-{number}"),
        address: format!("node-{number}:7700"),
        zone: zone.into(),
        site: None,
        disk: DiskId([number; 16]),
        feature_level_max: FeatureLevel::NEWEST,
        version: "test".into(),
        returning: None,
    }
}

/// Returns a bootstrapped cluster.
pub(crate) fn bootstrapped(groups: u32) -> Option<Topology> {
    let mut topology = None;
    apply(&mut topology, Command::Bootstrap(Box::new(one_node(groups)))).expect("founded");
    topology
}

/// Applies a command that must succeed.
pub(crate) fn apply_ok(topology: &mut Option<Topology>, command: Command) -> crate::CommandApplied {
    let description = format!("{command:?}");
    apply(topology, command).unwrap_or_else(|rejection| panic!("{description}: {rejection}"))
}
