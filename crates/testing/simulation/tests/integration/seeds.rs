//! Single-machine seeds that run in CI.

use crate::support::{assert_same, assert_sound};
use simulation::{RunOptions, run};

pub(crate) fn check(seeds: std::ops::Range<u64>) {
    let mut collected = 0;
    for seed in seeds {
        let outcome = run(&RunOptions::of_seed(seed));
        assert_sound(&outcome, &format!("--single --seeds 1 --from {seed}"));
        let counts = outcome.counts;
        // A run in which nothing happened proves nothing.
        assert!(counts.accepted > 100 && counts.contents > 20, "seed {seed}: {counts:?}");
        collected += counts.collected;
    }
    assert!(collected > 0, "no blob was ever garbage-collected");
}

#[test]
fn seeds_0_to_9() {
    check(0..10);
}

/// Regression: a power loss left a torn record in the blob store. Blobs stored after the restart were appended behind
/// it, and were lost with it at the next power loss.
#[test]
fn seed_41_keeps_blobs_stored_after_torn_record() {
    check(41..42);
}

/// Two runs of one seed produce identical traces.
#[test]
fn seed_is_deterministic() {
    for seed in [3, 17] {
        let options = RunOptions::of_seed(seed);
        assert_same(&run(&options), &run(&options), seed);
    }
}
