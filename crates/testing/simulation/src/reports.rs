//! A topology and the reports of its nodes, for tests of the code that interprets them.

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use rpc::{MemberView, NodeReport, ReplicaReport};
use topology::{ClusterId, Epoch, FeatureLevel, Group, Node, NodeState, SlotMap, Topology};

/// Returns one mail group on three nodes, of which the last reports this count of missing bodies.
#[must_use]
pub fn three_nodes(level: FeatureLevel, missing_blobs: Option<u64>) -> (Topology, Vec<NodeReport>) {
    let node = |number: u64| Node {
        name: format!("node-{number}"),
        address: String::new(),
        zone: String::new(),
        site: topology::DEFAULT_SITE.to_owned(),
        state: NodeState::Active,
        disk: Some(topology::DiskId([1; 16])),
        feature_level_max: level,
        version: String::new(),
    };
    let group = Group {
        replicas: (1..=3).map(|number| (ReplicaId(number), NodeId(number))).collect(),
        ..Group::default()
    };
    let member =
        |number: u64| MemberView { replica: number, node: number, votes: true, ..MemberView::default() };
    let report = |number: u64| NodeReport {
        node: NodeId(number),
        reachable: true,
        replicas: vec![ReplicaReport {
            recovery_point: None,
            fitness: None,
            group: GroupId(1),
            replica: ReplicaId(number),
            leads: number == 1,
            votes: true,
            term: 1,
            leader: Some(ReplicaId(1)),
            last_index: None,
            committed_index: None,
            applied_index: None,
            missing_blobs: if number == 3 { missing_blobs } else { Some(0) },
            content_bytes: None,
            members: (1..=3).map(member).collect(),
        }],
        ..NodeReport::default()
    };
    let topology = Topology {
        cluster: ClusterId([1; 16]),
        epoch: Epoch(1),
        feature_level: level,
        voters: 3,
        next_node: NodeId(4),
        next_replica: ReplicaId(4),
        nodes: (1..=3).map(|number| (NodeId(number), node(number))).collect(),
        groups: [(GroupId(1), group)].into(),
        slots: SlotMap::even(1),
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
    };
    (topology, (1..=3).map(report).collect())
}
