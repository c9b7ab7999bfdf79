mod space;
mod zones;

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::testing::{announcement, apply_ok, bootstrapped};
use crate::{Command, FeatureLevel};

const LIMITS: PlanLimits =
    PlanLimits { gone_after: Duration::from_secs(600), changes_per_node_max: 2, balances: false };

/// Executes plans until none is left, and returns the number of changes.
fn converge(topology: &mut Option<Topology>, observed: &NodeLiveness) -> usize {
    let mut changes = 0;
    loop {
        let planned = plan(topology.as_ref().expect("founded"), observed, &LIMITS);
        if planned.is_empty() {
            return changes;
        }
        for change in planned {
            apply_ok(topology, change.into());
            changes += 1;
        }
        let known = topology.as_ref().expect("founded");
        let changing: Vec<_> =
            known.groups.iter().filter(|(_, group)| group.change.is_some()).map(|(id, _)| *id).collect();
        for group in changing {
            apply_ok(topology, Command::FinishChange(group));
        }
        assert!(changes < 10_000, "planning does not converge");
    }
}

fn cluster(nodes: u8, groups: u32) -> Option<Topology> {
    let mut topology = bootstrapped(groups);
    for number in 2..=nodes {
        apply_ok(&mut topology, Command::Announce(announcement(number, "")));
    }
    topology
}

fn loads(topology: &Option<Topology>) -> Vec<usize> {
    let known = topology.as_ref().expect("founded");
    known.nodes.keys().map(|node| known.replicas_on(*node).count()).collect()
}

#[test]
fn one_or_two_nodes_need_no_changes() {
    assert_eq!(converge(&mut cluster(1, 4), &NodeLiveness::default()), 0);
    assert_eq!(converge(&mut cluster(2, 4), &NodeLiveness::default()), 0);
}

#[test]
fn groups_grow_to_three_voters() {
    let mut topology = cluster(3, 16);
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology), [17, 17, 17]);
}

#[test]
fn group_does_not_shrink_to_voters_without_a_quorum() {
    let mut topology = cluster(3, 2);
    converge(&mut topology, &NodeLiveness::default());
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Leaving));
    let unreachable = [(NodeId(2), Duration::from_secs(5))].into();
    assert_eq!(converge(&mut topology, &NodeLiveness { unreachable, ..NodeLiveness::default() }), 0);
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology), [3, 3, 0]);
}

#[test]
fn new_node_gets_replicas_only_on_rebalance() {
    let mut topology = cluster(3, 16);
    converge(&mut topology, &NodeLiveness::default());
    apply_ok(&mut topology, Command::Announce(announcement(4, "")));
    assert_eq!(converge(&mut topology, &NodeLiveness::default()), 0);
    apply_ok(&mut topology, Command::SetBalancing(true));
    assert_eq!(converge(&mut topology, &NodeLiveness::default()), 12);
    let loads = loads(&topology);
    assert!(loads.iter().all(|load| (12..=13).contains(load)), "{loads:?}");
}

#[test]
fn new_node_gets_replicas_with_automatic_rebalancing() {
    let mut topology = cluster(3, 16);
    converge(&mut topology, &NodeLiveness::default());
    apply_ok(&mut topology, Command::Announce(announcement(4, "")));
    let known = topology.as_ref().expect("founded");
    let limits = PlanLimits { balances: true, ..LIMITS };
    let planned = plan(known, &NodeLiveness::default(), &limits);
    assert!(!planned.is_empty());
    assert!(planned.iter().all(|change| change.add_on == Some(NodeId(4))), "{planned:?}");
    assert_eq!(plan(known, &NodeLiveness::default(), &LIMITS), []);
}

#[test]
fn repair_uses_a_misconfigured_node_only_if_there_is_no_other() {
    for (nodes, expected) in [(5, &[5, 5, 0, 0, 5][..]), (4, &[5, 5, 0, 5][..])] {
        let mut topology = cluster(3, 4);
        converge(&mut topology, &NodeLiveness::default());
        for number in 4..=nodes {
            apply_ok(&mut topology, Command::Announce(announcement(number, "")));
        }
        let observed = NodeLiveness {
            unreachable: [(NodeId(3), LIMITS.gone_after)].into(),
            misconfigured: [NodeId(4)].into(),
            ..NodeLiveness::default()
        };
        converge(&mut topology, &observed);
        assert_eq!(loads(&topology), expected);
    }
}

#[test]
fn concurrent_changes_per_node_are_limited() {
    let topology = cluster(3, 16);
    let planned = plan(topology.as_ref().expect("founded"), &NodeLiveness::default(), &LIMITS);
    assert_eq!(planned.len(), 4, "two for each of the new nodes: {planned:?}");
}

#[test]
fn unreachable_node_is_replaced_after_timeout() {
    let mut topology = cluster(4, 8);
    converge(&mut topology, &NodeLiveness::default());
    let unreachable = |seconds| NodeLiveness {
        unreachable: [(NodeId(2), Duration::from_secs(seconds))].into(),
        ..NodeLiveness::default()
    };
    assert_eq!(converge(&mut topology, &unreachable(599)), 0);
    let had = loads(&topology)[1];
    assert_eq!(converge(&mut topology, &unreachable(600)), had);
    assert_eq!(loads(&topology)[1], 0);
}

