//! `cargo xtask upgrade`: a rolling upgrade from a released version to this one and back, under load.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::{run, suites, test_build};

/// The tests that replace one binary with the other.
const TESTS: [&str; 5] = [
    "takeover::a_restore_takes_the_recovered_history_although_old_nodes_wrote_later",
    "upgrade::the_next_version_comes_and_goes_without_a_failed_command",
    "upgrade::each_version_refills_a_node_of_the_other",
    "upgrade::groups_of_the_earlier_version_split_after_the_upgrade",
    "upgrade::two_sites::clients_keep_their_state_and_the_second_site_all_mail",
];

/// Runs the tests with another revision's binary as the old version, and this one as the new.
pub fn from(root: &Path, revision: &str) -> Result<()> {
    let old = build(root, revision)?;
    let [this, _] = test_build::servers(root)?;
    // The runner fails if it finds no test, so each gets a run of its own.
    for name in TESTS {
        let mut test = suites::nextest(root, &test_build::packages(["cluster-tests"]), 1)?;
        test.args(["--test", "cluster", "--ignore-default-filter", "--", "--exact", name]);
        test.env("FACTEUR_BINARY", &old);
        test.env("FACTEUR_NEXT_BINARY", &this).env("DEFAULT_ENGINE", "1");
        run::finish(test)?;
    }
    Ok(())
}

/// Runs this version beside the last release and the one before it, in a cluster whose feature level is below the floor.
pub fn below_floor(root: &Path, last: &str, before_last: &str) -> Result<()> {
    let mut tests = suites::pytest(root, &["-m", "old_programs", "tests/deploy/test_floor.py"], &[])?;
    tests.env("FACTEUR_LAST_BINARY", build(root, last)?);
    tests.env("FACTEUR_BEFORE_LAST_BINARY", build(root, before_last)?);
    run::finish(tests)
}

/// Builds another revision in its own directory, which later calls reuse, and returns its binary.
fn build(root: &Path, revision: &str) -> Result<PathBuf> {
    let commit = run::output(root, "git", &["rev-parse", "--verify", &format!("{revision}^{{commit}}")])?;
    let directory = run::target(root).join("upgrade").join(commit.trim());
    let source = directory.join("source");
    let folder = source.to_string_lossy();
    if !source.exists() {
        run::run(root, "git", &["clone", "--quiet", "--no-checkout", ".", &folder])?;
    }
    run::run(&source, "git", &["checkout", "--quiet", commit.trim()])?;
    // The revision names its own toolchain, which rustup has overridden for this process.
    let build = ["--unset=RUSTUP_TOOLCHAIN", "cargo", "build", "--bin", "facteur", "--no-default-features"];
    let built = directory.join("target");
    run::run_with(
        &source,
        "env",
        &build,
        &[("CARGO_TARGET_DIR", &built.to_string_lossy()), ("CARGO_INCREMENTAL", "0")],
    )?;
    Ok(built.join("debug/facteur"))
}
