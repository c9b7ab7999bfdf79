//! Placement across zones.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{LIMITS, converge};
use crate::plan::*;
use crate::testing::{announcement, apply_ok, bootstrapped, one_node};

const GROUPS: u32 = 6;
const ZONES: [&str; 5] = ["a", "b", "c", "d", "e"];

fn known(topology: &Option<Topology>) -> &Topology {
    topology.as_ref().expect("founded")
}

fn join(topology: &mut Option<Topology>, zone: &str) {
    let number = u8::try_from(known(topology).next_node.0).expect("few nodes");
    apply_ok(topology, Command::Announce(announcement(number, zone)));
}

/// Returns a cluster bootstrapped on one node, which the others joined before any group grew.
fn grown(zones: &[&str], voters: u32) -> Option<Topology> {
    let mut topology = bootstrapped(GROUPS);
    apply_ok(&mut topology, Command::SetVoters(voters));
    for (number, zone) in (1..).zip(zones) {
        apply_ok(&mut topology, Command::Announce(announcement(number, zone)));
    }
    converge(&mut topology, &NodeLiveness::default());
    topology
}

/// Returns a cluster as a list of nodes bootstraps it: each group on consecutive nodes, whatever their zones.
fn bootstrapped_in_zones(zones: &[&str], voters: u32) -> Option<Topology> {
    let mut topology = Some(Topology { voters, ..one_node(GROUPS) });
    for (number, zone) in (1..).zip(zones) {
        apply_ok(&mut topology, Command::Announce(announcement(number, zone)));
    }
    let layout = topology.as_mut().expect("founded");
    let nodes: Vec<NodeId> = layout.nodes.keys().copied().collect();
    let count = layout.voters_among(nodes.len());
    let mut replicas = (1..).map(ReplicaId);
    for (first, group) in layout.groups.values_mut().enumerate() {
        let hosts = nodes.iter().copied().cycle().skip(first).take(count);
        group.replicas = replicas.by_ref().zip(hosts).collect();
    }
    layout.next_replica = replicas.next().expect("endless");
    topology
}

fn rebalance(topology: &mut Option<Topology>, observed: &NodeLiveness) {
    apply_ok(topology, Command::SetBalancing(true));
    converge(topology, observed);
    apply_ok(topology, Command::SetBalancing(false));
}

/// Returns how many of the nodes each zone has, the fullest zone first.
fn spread<'a>(topology: &Topology, nodes: impl Iterator<Item = &'a NodeId>) -> Vec<usize> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for node in nodes {
        *counts.entry(&topology.nodes[node].zone).or_default() += 1;
    }
    let mut counts: Vec<usize> = counts.into_values().collect();
    counts.sort_unstable_by(|one, other| other.cmp(one));
    counts
}

/// Returns the groups that are spread worse than a round-robin assignment of voters to zones.
fn badly_spread(topology: &Topology, observed: &NodeLiveness) -> Vec<GroupId> {
    let nodes = topology.nodes.keys();
    let usable = nodes
        .filter(|id| topology.nodes[id].state == NodeState::Active && !observed.unreachable.contains_key(id));
    let capacities = spread(topology, usable);
    let groups = topology.groups.iter().filter(|(_, group)| {
        let turns = (0..group.replicas.len()).flat_map(|round| {
            let zones = capacities.iter().enumerate();
            zones.filter_map(move |(zone, capacity)| (*capacity > round).then_some(zone))
        });
        let mut best = vec![0; capacities.len()];
        turns.take(group.replicas.len()).for_each(|zone| best[zone] += 1);
        best.retain(|count| *count > 0);
        spread(topology, group.replicas.values()) != best
    });
    groups.map(|(id, _)| *id).collect()
}

#[test]
fn fourth_node_takes_replicas_only_from_its_own_zone() {
    let mut topology = grown(&["a", "b", "c"], 3);
    join(&mut topology, "a");
    rebalance(&mut topology, &NodeLiveness::default());
    let loads = (1..=4).map(|node| known(&topology).replicas_on(NodeId(node)).count());
    assert_eq!(loads.collect::<Vec<_>>(), [4, 7, 7, 3]);
}

#[test]
fn violations_are_reported_until_a_rebalance_repairs_them() {
    let mut topology = bootstrapped_in_zones(&["a", "a", "b", "b", "c", "c"], 3);
    assert_eq!(converge(&mut topology, &NodeLiveness::default()), 0, "no rebalance was requested");
    let all: Vec<GroupId> = (0..=GROUPS).map(GroupId).collect();
    assert_eq!(known(&topology).zone_violations(), all);
    rebalance(&mut topology, &NodeLiveness::default());
    assert_eq!(known(&topology).zone_violations(), []);
    for group in known(&topology).groups.values() {
        assert_eq!(spread(known(&topology), group.replicas.values()), [1, 1, 1]);
    }
}

#[test]
fn too_few_zones_and_nodes_without_a_zone_are_no_violation() {
    for zones in [&["a", "a", "b", "b"], &["a", "a", "a", ""], &["", "", "", ""]] {
        let topology = bootstrapped_in_zones(zones, 3);
        assert_eq!(known(&topology).zone_violations(), [], "{zones:?}");
    }
}

