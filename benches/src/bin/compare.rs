//! `compare`: benchmarks Facteur against Debian's Dovecot on this machine, under the same load.
//!
//! `cargo xtask bench compare` builds and runs it.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::comparison::rows::{self, Row};
use benchmarks::comparison::{Comparison, Options, interrupt_flag, machine, table};
use clap::Parser;
use serde_json::json;

#[derive(Debug, Parser)]
#[command(name = "compare", about = "Benchmark Facteur against Debian's Dovecot")]
struct Arguments {
    /// Names or name prefixes of the rows to measure; by default, all except those that take minutes each.
    rows: Vec<String>,
    /// List the rows.
    #[arg(long)]
    list: bool,
    /// Number of runs per server and row.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Duration of each run of a throughput row, in seconds.
    #[arg(long, default_value_t = 2.0, default_value_if("write_path", "true", "1.5"))]
    seconds: f64,
    /// Divide the numbers of messages and idle sessions by this.
    #[arg(long, default_value_t = 1)]
    divisor: usize,
    /// Run a smoke test of a minute or two: one short run with a tenth of the messages.
    #[arg(long, conflicts_with_all = ["runs", "seconds", "divisor"])]
    quick: bool,
    /// Also measure a cluster of three storage nodes and two proxies, and in the rows of the size mix a replicated Dovecot.
    #[arg(long)]
    cluster: bool,
    /// Compare with this Facteur binary instead of Dovecot, to find regressions.
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
    /// Measure the CPU time of each process for APPEND, LMTP and FETCH, beside both Dovecot and --baseline.
    #[arg(long, conflicts_with = "cluster")]
    write_path: bool,
    /// Write all results to this file as JSON.
    #[arg(long)]
    json: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.list {
        for row in rows::GROUPS.iter().copied().flatten() {
            say(&format!("{:<28} {}", Row::name(row), row.text));
        }
        return ExitCode::SUCCESS;
    }
    let is_unknown = |word: &&String| rows::chosen(std::slice::from_ref(word)).is_empty();
    if let Some(word) = arguments.rows.iter().find(is_unknown) {
        say(&format!("no row matches {word}; use --list to see the rows"));
        return ExitCode::from(2);
    }
    // Dropping it stops the servers and deletes their mail, after the table is printed.
    let mut comparison = Comparison::new(options(&arguments));
    let lines = comparison.run();
    let machine = machine::describe();
    let format = if arguments.write_path { table::by_process } else { table::text };
    say(&format!("{machine}\n\n{}", format(&lines)));
    let Some(path) = arguments.json else {
        return ExitCode::SUCCESS;
    };
    let report = json!({ "machine": machine, "rows": table::json(&lines) });
    match std::fs::write(&path, format!("{report:#}\n")) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say(&format!("writing {}: {error}", path.display()));
            ExitCode::FAILURE
        }
    }
}

fn options(arguments: &Arguments) -> Options {
    let options = Options {
        load: load(),
        chosen: if arguments.write_path && arguments.rows.is_empty() {
            rows::WRITE_PATH.map(str::to_owned).into()
        } else {
            arguments.rows.clone()
        },
        side_by_side: arguments.write_path,
        runs: arguments.runs.max(1),
        seconds: arguments.seconds,
        divisor: arguments.divisor.max(1),
        cluster: arguments.cluster,
        baseline: arguments.baseline.clone(),
        over: interrupt_flag(),
    };
    if arguments.quick { Options { runs: 1, seconds: 0.5, divisor: 10, ..options } } else { options }
}

/// Returns the path of the load generator, which is next to this binary.
fn load() -> PathBuf {
    let this = std::env::current_exe().expect("the path of this program");
    this.with_file_name("load")
}

fn say(text: &str) {
    // There is nowhere to report a closed stdout.
    let _ = writeln!(std::io::stdout(), "{text}");
}
