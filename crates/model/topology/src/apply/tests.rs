use mailstore::GroupId;

use super::*;
use crate::testing::{announcement, apply_ok, bootstrapped, one_node};

fn begin(add_on: Option<u64>, remove: Option<u64>) -> Command {
    Command::BeginChange {
        group: GroupId(1),
        add_on: add_on.map(NodeId),
        remove: remove.map(ReplicaId),
        reason: ChangeReason::Order,
    }
}

fn refused(topology: &mut Option<Topology>, command: Command, rejection: Rejection) {
    let before = topology.clone();
    assert_eq!(apply(topology, command), Err(rejection));
    assert_eq!(*topology, before, "a rejection changes nothing");
}

#[test]
fn cluster_is_bootstrapped_once() {
    let mut topology = None;
    refused(&mut topology, Command::SetBalancing(true), Rejection::NotFounded);
    let found = Command::Bootstrap(Box::new(one_node(4)));
    assert_eq!(apply_ok(&mut topology, found.clone()).epoch, Epoch(1));
    refused(&mut topology, found, Rejection::Founded);
    refused(&mut topology, Command::Begin, Rejection::Founded);
}

#[test]
fn invalid_initial_topology_is_rejected() {
    let check = |break_it: fn(&mut Topology)| {
        let mut broken = one_node(4);
        break_it(&mut broken);
        refused(&mut None, Command::Bootstrap(Box::new(broken)), Rejection::Invalid);
    };
    check(|topology| topology.next_node = NodeId(1));
    check(|topology| topology.next_replica = ReplicaId(2));
    check(|topology| topology.voters = 2);
    check(|topology| topology.nodes.clear());
    check(|topology| drop(topology.groups.remove(&GroupId(2))));
}

#[test]
fn epoch_increases_only_on_change() {
    let mut topology = bootstrapped(4);
    let joined = apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    assert_eq!((joined.epoch, joined.node), (Epoch(2), Some(NodeId(2))));
    let again = apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    assert_eq!(again, joined, "idempotent");
    assert_eq!(apply_ok(&mut topology, Command::SetBalancing(true)).epoch, Epoch(3));
}

#[test]
fn node_with_new_disk_is_rejected_until_declared_lost() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    let mut wiped = announcement(2, "");
    wiped.disk = crate::DiskId([99; 16]);
    refused(&mut topology, Command::Announce(wiped.clone()), Rejection::OtherDisk);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(2), NodeState::Lost));
    apply_ok(&mut topology, Command::AdmitNode("node-2".into()));
    let joined = apply_ok(&mut topology, Command::Announce(wiped));
    assert_eq!(joined.node, Some(NodeId(3)));
    // The first disk reappears, but its replicas have been reassigned.
    refused(&mut topology, Command::Announce(announcement(2, "")), Rejection::OtherDisk);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Lost));
    refused(&mut topology, Command::Announce(announcement(2, "")), Rejection::NodeState);
    refused(&mut topology, Command::SetNodeState(NodeId(2), NodeState::Active), Rejection::NodeState);
}

#[test]
fn replica_change_adds_first_and_removes_on_finish() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    apply_ok(&mut topology, begin(Some(2), Some(2)));
    refused(&mut topology, begin(Some(2), None), Rejection::Busy);
    let group = |topology: &Option<Topology>| topology.as_ref().expect("founded").groups[&GroupId(1)].clone();
    let changing = group(&topology);
    assert_eq!(changing.replicas, [(ReplicaId(2), NodeId(1)), (ReplicaId(6), NodeId(2))].into());
    assert_eq!(changing.voters(), [(ReplicaId(6), NodeId(2))].into());
    apply_ok(&mut topology, Command::FinishChange(GroupId(1)));
    assert_eq!(group(&topology).replicas, [(ReplicaId(6), NodeId(2))].into());
    refused(&mut topology, Command::FinishChange(GroupId(1)), Rejection::NoChange);
}

#[test]
fn abandoned_change_restores_replicas() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    apply_ok(&mut topology, begin(Some(2), Some(2)));
    apply_ok(&mut topology, Command::AbandonChange(GroupId(1)));
    apply_ok(&mut topology, Command::FinishChange(GroupId(1)));
    let known = topology.as_ref().expect("founded");
    assert_eq!(known.groups[&GroupId(1)].replicas, [(ReplicaId(2), NodeId(1))].into());
    assert_eq!(known.next_replica, ReplicaId(7), "the replica id is not reused");
}

