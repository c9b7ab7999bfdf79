//! `cargo xtask verify`: everything that CI checks, without changing a file.

use std::path::Path;

use anyhow::{Result, bail};

use crate::run::{self, say};
use crate::stopwatch::Times;
use crate::{manual, proto, suites, test_build, tidy};

/// One check.
pub struct Step {
    name: &'static str,
    about: &'static str,
    check: fn(&Path) -> Result<()>,
}

const fn step(name: &'static str, about: &'static str, check: fn(&Path) -> Result<()>) -> Step {
    Step { name, about, check }
}

/// The static checks that need no build.
pub const LINTS: &[Step] = &[
    step("tidy", "project-specific rules that no standard tool checks", tidy::check),
    step("proto", "proto/ stays compatible with its baseline", proto::check),
    step("fmt", "rustfmt", |root| run::run(root, "cargo", &["fmt", "--all", "--check"])),
    step("typos", "spelling", |root| tool(root, "typos", &[])),
    step("python", "format and lints of the Python under tests/ and deploy/", |root| {
        tool(root, "ruff", &["format", "--check", "tests", "deploy"])?;
        tool(root, "ruff", &["check", "tests", "deploy"])
    }),
    step("mypy", "types of the Python outside tests/; see mypy.ini", |root| {
        let files = run::output(root, "git", &["ls-files", "-co", "--exclude-standard", "*.py", ":!tests/"])?;
        tool(root, "mypy", &files.lines().collect::<Vec<_>>())
    }),
    step("manual", "the manual builds, and its links work", |root| manual::build(root).map(drop)),
    step("shear", "unused dependencies", |root| {
        tool(root, "cargo-shear", &["--locked", "--exclude", crate::workspace_hack::NAME])
    }),
    step("deny", "licences, sources and banned dependencies", |root| {
        tool(
            root,
            "cargo-deny",
            &["--all-features", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"],
        )
    }),
];

const CLIPPY: &[Step] = &[step("clippy", "the test build, which has no warnings", test_build::lint)];

/// The steps that run tests.
pub const TESTS: &[Step] = &[
    step("pages", "the commands of the manual and the runbooks", suites::pages),
    step("units", "tests of crates/ and xtask/, except the simulation", |root| {
        suites::suite(root, suites::UNITS)
    }),
    step("simulation", "seeded simulations of whole nodes", |root| suites::suite(root, suites::SIMULATION)),
    step("clients", "mail clients, Postfix, Dovecot and the transcripts against the server", |root| {
        suites::suite(root, suites::CLIENTS)
    }),
    step("faults", "crashes, power loss, corruption, full disks and lost nodes", |root| {
        suites::suite(root, suites::FAULTS)
    }),
    step("deploy", "chart, packages, image, compose file, dashboards and alerts", suites::deploy),
    step("docs", "docs build, warnings denied, and their examples run", suites::docs),
];

/// Prints the names of the steps.
pub fn list() {
    for step in LINTS.iter().chain(CLIPPY).chain(TESTS) {
        say(&format!("{:<10} {}", step.name, step.about));
    }
}

/// Runs the chosen steps; without any, all lints and then the tests, as CI does.
pub fn verify(root: &Path, chosen: &[&str]) -> Result<()> {
    let steps = || LINTS.iter().chain(CLIPPY).chain(TESTS);
    if let Some(unknown) = chosen.iter().find(|name| steps().all(|step| step.name != **name)) {
        bail!("unknown step `{unknown}`; see `cargo xtask verify --list`");
    }
    if !chosen.is_empty() {
        return run_steps(root, steps().filter(|step| chosen.contains(&step.name)));
    }
    lint(root)?;
    suites::everything(root)
}

/// Runs all lints. The build starts only if the others pass.
pub fn lint(root: &Path) -> Result<()> {
    run_steps(root, LINTS.iter())?;
    run_steps(root, CLIPPY.iter())
}

/// Runs the lints and the executed pages, then the tests of the crates that have changed since `commit`.
pub fn check(root: &Path, commit: &str) -> Result<()> {
    run::output(root, "git", &["rev-parse", "--verify", &format!("{commit}^{{commit}}")])?;
    lint(root)?;
    if suites::has_system_packages(root) {
        suites::pages(root)?;
    } else {
        say("left out: the commands of the manual and the runbooks, which need `bash .ci/install`");
    }
    suites::changed_since(root, commit)
}

/// Runs steps and reports every failure at the end.
fn run_steps<'a>(root: &Path, steps: impl Iterator<Item = &'a Step>) -> Result<()> {
    let mut report = vec![Times::HEADING.to_owned()];
    let mut failed = Vec::new();
    for step in steps {
        say(&format!("\n== {}: {}", step.name, step.about));
        let (outcome, times) = Times::of(|| (step.check)(root));
        let word = if outcome.is_ok() { "ok" } else { "FAILED" };
        report.push(format!("{times}  {:<10} {word}", step.name));
        if let Err(error) = outcome {
            failed.push(format!("{}: {error:#}", step.name));
        }
    }
    say(&format!("\n{}", report.join("\n")));
    if failed.is_empty() { Ok(()) } else { bail!("failed:\n{}", failed.join("\n")) }
}

fn tool(root: &Path, program: &str, arguments: &[&str]) -> Result<()> {
    run::require_tool(root, program)?;
    run::run(root, program, arguments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_steps_are_rejected() {
        assert!(verify(Path::new("."), &["no-such-step"]).is_err());
    }

    #[test]
    fn step_names_are_unique() {
        let steps: Vec<&Step> = LINTS.iter().chain(CLIPPY).chain(TESTS).collect();
        for (at, step) in steps.iter().enumerate() {
            assert!(steps.iter().skip(at + 1).all(|other| other.name != step.name), "{}", step.name);
        }
    }
}
