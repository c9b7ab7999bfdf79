//! A chaos run, from its start to its summary.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};

use history_checker::{Bounds, Checker, Record, Report};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::client::Client;
use super::dump::dump;
use super::fixture::ChaosCluster;
use super::journal::{Journal, keep};
use super::nemesis::inject_faults;
use super::summary::Summary;
use super::watcher::watch;
use super::worker::{HOT, Worker, WorkerContext};
use crate::log;

/// Options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of the workload.
    pub seed: u64,
    /// Number of writing clients.
    pub sessions: usize,
    /// Number of accounts that they share.
    pub accounts: usize,
    /// Duration of a round, between two dumps.
    pub round: Duration,
    /// Duration of the run.
    pub duration: Duration,
    /// Numbers of acknowledged changes and of faults before which the run does not end, however long it takes.
    pub counts_min: (u64, u64),
    /// Number of operations after which the run ends.
    pub operations: u64,
    /// Whether faults are injected.
    pub faults: bool,
    /// Whether to use long election timeouts, for a heavily loaded machine.
    pub patient: bool,
    /// The latency bounds of the run.
    pub bounds: Bounds,
    /// Where records are kept.
    pub directory: PathBuf,
}

impl Options {
    /// Returns the options of a one-minute run with faults.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        Self {
            seed,
            sessions: 10,
            accounts: 2,
            round: Duration::from_secs(20),
            duration: Duration::from_secs(60),
            counts_min: (0, 0),
            operations: u64::MAX,
            faults: true,
            patient: false,
            bounds: Bounds::default(),
            directory: std::env::temp_dir().join(format!("facteur-chaos-{seed}")),
        }
    }

    /// Returns the same options, adjusted for a heavily loaded machine.
    #[must_use]
    pub fn patient(self) -> Self {
        Self { patient: true, bounds: Bounds::lenient(), ..self }
    }
}

/// A run.
#[derive(Debug)]
pub struct Chaos {
    options: Options,
    stage: ChaosCluster,
    journal: Journal,
}

impl Chaos {
    /// Starts the cluster under test.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(options: Options) -> Self {
        log::info(&format!("seed {}", options.seed));
        Self {
            stage: ChaosCluster::start(options.accounts, options.patient),
            journal: Journal::begin(),
            options,
        }
    }

    /// Runs and checks rounds, and returns the summary. The run ends with the first round that has a violation.
    ///
    /// # Panics
    /// If the cluster does not recover from a fault, or the records cannot be saved.
    #[must_use]
    pub fn run(mut self) -> Summary {
        let begin = Instant::now();
        std::fs::create_dir_all(&self.options.directory).expect("a directory for the records");
        let (sender, receiver) = sync_channel(1);
        let failed = AtomicBool::new(false);
        let (bounds, directory) = (self.options.bounds, self.options.directory.clone());
        let (report, rounds) = std::thread::scope(|scope| {
            let (directory, failed) = (&directory, &failed);
            let checking = scope.spawn(move || check(&receiver, bounds, directory, failed));
            self.stage.seed(&self.journal);
            self.stage.cluster.settle();
            dump(&self.stage.accounts, &self.stage.proxies, &self.journal);
            drop(sender.send(self.journal.take()));
            let mut clients = ClientSet::new(&self.stage, &self.options, &self.journal);
            let mut random = StdRng::seed_from_u64(self.options.seed);
            while !failed.load(Ordering::SeqCst) && !self.is_over(begin) {
                self.round(&mut clients, &mut random);
                drop(sender.send(self.journal.take()));
            }
            drop(sender);
            checking.join().expect("the checker thread")
        });
        let found = !report.violations.is_empty();
        if found {
            self.keep_logs();
        }
        Summary {
            seed: self.options.seed,
            duration: begin.elapsed(),
            rounds,
            kept: found.then(|| self.options.directory.clone()),
            report,
        }
    }

    fn is_over(&self, begin: Instant) -> bool {
        let (operations_min, faults_min) = self.options.counts_min;
        let has_enough = self.journal.acknowledged() >= operations_min && self.journal.faults() >= faults_min;
        (has_enough && begin.elapsed() >= self.options.duration)
            || self.journal.count() >= self.options.operations
    }

    /// Runs all clients under faults, then dumps everything.
    fn round(&mut self, clients: &mut ClientSet, random: &mut StdRng) {
        let (journal, stage) = (self.journal.clone(), &mut self.stage);
        let length = u64::try_from(self.options.round.as_micros()).unwrap_or(u64::MAX);
        let end = journal.now() + length;
        journal.set_paused(false);
        let faults = self.options.faults;
        std::thread::scope(|scope| {
            for worker in &mut clients.workers {
                let journal = journal.clone();
                scope.spawn(move || worker.run(&journal));
            }
            for (watcher, mailbox) in &mut clients.watchers {
                let journal = journal.clone();
                scope.spawn(move || watch(watcher, mailbox, &journal));
            }
            let _rest = PauseGuard(&journal);
            if faults {
                inject_faults(stage, &journal, random, end)
            } else {
                while journal.now() < end {
                    std::thread::sleep(Duration::from_millis(50));
                }
            }
        });
        stage.cluster.settle();
        dump(&stage.accounts, &stage.proxies, &journal);
    }

    /// Saves the processes' logs next to the records.
    fn keep_logs(&self) {
        let cluster = &self.stage.cluster;
        let processes = cluster.nodes.iter().zip(["storage-1", "storage-2", "storage-3"]);
        let proxies = cluster.proxies.iter().zip(["proxy-1", "proxy-2"]);
        for (server, name) in processes.chain(proxies) {
            let path = self.options.directory.join(format!("{name}.log"));
            // Failing to save a log must not lose the summary.
            drop(std::fs::write(path, server.output()));
        }
    }
}

