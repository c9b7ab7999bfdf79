//! Assertions shared by the seed tests.

use simulation::Outcome;

/// Asserts that a run has no violations. `again` holds the arguments that reproduce it.
pub(crate) fn assert_sound(outcome: &Outcome, again: &str) {
    let Outcome { trace, violations, .. } = outcome;
    let tail = trace[trace.len().saturating_sub(40)..].join("\n");
    assert!(
        violations.is_empty(),
        "{tail}\n{violations:#?}\nreproduce: cargo xtask simulate {again} --trace"
    );
}

/// Asserts that two runs of one seed are identical.
pub(crate) fn assert_same(one: &Outcome, other: &Outcome, seed: u64) {
    for (line, (one, other)) in one.trace.iter().zip(&other.trace).enumerate() {
        assert_eq!(one, other, "line {line} of seed {seed}");
    }
    assert_eq!(one, other, "seed {seed}");
}