#[test]
fn forcing_single_node_requires_replica_of_every_group() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    apply_ok(&mut topology, begin(Some(2), None));
    refused(&mut topology, Command::ForceSingleNode(NodeId(2)), Rejection::LastReplica);
    refused(&mut topology, Command::ForceSingleNode(NodeId(3)), Rejection::NoSuchNode);
    apply_ok(&mut topology, Command::ForceSingleNode(NodeId(1)));
    let known = topology.as_ref().expect("founded");
    let alone = |group: &crate::Group| group.change.is_none() && group.replicas.values().eq([&NodeId(1)]);
    assert!(known.groups.values().all(alone));
    assert_eq!(known.nodes[&NodeId(2)].state, NodeState::Lost);
    // Its state may contradict what was committed without it.
    refused(&mut topology, Command::Announce(announcement(2, "")), Rejection::NodeState);
}

#[test]
fn invalid_changes_are_rejected() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    refused(&mut topology, begin(None, None), Rejection::Invalid);
    refused(&mut topology, begin(None, Some(2)), Rejection::LastReplica);
    refused(&mut topology, begin(None, Some(3)), Rejection::NoSuchReplica);
    refused(&mut topology, begin(Some(1), None), Rejection::Occupied);
    refused(&mut topology, begin(Some(9), None), Rejection::NoSuchNode);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(2), NodeState::Cordoned));
    refused(&mut topology, begin(Some(2), None), Rejection::Occupied);
    refused(&mut topology, Command::ForgetNode(NodeId(1)), Rejection::NodeInUse);
    refused(&mut topology, Command::SetVoters(4), Rejection::Invalid);
}

/// Regression: the data directory of a removed node rejoined as a new node, with useless replicas.
#[test]
fn removed_node_is_not_treated_as_new() {
    let mut topology = bootstrapped(4);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    let mut back = announcement(2, "");
    back.returning = Some(NodeId(2));
    let membership_status = |topology: &Option<Topology>| {
        let topology = topology.as_ref().expect("founded");
        topology.membership_status(NodeId(2), "node-2", announcement(2, "").disk)
    };
    assert_eq!(apply_ok(&mut topology, Command::Announce(back.clone())).node, Some(NodeId(2)));
    assert_eq!(membership_status(&topology), MembershipStatus::Member);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(2), NodeState::Lost));
    refused(&mut topology, Command::Announce(back.clone()), Rejection::NoSuchNode);
    apply_ok(&mut topology, Command::ForgetNode(NodeId(2)));
    refused(&mut topology, Command::Announce(back.clone()), Rejection::NoSuchNode);
    assert_eq!(membership_status(&topology), MembershipStatus::Removed);
    apply_ok(&mut topology, Command::AdmitNode("node-2".into()));
    let mut other = announcement(2, "");
    other.disk = crate::DiskId([99; 16]);
    apply_ok(&mut topology, Command::Announce(other));
    refused(&mut topology, Command::Announce(back), Rejection::NoSuchNode);
    assert_eq!(membership_status(&topology), MembershipStatus::Replaced);
}

/// Regression: its certificate alone let it rejoin as a new node.
#[test]
fn removed_node_is_blocked_until_admitted() {
    let removals = [
        vec![Command::ForgetNode(NodeId(2))],
        vec![Command::SetNodeState(NodeId(2), NodeState::Lost), Command::ForgetNode(NodeId(2))],
    ];
    for removal in removals {
        let mut topology = bootstrapped(4);
        apply_ok(&mut topology, Command::Announce(announcement(2, "")));
        for command in removal {
            apply_ok(&mut topology, command);
        }
        let mut blank = announcement(2, "");
        blank.disk = crate::DiskId([99; 16]);
        let announce = Command::Announce(blank);
        refused(&mut topology, announce.clone(), Rejection::KeptOut);
        apply_ok(&mut topology, Command::Announce(announcement(3, "")));
        let let_in = apply_ok(&mut topology, Command::AdmitNode("node-2".into()));
        let again = apply_ok(&mut topology, Command::AdmitNode("node-2".into()));
        assert_eq!(again, let_in, "idempotent");
        assert_eq!(apply_ok(&mut topology, announce).node, Some(NodeId(4)));
    }
}

