//! When groups split, and what a split waits for.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::ids::NodeId;
use mailstore::slots::MoveId;
use mailstore::{GroupId, Slot};
use topology::*;

use crate::model::{GB, LIMITS, Model};

const NEW: GroupId = GroupId(2);

/// One group of 3 TB, with a limit of a ninth of that.
fn oversized() -> Model {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 1, &["a", "b", "c"].map(|zone| (zone, 9_000 * GB)));
    model.group_bytes_max = 500 * GB;
    model.deliver(3_000 * GB);
    model
}

fn next_step(topology: &Topology, observed: &NodeLiveness) -> Result<Command, Hold> {
    SplitPlanner::new(topology, observed).advance(NEW, &topology.layout.splits[&NEW])
}

#[test]
fn very_large_group_yields_several_and_each_byte_moves_once() {
    let mut model = oversized();
    model.settle();
    let sizes = model.observe().usage.into_values().map(|usage| usage.slot_bytes.values().sum::<u64>() / GB);
    let sizes = Vec::from_iter(sizes);
    assert!(sizes.iter().all(|size| (160..=340).contains(size)), "{sizes:?}");
    assert!(model.split_bytes < model.mail() * 11 / 10);
    assert!(model.topology().layout.splits.is_empty());
}

#[test]
fn nothing_splits_without_a_limit() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 1, &[("", 100 * GB); 3]);
    model.group_bytes_max = 0;
    model.deliver(50 * GB);
    model.settle();
    assert_eq!(model.topology().groups.len(), 2);
}

#[test]
fn huge_accounts_end_in_a_group_each() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 1, &[("", 900 * GB); 3]);
    model.group_bytes_max = GB;
    for (groups, slot) in (2..).zip([9_000, 17, 16_383]) {
        model.deliver_to(Slot(slot), 100 * GB);
        model.settle();
        assert_eq!(model.topology().groups.len(), groups);
    }
}

#[test]
fn new_group_takes_the_emptiest_nodes_in_distinct_zones() {
    let mut model = oversized();
    for zone in ["a", "a", "b"] {
        model.add_node(zone, 9_000 * GB);
    }
    let mut observed = model.observe();
    let nodes = |observed: &NodeLiveness| {
        let new = SplitPlanner::new(model.topology(), observed).begin(GroupId(1), 500 * GB);
        new.map(|new| new.nodes)
    };
    assert_eq!(nodes(&observed), Ok([4, 6, 3].map(NodeId).to_vec()));
    observed.disks.get_mut(&NodeId(3)).expect("a disk").spare_bytes = GB;
    assert_eq!(nodes(&observed), Err(Hold::NoSpace));
}

#[test]
fn batch_waits_for_whatever_would_put_its_mail_at_risk() {
    type Change = fn(&mut Topology, &mut NodeLiveness);
    let mut model = oversized();
    model.round();
    let observed = model.observe();
    assert!(matches!(next_step(model.topology(), &observed), Ok(Command::BeginSlotMove { to: NEW, .. })));
    let cases: [(Change, Hold); 11] = [
        (|topology, _| topology.layout.is_paused = true, Hold::Paused),
        (|topology, _| topology.bucket_claim.phase = OffloadPhase::Recalling(Epoch(1)), Hold::Recall),
        (|topology, _| topology.backup.restores = [topology.cluster].into(), Hold::Recovery),
        (|topology, _| topology.sites.reconciliation.lost = [NEW].into(), Hold::Recovery),
        (|topology, _| topology.sites.is_preparing = true, Hold::Switchover),
        (
            |topology, _| _ = topology.groups.entry(NEW).or_default().replicas.pop_last(),
            Hold::Redundancy(NEW),
        ),
        (|_, observed| observed.failing_backups = [NodeId(2)].into(), Hold::BackupFailure(NodeId(2))),
        (|_, observed| observed.usage.entry(NEW).or_default().awaits_backup = true, Hold::BackupRun(NEW)),
        (|_, observed| observed.usage.entry(NEW).or_default().slot_count = 9, Hold::Unmeasured(NEW)),
        (|_, observed| observed.behind = [(NEW, NodeId(3))].into(), Hold::Behind(NodeId(3))),
        (|_, observed| observed.unreachable = [(NodeId(1), Duration::ZERO)].into(), Hold::Silent(NodeId(1))),
    ];
    for (change, hold) in cases {
        let mut topology = model.topology().clone();
        let mut observed = observed.clone();
        change(&mut topology, &mut observed);
        assert_eq!(next_step(&topology, &observed), Err(hold));
        let holds_balancing = topology.hold_on_balancing(&observed).is_some();
        assert_eq!(holds_balancing, hold == Hold::Paused || !hold.is_lasting(), "{hold:?}");
        observed.stalled_splits.insert(NEW);
        let holds_for_long = topology.hold_on_balancing(&observed).is_some();
        assert_eq!(holds_for_long, hold == Hold::Paused, "{hold:?}");
    }
    assert_eq!(model.try_apply(Command::Layout(LayoutStep::EndSplit(NEW))), Err(Rejection::Busy));
}

