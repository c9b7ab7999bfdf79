//! Runs the stages of a test run, and reports their times, their slowest tests and their failures.

use std::process::Command;

use anyhow::{Result, bail};

use crate::run;
use crate::stopwatch::Times;

/// How many of the slowest tests a stage reports.
const SLOWEST_MAX: usize = 8;

/// The result of a test runner.
pub struct Outcome {
    name: &'static str,
    times: Times,
    /// The seconds and names of the slowest tests that passed.
    slowest: Vec<(f64, String)>,
    /// Its closing lines, which name the failed and flaky tests.
    summary: Vec<String>,
    result: Result<()>,
}

impl Outcome {
    /// Runs a stage.
    pub fn of((name, runner): (&'static str, Command)) -> Self {
        let mut slowest = Vec::new();
        let mut summary = Vec::new();
        let observer = |line: &str| {
            if let Some(passed) = passed_test(line) {
                return slowest.push(passed);
            }
            run::say(line);
            let begins = line.trim_start().starts_with("Summary [") || line.contains(" test summary info =");
            if begins || !summary.is_empty() {
                summary.push(line.to_owned());
            }
        };
        let (result, times) = Times::of(|| run::observe(runner, observer));
        slowest.sort_by(|one, other| other.0.total_cmp(&one.0));
        slowest.truncate(SLOWEST_MAX);
        Self { name, times, slowest, summary, result }
    }

    /// Runs a stage that has no tests.
    pub fn of_task(name: &'static str, task: impl FnOnce() -> Result<()>) -> Self {
        let (result, times) = Times::of(task);
        Self { name, times, slowest: Vec::new(), summary: Vec::new(), result }
    }

    /// Returns whether the runner exited with zero.
    pub fn has_passed(&self) -> bool {
        self.result.is_ok()
    }
}

/// Reads a line of nextest, or of pytest's `--durations`.
fn passed_test(line: &str) -> Option<(f64, String)> {
    let (seconds, name) = match line.trim_start().strip_prefix("PASS [") {
        Some(rest) => rest.split_once("s] ")?,
        None => line.split_once("s call ").or_else(|| line.split_once("s setup "))?,
    };
    let name = name.strip_prefix('(').and_then(|rest| rest.split_once(") ")).map_or(name, |(_, name)| name);
    Some((seconds.trim().parse().ok()?, name.trim().to_owned()))
}

/// Prints the times, then repeats the summaries of all runners, and fails if one did.
pub fn summarise(outcomes: Vec<Outcome>) -> Result<()> {
    run::say(&format!("\n== stages and their slowest tests\n{}", Times::HEADING));
    for outcome in &outcomes {
        run::say(&format!("{}  {}", outcome.times, outcome.name));
        for (seconds, test) in &outcome.slowest {
            run::say(&format!("{seconds:>22.0} s  {test}"));
        }
    }
    let cpu: f64 = outcomes.iter().map(|outcome| outcome.times.cpu.as_secs_f64()).sum();
    run::say(&format!("{cpu:>16.0} s  in all"));
    run::say("\n== summary");
    let mut failures = Vec::new();
    for outcome in outcomes {
        outcome.summary.iter().for_each(|line| run::say(line));
        failures.extend(outcome.result.err().map(|error| format!("{error:#}")));
    }
    if failures.is_empty() { Ok(()) } else { bail!("{}", failures.join("\n")) }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn outcome(script: &str) -> Outcome {
        Outcome::of(("stage", run::command(Path::new("."), "sh", &["-c", script]).expect("a command")))
    }

    #[test]
    fn outcome_keeps_the_closing_lines_and_the_failure() {
        let outcome = outcome("echo noise; echo ' Summary [1s]' >&2; echo ' FAIL a'; exit 1");
        assert_eq!(outcome.summary, [" Summary [1s]", " FAIL a"]);
        assert!(summarise(vec![outcome]).is_err());
    }

    #[test]
    fn slowest_tests_of_either_runner_come_first() {
        let outcome =
            outcome("echo '  PASS [   2.500s] ( 1/20) wal a::b'; echo '31.25s call     test_c.py::d'");
        assert_eq!(outcome.slowest, [(31.25, "test_c.py::d".to_owned()), (2.5, "wal a::b".to_owned())]);
    }
}
