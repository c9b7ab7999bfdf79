//! A single-machine run: several process lifetimes under load, each ended by a fault, with the clients' history.

use std::sync::Arc;
use std::time::Duration;

use mailstore::StoreError;
use mailstore::account::QuotaLimits;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::fault::Fault;
use crate::fixture::Fixture;
use crate::history::{AccountNumber, Check, Counts, History, Violation};
use crate::machine::RunningNode;
use crate::mutation::Mutation;
use crate::pace::Pace;
use crate::random::Random;
use crate::world::{World, WorldOptions};

const MACHINE: &str = "node-1";
/// Fewer than in production: each group adds to the cost of a run without adding coverage.
const GROUPS: u32 = 4;
const CLIENTS_PER_ACCOUNT: u32 = 3;
/// The longest pause of a client between two operations.
const PAUSE_MAX: Duration = Duration::from_millis(40);
/// Grace period for unreferenced blobs: longer than any client needs from upload to commit, but far shorter than in
/// production.
const BLOB_GRACE: Duration = Duration::from_secs(5);
/// Maximum time for a node to detect a failed fsync.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of login attempts per client.
const LOGINS_MAX: u32 = 20;

/// Options of a single-machine run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunOptions {
    /// The seed that determines the run.
    pub seed: u64,
    /// Number of accounts.
    pub accounts: usize,
    /// Number of times that the machine is started.
    pub lives: u32,
    /// Number of operations per client and process lifetime.
    pub operations: u32,
    /// A defect to inject, which the checkers should find.
    pub mutation: Option<Mutation>,
}

impl RunOptions {
    /// Returns the options of a seed's standard run, as used in CI.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        Self { seed, accounts: 3, lives: 5, operations: 14, mutation: None }
    }
}

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// The trace of all events; identical for identical options.
    pub trace: Vec<String>,
    /// The violations found.
    pub violations: Vec<Violation>,
    /// The statistics.
    pub counts: Counts,
}

/// Runs a single-machine simulation in its own runtime, whose clock advances only when all tasks are idle.
#[must_use]
pub fn run(options: &RunOptions) -> Outcome {
    with_simulated_time(options.seed, |history| async move {
        let mut run = Run::new(options, Arc::clone(&history));
        if let Err(what) = run.play(options).await {
            history.lock().violation(Check::Node, what);
        }
    })
}

/// Runs `play` in its own runtime, whose clock advances only when all tasks are idle, and returns the recorded history.
pub(crate) fn with_simulated_time<F: Future<Output = ()>>(
    seed: u64,
    play: impl FnOnce(Arc<Mutex<History>>) -> F,
) -> Outcome {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    // Seed tokio's own randomness, such as the polling order of `select!` branches.
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_be_bytes()));
    let runtime = builder
        .enable_time()
        .start_paused(true)
        .build()
        .expect("invariant: a runtime without threads or sockets");
    consensus::seed_elections_of_this_thread(seed);
    runtime.block_on(async {
        let history = Arc::new(Mutex::new(History::new()));
        play(Arc::clone(&history)).await;
        let mut history = history.lock();
        let counts = history.counts();
        let (trace, violations) = std::mem::take(&mut *history).into_parts();
        Outcome { trace, violations, counts }
    })
}

/// Why a run was aborted.
pub(crate) type AbortReason = String;

struct Run {
    fixture: Fixture,
}

/// How a process lifetime ends after its fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    /// The process is still running and is shut down gracefully.
    Graceful,
    /// The process is killed.
    Kill,
    /// The machine loses power.
    PowerLoss,
}

impl Run {
    fn new(options: &RunOptions, history: Arc<Mutex<History>>) -> Self {
        let mut random = Random::new(options.seed);
        let mut world = World::new(&WorldOptions { groups: GROUPS, ..WorldOptions::single(random.draw()) });
        let machine = world.machine_mut(MACHINE);
        machine.mutation = options.mutation;
        machine.options.node.blob_grace = BLOB_GRACE;
        Self { fixture: Fixture::new(world, history, random, options.accounts) }
    }

    async fn play(&mut self, options: &RunOptions) -> Result<(), AbortReason> {
        self.boot().await?;
        self.make_accounts().await.map_err(|error| format!("failed to create accounts: {error}"))?;
        for life in 0..options.lives {
            if life > 0 {
                self.boot().await?;
                self.read_everything().await?;
                sleep(BLOB_GRACE + Duration::from_secs(2)).await;
                run_maintenance(
                    self.fixture.world.first_running().clone(),
                    Arc::clone(&self.fixture.history),
                )
                .await;
            }
            let fault = Fault::choose(&mut self.fixture.random);
            self.fixture.history.lock().log(format!("life {life}"));
            let end = self.run_lifetime(fault, options.operations).await?;
            self.end(end).await;
        }
        // With no faults everything must be present; check again after another power loss.
        for _ in 0..2 {
            self.boot().await?;
            self.read_everything().await?;
            self.end(End::PowerLoss).await;
        }
        Ok(())
    }

