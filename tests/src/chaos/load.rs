//! Runs the chaos workload on one account while a test injects its own faults.

use std::ops::Range;

use history_checker::{Bounds, Checker, Command, DUMP, FaultKind, Outcome, Record};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::client::{Client, ProxyAccess};
use super::dump::dump;
use super::fixture::nemesis_record;
use super::journal::Journal;
use super::worker::{HOT, Worker, WorkerContext};
use crate::server::Access;
use crate::{log, wait};

/// An effectively infinite latency bound, in microseconds: fault tests check timing themselves.
const UNBOUNDED: u64 = 24 * 3600 * 1_000_000;
/// Message sizes that cover inline blobs, compressed blobs and separate uploads.
const SIZES: &[usize] = &[200, 200, 2_000, 2_000, 40_000, 100_000];
/// Expected rejections: other clients rename and remove what a client works on, and some mailboxes are opened
/// read-only.
const EXPECTED_REJECTIONS: [&str; 5] =
    ["ALREADYEXISTS", "NONEXISTENT", "TRYCREATE", "EXPUNGEISSUED", "READ-ONLY"];

/// Clients that modify one account, with their history and its checker.
#[derive(Debug)]
pub struct CheckedLoad {
    seed: u64,
    random: StdRng,
    journal: Journal,
    accounts: [String; 1],
    proxies: Vec<ProxyAccess>,
    workers: Vec<Worker>,
    checker: Checker,
    /// The time of the first fault since the last check.
    first_fault_at: Option<u64>,
}

/// Pauses the clients when dropped, even if fault injection panics.
struct PauseGuard<'a>(&'a Journal);

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        self.0.set_paused(true);
    }
}

impl CheckedLoad {
    /// Starts on an unused account, through these servers. `FACTEUR_SEED` reproduces the workload of another run.
    ///
    /// # Panics
    /// If the mailboxes cannot be created.
    #[must_use]
    pub fn begin(servers: &[Access], connections: usize) -> Self {
        let seed = std::env::var("FACTEUR_SEED").ok().and_then(|seed| seed.parse().ok());
        let seed = seed.unwrap_or_else(|| rand::rng().random_range(0..1_000_000));
        log::info(&format!("FACTEUR_SEED={seed}"));
        let proxies = servers
            .iter()
            .zip(1..)
            .map(|(access, number)| ProxyAccess { name: format!("proxy-{number}"), access: access.clone() });
        let proxies: Vec<ProxyAccess> = proxies.collect();
        let accounts = [servers.first().expect("a server").user.clone()];
        let journal = Journal::begin();
        let context = WorkerContext { accounts: &accounts, proxies: &proxies, journal: &journal };
        let workers = (0..connections).map(|number| {
            let mut worker = Worker::new(number, seed, &context);
            worker.sizes = SIZES;
            worker
        });
        let workers = workers.collect();
        let [_, other] = HOT;
        let mut client = Client::new(DUMP, &accounts[0], &proxies, &journal);
        wait::until("the server to serve", || client.connect(0).then_some(()));
        let command = Command::Create { name: other.to_owned() };
        client.run(command, format!("CREATE {other}"));
        client.disconnect();
        let mut load = Self {
            seed,
            random: StdRng::seed_from_u64(seed),
            journal,
            accounts,
            proxies,
            workers,
            checker: Checker::new(Bounds {
                hung_disk: UNBOUNDED,
                push: UNBOUNDED,
                push_after_heal: UNBOUNDED,
                stall: UNBOUNDED,
                unknown_percent_max: 100,
                fault_commands_min: 0,
            }),
            first_fault_at: None,
        };
        load.check();
        load
    }

    /// As [`begin`](Self::begin), for a standalone server without a backup, which skips UIDs after a start.
    #[must_use]
    pub fn begin_standalone(server: &Access, connections: usize) -> Self {
        let mut load = Self::begin(std::slice::from_ref(server), connections);
        load.checker.allow_skipped_uids();
        load
    }

    /// Returns a number derived from the seed, for example to time a crash.
    pub fn choose(&mut self, range: Range<u64>) -> u64 {
        self.random.random_range(range)
    }

    /// Returns the number of writes acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.journal.acknowledged()
    }

    /// Runs the clients, injects the fault after `changes` acknowledged writes, and pauses them again.
    ///
    /// # Panics
    /// If the writes are not acknowledged.
    pub fn during(&mut self, changes: u64, inject_fault: impl FnOnce()) {
        let journal = self.journal.clone();
        journal.set_paused(false);
        let enough = journal.acknowledged() + changes;
        let first_fault_at = &mut self.first_fault_at;
        std::thread::scope(|scope| {
            for worker in &mut self.workers {
                let journal = journal.clone();
                scope.spawn(move || worker.run(&journal));
            }
            let _rest = PauseGuard(&journal);
            wait::until("acknowledged writes", || (journal.acknowledged() >= enough).then_some(()));
            let begin = journal.now();
            first_fault_at.get_or_insert(begin);
            inject_fault();
            for proxy in &self.proxies {
                // The fault may have closed connections through this proxy.
                let command = Command::Fault { kind: FaultKind::Kill, target: proxy.name.clone() };
                journal.add(nemesis_record(&journal, command, begin));
            }
        });
    }

    /// Reads everything back through each server and checks the whole history.
    ///
    /// # Panics
    /// If an invariant was violated; the message lists all violations.
    pub fn check(&mut self) {
        dump(&self.accounts, &self.proxies, &self.journal);
        let records = self.journal.take();
        let first_fault_at = self.first_fault_at.take().unwrap_or(u64::MAX);
        let refused = records.iter().filter(|record| is_unexpected_rejection(record, first_fault_at));
        let refused =
            refused.map(|record| format!("unexpected rejection:\n{}", history_checker::write(record)));
        let report = self.checker.round(&records);
        let broken = report.violations.iter().map(|violation| {
            let named = violation.records.iter().filter_map(|at| records.get(*at));
            let named: String = named.map(history_checker::write).collect();
            format!("{}: {}\n{named}", violation.invariant, violation.why)
        });
        let broken: Vec<String> = broken.chain(refused).collect();
        assert!(broken.is_empty(), "seed {}, violations:\n{}", self.seed, broken.join("\n"));
    }
}

/// Returns whether a command was rejected for an unexpected reason before the first fault.
fn is_unexpected_rejection(record: &Record, first_fault_at: u64) -> bool {
    let code = record.resp_code.as_deref().unwrap_or_default();
    let refused = match record.outcome {
        Outcome::Ok | Outcome::Unknown => false,
        Outcome::Bad => true,
        Outcome::No => !EXPECTED_REJECTIONS.contains(&code),
    };
    refused && record.t_complete < first_fault_at
}