#[test]
fn replacement_waits_for_a_restarting_node_in_the_right_zone() {
    let mut topology = grown(&["a", "b", "c"], 3);
    join(&mut topology, "a");
    join(&mut topology, "c");
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Lost));
    let targets = |unreachable: Duration| {
        let observed =
            NodeLiveness { unreachable: [(NodeId(5), unreachable)].into(), ..NodeLiveness::default() };
        let planned = plan(known(&topology), &observed, &LIMITS).into_iter();
        planned.filter_map(|change| change.add_on).collect::<BTreeSet<_>>()
    };
    assert_eq!(targets(Duration::from_secs(5)), [].into());
    assert_eq!(targets(LIMITS.gone_after), [NodeId(4)].into());
}

#[test]
fn voters_are_missing_until_their_replacements_vote() {
    let mut topology = grown(&["a", "b", "c"], 3);
    let missing = |topology: &Option<Topology>| known(topology).groups_missing_voters().len();
    assert_eq!(missing(&topology), 0);
    apply_ok(&mut topology, Command::SetNodeState(NodeId(3), NodeState::Lost));
    join(&mut topology, "c");
    assert_eq!(missing(&topology), 7);
    let change = plan(known(&topology), &NodeLiveness::default(), &LIMITS)[0];
    apply_ok(&mut topology, change.into());
    assert_eq!(missing(&topology), 7);
    apply_ok(&mut topology, Command::FinishChange(change.group));
    assert_eq!(missing(&topology), 6);
}

#[derive(Clone, Debug)]
enum Event {
    Join(&'static str),
    AddGroup,
    Leave(prop::sample::Index),
    Lose(prop::sample::Index),
    Vanish(prop::sample::Index),
    FewerVoters,
}

fn zone() -> impl Strategy<Value = &'static str> {
    prop::sample::select(&ZONES[..])
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => zone().prop_map(Event::Join),
        1 => Just(Event::AddGroup),
        1 => any::<prop::sample::Index>().prop_map(Event::Leave),
        1 => any::<prop::sample::Index>().prop_map(Event::Lose),
        1 => any::<prop::sample::Index>().prop_map(Event::Vanish),
        1 => Just(Event::FewerVoters),
    ]
}

/// Applies an event, unless it would leave too few nodes for the voters.
fn apply_event(event: &Event, topology: &mut Option<Topology>, observed: &mut NodeLiveness) {
    let before = known(topology).clone();
    let nodes = before.nodes.keys().copied();
    let usable: Vec<NodeId> = nodes
        .filter(|id| before.nodes[id].state == NodeState::Active && !observed.unreachable.contains_key(id))
        .collect();
    let has_spare = usable.len() > before.voters as usize;
    match event {
        Event::Join(zone) => join(topology, zone),
        Event::AddGroup => {
            let group = before.next_group().expect("few groups");
            apply_ok(topology, Command::CreateGroup { group, on: usable[0] });
            apply_ok(topology, Command::MarkGroupInitialized(group));
        }
        Event::Leave(node) if has_spare => {
            apply_ok(topology, Command::SetNodeState(*node.get(&usable), NodeState::Leaving));
        }
        Event::Lose(node) if has_spare => {
            apply_ok(topology, Command::SetNodeState(*node.get(&usable), NodeState::Lost));
        }
        Event::Vanish(node) if has_spare => {
            observed.unreachable.insert(*node.get(&usable), LIMITS.gone_after);
        }
        Event::FewerVoters => {
            apply_ok(topology, Command::SetVoters(3));
        }
        Event::Leave(_) | Event::Lose(_) | Event::Vanish(_) => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 128,
        rng_seed: RngSeed::Fixed(0x7a6f_6e65),
        ..ProptestConfig::default()
    })]

    /// Only a node that joins may leave a better layout unused, and then only until the next rebalance.
    #[test]
    fn voters_are_spread_as_well_as_the_zones_allow(
        zones in prop::collection::vec(zone(), 5..9),
        voters in prop::sample::select(vec![3, 5]),
        is_listed in any::<bool>(),
        events in prop::collection::vec(event(), 0..10),
    ) {
        let mut observed = NodeLiveness::default();
        let mut topology = if is_listed { bootstrapped_in_zones(&zones, voters) } else { grown(&zones, voters) };
        prop_assert_eq!(known(&topology).zone_violations(), badly_spread(known(&topology), &observed));
        if is_listed {
            rebalance(&mut topology, &observed);
        }
        prop_assert_eq!(badly_spread(known(&topology), &observed), []);
        for event in events {
            apply_event(&event, &mut topology, &mut observed);
            converge(&mut topology, &observed);
            if !matches!(event, Event::Join(_)) {
                prop_assert_eq!(badly_spread(known(&topology), &observed), [], "after {:?}", event);
            }
            if observed.unreachable.is_empty() {
                prop_assert_eq!(known(&topology).zone_violations(), badly_spread(known(&topology), &observed));
            }
            rebalance(&mut topology, &observed);
            prop_assert_eq!(badly_spread(known(&topology), &observed), [], "rebalanced after {:?}", event);
        }
    }
}
