//! `chaos`: runs a cluster under load and faults and checks its history, until a time or operation limit is reached.
//!
//! `cargo xtask chaos` builds and runs it.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use cluster_tests::chaos::{Chaos, Distortion, Options, ScenarioRunner};
use cluster_tests::deliveries::Deliveries;

const USAGE: &str = "\
usage: chaos [--minutes N] [--operations N] [--seed N] [--sessions N] [--round SECONDS] [--patient] [--calm]
       chaos --deliveries N
       chaos --defect NAME
";

fn main() -> ExitCode {
    match pair().as_ref().map(|(first, second)| (first.as_str(), second)) {
        Some(("--defect", name)) => return show_defect(name),
        Some(("--deliveries", count)) => return deliver(count),
        _ => {}
    }
    let Some(options) = options(std::env::args().skip(1)) else {
        say(USAGE);
        return ExitCode::from(2);
    };
    let summary = Chaos::start(options).run();
    conclude(&summary.to_string(), summary.is_clean())
}

fn conclude(summary: &str, is_clean: bool) -> ExitCode {
    say(summary);
    if is_clean { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Has Postfix deliver the given number of messages while leaders are killed.
fn deliver(count: &str) -> ExitCode {
    let Ok(count) = count.parse() else {
        say(USAGE);
        return ExitCode::from(2);
    };
    let deliveries = Deliveries::measure(count);
    conclude(&deliveries.to_string(), deliveries.is_clean())
}

/// Returns the first two arguments.
fn pair() -> Option<(String, String)> {
    let mut arguments = std::env::args().skip(1);
    Some((arguments.next()?, arguments.next()?))
}

/// Prints what the checker reports for a defect injected between the clients and one server.
fn show_defect(name: &str) -> ExitCode {
    let named = |defect: &Distortion| format!("{defect:?}") == name;
    let Some(defect) = Distortion::ALL.into_iter().find(named) else {
        say(&format!("known defects: {:?}\n", Distortion::ALL));
        return ExitCode::from(2);
    };
    let report = ScenarioRunner::start().play(defect, true);
    say(&format!("{} operations, {:?} violates {:?}\n", report.operations, defect, defect.breaks()));
    for violation in &report.violations {
        say(&format!("  [{}] {}\n", violation.invariant, violation.why));
    }
    ExitCode::SUCCESS
}

fn options(arguments: impl Iterator<Item = String>) -> Option<Options> {
    let seed = rand::random_range(0..1_000_000);
    let mut options = Options {
        duration: Duration::from_secs(600),
        sessions: 16,
        round: Duration::from_secs(60),
        ..Options::of_seed(seed)
    };
    let mut arguments = arguments;
    while let Some(name) = arguments.next() {
        match name.as_str() {
            "--patient" => {
                options = options.patient();
                continue;
            }
            "--calm" => {
                options.faults = false;
                continue;
            }
            _ => {}
        }
        let value: u64 = arguments.next()?.parse().ok()?;
        match name.as_str() {
            "--minutes" => options.duration = Duration::from_secs(value * 60),
            "--operations" => options.operations = value,
            "--seed" => options.seed = value,
            "--sessions" => options.sessions = usize::try_from(value).ok()?,
            "--round" => options.round = Duration::from_secs(value),
            _ => return None,
        }
    }
    options.directory = std::env::temp_dir().join(format!("facteur-chaos-{}", options.seed));
    Some(options)
}

fn say(text: &str) {
    // There is nowhere to report a closed stdout.
    let _ = std::io::stdout().write_all(text.as_bytes());
}
