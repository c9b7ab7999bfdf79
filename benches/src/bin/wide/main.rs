//! `wide`: the CPU time of many different jobs, in Facteur and in Debian's Dovecot.
//!
//! `cargo xtask bench wide` builds and runs it. The jobs are data, in `benches/wide.txt`, whose head explains their
//! steps. Start reading there, and then at [`measure`].

mod client;
mod cpu;
mod jobs;
mod mail;
mod report;
mod site;
mod steps;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, ensure};
use benchmarks::comparison::{interrupt_flag, machine};
use clap::Parser;
use cluster_tests::{binary, log};

use crate::cpu::Reading;
use crate::jobs::Group;
use crate::report::{Report, Sample};
use crate::site::{Kind, Site};
use crate::steps::Runner;

#[derive(Debug, Parser)]
#[command(name = "wide", about = "Measure the CPU time of many jobs, beside Debian's Dovecot")]
struct Arguments {
    /// Names of the groups of jobs to run; by default, all.
    groups: Vec<String>,
    /// The servers to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "dovecot,facteur,cluster")]
    servers: Vec<Kind>,
    /// The sizes to measure, as multiples of the usual one.
    #[arg(long, value_delimiter = ',', default_value = "1,10")]
    factors: Vec<usize>,
    /// Divide sizes and repetitions by this, for a smoke test.
    #[arg(long, default_value_t = 1)]
    divisor: usize,
    /// Seed of the mail; by default, a new one.
    #[arg(long)]
    seed: Option<u64>,
    /// The table of jobs; by default, `benches/wide.txt`.
    #[arg(long, value_name = "FILE")]
    jobs: Option<PathBuf>,
}

/// The size and the mail with which a group runs.
#[derive(Clone, Copy, Debug)]
struct Scale {
    factor: usize,
    divisor: usize,
    seed: u64,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::info(&format!("wide: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let path = arguments.jobs.clone().unwrap_or_else(|| binary::repository().join("benches/wide.txt"));
    let table = std::fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    let mut groups = jobs::parse(table.leak())?;
    for name in &arguments.groups {
        ensure!(groups.iter().any(|group| group.name == name.as_str()), "no group is named {name}");
    }
    if !arguments.groups.is_empty() {
        groups.retain(|group| arguments.groups.iter().any(|name| name.as_str() == group.name));
    }
    let seed = arguments.seed.unwrap_or_else(|| rand::random_range(0..1_000_000));
    let interrupted = interrupt_flag();
    let mut report = Report::default();
    for group in &groups {
        for &factor in &arguments.factors {
            let scale = Scale { factor, divisor: arguments.divisor.max(1), seed };
            for &kind in &arguments.servers {
                if let Err(error) = measure(group, kind, scale, &interrupted, &mut report) {
                    report.fail(format!("{}, {kind:?}, ×{factor}: {error:#}", group.name));
                }
            }
            ensure!(!interrupted.load(Ordering::SeqCst), "interrupted");
        }
    }
    let table = report.text(&arguments.servers, &arguments.factors);
    writeln!(std::io::stdout(), "{}, seed {seed}\n\n{table}", machine::describe())?;
    report.outcome()
}

/// Runs a group's jobs on a new server. A failed job is reported, and a failed preparation also ends the group.
fn measure(
    group: &Group,
    kind: Kind,
    scale: Scale,
    interrupted: &AtomicBool,
    report: &mut Report,
) -> anyhow::Result<()> {
    if interrupted.load(Ordering::SeqCst) || (kind == Kind::Dovecot && group.is_facteur_only) {
        return Ok(());
    }
    log::info(&format!("{}, {kind:?}, ×{}", group.name, scale.factor));
    let size = (group.size * scale.factor).div_ceil(scale.divisor);
    let mut runner = Runner::new(Site::start(kind, &group.settings), size, scale)?;
    for job in group.jobs.iter().take_while(|_| !interrupted.load(Ordering::SeqCst)) {
        let steps = job.steps_for(kind);
        if steps.is_empty() {
            continue;
        }
        if job.name.is_empty() {
            runner.run(job.times, &steps)?;
            continue;
        }
        let name = format!("{}: {}", group.name, job.name);
        runner.renew_connections()?;
        let pids = runner.pids();
        Reading::once_idle(&pids)?;
        let before = Reading::take(&pids)?;
        match runner.run(job.times, &steps) {
            Ok(hits) => {
                let time = Reading::once_idle(&pids)?.since(&before);
                report.add(name, kind, scale.factor, Sample { time, hits });
            }
            Err(error) => report.fail(format!("{name}, {kind:?}, ×{}: {error:#}", scale.factor)),
        }
    }
    Ok(())
}
