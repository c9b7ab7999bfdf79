//! `figures`: measures a cluster's resource use and the latency that clients see.
//!
//! `cargo xtask figures` builds and runs it.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use benchmarks::figures::leader_change::Change;
use benchmarks::figures::{
    BenchmarkResult, appends, background, backlog, capacity, cold, fairness, filling, idle,
    import_and_backup, jmap, large, leader_change, offload, overload, portal, recovery, repair, scaling,
    sites, splits, stalls, support, telemetry, wave, webhooks, writes,
};
use clap::Parser;

/// Number of leader changes to measure.
const KILLS: usize = 30;
const TRANSFERS: usize = 100;

fn main() -> ExitCode {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let report = |result: BenchmarkResult| say(result.to_string().trim_end());
    let outcome = match names.first().map(String::as_str) {
        Some("capacity") => capacity::measure(&Parser::parse_from(names), &report),
        Some("jmap") => jmap::measure(&Parser::parse_from(names), &report),
        Some("background") => background::measure(&Parser::parse_from(names), &say),
        Some("backlog") => backlog::measure(&Parser::parse_from(names), &say),
        Some("cold") => cold::measure(&Parser::parse_from(names), &say),
        Some("filling") => filling::measure(&Parser::parse_from(names), &say),
        Some("large") => large::measure(&Parser::parse_from(names), &report),
        Some("offload") => offload::measure(&Parser::parse_from(names), &load(), &report),
        Some("overload") => overload::measure(&Parser::parse_from(names), &say),
        Some("portal") => portal::measure(&Parser::parse_from(names), &report),
        Some("repair") => repair::measure(&Parser::parse_from(names), &load(), &report),
        Some("scaling") => scaling::measure(&Parser::parse_from(names), &load(), &say),
        Some("sites") => sites::measure(&Parser::parse_from(names), &report),
        Some("splits") => splits::measure(&Parser::parse_from(names), &say),
        Some("stalls") => stalls::measure(&Parser::parse_from(names), &say),
        Some("support") => support::measure(&Parser::parse_from(names), &report),
        Some("webhooks") => webhooks::measure(&Parser::parse_from(names), &report),
        Some("wave") => wave::measure(&Parser::parse_from(names), &say),
        Some("writes") => writes::measure(&Parser::parse_from(names), &say),
        _ => measure_named(&names),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            cluster_tests::log::info(&reason);
            ExitCode::from(2)
        }
    }
}

/// Runs benchmarks that have no options; without names, all of them.
fn measure_named(names: &[String]) -> Result<(), String> {
    let all = [
        "idle",
        "kill",
        "transfer",
        "append",
        "import",
        "accounts",
        "backup",
        "recovery",
        "telemetry",
        "fairness",
    ];
    let chosen: Vec<&str> =
        if names.is_empty() { all.to_vec() } else { names.iter().map(String::as_str).collect() };
    if let Some(unknown) = chosen.iter().find(|name| !all.contains(name)) {
        return Err(format!(
            "unknown benchmark {unknown}; usage: figures [{}], or figures background|backlog|capacity|cold|filling|jmap|large|offload|overload|portal|repair|scaling|sites|splits|stalls|support|wave|webhooks|writes [options]",
            all.join("|")
        ));
    }
    for name in chosen {
        for result in measure(name) {
            say(&result.to_string());
        }
    }
    Ok(())
}

fn measure(name: &str) -> Vec<BenchmarkResult> {
    match name {
        "idle" => idle::measure(),
        "kill" => leader_change::measure(Change::Kill, KILLS),
        "transfer" => leader_change::measure(Change::Transfer, TRANSFERS),
        "import" => import_and_backup::import(),
        "accounts" => import_and_backup::accounts(),
        "backup" => import_and_backup::backup(),
        "recovery" => recovery::measure(),
        "fairness" => fairness::measure(),
        "telemetry" => telemetry::measure(),
        _ => appends::measure(&load()),
    }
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
