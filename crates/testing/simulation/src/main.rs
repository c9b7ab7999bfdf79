//! Runs the simulation for a range of seeds: `cargo xtask simulate --seeds 500`.

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use simulation::{ClusterOptions, Counts, Moves, Mutation, Outcome, RunOptions, Script, run, run_cluster};

const USAGE: &str = "usage: simulation [--single] [--seeds N] [--from K] [--jobs J] [--trace] [--replicas] [--slots] [--operators] [--offload] [--queues] [--jmap] [--splits] [--backups] [--service] [--sites] [--script NAME] [--mutation NAME]";

struct Arguments {
    from: u64,
    seeds: u64,
    jobs: u64,
    trace: bool,
    single: bool,
    moves: Moves,
    has_bucket: bool,
    has_queues: bool,
    has_jmap: bool,
    has_splits: bool,
    has_backups: bool,
    checks_service: bool,
    has_sites: bool,
    script: Option<Script>,
    mutation: Option<Mutation>,
}

fn arguments() -> Result<Arguments, String> {
    let mut parsed = Arguments {
        from: 0,
        seeds: 50,
        jobs: thread::available_parallelism().map_or(1, |jobs| jobs.get() as u64),
        trace: false,
        single: false,
        moves: Moves::Nothing,
        has_bucket: false,
        has_queues: false,
        has_jmap: false,
        has_splits: false,
        has_backups: false,
        checks_service: false,
        has_sites: false,
        script: None,
        mutation: None,
    };
    let mut words = std::env::args().skip(1);
    while let Some(word) = words.next() {
        if word == "--mutation" {
            let name = words.next().unwrap_or_default();
            let mut known = Mutation::ALL.into_iter();
            let found = known.find(|mutation| format!("{mutation:?}") == name);
            parsed.mutation = Some(found.ok_or_else(|| format!("unknown mutation {name}"))?);
            continue;
        }
        if word == "--script" {
            let name = words.next().unwrap_or_default();
            let mut known = Script::ALL.into_iter();
            let found = known.find(|script| format!("{script:?}") == name);
            parsed.script = Some(found.ok_or_else(|| format!("unknown script {name}"))?);
            continue;
        }
        let mut number = || {
            let value = words.next().ok_or_else(|| format!("{word} needs a number"))?;
            value.parse().map_err(|_| format!("{value} is not a number"))
        };
        match word.as_str() {
            "--from" => parsed.from = number()?,
            "--seeds" => parsed.seeds = number()?,
            "--jobs" => parsed.jobs = number()?,
            "--trace" => parsed.trace = true,
            "--single" => parsed.single = true,
            "--replicas" => parsed.moves = Moves::Replicas,
            "--slots" => parsed.moves = Moves::ReplicasAndSlots,
            "--operators" => parsed.moves = Moves::Everything,
            "--offload" => parsed.has_bucket = true,
            "--queues" => parsed.has_queues = true,
            "--jmap" => parsed.has_jmap = true,
            "--splits" => parsed.has_splits = true,
            "--backups" => parsed.has_backups = true,
            "--service" => parsed.checks_service = true,
            "--sites" => parsed.has_sites = true,
            // This is the default.
            "--cluster" => {}
            other => return Err(format!("unknown argument {other}")),
        }
    }
    Ok(parsed)
}

/// The aggregate result of all seeds.
#[derive(Default)]
struct Summary {
    failed: Vec<u64>,
    counts: Counts,
}

#[expect(clippy::print_stdout, reason = "printing the report is this program's purpose")]
fn report(seed: u64, outcome: &Outcome, arguments: &Arguments) {
    if arguments.trace {
        for line in &outcome.trace {
            println!("{line}");
        }
    }
    let Some(first) = outcome.violations.first() else {
        return;
    };
    let count = outcome.violations.len();
    let kind = match (arguments.single, arguments.script) {
        (true, _) => " --single".to_owned(),
        (false, Some(script)) => format!(" --script {script:?}"),
        (false, None) if arguments.checks_service => " --service".to_owned(),
        (false, None) if arguments.has_sites => " --sites".to_owned(),
        (false, None) => match arguments.moves {
            Moves::Nothing => String::new(),
            Moves::Replicas => " --replicas".to_owned(),
            Moves::ReplicasAndSlots => " --slots".to_owned(),
            Moves::Everything => " --operators".to_owned(),
        },
    };
    let bucket = if arguments.has_bucket { " --offload" } else { "" };
    let queues = if arguments.has_queues { " --queues" } else { "" };
    let jmap = if arguments.has_jmap { " --jmap" } else { "" };
    let splits = if arguments.has_splits { " --splits" } else { "" };
    let backups = if arguments.has_backups { " --backups" } else { "" };
    println!(
        "seed {seed} failed with {count} violations; reproduce with{kind}{bucket}{queues}{jmap}{splits}{backups} --seeds 1 --from {seed} \
         --trace: {first}"
    );
}

fn one(seed: u64, arguments: &Arguments) -> Outcome {
    if arguments.single {
        run(&RunOptions { mutation: arguments.mutation, ..RunOptions::of_seed(seed) })
    } else {
        run_cluster(&ClusterOptions {
            mutation: arguments.mutation,
            has_bucket: arguments.has_bucket,
            has_queues: arguments.has_queues,
            has_jmap: arguments.has_jmap,
            has_splits: arguments.has_splits,
            has_backups: arguments.has_backups,
            ..match arguments.script {
                Some(script) => ClusterOptions::of_script(script, seed),
                None if arguments.checks_service => ClusterOptions::of_service(seed),
                None if arguments.has_sites => ClusterOptions::of_sites(seed),
                None if arguments.moves == Moves::Nothing => ClusterOptions::of_seed(seed),
                None => ClusterOptions::of_moves(arguments.moves, seed),
            }
        })
    }
}

/// Runs all seeds on `jobs` threads.
fn run_all(arguments: &Arguments) -> Summary {
    let next = AtomicU64::new(arguments.from);
    let end = arguments.from.saturating_add(arguments.seeds);
    let summary = Mutex::new(Summary::default());
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return;
            }
            let outcome = one(seed, arguments);
            let mut summary = summary.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            report(seed, &outcome, arguments);
            if !outcome.violations.is_empty() {
                summary.failed.push(seed);
            }
            summary.counts.add(&outcome.counts);
        }
    };
    thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            scope.spawn(work);
        }
    });
    summary.into_inner().unwrap_or_else(|poisoned| poisoned.into_inner())
}

#[expect(clippy::print_stdout, reason = "printing the report is this program's purpose")]
fn main() -> ExitCode {
    let arguments = match arguments() {
        Ok(arguments) => arguments,
        Err(error) => {
            println!("{error}\n{USAGE}");
            return ExitCode::from(64);
        }
    };
    let Summary { mut failed, counts } = run_all(&arguments);
    failed.sort_unstable();
    println!(
        "{} seeds, {} operations, {} IMAP commands, {} unanswered, {} undecided, {} faults, {} cluster changes, {} refused: {} seeds \
         failed {failed:?}",
        arguments.seeds,
        counts.operations,
        counts.commands,
        counts.unknown + counts.commands_unknown,
        counts.undecided,
        counts.faults,
        counts.changes,
        counts.refusals,
        failed.len()
    );
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