/// Pauses all clients when dropped, even if healing a fault panics.
struct PauseGuard<'a>(&'a Journal);

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        self.0.set_paused(true);
    }
}

/// All clients of a run.
struct ClientSet {
    workers: Vec<Worker>,
    /// Clients in IDLE, each with the mailbox that it watches.
    watchers: Vec<(Client, String)>,
}

impl ClientSet {
    fn new(stage: &ChaosCluster, options: &Options, journal: &Journal) -> Self {
        let context = WorkerContext { accounts: &stage.accounts, proxies: &stage.proxies, journal };
        let workers = (0..options.sessions).map(|number| Worker::new(number, options.seed, &context));
        let watchers = stage.accounts.iter().enumerate().map(|(number, account)| {
            let client = Client::new(&format!("i{number}"), account, &stage.proxies, journal);
            let mailbox = HOT.get(number % HOT.len()).copied().unwrap_or("INBOX");
            (client, mailbox.to_owned())
        });
        Self { workers: workers.collect(), watchers: watchers.collect() }
    }
}

/// Checks rounds as they arrive, and keeps the records of the last round or of the first with a violation.
fn check(
    rounds: &Receiver<Vec<Record>>,
    bounds: Bounds,
    directory: &Path,
    failed: &AtomicBool,
) -> (Report, u64) {
    let mut checker = Checker::new(bounds);
    let (mut sum, mut count) = (Report::default(), 0);
    for records in rounds {
        if failed.load(Ordering::SeqCst) {
            continue;
        }
        count += 1;
        let kept = keep(&records, &directory.join("history.jsonl"));
        kept.expect("the records are saved");
        let begin = Instant::now();
        let report = checker.round(&records);
        log::info(&format!(
            "round {count}: {} operations, {} violations, {} faults, checked in {} ms",
            report.operations,
            report.violations.len(),
            report.faults.values().sum::<u64>(),
            begin.elapsed().as_millis()
        ));
        explain(&records, &report);
        failed.store(!report.violations.is_empty(), Ordering::SeqCst);
        sum.add(report);
    }
    (sum, count)
}

/// Logs the records that the violations refer to.
fn explain(records: &[Record], report: &Report) {
    for violation in &report.violations {
        log::info(&format!("violation of invariant {}: {}", violation.invariant, violation.why));
        for record in violation.records.iter().filter_map(|at| records.get(*at)) {
            let mut line = history_checker::write(record);
            line.truncate(600);
            log::info(&format!("    {}", line.trim_end()));
        }
    }
}
