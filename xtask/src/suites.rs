//! Runs the tests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::ScopedJoinHandle;

use anyhow::{Result, anyhow, bail};

use crate::repo::Repo;
use crate::run;
use crate::selection::Selection;
use crate::stages::{Outcome, summarise};
use crate::test_build::{self, WORKSPACE};

/// External programs that the tests in `tests/` run; `.ci/install` installs their packages.
const PROGRAMS: &[&str] = &[
    "curl",
    "mutt",
    "neomutt",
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
pub const CLIENTS: &str = "package(cluster-tests) - binary(=cluster) - binary(=faults) - binary(=smoke)";
/// Killed processes; disks that lose power, are corrupted or fill up; and network partitions.
pub const FAULTS: &str = "package(cluster-tests) & (binary(=cluster) + binary(=faults) + binary(=smoke))";

/// The tests that execute pages of the manual, as a nextest filter and as files for pytest.
const PAGES: &str = "package(cluster-tests) & test(/^manual_bootstrap::/)";
const PAGE_FILES: [&str; 4] = [
    "tests/deploy/chart/test_commands.py",
    "tests/deploy/monitoring/test_runbooks.py",
    "tests/deploy/test_support.py",
    "tests/deploy/test_webhooks.py",
];

/// The tests of the alert rules, which run in simulated time.
const RULES_FILE: &str = "tests/deploy/monitoring/test_rules.py";

/// The packages outside `crates/` and `xtask/`, which test and measure the server.
const HARNESSES: [&str; 4] = [SYSTEM_TESTS, "growth", "load", "next-version"];
/// The tests of [`quick`] among the others, as a nextest filter.
const QUICK: &str = "not (binary_id(simulation::integration) - test(/^(smoke|internals)::/))";

/// How many seeds each model runs in the campaign.
const CAMPAIGN_SEEDS: &str = "8";

/// What [`quick`] does not run.
const LEFT_OUT: &str = "
Left out; `cargo xtask test --system` installs Debian packages as root, and runs these too:
  simulation  more seeds and scenarios, and the defects that its checkers must find
  pages       the commands of the manual and the runbooks
  clients     mail clients, Postfix, Dovecot and the transcripts against the server
  faults      more clusters, crashes, power loss, corruption and full disks
  deploy      chart, packages, image, compose file, dashboards, alerts and the data of released builds
  docs        the documentation of the crates, and its examples";

/// Installs the test dependencies, then runs the tests of CI: `cargo xtask test --system`.
pub fn everything(root: &Path) -> Result<()> {
    run::run(root, "bash", &[".ci/install"])?;
    let build = test_build::cargo(root, &["build", "--all-targets"], WORKSPACE)?;
    let mut outcomes = vec![Outcome::of(("build", build))];
    if !outcomes.iter().all(Outcome::has_passed) {
        return summarise(outcomes);
    }
    let servers = system_test_servers(root)?;
    let [manual, runbooks] = page_stages(root, &servers)?;
    let system_tests = |selection: &str| {
        let filter = format!("({selection}) & package(cluster-tests) - ({PAGES})");
        let mut command = stage(root, &filter, cpus() + 1)?;
        command.envs(servers.clone());
        anyhow::Ok(command)
    };
    let together = system_tests("not group(=alone)")?;
    let alone = system_tests("group(=alone)")?;
    let rendering = rendering_files(root)?;
    let rendering = Vec::from_iter(rendering.iter().map(String::as_str).chain([RULES_FILE]));
    let deploy = pytest(root, &["tests/deploy"], &[&rendering[..], &PAGE_FILES].concat())?;
    let chart = pytest(root, &rendering, &[])?;
    let [crates, simulation] = [UNITS, SIMULATION].map(|filter| {
        let mut command = stage(root, filter, cpus())?;
        command.arg("--profile=background");
        anyhow::Ok(command)
    });
    // The stages that use one CPU come first, so that none is left to run alone at the end.
    let background = [
        ("chart and alert rules, in the background", chart),
        ("rustdoc, in the background", rustdoc(root)?),
        ("simulation, in the background", simulation?),
        ("crates, in the background", crates?),
    ];
    let background = background.map(|(name, command)| (name, run::at_low_priority(&command)));
    // Suites that depend on real time mostly wait. The others use the CPU time that they leave.
    std::thread::scope(|scope| {
        let background = scope.spawn(|| background.map(Outcome::of));
        outcomes.extend([manual, runbooks].map(Outcome::of));
        let deployment = scope.spawn(|| Outcome::of(("deployment, beside the system tests", deploy)));
        outcomes.push(Outcome::of(("system tests", together)));
        outcomes.push(joined(deployment)?);
        outcomes.push(Outcome::of(("system tests that run alone", alone)));
        outcomes.extend(joined(background)?);
        summarise(outcomes)
    })
}

fn joined<T>(thread: ScopedJoinHandle<'_, T>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a test runner panicked"))
}

/// Tests every crate, a few simulated clusters and a real one, without root or system packages: `cargo xtask test`.
pub fn quick(root: &Path) -> Result<()> {
    install_runner(root)?;
    let mut crates = WORKSPACE.to_vec();
    crates.extend(HARNESSES.iter().flat_map(|package| ["--exclude", package]));
    let smoke = [&test_build::packages([SYSTEM_TESTS])[..], &["--test", "smoke"]].concat();
    let mut outcomes = vec![Outcome::of_task("build", || {
        run::finish(test_build::cargo(root, &["build", "--bins", "--tests"], &crates)?)?;
        run::finish(test_build::cargo(root, &["build"], &smoke)?)
    })];
    if outcomes.iter().all(Outcome::has_passed) {
        let mut cluster = nextest(root, &smoke, 1)?;
        cluster.env("FACTEUR_BINARY", test_build::program(root, "facteur"));
        let mut crates = nextest(root, &crates, cpus() + 1)?;
        crates.args(["--status-level=pass", "-E", QUICK]);
        outcomes.extend([("a real cluster", cluster), ("crates", crates)].map(Outcome::of));
    }
    let outcome = summarise(outcomes);
    run::say(LEFT_OUT);
    outcome
}

/// Returns a runner for the crates' tests that CI leaves out, and for more seeds of the storage node's models.
pub fn campaign_seeds(root: &Path) -> Result<Command> {
    let mut command =
        stage(root, "not (package(cluster-tests) + default()) + package(storage-node)", cpus())?;
    command.args(["--ignore-default-filter", "--profile=background"]).env("FACTEUR_SEEDS", CAMPAIGN_SEEDS);
    Ok(command)
}

/// Returns a runner for the system tests that CI leaves out.
pub fn campaign_system_tests(root: &Path) -> Result<Command> {
    let mut command = stage(root, "package(cluster-tests) - default()", cpus() + 1)?;
    command.arg("--ignore-default-filter");
    command.envs(system_test_servers(root)?);
    Ok(command)
}

/// Returns a runner for the deployment tests that CI leaves out.
pub fn campaign_deployment(root: &Path) -> Result<Command> {
    pytest(root, &["-m", "long", "tests/deploy"], &[])
}

/// Executes the pages of the manual and the runbooks.
pub fn pages(root: &Path) -> Result<()> {
    summarise(page_stages(root, &system_test_servers(root)?)?.map(Outcome::of).into())
}

/// Returns whether `.ci/install` has installed what the system tests need.
pub fn has_system_packages(root: &Path) -> bool {
    require_programs().is_ok() && root.join(PYTHON).exists()
}

/// Returns the files of the chart's tests that run no pods and execute no page.
fn rendering_files(root: &Path) -> Result<Vec<String>> {
    let files = run::output(root, "git", &["ls-files", "tests/deploy/chart/test_*.py"])?;
    let renders = |file: &&str| !file.ends_with("/test_pods.py") && !PAGE_FILES.contains(file);
    Ok(files.lines().filter(renders).map(str::to_owned).collect())
}

fn page_stages(root: &Path, servers: &[(&'static str, PathBuf); 2]) -> Result<[(&'static str, Command); 2]> {
    let mut manual = stage(root, PAGES, 1)?;
    manual.envs(servers.clone());
    Ok([("manual", manual), ("runbooks", pytest(root, &PAGE_FILES, &[])?)])
}

/// Returns a runner for a nextest filter that reports the time of each test.
fn stage(root: &Path, filter: &str, threads: usize) -> Result<Command> {
    let mut command = nextest(root, WORKSPACE, threads)?;
    command.args(["--status-level=pass", "-E", filter]);
    Ok(command)
}

/// Builds and runs only the named crates, test binaries or tests.
pub fn named(root: &Path, words: &[&str]) -> Result<()> {
    selected(root, &Selection::named(&Repo::read(root)?, words)?)
}

/// Runs the tests of the crates that differ from `commit`, including uncommitted changes.
pub fn changed_since(root: &Path, commit: &str) -> Result<()> {
    let paths = run::output(root, "git", &["diff", "--name-only", "--no-renames", "-z", commit, "--"])?
        + &run::output(root, "git", &["ls-files", "-z", "--others", "--exclude-standard"])?;
    let repo = Repo::read(root)?;
    let selection = Selection::changed(&repo, &paths.split('\0').collect::<Vec<_>>());
    if selection.packages.is_empty() {
        run::say(&format!("no crate has changed since {commit}, so no test was run"));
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
    // The long tests of these two packages take hours, and those of any other a few minutes.
    let has_campaign =
        [SYSTEM_TESTS, "simulation"].iter().any(|package| selection.packages.contains(package));
    if !has_campaign || !selection.tests.is_empty() {
        command.arg("--ignore-default-filter");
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
    run::finish(pytest(root, &["tests/deploy"], &[])?)
}

/// Runs the tests that trigger alerts by real faults, which take too long for CI.
pub fn alerts(root: &Path, options: &[&str]) -> Result<()> {
    run::finish(pytest(root, &[&["-m", "long", "tests/deploy/monitoring"], options].concat(), &[])?)
}

/// Builds the docs of all libraries with warnings denied, and runs their examples.
pub fn docs(root: &Path) -> Result<()> {
    run::finish(rustdoc(root)?)
}

/// Returns a command that runs each test in its own process and kills those that hang; see `.config/nextest.toml`.
pub fn nextest(root: &Path, selection: &[&str], threads: usize) -> Result<Command> {
    install_runner(root)?;
    let mut command = test_build::cargo(root, &["nextest", "run"], selection)?;
    command.arg(format!("--test-threads={threads}"));
    Ok(command)
}

fn install_runner(root: &Path) -> Result<()> {
    run::require_tool(root, "cargo-nextest").or_else(|_| run::run(root, "bash", &[".ci/install", "--runner"]))
}

pub fn pytest(root: &Path, selection: &[&str], ignored: &[&str]) -> Result<Command> {
    let [server, _] = test_build::servers(root)?;
    let mut command = run::command(root, PYTHON, &["-m", "pytest", "-rfE", "--durations=8"])?;
    command.args(ignored.iter().map(|path| format!("--ignore={path}")));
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
    let missing: Vec<&str> = PROGRAMS.iter().copied().filter(|program| !run::exists(program)).collect();
    if missing.is_empty() {
        Ok(())
    } else {
        bail!("tests need {}: run `bash .ci/install` as root", missing.join(", "))
    }
}

fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
