//! Three storage nodes and two proxies under load and faults, every command checked. The long run is
//! `cargo xtask chaos`.

use std::time::Duration;

use cluster_tests::Scratch;
use cluster_tests::chaos::{Chaos, Options};

/// Minimum numbers of commands and faults for a run to be meaningful. A slow machine runs more rounds.
const OPERATIONS_MIN: u64 = 300;
const FAULTS_MIN: u64 = 3;

/// The mix is fixed, so that a failure points to the change under test. `FACTEUR_SEED` selects another.
fn seed() -> u64 {
    let seed = std::env::var("FACTEUR_SEED").ok().and_then(|seed| seed.parse().ok());
    seed.unwrap_or(574_077)
}

#[test]
fn invariants_hold_while_processes_are_killed() {
    let scratch = Scratch::new();
    let options = Options {
        duration: Duration::from_secs(40),
        counts_min: (OPERATIONS_MIN, FAULTS_MIN),
        directory: scratch.folder("history"),
        ..Options::of_seed(seed())
    };
    let summary = Chaos::start(options.patient()).run();
    // A lost acknowledged write violates invariant 7; a connection lost through a live proxy violates 36.
    assert!(summary.is_clean(), "{summary}");
    let faults: u64 = summary.report.faults.values().sum();
    assert!(
        summary.report.operations >= OPERATIONS_MIN && faults >= FAULTS_MIN,
        "too few operations or faults: {summary}"
    );
}
