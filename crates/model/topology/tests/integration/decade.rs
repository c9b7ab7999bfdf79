//! Ten years of a cluster whose operator only adds machines, and replaces those that fail.

use mailstore::Slot;
use mailstore::ids::NodeId;
use topology::{Command, FeatureLevel, NodeState};

use crate::model::{GB, Model};

const ZONES: [&str; 3] = ["a", "b", "c"];
const NODES_MAX: usize = 120;
const MONTHS: u64 = 120;

/// Returns the first promise that the planners break.
fn run(seed: u64) -> Result<(), String> {
    let zones = if seed.is_multiple_of(2) { ZONES } else { [""; 3] };
    let mut model = Model::new(seed, FeatureLevel::NEWEST, 16, &zones.map(|zone| (zone, 200 * GB)));
    model.group_bytes_max = 500 * GB;
    model.deliver(100 * GB);
    let mut bystanders = 0;
    for month in 0..MONTHS {
        model.deliver(model.mail() / 21);
        if month % 30 == 20 {
            let slot = Slot(model.below(16_384).try_into().expect("small"));
            model.deliver_to(slot, 15 * GB);
        }
        if month == 60 {
            model.local_percent = 70;
        }
        if month % 12 == 11 {
            replace_a_node(&mut model);
        }
        settle(&mut model)?;
        // Each purchase has other disks.
        while model.disks.len() < NODES_MAX && (model.mean_percent() > 72 || month == MONTHS - 1) {
            let bytes = (200 + model.below(200 + month * 6)) * GB;
            for zone in zones {
                model.add_node(zone, bytes);
            }
        }
        settle(&mut model)?;
        let drained = any_node(&mut model);
        bystanders += model.bystanders_of_drain(drained);
        if month >= 100 && model.disks.len() == NODES_MAX && model.mean_percent() > 75 {
            break;
        }
    }
    assert_eq!(bystanders, 0, "drains moved the leaders of other nodes");
    assert_eq!(model.disks.len(), NODES_MAX);
    rest_despite_noise(&mut model)?;
    while model.mean_percent() < 85 {
        model.deliver(model.mail() / 30);
        settle(&mut model)?;
    }
    split_without_buying(&mut model)?;
    assert!(
        model.split_bytes * 10 < model.mail() * 12,
        "splits copied {} of {}",
        model.split_bytes,
        model.mail()
    );
    Ok(())
}

/// Lowers the limit in a full cluster. The splits wait for room, and a failed node is still replaced.
fn split_without_buying(model: &mut Model) -> Result<(), String> {
    let copied = model.split_bytes;
    model.group_bytes_max /= 2;
    settle(model)?;
    replace_a_node(model);
    settle(model)?;
    assert!(model.used_percents().iter().all(|percent| *percent <= 95));
    model.split_bytes = copied;
    Ok(())
}

/// Lets the controller work while nothing else changes.
fn settle(model: &mut Model) -> Result<(), String> {
    if model.has_full_disk() {
        return Err(format!("a disk is full at a mean of {} %", model.mean_percent()));
    }
    model.moves.clear();
    model.settle();
    check_unreversed(model)
}

fn check_unreversed(model: &Model) -> Result<(), String> {
    for (nth, moved) in model.moves.iter().enumerate() {
        let mut later = model.moves[nth..].iter().filter(|later| later.group == moved.group);
        if later.any(|later| later.from == moved.to && later.to == moved.from) {
            return Err(format!("{moved:?} was reversed"));
        }
    }
    Ok(())
}

/// Noise may tip a few moves that were almost worth it, but each only once.
fn rest_despite_noise(model: &mut Model) -> Result<(), String> {
    model.moves.clear();
    model.noise_percent = 3;
    for _ in 0..30 {
        model.settle();
    }
    model.noise_percent = 0;
    assert!(model.moves.len() < model.topology().groups.len() / 4, "{} moves", model.moves.len());
    check_unreversed(model)
}

fn replace_a_node(model: &mut Model) {
    let lost = any_node(model);
    let zone = model.topology().nodes[&lost].zone.clone();
    let bytes = model.disks.remove(&lost).expect("a disk");
    model.apply(Command::SetNodeState(lost, NodeState::Lost));
    model.add_node(&zone, bytes);
    model.settle();
    model.apply(Command::ForgetNode(lost));
}

fn any_node(model: &mut Model) -> NodeId {
    let nth = model.below(model.disks.len() as u64);
    *model.disks.keys().nth(nth.try_into().expect("small")).expect("a node")
}

#[test]
fn cluster_grows_from_3_nodes_to_120() {
    let seeds = std::env::var("FACTEUR_SEEDS").map_or(1, |seeds| seeds.parse().expect("a number"));
    for seed in 0..seeds {
        assert_eq!(run(seed), Ok(()), "seed {seed}");
    }
}
