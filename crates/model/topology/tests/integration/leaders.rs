//! Recorded leaders, their substitutes and their pins.

use std::collections::BTreeSet;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::{Command, FeatureLevel, LayoutStep, NodeState, Rejection};

use crate::model::{GB, Model};

fn cluster(nodes: usize, groups: u32) -> Model {
    let mut model = Model::new(1, FeatureLevel::NEWEST, groups, &vec![("", GB); nodes]);
    model.settle();
    model
}

fn led_by(model: &Model, node: u64) -> Vec<GroupId> {
    let leaders = model.leaders().into_iter();
    leaders.filter(|(id, leader)| id.0 != 0 && leader.0 == node).map(|(id, _)| id).collect()
}

#[test]
fn drain_moves_only_the_leaders_of_its_node() {
    for (nodes, groups) in [(24, 128), (6, 24)] {
        let mut model = cluster(nodes, groups);
        let bystanders: usize = (1..=nodes as u64).map(|node| model.bystanders_of_drain(NodeId(node))).sum();
        assert_eq!(bystanders, 0);
    }
}

#[test]
fn leaders_of_a_drained_node_spread_over_the_other_voters() {
    let mut model = cluster(6, 96);
    let led = led_by(&model, 1);
    model.apply(Command::SetNodeState(NodeId(1), NodeState::Drained));
    let leaders = model.leaders();
    assert!(BTreeSet::from_iter(led.iter().map(|id| leaders[id])).len() >= 2);
}

#[test]
fn reaching_the_floor_records_the_leaders_where_they_are() {
    let mut model = Model::new(1, FeatureLevel(FeatureLevel::PLACEMENT.0 - 1), 24, &[("", GB); 6]);
    let before = model.leaders();
    assert_eq!(model.topology().layout, Default::default());
    assert_eq!(model.try_apply(Command::Layout(LayoutStep::SetPaused(true))), Err(Rejection::FeatureLevel));
    model.apply(Command::RaiseFeatureLevel(FeatureLevel::FLOOR));
    assert_eq!(model.topology().layout.leaders.len(), 25);
    assert_eq!(model.leaders(), before);
}

#[test]
fn pinned_leaders_yield_to_a_drain_but_not_to_balancing() {
    let mut model = cluster(3, 6);
    let groups = Vec::from_iter((1..=6).map(GroupId));
    for id in &groups {
        model.apply(Command::Layout(LayoutStep::PinLeader(*id, NodeId(2))));
    }
    model.settle();
    assert_eq!(model.bystanders_of_drain(NodeId(2)), 0);
    let late = Command::Layout(LayoutStep::PreferLeader(GroupId(1), NodeId(1)));
    assert_eq!(model.try_apply(late), Err(Rejection::Busy));
    model.apply(Command::Layout(LayoutStep::SetPaused(true)));
    for id in &groups {
        model.apply(Command::Layout(LayoutStep::Unpin(*id)));
    }
    model.settle();
    assert_eq!(led_by(&model, 2), groups);
    model.apply(Command::Layout(LayoutStep::SetPaused(false)));
    model.settle();
    assert_eq!([1, 2, 3].map(|node| led_by(&model, node).len()), [2; 3]);
}

#[test]
fn successor_of_a_decommissioned_node_gets_its_share_of_leaders() {
    let mut model = cluster(3, 12);
    model.apply(Command::Layout(LayoutStep::PinLeader(led_by(&model, 1)[0], NodeId(1))));
    model.add_node("", GB);
    model.apply(Command::SetNodeState(NodeId(1), NodeState::Leaving));
    model.settle();
    assert_eq!([1, 2, 3, 4].map(|node| led_by(&model, node).len()), [0, 4, 4, 4]);
}
