//! `growth`: measures how the cost of routine storage node events scales with the amount of stored data.
//!
//! `cargo xtask figures growth` builds and runs it. Each event is measured at 1, 10 and 100 times a base size:
//! [`start`] against the real binary, the others against its components, since those events cannot be observed from
//! outside. [`blob_memory`] and [`churn`] measure memory and disk instead, and each runs only if it is the sole argument.
//! [`ageing`] follows a node through the years, and [`cold_store`] counts the reads of a start, the scrub and compaction.

mod ageing;
mod blob_memory;
mod churn;
mod cold_store;
mod domain_move;
mod domain_scan;
mod reads;
mod segments;
mod start;
mod tokens;

use std::future::Future;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

/// The multiples of the base size that are measured.
const TIMES: [usize; 3] = [1, 10, 100];

/// The only machine of a simulated world.
const MACHINE: &str = "node-1";

/// A simulated node scans its tables on the runtime's threads. There must be more of those than scans, as the server has a pool for them.
const THREADS: usize = 16;

const BLOB_MEMORY: &str = "blob-memory";

/// Measures an event at every size.
type Measure = fn() -> Vec<Row>;

/// The benchmarks, by command-line name.
const EVENTS: [(&str, Measure); 6] = [
    ("domain", domain_scan::measure),
    ("domain-move", domain_move::measure),
    ("start", start::measure),
    ("segments", segments::measure),
    ("tokens", tokens::measure),
    ("reads", reads::measure),
];

/// One line of the table.
struct Row {
    /// The event and its base size.
    event: String,
    /// The duration at each size.
    took: [Duration; TIMES.len()],
}

impl Row {
    /// Formats the row: milliseconds at each size, and the ratios to the base size.
    fn line(&self) -> String {
        let [usual, more, most] = self.took.map(|took| took.as_secs_f64() * 1000.0);
        format!(
            "{:<78} {usual:>8.1} {more:>8.1} {most:>8.1} {:>7.1} {:>7.1}",
            self.event,
            more / usual,
            most / usual
        )
    }
}

fn main() -> ExitCode {
    let names: Vec<String> = std::env::args().skip(1).collect();
    match names.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["ageing", ..] => ageing::measure(&clap::Parser::parse_from(&names)),
        ["churn"] => churn::measure(),
        ["cold-store", ..] => cold_store::measure(&clap::Parser::parse_from(&names)),
        [BLOB_MEMORY] => blob_memory::measure(),
        [blob_memory::PHASE_ARGUMENT, phase, directory, bodies] => {
            blob_memory::run_phase(phase, directory.as_ref(), bodies.parse().expect("a number"));
        }
        _ => return measure_events(&names),
    }
    ExitCode::SUCCESS
}

fn measure_events(names: &[String]) -> ExitCode {
    let known = EVENTS.map(|(event, _)| event);
    if let Some(unknown) = names.iter().find(|name| !known.contains(&name.as_str())) {
        say(&format!(
            "unknown event {unknown}; usage: growth [{}].. | growth churn | growth cold-store | growth {BLOB_MEMORY}",
            known.join("|")
        ));
        return ExitCode::from(2);
    }
    say(&format!(
        "{:<78} {:>8} {:>8} {:>8} {:>7} {:>7}",
        "ms at multiples of the base size", "1 x", "10 x", "100 x", "10 : 1", "100 : 1"
    ));
    for (event, measure) in EVENTS {
        if names.is_empty() || names.iter().any(|name| name == event) {
            measure().iter().for_each(|row| say(&row.line()));
        }
    }
    ExitCode::SUCCESS
}

/// Runs a measurement on a multi-threaded runtime, like the server's.
fn run(measured: impl Future<Output = Duration>) -> Duration {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(THREADS).enable_all().build();
    runtime.expect("threads").block_on(measured)
}

/// Returns the median.
fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}

fn say(text: &str) {
    // There is nowhere to report a closed stdout.
    let _ = writeln!(std::io::stdout(), "{text}");
}