/// Otherwise the topology would diverge between nodes.
#[test]
fn blocking_requires_its_feature_level() {
    let mut topology = bootstrapped(4);
    let known = topology.as_mut().expect("founded");
    known.feature_level = FeatureLevel(FeatureLevel::NODE_BLOCKING.0 - 1);
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    apply_ok(&mut topology, Command::ForgetNode(NodeId(2)));
    assert!(topology.as_ref().expect("founded").blocked_nodes.is_empty());
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
}

#[test]
fn nodes_hold_a_cluster_below_the_floor_until_they_are_upgraded_or_lost() {
    let mut topology = bootstrapped(1);
    for number in [2, 3] {
        apply_ok(&mut topology, Command::Announce(announcement(number, "")));
    }
    let mut topology = topology.expect("bootstrapped");
    topology.feature_level = FeatureLevel(15);
    for node in [NodeId(2), NodeId(3)] {
        topology.nodes.get_mut(&node).expect("a node").feature_level_max = FeatureLevel(15);
    }
    let cause = |topology: &Topology| Some(topology.below_floor()?.split_once("at level 15, ")?.1.to_owned());
    assert_eq!(cause(&topology).as_deref(), Some("held back by node-2, node-3"));
    topology.nodes.get_mut(&NodeId(2)).expect("a node").feature_level_max = FeatureLevel::FLOOR;
    topology.nodes.get_mut(&NodeId(3)).expect("a node").state = NodeState::Lost;
    assert_eq!(cause(&topology).as_deref(), Some("which is being raised"));
    topology.feature_level = FeatureLevel::FLOOR;
    assert_eq!(topology.below_floor(), None);
}

#[test]
fn the_ways_out_of_an_outage_are_open_below_the_floor() {
    for command in [
        Command::SetNodeState(NodeId(3), NodeState::Lost),
        Command::ChangeSites(crate::SiteChange::Remove("south".to_owned())),
        Command::TakeOver(mailstore::Takeover(1)),
        Command::RaiseFeatureLevel(FeatureLevel::FLOOR),
    ] {
        assert!(command.properties().level <= FeatureLevel::SECOND_SITE, "{command:?}");
    }
}

#[test]
fn feature_level_is_monotonic_and_supported_by_all() {
    let mut topology = bootstrapped(4);
    let newest = FeatureLevel::NEWEST.0;
    let mut newer = announcement(2, "");
    newer.feature_level_max = FeatureLevel(newest + 2);
    apply_ok(&mut topology, Command::Announce(newer));
    let raise = |level| Command::RaiseFeatureLevel(FeatureLevel(level));
    refused(&mut topology, raise(newest + 2), Rejection::FeatureLevel);
    let mut first = announcement(1, "");
    first.feature_level_max = FeatureLevel(newest + 1);
    apply_ok(&mut topology, Command::Announce(first));
    apply_ok(&mut topology, raise(newest + 1));
    refused(&mut topology, raise(newest), Rejection::FeatureLevel);
    // A version that does not support the active level is rejected.
    refused(&mut topology, Command::Announce(announcement(3, "")), Rejection::FeatureLevel);
}

#[test]
fn new_group_is_initialized_once_then_grows() {
    let mut topology = bootstrapped(2);
    let found = |group| Command::CreateGroup { group: GroupId(group), on: NodeId(1) };
    refused(&mut topology, found(4), Rejection::Invalid);
    let bootstrapped = apply_ok(&mut topology, found(3));
    assert_eq!(apply_ok(&mut topology, found(3)), bootstrapped, "idempotent");
    let known = topology.as_ref().expect("founded");
    let group = &known.groups[&GroupId(3)];
    assert_eq!(group.founder, group.on(NodeId(1)));
    assert_eq!(known.slots.count(GroupId(3)), 0);
    // The planner leaves the group alone until it is initialized.
    apply_ok(&mut topology, Command::Announce(announcement(2, "")));
    apply_ok(&mut topology, Command::Announce(announcement(3, "")));
    let planned = |topology: &Option<Topology>| {
        let limits = crate::PlanLimits {
            gone_after: std::time::Duration::MAX,
            changes_per_node_max: 9,
            balances: false,
        };
        let planned =
            crate::plan(topology.as_ref().expect("founded"), &crate::NodeLiveness::default(), &limits);
        planned.iter().any(|change| change.group == GroupId(3) && change.reason == ChangeReason::Grow)
    };
    assert!(!planned(&topology));
    apply_ok(&mut topology, Command::MarkGroupInitialized(GroupId(3)));
    assert!(planned(&topology));
}
