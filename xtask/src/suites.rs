//! Runs the tests.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::repo::Repo;
use crate::run;
use crate::selection::Selection;
use crate::test_build::{self, WORKSPACE};

/// External programs that the tests in `tests/` run; `.ci/install` installs their packages.
const PROGRAMS: &[&str] = &[
    "curl",
    "mutt",
    "mbsync",
    "fetchmail",
    "swaks",
    "postfix",
    "fail2ban-regex",
    "script",
    "doveadm",
    "mkfs.ext4",
    "mkfs.xfs",
    "ip",
    "nft",
    "faketime",
    "cc",
    "python3",
];

/// The virtualenv's Python, into which `.ci/install` installs PyPI packages, including the runner of `tests/deploy`.
const PYTHON: &str = "target/venv/bin/python";

/// The package whose tests start the server and external programs.
const SYSTEM_TESTS: &str = "cluster-tests";

/// The tests of `crates/` and `xtask/` except the simulation, as a nextest filter.
pub const UNITS: &str = "not (package(cluster-tests) + package(simulation))";
/// Seeded simulations of whole nodes, with simulated disks and time.
pub const SIMULATION: &str = "package(simulation)";
/// Mail clients, Postfix, Dovecot and the transcripts, against the real binary.
pub const CLIENTS: &str = "package(cluster-tests) - binary(=cluster) - binary(=faults)";
/// Killed processes; disks that lose power, are corrupted or fill up; and network partitions.
pub const FAULTS: &str = "package(cluster-tests) & (binary(=cluster) + binary(=faults))";

/// Installs the test dependencies where possible, then runs the tests of CI: `cargo xtask test`.
pub fn everything(root: &Path) -> Result<()> {
    run::run(root, "bash", &[".ci/install"])?;
    run::finish(test_build::cargo(root, &["build", "--all-targets"], WORKSPACE)?)?;
    let servers = system_test_servers(root)?;
    let suite = |filter, threads| {
        let mut command = nextest(root, WORKSPACE, threads)?;
        command.args(["-E", filter]).envs(servers.clone());
        Ok::<_, anyhow::Error>(command)
    };
    let real_time = [
        suite("not (group(clusters) + package(simulation))", cpus() + 1)?,
        suite("group(clusters)", 1)?,
        pytest(root, &["tests/deploy"])?,
    ];
    // Suites that depend on real time take turns. The others run beside them, at a low priority.
    let background = [suite(SIMULATION, cpus().div_ceil(2))?, rustdoc(root)?];
    std::thread::scope(|scope| {
        let background = scope.spawn(|| background.map(Outcome::of));
        let real_time = real_time.map(Outcome::of);
        let Ok(background) = background.join() else {
            bail!("a test runner panicked");
        };
        summarise(real_time.into_iter().chain(background))
    })
}

/// Runs the tests of `crates/` and `xtask/`, which need no Debian packages.
pub fn crates_only(root: &Path) -> Result<()> {
    suite(root, "not package(cluster-tests)")?;
    docs(root)
}

/// Builds and runs only the named crates, test binaries or tests.
pub fn named(root: &Path, words: &[&str]) -> Result<()> {
    selected(root, &Selection::named(&Repo::read(root)?, words)?)
}

/// Runs the tests of the crates that differ from `commit`, including uncommitted changes.
pub fn changed_since(root: &Path, commit: &str) -> Result<()> {
    let paths = run::output(
        root,
        "git",
        &["diff", "--name-only", "--no-renames", "-z", commit, "--"],
    )? + &run::output(root, "git", &["ls-files", "-z", "--others", "--exclude-standard"])?;
    let repo = Repo::read(root)?;
    let selection = Selection::changed(&repo, &paths.split('\0').collect::<Vec<_>>());
    if selection.packages.is_empty() {
        run::say(&format!(
            "no crate has changed since {commit}, so no test was run"
        ));
        return Ok(());
    }
    selected(root, &selection)
}

fn selected(root: &Path, selection: &Selection<'_>) -> Result<()> {
    let mut command = nextest(root, &selection.targets(), cpus() + 1)?;
    command.args(&selection.tests);
    if selection.tests.is_empty() {
        // Some crates have no tests of their own.
        command.arg("--no-tests=warn");
    }
    if selection.packages.contains(SYSTEM_TESTS) {
        command.envs(system_test_servers(root)?);
    }
    run::finish(command)
}