#[test]
fn first_batch_waits_for_the_standbys() {
    let mut model = oversized();
    model.add_node_in("far", "", 9_000 * GB);
    model.apply(Command::ChangeSites(SiteChange::AddWith("far".to_owned(), 1)));
    model.group_bytes_max = 0;
    model.settle();
    model.group_bytes_max = 500 * GB;
    model.round();
    let observed = model.observe();
    assert_eq!(next_step(model.topology(), &observed), Err(Hold::Redundancy(NEW)));
    assert!(model.topology().awaits_first_batch(NEW));
    model.settle();
    assert!(model.topology().layout.splits.is_empty());
}

#[test]
fn split_needs_the_space_of_its_mail_however_few_its_slots() {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 1, &[("", 250 * GB); 3]);
    model.deliver_to(Slot(0), 90 * GB);
    model.deliver_to(Slot(1), 100 * GB);
    let observed = model.observe();
    let planner = SplitPlanner::new(model.topology(), &observed);
    assert_eq!(planner.begin(GroupId(1), GB), Err(Hold::NoSpace));
}

/// Three nodes that are two thirds full, with nine groups above the limit.
fn crowded() -> Model {
    let mut model = Model::new(1, FeatureLevel::NEWEST, 9, &[("", 1_000 * GB); 3]);
    model.deliver(660 * GB);
    model.group_bytes_max = 70 * GB;
    model
}

#[test]
fn wave_of_splits_leaves_room_for_mail_and_goes_on_after_compaction() {
    let mut model = crowded();
    while model.round() {}
    let nodes = BTreeSet::from([1, 2, 3].map(NodeId));
    for node in &nodes {
        assert!((14..20).contains(&model.free_percent(*node)), "{}", model.free_percent(*node));
    }
    let observed = model.observe();
    let to_compact = |observed| nodes_to_compact(model.topology(), observed, &LIMITS, model.group_bytes_max);
    assert_eq!(to_compact(&observed), nodes);
    let compacted = observed.without_garbage();
    assert_eq!(to_compact(&compacted), BTreeSet::new());
    model.settle();
    assert!(model.topology().groups.len() > 18);
    assert!(model.topology().layout.splits.is_empty());
}

#[test]
fn waiting_split_reserves_nothing_against_a_repair() {
    let mut model = oversized();
    model.round();
    let mut observed = model.observe();
    let size = SpaceBudget::new(model.topology(), &observed.disks).size(GroupId(1));
    let node = NodeId(1);
    observed.disks.get_mut(&node).expect("a disk").spare_bytes = size + GB;
    let space = SpaceBudget::new(model.topology(), &observed.disks);
    assert!(space.fits(GroupId(1), node));
    assert!(!space.leaves_room(node, size));
    observed.disks.get_mut(&node).expect("a disk").spare_bytes = 1_360 * GB;
    assert_eq!(next_step(model.topology(), &observed), Err(Hold::NoSpace));
}

#[test]
fn slot_that_cannot_move_leaves_its_split_and_no_other_takes_it() {
    let mut model = oversized();
    let slot = Slot(35);
    model.immovable = Some(slot);
    model.settle();
    let layout = &model.topology().layout;
    assert_eq!(Vec::from_iter(layout.stuck.iter()), [slot]);
    assert!(layout.splits.is_empty() && layout.setbacks.is_empty());
    let owners = [30, 35, 40].map(|slot| model.topology().slots.group_of(Slot(slot)));
    assert_eq!(owners, [NEW, GroupId(1), NEW]);

    let slots = layout.stuck.clone();
    let moving = model.apply(Command::BeginSlotMove { slots, to: NEW }).epoch;
    model.apply(Command::FinishSlotMove(MoveId(moving.0)));
    assert!(model.topology().layout.stuck.is_empty());
}

#[test]
fn new_group_that_has_lost_its_quorum_is_retired_unless_it_has_a_slot() {
    let retire = || Command::Layout(LayoutStep::RetireTarget(NEW));
    let mut model = oversized();
    model.round();
    let mut observed = model.observe();
    let batch = next_step(model.topology(), &observed).expect("a batch");
    let moving = MoveId(model.apply(batch).epoch.0);
    let dead =
        |model: &Model, observed: &NodeLiveness| model.topology().dead_targets(observed, LIMITS.gone_after);
    observed.unreachable = [(NodeId(2), LIMITS.gone_after), (NodeId(3), Duration::ZERO)].into();
    assert_eq!(dead(&model, &observed), []);
    observed.unreachable.insert(NodeId(3), LIMITS.gone_after);
    assert_eq!(dead(&model, &observed), [NEW]);
    assert_eq!(model.try_apply(retire()), Err(Rejection::Busy));

    let mut committed = model.clone();
    committed.apply(Command::FinishSlotMove(moving));
    committed.apply(Command::CloseSlotMove(moving));
    assert_eq!(dead(&committed, &observed), []);
    assert_eq!(committed.try_apply(retire()), Err(Rejection::Busy));

    model.apply(Command::AbandonSlotMove(moving));
    model.apply(retire());
    let topology = model.topology();
    assert!(topology.moves.is_empty() && !topology.groups.contains_key(&NEW));
    assert_eq!(topology.next_group(), Some(GroupId(3)));
    model.settle();
    assert_ne!(model.topology().slots.count(GroupId(3)), 0);
}
