//! Runs the tests.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::run;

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

const NEXTEST: &str = "cargo-nextest";

/// What every test run builds. Another selection would resolve different features and recompile everything.
///
/// The only default feature is jemalloc, which takes two CPU-minutes to build and is slow without optimisation.
const TEST_BUILD: &[&str] = &["--workspace", "--no-default-features"];

/// A subset of the tests, grouped by what they need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suite {
    /// The tests of `crates/` and `xtask/` except the simulation; they need only a Rust toolchain and a C compiler.
    Units,
    /// Seeded simulations of whole nodes, with simulated disks and time.
    Simulation,
    /// Mail clients, Postfix, Dovecot and the transcripts, against the real binary.
    Clients,
    /// Killed processes; disks that lose power, are corrupted or fill up; and network partitions.
    Faults,
}

impl Suite {
    /// Returns the suite as a nextest filter.
    fn filter(self) -> &'static str {
        match self {
            Self::Units => "not (package(cluster-tests) + package(simulation))",
            Self::Simulation => "package(simulation)",
            Self::Clients => {
                "package(cluster-tests) & (kind(lib) + binary(=clients) + binary(=dovecot) + binary(=telemetry) \
                 + binary(=transcripts_live))"
            }
            Self::Faults => "package(cluster-tests) & (binary(=cluster) + binary(=faults))",
        }
    }

    /// Returns the suite as `cargo test` options.
    fn options(self) -> &'static [&'static str] {
        match self {
            Self::Units => &[
                "--workspace",
                "--exclude",
                "cluster-tests",
                "--exclude",
                "simulation",
            ],
            Self::Simulation => &["--package", "simulation"],
            Self::Clients => &[
                "--package",
                "cluster-tests",
                "--lib",
                "--test",
                "clients",
                "--test",
                "dovecot",
                "--test",
                "telemetry",
                "--test",
                "transcripts_live",
            ],
            Self::Faults => &[
                "--package",
                "cluster-tests",
                "--test",
                "cluster",
                "--test",
                "faults",
            ],
        }
    }

    /// Returns whether the tests start the server binary and external programs.
    fn drives_programs(self) -> bool {
        matches!(self, Self::Clients | Self::Faults)
    }
}

/// Installs the test dependencies where possible, then runs all tests: `cargo xtask test`.
pub fn everything(root: &Path) -> Result<()> {
    run::run(root, "bash", &[".ci/install", "--packages"])?;
    if !run::exists(NEXTEST) {
        let suites = [Suite::Units, Suite::Simulation, Suite::Clients, Suite::Faults];
        return combined([run_suites(root, &suites), deploy(root), docs(root)]);
    }
    // The cluster tests run one at a time and often wait, so other lanes keep the CPUs busy. The last two do not depend
    // on real time and have a low priority.
    let variables = program_variables(root)?;
    let run = |filter, threads| nextest(root, filter, threads, &variables);
    std::thread::scope(|scope| {
        let lanes = [
            scope.spawn(|| run("group(clusters)", 1)),
            scope.spawn(|| {
                let others = run("not (group(clusters) + package(simulation))", cpus() + 1);
                combined([others, deploy(root)])
            }),
            scope.spawn(|| run(Suite::Simulation.filter(), cpus())),
            scope.spawn(|| docs(root)),
        ];
        combined(lanes.map(|lane| lane.join().unwrap_or_else(|_| bail!("a test runner panicked"))))
    })
}

/// Runs the tests of `crates/` and `xtask/`, which need only a Rust toolchain and a C compiler.
pub fn crates_only(root: &Path) -> Result<()> {
    run_suites(root, &[Suite::Units, Suite::Simulation])?;
    docs(root)
}

/// Runs suites concurrently, so that tests waiting for a dead node leave the CPUs to others.
pub fn run_suites(root: &Path, suites: &[Suite]) -> Result<()> {
    let variables = match suites.iter().any(|suite| suite.drives_programs()) {
        true => program_variables(root)?,
        false => Vec::new(),
    };
    if !run::exists(NEXTEST) {
        return suites.iter().try_for_each(|suite| {
            let arguments = [&["test", "--no-fail-fast"], suite.options()].concat();
            run::run_with(root, "cargo", &arguments, &borrowed(&variables))
        });
    }
    let filters: Vec<String> = suites
        .iter()
        .map(|suite| format!("({})", suite.filter()))
        .collect();
    // Many tests wait more than they compute.
    nextest(root, &filters.join(" + "), cpus() + 2, &variables)
}