#[test]
fn group_without_quorum_is_skipped() {
    let mut topology = cluster(5, 4);
    converge(&mut topology, &NodeLiveness::default());
    let long = Duration::from_secs(3600);
    let observed = NodeLiveness {
        unreachable: [(NodeId(1), long), (NodeId(2), long)].into(),
        ..NodeLiveness::default()
    };
    let known = topology.as_ref().expect("founded");
    for change in plan(known, &observed, &LIMITS) {
        let group = &known.groups[&change.group];
        let unreachable = group.replicas.values().filter(|node| node.0 <= 2).count();
        assert!(unreachable < 2, "{change:?}");
    }
}

#[test]
fn leaving_node_is_replaced_or_groups_shrink() {
    let mut topology = cluster(4, 8);
    converge(&mut topology, &NodeLiveness::default());
    apply_ok(&mut topology, Command::SetNodeState(NodeId(1), NodeState::Leaving));
    converge(&mut topology, &NodeLiveness::default());
    assert_eq!(loads(&topology)[0], 0);
    apply_ok(&mut topology, Command::ForgetNode(NodeId(1)));
    apply_ok(&mut topology, Command::SetNodeState(NodeId(2), NodeState::Leaving));
    converge(&mut topology, &NodeLiveness::default());
    let known = topology.as_ref().expect("founded");
    assert_eq!(known.replicas_on(NodeId(2)).count(), 0);
    assert!(known.groups.values().all(|group| group.replicas.len() == 2));
}

#[test]
fn replicas_are_spread_across_zones() {
    let mut topology = bootstrapped(8);
    for (number, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c")] {
        apply_ok(&mut topology, Command::Announce(announcement(number, zone)));
    }
    converge(&mut topology, &NodeLiveness::default());
    let known = topology.as_ref().expect("founded");
    for group in known.groups.values() {
        let zones: BTreeSet<_> = group.replicas.values().map(|node| &known.nodes[node].zone).collect();
        assert_eq!(zones.len(), 3, "{group:?}");
    }
}

#[test]
fn leaders_without_records_are_balanced_and_avoid_drained_nodes() {
    let mut topology = cluster(3, 15);
    converge(&mut topology, &NodeLiveness::default());
    topology.as_mut().expect("founded").layout.leaders.clear();
    let led = |topology: &Option<Topology>| {
        let known = topology.as_ref().expect("founded");
        let mut led = BTreeMap::<NodeId, usize>::new();
        let of_mail = known.preferred_leaders().into_iter().filter(|(group, _)| group.0 != 0);
        for (group, replica) in of_mail {
            *led.entry(known.groups[&group].replicas[&replica]).or_default() += 1;
        }
        led.into_values().collect::<Vec<_>>()
    };
    let shares = led(&topology);
    assert_eq!(shares, [5, 5, 5]);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Drained));
    assert_eq!(led(&topology), [8, 7]);
}

#[derive(Clone, Debug)]
enum Step {
    Join(u8),
    State(u64, NodeState),
    Silence(u64),
    Balance(bool),
    Level(u32),
}

fn step() -> impl Strategy<Value = Step> {
    let states = prop::sample::select(NodeState::ALL.to_vec());
    prop_oneof![
        (2..9u8).prop_map(Step::Join),
        (1..9u64, states).prop_map(|(node, state)| Step::State(node, state)),
        (1..9u64).prop_map(Step::Silence),
        any::<bool>().prop_map(Step::Balance),
        (0..3u32).prop_map(Step::Level),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// For any sequence of node events, planning converges, every group keeps a replica, no node has two replicas of
    /// one group, and ids and epochs never decrease.
    #[test]
    fn plans_converge_and_lose_no_group(steps in prop::collection::vec(step(), 1..30)) {
        let mut topology = bootstrapped(6);
        let mut observed = NodeLiveness::default();
        let mut seen = BTreeSet::new();
        let mut epoch = crate::Epoch(0);
        for step in steps {
            let command = match step {
                Step::Join(number) => Command::Announce(announcement(number, "")),
                Step::State(node, state) => Command::SetNodeState(NodeId(node), state),
                Step::Balance(balancing) => Command::SetBalancing(balancing),
                Step::Level(level) => Command::RaiseFeatureLevel(FeatureLevel(level)),
                Step::Silence(node) => {
                    observed.unreachable = [(NodeId(node), Duration::from_secs(601))].into();
                    Command::SetBalancing(false)
                }
            };
            // Some are rejected, which changes nothing.
            let before = topology.clone();
            if crate::apply(&mut topology, command).is_err() {
                prop_assert_eq!(&topology, &before);
            }
            converge(&mut topology, &observed);
            let known = topology.as_ref().expect("founded");
            prop_assert!(known.epoch >= epoch);
            epoch = known.epoch;
            for group in known.groups.values() {
                prop_assert!(!group.replicas.is_empty());
                let hosts: BTreeSet<_> = group.replicas.values().collect();
                prop_assert_eq!(hosts.len(), group.replicas.len());
                seen.extend(group.replicas.keys().copied());
            }
            prop_assert!(seen.iter().all(|replica| *replica < known.next_replica));
        }
    }
}