    async fn boot(&mut self) -> Result<(), AbortReason> {
        self.fixture.world.machine(MACHINE).disk.set_capacity_bytes(u64::MAX / 2);
        let booted = self.fixture.world.boot(MACHINE).await;
        booted.map_err(|error| format!("the node failed to start: {error}"))?;
        let damaged = self.fixture.world.first_running().opened.damaged.clone();
        if !damaged.is_empty() {
            // A power loss must not look like corruption: unacknowledged data is truncated.
            let text = format!("content is corrupt: {damaged:?}");
            self.fixture.history.lock().violation(Check::Node, text);
        }
        Ok(())
    }

    async fn end(&mut self, end: End) {
        self.fixture.history.lock().log(format!("end {end:?}"));
        match end {
            End::Graceful => {
                if let Err(error) = self.fixture.world.stop(MACHINE).await {
                    self.fixture
                        .history
                        .lock()
                        .violation(Check::Node, format!("graceful shutdown failed: {error}"));
                }
            }
            End::Kill => self.fixture.world.kill(MACHINE).await,
            End::PowerLoss => self.fixture.world.cut_power(MACHINE).await,
        }
    }

    async fn make_accounts(&mut self) -> Result<(), StoreError> {
        for account in self.fixture.accounts() {
            self.fixture.make_account(account, Some(limits_of(account))).await?;
        }
        Ok(())
    }

    /// Logs a client in, retrying while the node recovers from a fault.
    async fn client(&mut self, account: AccountNumber, number: u32) -> Result<Client, AbortReason> {
        let mut failure = StoreError::Unauthorized;
        for _ in 0..LOGINS_MAX {
            match self.fixture.client(account, number).await {
                Ok(client) => return Ok(client),
                Err(error) => failure = error,
            }
            sleep(Duration::from_secs(1)).await;
        }
        Err(format!("login failed: {failure}"))
    }

    /// Reads everything, which resolves the outcome of unanswered commands.
    async fn read_everything(&mut self) -> Result<(), AbortReason> {
        for account in self.fixture.accounts() {
            // Use a new client, since the others have cached views.
            let mut client = self.client(account, 99).await?;
            client.read_everything().await;
        }
        self.fixture.history.lock().settle();
        Ok(())
    }

    /// Runs the clients until they finish or the node is gone, injecting the fault meanwhile.
    async fn run_lifetime(&mut self, fault: Fault, operations: u32) -> Result<End, AbortReason> {
        let mut clients = JoinSet::new();
        let pace = Pace::new(PAUSE_MAX);
        for account in self.fixture.accounts() {
            for number in 0..CLIENTS_PER_ACCOUNT {
                let client = self.client(account, number).await?;
                clients.spawn(client.run(operations, pace.clone()));
            }
        }
        let running = self.fixture.world.first_running().clone();
        let (pause, node, history) =
            (self.fixture.random.below(500), running.clone(), Arc::clone(&self.fixture.history));
        clients.spawn(async move {
            sleep(Duration::from_millis(pause)).await;
            run_maintenance(node, history).await;
        });
        let end = {
            let work = async { while clients.join_next().await.is_some() {} };
            let end = self.run_with_fault(&running, fault, work);
            end.await
        };
        clients.shutdown().await;
        Ok(end)
    }

    /// Injects a fault concurrently with `work` and waits for it to end.
    async fn run_with_fault(
        &self,
        running: &RunningNode,
        fault: Fault,
        work: impl Future<Output = ()>,
    ) -> End {
        let failure = self.supervise(running);
        tokio::pin!(work, failure);
        let begun = async {
            sleep(after(fault)).await;
            self.begin(running, fault).await
        };
        // All branches are cancel-safe: the futures are pinned and polled again.
        let mut begun = std::pin::pin!(begun);
        let mut syncs = None;
        let mut fault_begun = false;
        loop {
            tokio::select! {
                biased;
                () = &mut failure => {
                    return if fault_begun { after_failure(fault) } else { End::PowerLoss };
                }
                failing = &mut begun, if !fault_begun => {
                    fault_begun = true;
                    syncs = failing;
                    match fault {
                        Fault::Kill { .. } => return End::Kill,
                        Fault::PowerLoss { .. } => return End::PowerLoss,
                        _ => {}
                    }
                }
                () = &mut work => break,
            }
        }
        if !fault_begun {
            syncs = begun.await;
        }
        self.finish_fault(fault, syncs, failure).await
    }