/// Runs the tests that match a nextest filter.
pub fn suite(root: &Path, filter: &str) -> Result<()> {
    let mut command = nextest(root, WORKSPACE, cpus() + 1)?;
    command.args(["-E", filter]);
    if [CLIENTS, FAULTS].contains(&filter) {
        command.envs(system_test_servers(root)?);
    }
    run::finish(command)
}

/// Runs the deployment tests: chart, packages, image, compose file, dashboards and alerts.
pub fn deploy(root: &Path) -> Result<()> {
    run::finish(pytest(root, &["tests/deploy"])?)
}

/// Runs the tests that trigger alerts by real faults, which take too long for CI.
pub fn alerts(root: &Path, options: &[&str]) -> Result<()> {
    run::finish(pytest(
        root,
        &[&["-m", "long", "tests/deploy/monitoring"], options].concat(),
    )?)
}

/// Builds the docs of all libraries with warnings denied, and runs their examples.
pub fn docs(root: &Path) -> Result<()> {
    run::finish(rustdoc(root)?)
}

/// Returns a command that runs each test in its own process and kills those that hang; see `.config/nextest.toml`.
pub fn nextest(root: &Path, selection: &[&str], threads: usize) -> Result<Command> {
    if run::require_tool(root, "cargo-nextest").is_err() {
        run::run(root, "bash", &[".ci/install", "--tools"])?;
    }
    let mut command = test_build::cargo(root, &["nextest", "run"], selection)?;
    command.arg(format!("--test-threads={threads}"));
    Ok(command)
}

fn pytest(root: &Path, selection: &[&str]) -> Result<Command> {
    let [server, _] = test_build::servers(root)?;
    let mut command = run::command(root, PYTHON, &["-m", "pytest", "-rfER"])?;
    command.args(selection).env("FACTEUR_BINARY", server);
    Ok(command)
}

/// `.ci/rustdoc` builds the docs from the artifacts that doctests need anyway; `cargo doc` would check every dependency
/// again.
fn rustdoc(root: &Path) -> Result<Command> {
    let mut command = test_build::cargo(root, &["test", "--doc", "--quiet", "--no-fail-fast"], WORKSPACE)?;
    command.env("RUSTDOC", root.join(".ci/rustdoc"));
    command.env("RUSTDOC_OUTPUT", run::target(root).join("doc"));
    Ok(command)
}

/// Builds the servers and returns the variables that name them. A missing external program is an error, so that nothing
/// is skipped silently.
fn system_test_servers(root: &Path) -> Result<[(&'static str, PathBuf); 2]> {
    require_programs()?;
    let [server, next] = test_build::servers(root)?;
    Ok([("FACTEUR_BINARY", server), ("FACTEUR_NEXT_BINARY", next)])
}

fn require_programs() -> Result<()> {
    let missing: Vec<&str> = PROGRAMS
        .iter()
        .copied()
        .filter(|program| !run::exists(program))
        .collect();
    match missing.is_empty() {
        true => Ok(()),
        false => bail!(
            "tests need {}: run `bash .ci/install` as root",
            missing.join(", ")
        ),
    }
}

fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The result of a test runner.
struct Outcome {
    /// Its closing lines, which name the failed and flaky tests.
    summary: Vec<String>,
    result: Result<()>,
}

impl Outcome {
    fn of(runner: Command) -> Self {
        let mut summary = Vec::new();
        let result = run::observe(runner, |line| {
            let begins = line.trim_start().starts_with("Summary [") || line.contains(" test summary info =");
            if begins || !summary.is_empty() {
                summary.push(line.to_owned());
            }
        });
        Self { summary, result }
    }
}

/// Repeats the summaries of all runners, and fails if one did.
fn summarise(outcomes: impl Iterator<Item = Outcome>) -> Result<()> {
    run::say("\n== summary");
    let mut failures = Vec::new();
    for outcome in outcomes {
        outcome.summary.iter().for_each(|line| run::say(line));
        failures.extend(outcome.result.err().map(|error| format!("{error:#}")));
    }
    match failures.is_empty() {
        true => Ok(()),
        false => bail!("{}", failures.join("\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_keeps_the_closing_lines_and_the_failure() {
        let script = "echo noise; echo ' Summary [1s]' >&2; echo ' FAIL a'; exit 1";
        let outcome = Outcome::of(run::command(Path::new("."), "sh", &["-c", script]).expect("a command"));
        assert_eq!(outcome.summary, [" Summary [1s]", " FAIL a"]);
        assert!(summarise([outcome].into_iter()).is_err());
    }
}
