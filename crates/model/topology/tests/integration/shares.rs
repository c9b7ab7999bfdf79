//! Placement by the used share of each disk.

use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::*;

use crate::model::{GB, LIMITS, Model};

const UNEQUAL: [(&str, u64); 5] =
    [("", 40 * GB), ("", 40 * GB), ("", 296 * GB), ("", 296 * GB), ("", 296 * GB)];

/// Returns the mean used share when the first disk is full.
fn fill(model: &mut Model) -> u64 {
    while !model.has_full_disk() {
        model.settle();
        model.deliver(3 * GB);
    }
    model.mean_percent()
}

/// Three half-full nodes, and an empty one.
fn unbalanced() -> Model {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 32, &[("", 100 * GB); 3]);
    model.deliver(50 * GB);
    model.add_node("", 100 * GB);
    model
}

fn pin_all(model: &mut Model) {
    for (id, leader) in model.leaders() {
        model.apply(Command::Layout(LayoutStep::PinLeader(id, leader)));
    }
}

#[test]
fn unequal_disks_fill_together() {
    assert!(fill(&mut Model::new(1, FeatureLevel::NEWEST, 32, &UNEQUAL)) >= 85);
}

#[test]
fn filling_node_is_relieved_even_of_pinned_groups() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 32, &UNEQUAL);
    pin_all(&mut model);
    model.deliver(40 * GB);
    model.settle();
    assert_eq!(model.moves, []);
    assert!(fill(&mut model) >= 85);
}

#[test]
fn full_node_is_not_relieved_at_the_cost_of_a_zone() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 8, &[("a", 40 * GB), ("b", 99 * GB), ("c", 99 * GB)]);
    model.add_node("b", 99 * GB);
    fill(&mut model);
    assert_eq!(model.topology().replicas_on(NodeId(1)).count(), 9);
}

#[test]
fn nothing_moves_unasked_or_during_a_pause_except_repairs() {
    let mut model = unbalanced();
    model.deliver(45 * GB);
    let observed = model.observe();
    assert_eq!(plan(model.topology(), &observed, &PlanLimits { balances: false, ..LIMITS }), []);
    model.apply(Command::Layout(LayoutStep::SetPaused(true)));
    assert_eq!(plan(model.topology(), &observed, &LIMITS), []);
    assert_eq!(plan_ahead(model.topology(), &observed, &LIMITS).len(), 1);
    pin_all(&mut model);
    model.apply(Command::SetNodeState(NodeId(1), NodeState::Lost));
    model.settle();
    assert_eq!(model.topology().replicas_on(NodeId(1)).count(), 0);
}

#[test]
fn balancing_needs_all_voters_up_to_date() {
    let mut model = unbalanced();
    let mut observed = model.observe();
    observed.behind = (1..32).map(|id| (GroupId(id), NodeId(2))).collect();
    let planned = plan(model.topology(), &observed, &LIMITS);
    assert_eq!(Vec::from_iter(planned.iter().map(|change| change.group)), [GroupId(32)]);
    observed.unreachable.insert(NodeId(2), Duration::from_secs(5));
    assert_eq!(plan(model.topology(), &observed, &LIMITS), []);
}

#[test]
fn operator_move_pins_its_group() {
    let mut model = unbalanced();
    let group = GroupId(5);
    let remove = model.topology().groups[&group].on(NodeId(1));
    model.apply(Command::BeginChange { group, add_on: Some(NodeId(4)), remove, reason: ChangeReason::Order });
    assert_eq!(model.topology().layout.pinned, [group].into());
}

#[test]
fn planning_ends_as_predicted_despite_noise() {
    let mut predicted = unbalanced();
    predicted.add_node("", 200 * GB);
    let mut real = predicted.clone();
    predicted.settle();
    let unlimited = predicted.observe().ignoring_faults();
    assert_eq!(plan_ahead(predicted.topology(), &unlimited, &LIMITS), [], "no move is invented");
    real.noise_percent = 3;
    (0..50).for_each(|_| real.settle());
    assert!(real.moves.len().abs_diff(predicted.moves.len()) <= 3, "{:?}", real.moves);
    for (real, predicted) in real.used_percents().into_iter().zip(predicted.used_percents()) {
        assert!(real.abs_diff(predicted) <= 3, "{real} % instead of {predicted} %");
    }
}

#[test]
fn standbys_follow_the_sizes_of_their_disks() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 32, &[("", 100 * GB); 3]);
    model.deliver(50 * GB);
    model.add_node_in("far", "", 60 * GB);
    model.apply(Command::ChangeSites(SiteChange::AddWith("far".to_owned(), 1)));
    model.settle();
    model.add_node_in("far", "", 190 * GB);
    model.settle();
    let percents = model.used_percents();
    assert!(percents[3].abs_diff(percents[4]) <= 3, "{percents:?}");
}