    /// After the work is done, waits for the fault's remaining consequences.
    async fn finish_fault(
        &self,
        fault: Fault,
        failing_sync: Option<u64>,
        failure: impl Future<Output = ()>,
    ) -> End {
        match fault {
            Fault::PowerCut { .. } | Fault::PowerLoss { .. } => End::PowerLoss,
            Fault::Kill { .. } => End::Kill,
            Fault::SyncFailure { .. } => {
                let reached = failing_sync
                    .is_some_and(|sync| self.fixture.world.machine(MACHINE).disk.sync_count() >= sync);
                if !reached {
                    return End::PowerLoss;
                }
                // A log or blob store that fails during maintenance reports it to the next writer.
                let write = async {
                    let _ = self.fixture.commit_something().await;
                    let _ = self.fixture.world.first_running().content.compact();
                    std::future::pending().await
                };
                let noticed = async {
                    tokio::select! {
                        () = failure => (),
                        () = write => (),
                    }
                };
                if timeout(DETECTION_TIMEOUT, noticed).await.is_err() {
                    self.fixture.history.lock().violation(Check::Node, "a failed fsync went undetected");
                }
                after_failure(fault)
            }
            Fault::Stop | Fault::FullDisk { .. } | Fault::ClockJump { .. } | Fault::LostTables { .. } => {
                End::Graceful
            }
        }
    }

    /// Starts a fault. Returns the number of the fsync that will fail, if any.
    async fn begin(&self, running: &RunningNode, fault: Fault) -> Option<u64> {
        self.fixture.history.lock().fault(&fault);
        let disk = &self.fixture.world.machine(MACHINE).disk;
        match fault {
            Fault::Stop | Fault::Kill { .. } | Fault::PowerLoss { .. } => None,
            Fault::PowerCut { steps, .. } => {
                disk.cut_power_after(steps);
                None
            }
            Fault::SyncFailure { syncs, .. } => {
                disk.fail_sync_after(syncs);
                Some(disk.sync_count() + syncs)
            }
            Fault::FullDisk { lasting, free_bytes, .. } => {
                let free = disk::Disk::free_bytes(disk, &disk::DiskPath::root()).unwrap_or(0);
                let used = (u64::MAX / 2).saturating_sub(free);
                disk.set_capacity_bytes(used.saturating_add(free_bytes));
                sleep(lasting).await;
                disk.set_capacity_bytes(u64::MAX / 2);
                self.fixture.history.lock().log("disk space is available again");
                None
            }
            Fault::ClockJump { seconds, .. } => {
                let by = Duration::from_secs(seconds.unsigned_abs());
                let clock = &self.fixture.world.machine(MACHINE).environment;
                if seconds < 0 {
                    clock.set_clock_back(by);
                } else {
                    clock.set_clock_forward(by);
                }
                None
            }
            Fault::LostTables { .. } => {
                running.tables.push(sim_kv::Fault {
                    skip: 0,
                    operation: None,
                    shard: None,
                    effect: sim_kv::Effect::LoseAfter,
                });
                None
            }
        }
    }

    /// Supervises a node as the real process does: repairs replicas, and returns when the process must exit.
    async fn supervise(&self, running: &RunningNode) {
        let replicas = async {
            loop {
                match running.replicas.repair_next_failure().await {
                    Ok(()) => self.fixture.history.lock().log("a replica was repaired"),
                    Err(error) => return error.to_string(),
                }
            }
        };
        let content = async {
            running.content.failed().await;
            "content".to_owned()
        };
        let failed = tokio::select! {
            biased;
            failed = replicas => failed,
            failed = content => failed,
        };
        self.fixture.history.lock().log(format!("the node failed: {failed}"));
    }
}

/// Runs a node's periodic maintenance: garbage-collects unreferenced blobs and compacts mostly empty segments.
async fn run_maintenance(running: RunningNode, history: Arc<Mutex<History>>) {
    let report = running.node.reconcile_content().await;
    history.lock().collected(report.removed);
    if report.missing > 0 {
        history
            .lock()
            .violation(Check::Content, format!("content of {} messages is missing", report.missing));
    }
    loop {
        match running.content.compact() {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => return history.lock().log(format!("compaction failed: {error}")),
        }
        // Let other tasks run between steps.
        tokio::task::yield_now().await;
    }
}

fn after(fault: Fault) -> Duration {
    match fault {
        Fault::Stop => Duration::ZERO,
        Fault::Kill { after }
        | Fault::PowerLoss { after }
        | Fault::PowerCut { after, .. }
        | Fault::SyncFailure { after, .. }
        | Fault::FullDisk { after, .. }
        | Fault::ClockJump { after, .. }
        | Fault::LostTables { after } => after,
    }
}

fn after_failure(fault: Fault) -> End {
    match fault {
        Fault::SyncFailure { with_power: false, .. } => End::Kill,
        _ => End::PowerLoss,
    }
}

/// One account has a small quota, so that clients reach it.
fn limits_of(account: AccountNumber) -> QuotaLimits {
    match account {
        1 => QuotaLimits { storage_bytes: Some(150_000), messages: Some(40), mailboxes: None },
        _ => QuotaLimits::default(),
    }
}