/// Runs each test in its own process, kills those that hang and reports the slow ones; see `.config/nextest.toml`.
fn nextest(root: &Path, filter: &str, threads: usize, variables: &[(&str, String)]) -> Result<()> {
    let threads = format!("--test-threads={threads}");
    let options = ["--status-level=slow", "--no-tests=fail", &threads, "-E", filter];
    let arguments = [&["nextest", "run"], TEST_BUILD, &options].concat();
    run::run_with(root, "cargo", &arguments, &borrowed(variables))
}

/// Builds the servers and returns the variables that name them. A missing external program is an error, so that nothing
/// is skipped silently.
fn program_variables(root: &Path) -> Result<Vec<(&'static str, String)>> {
    require_programs()?;
    let [program, next] = built_programs(root)?;
    Ok(vec![("FACTEUR_BINARY", program), ("FACTEUR_NEXT_BINARY", next)])
}

fn borrowed<'a>(variables: &'a [(&str, String)]) -> Vec<(&'a str, &'a str)> {
    variables
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .collect()
}

fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns one error that lists all failures.
fn combined(outcomes: impl IntoIterator<Item = Result<()>>) -> Result<()> {
    let failures: Vec<String> = outcomes
        .into_iter()
        .filter_map(Result::err)
        .map(|error| format!("{error:#}"))
        .collect();
    match failures.is_empty() {
        true => Ok(()),
        false => bail!("{}", failures.join("\n")),
    }
}

/// Runs the deployment tests: chart, packages, image, compose file, dashboards and alerts.
pub fn deploy(root: &Path) -> Result<()> {
    let [program, _] = built_programs(root)?;
    run::run_with(
        root,
        PYTHON,
        &["-m", "pytest", "tests/deploy"],
        &[("FACTEUR_BINARY", &program)],
    )
}

/// Builds the docs of all libraries with warnings denied, and runs their examples. `.ci/rustdoc` builds the docs from
/// the artifacts that doctests need anyway; `cargo doc` would check every dependency again.
pub fn docs(root: &Path) -> Result<()> {
    let rustdoc = root.join(".ci/rustdoc");
    run::run_with(
        root,
        "cargo",
        &[&["test", "--doc", "--quiet", "--no-fail-fast"], TEST_BUILD].concat(),
        &[
            ("RUSTDOC", &rustdoc.to_string_lossy()),
            ("RUSTDOC_OUTPUT", &target(root).join("doc").to_string_lossy()),
        ],
    )
}

/// Runs the requested simulation seeds in a release build.
pub fn simulate(root: &Path, options: &[&str]) -> Result<()> {
    let program = ["run", "--release", "--package", "simulation", "--"];
    run::run(root, "cargo", &[program.as_slice(), options].concat())
}

/// Runs one of the tools in `tests/` against optimised binaries: `chaos` (a cluster under load and faults, up to a time
/// or operation limit), `outage` (recovery time after a power loss), `figures` (resource use and client latency) or
/// `growth` (how the cost of node events scales with stored data).
pub fn tool(root: &Path, name: &str, options: &[&str]) -> Result<()> {
    let package = if name == "growth" { name } else { "cluster-tests" };
    let programs = [
        "--package",
        "facteur",
        "--bin",
        "facteur",
        "--package",
        package,
        "--bin",
        name,
        "--package",
        "load",
        "--bin",
        "load",
    ];
    // Benchmarks use the profile that ships; any optimised build is enough for finding faults and measuring scaling.
    let (profile, options) = match options {
        ["--release", options @ ..] => ("release", options),
        _ if matches!(name, "chaos" | "growth") => ("release", options),
        _ => ("dist", options),
    };
    run::run(
        root,
        "cargo",
        &[&["build", "--profile", profile], programs.as_slice()].concat(),
    )?;
    let built = target(root).join(profile);
    let facteur = built.join("facteur");
    let facteur = facteur.to_string_lossy();
    let tool = built.join(name);
    run::run_with(
        root,
        &tool.to_string_lossy(),
        options,
        &[("FACTEUR_BINARY", &facteur)],
    )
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

/// Builds the server and its mock next version once for all tests, which would otherwise each invoke cargo.
pub fn built_programs(root: &Path) -> Result<[String; 2]> {
    run::run(root, "cargo", &[&["build", "--all-targets"], TEST_BUILD].concat())?;
    let built = target(root).join("debug");
    Ok(["facteur", "facteur-next"].map(|program| built.join(program).to_string_lossy().into_owned()))
}

/// Returns cargo's target directory.
pub fn target(root: &Path) -> PathBuf {
    let named = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    root.join(named)
}
