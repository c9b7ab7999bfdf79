use std::time::Duration;

use rpc::{MemberView, NodeReport, ReplicaReport};
use topology::{Change, ChangeReason, FeatureLevel};

use super::*;

fn snapshot(level: FeatureLevel, missing_blobs: Option<u64>) -> ClusterState {
    let (topology, reports) = simulation::three_nodes(level, missing_blobs);
    ClusterState::new(topology, reports)
}

fn refusal(snapshot: &ClusterState, disruption: Disruption<'_>) -> String {
    let refused = snapshot.check_quorum(disruption, Counting::UpToDate).err();
    refused.map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn voter_is_needed_while_another_is_incomplete_or_lost() {
    let with = |missing| snapshot(FeatureLevel::NEWEST, missing);
    let mut lost = with(Some(0));
    lost.topology.nodes.get_mut(&NodeId(3)).expect("a node").state = NodeState::Lost;
    let mut hung = with(Some(0));
    hung.reports.get_mut(&NodeId(3)).expect("a node").disk_stall = Duration::from_secs(9);
    for disruption in [Disruption::Drain, Disruption::Replace, Disruption::Decommission] {
        assert_eq!(refusal(&with(Some(0)), disruption(NodeId(1))), "");
        for (cluster, cause) in [
            (&with(Some(4)), "node-3 lacks message bodies"),
            (&with(None), "node-3 is catching up"),
            (&lost, "node-3 is lost"),
            (&hung, "node-3 has a hung disk"),
        ] {
            assert!(refusal(cluster, disruption(NodeId(1))).contains(cause), "{cause}");
            assert_eq!(refusal(cluster, disruption(NodeId(3))), "");
        }
    }
}

#[test]
fn only_voter_can_be_drained_or_moved_but_not_replaced() {
    let (mut cluster, only) = (snapshot(FeatureLevel::NEWEST, Some(0)), NodeId(1));
    let group = cluster.topology.groups.get_mut(&GroupId(1)).expect("a group");
    group.replicas.retain(|_, node| *node == only);
    leader(&mut cluster).members.truncate(1);
    assert_eq!(refusal(&cluster, Disruption::Drain(only)), "");
    assert_eq!(refusal(&cluster, Disruption::Decommission(only)), "");
    assert!(refusal(&cluster, Disruption::Replace(only)).starts_with("node-1 has the last copy of group 1;"));
}

fn leader(cluster: &mut ClusterState) -> &mut ReplicaReport {
    &mut cluster.reports.get_mut(&NodeId(1)).expect("a node").replicas[0]
}

fn stop(cluster: &mut ClusterState, node: u64) {
    let node = NodeId(node);
    cluster.reports.insert(node, NodeReport { node, ..NodeReport::default() });
}

/// Returns a cluster whose third replica is being moved to a fourth node, which is a learner.
fn moving() -> ClusterState {
    let mut cluster = snapshot(FeatureLevel::NEWEST, Some(0));
    let (mut node, mut report) =
        (cluster.topology.nodes[&NodeId(3)].clone(), cluster.reports[&NodeId(3)].clone());
    (node.name, report.node, report.replicas[0].replica) = ("node-4".to_owned(), NodeId(4), ReplicaId(4));
    cluster.topology.nodes.insert(NodeId(4), node);
    cluster.reports.insert(NodeId(4), report);
    cluster.topology.next_replica = ReplicaId(5);
    let group = cluster.topology.groups.get_mut(&GroupId(1)).expect("a group");
    group.replicas.insert(ReplicaId(4), NodeId(4));
    group.change = Some(Change {
        add: Some(ReplicaId(4)),
        remove: Some(ReplicaId(3)),
        reason: ChangeReason::Order,
        abandoned: false,
    });
    leader(&mut cluster).members.push(MemberView { replica: 4, node: 4, ..MemberView::default() });
    cluster
}

#[test]
fn unreachable_voter_counts_as_the_survivors_see_it() {
    let (mut cluster, replace) = (moving(), Disruption::Replace(NodeId(4)));
    stop(&mut cluster, 3);
    stop(&mut cluster, 4);
    assert_eq!(refusal(&cluster, replace), "", "a learner");
    let members = &mut leader(&mut cluster).members;
    (members[2].is_outgoing, members[3].is_incoming, members[3].votes) = (true, true, true);
    assert_eq!(refusal(&cluster, replace), "", "two of the old and of the new voters respond");
    let members = &mut leader(&mut cluster).members;
    (members[2].is_outgoing, members[3].is_incoming) = (false, false);
    leader(&mut cluster).leads = false;
    leader(&mut cluster).last_index = Some(9);
    assert!(
        refusal(&cluster, replace).contains("node-3 does not respond, node-4 does not respond"),
        "four voters"
    );
}

#[test]
fn learner_that_may_be_promoted_at_any_moment_is_needed() {
    let mut cluster = moving();
    stop(&mut cluster, 2);
    assert!(refusal(&cluster, Disruption::Replace(NodeId(4))).contains("node-4 is running and needed"));
}

#[test]
fn diverged_replica_is_no_part_of_a_quorum() {
    let mut cluster = snapshot(FeatureLevel::NEWEST, Some(0));
    cluster.reports.get_mut(&NodeId(3)).expect("a node").diverged = vec![GroupId(1)];
    assert!(refusal(&cluster, Disruption::Replace(NodeId(2))).contains("node-3 has diverged"));
    assert!(refusal(&cluster, Disruption::Decommission(NodeId(3))).contains("only copy of some mail"));
    assert_eq!(refusal(&cluster, Disruption::Replace(NodeId(3))), "");
}

#[test]
fn node_is_not_forgotten_while_it_votes_even_by_force() {
    let (mut cluster, forget) = (snapshot(FeatureLevel::NEWEST, Some(0)), Command::ForgetNode(NodeId(3)));
    let group = cluster.topology.groups.get_mut(&GroupId(1)).expect("a group");
    group.replicas.remove(&ReplicaId(3));
    assert!(matches!(cluster.check_command(&forget, None), Err(Refusal::StillVotes { .. })));
    assert!(refusal(&cluster, Disruption::Replace(NodeId(2))).contains("node-3 has no replica"));
    leader(&mut cluster).members.truncate(2);
    let refused = cluster.check_command(&forget, None);
    assert!(matches!(refused, Err(Refusal::NotLeaving { .. })));
    cluster.topology.nodes.get_mut(&NodeId(3)).expect("a node").state = NodeState::Leaving;
    assert_eq!(cluster.check_command(&forget, None), Ok(()));
}

#[test]
fn slots_move_only_where_they_fit_beside_those_under_way() {
    let mut cluster = snapshot(FeatureLevel::NEWEST, Some(0));
    let target = cluster.topology.groups[&GroupId(1)].clone();
    cluster.topology.groups.insert(GroupId(2), target);
    for report in cluster.reports.values_mut() {
        // With their metadata, 4,096 slots take 9,216 bytes.
        (report.replicas[0].content_bytes, report.spare_bytes) = (Some(32_768), Some(100_000));
    }
    cluster.reports.get_mut(&NodeId(2)).expect("a node").spare_bytes = Some(15_000);
    let quarter = |first: u16| Command::BeginSlotMove {
        slots: (first..first + 4096).map(mailstore::Slot).collect(),
        to: GroupId(2),
    };
    assert_eq!(cluster.check_command(&quarter(0), None), Ok(()));
    let mut topology = Some(cluster.topology.clone());
    topology::apply(&mut topology, quarter(0)).expect("begun");
    cluster.topology = topology.expect("founded");
    assert_eq!(cluster.check_command(&quarter(0), None), Ok(()), "repeated");
    let refused = cluster.check_command(&quarter(4096), None).expect_err("no space");
    assert!(refused.to_string().starts_with("node-2 lacks the disk space"));
}

#[test]
fn new_group_needs_a_running_node_and_gets_slots_only_with_all_its_voters() {
    let mut cluster = snapshot(FeatureLevel::NEWEST, Some(0));
    let (group, on) = (GroupId(2), NodeId(3));
    let mut alone = cluster.topology.groups[&GroupId(1)].clone();
    alone.replicas.retain(|_, node| *node == on);
    cluster.topology.groups.insert(group, alone);
    let slots = [mailstore::Slot(0)].into_iter().collect();
    let refused = cluster.check_command(&Command::BeginSlotMove { slots, to: group }, None);
    assert_eq!(refused, Err(Refusal::TooFewVoters { group: 2 }));
    stop(&mut cluster, 3);
    let refused = cluster.check_command(&Command::CreateGroup { group: GroupId(3), on }, None);
    assert!(matches!(refused, Err(Refusal::Silent { .. })));
}
