//! A multi-machine run: clients work continuously while machines and proxies fail and recover.

mod options;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use topology::{Command, FeatureLevel, LayoutStep};

use crate::agreement::Agreement;
use crate::backups::{Restores, SAVE_TIME};
use crate::bucket::{BucketState, SimBucket};
use crate::client::Client;
use crate::fixture::Fixture;
use crate::history::{AccountNumber, Check, History};
use crate::imap::{
    CachingClient, ImapClient, MailAccount, Watched, check_service, compare_dumps, messages_after_one_more,
    watch,
};
use crate::jmap::JmapUsers;
use crate::machine::RunningNode;
use crate::moves::Moves;
use crate::mutation::Mutation;
use crate::nemesis::{Plan, outage, plan, with_moves, with_stall};
use crate::node_log::NodeLog;
use crate::offload;
use crate::operator::Operator;
use crate::pace::Pace;
use crate::queues::Queues;
use crate::random::Random;
use crate::run::{AbortReason, Outcome, with_simulated_time};
use crate::sites::{SECOND_SITE, SITE_MACHINES, with_sites};
use crate::world::{World, WorldOptions};
pub use options::ClusterOptions;

const CLIENTS_PER_ACCOUNT: u32 = 2;
/// Number of accounts whose clients call the ports; the remaining one is for IMAP clients.
const ACCOUNTS: usize = 2;
/// The longest pause of a client between two operations.
const PAUSE_MAX: Duration = Duration::from_millis(300);
/// The read-only client. Its number is even, so that it connects through the first proxy.
const WATCHER: u32 = 10;
/// Number of reads that it makes per operation of another client.
const READS_PER_OPERATION: u32 = 10;
/// Idle time before a group is quiesced; shorter than in production, so that faults hit quiesced groups.
const QUIESCE_AFTER: Duration = Duration::from_millis(800);
/// Short enough for automatic repair to begin during a fault.
const NODE_GONE_AFTER: Duration = Duration::from_secs(2);
/// Interval at which a cluster with a topology is checked, and its operator looks after it.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum time from the end of all faults until all clients are served again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum delay of an IDLE notification when there are no faults.
const NOTIFICATION_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time for clients to finish; longer than the timeout of one call.
const CLIENT_FINISH_TIMEOUT: Duration = Duration::from_secs(400);

/// Runs a cluster simulation in its own runtime, whose clock advances only when all tasks are idle.
#[must_use]
pub fn run_cluster(options: &ClusterOptions) -> Outcome {
    with_simulated_time(options.seed, |history| async move {
        let _logging = tracing::subscriber::set_default(NodeLog(Arc::clone(&history)));
        let mut run = ClusterRun::new(options, Arc::clone(&history));
        if let Err(what) = run.play(options).await {
            history.lock().violation(Check::Node, what);
        }
    })
}

pub(crate) struct ClusterRun {
    pub(crate) fixture: Fixture,
    pub(crate) proxies: Vec<String>,
    /// Machines whose disks may fail while their nodes start.
    pub(crate) faulty_disks: BTreeSet<String>,
    /// Background requests to nodes.
    pub(crate) jobs: JoinSet<()>,
    /// Each task yields the machine's name and start time when its node fails fatally.
    supervisors: JoinSet<(String, Instant)>,
    started: BTreeMap<String, Instant>,
    pub(crate) operator: Operator,
    /// `None` without a topology, and after the first violation.
    agreement: Option<Agreement>,
    pub(crate) pace: Pace,
    bucket: Option<SimBucket>,
    /// The client that caches INBOX, once it has run its commands.
    caching: Arc<Mutex<Option<CachingClient>>>,
    pub(crate) queues: Option<Queues>,
    jmap: Option<JmapUsers>,
    restores: Option<Restores>,
    watchers: JoinSet<()>,
    watched: Vec<(String, Watched)>,
}

fn configure_machines(world: &mut World, options: &ClusterOptions, bucket: Option<&SimBucket>) {
    let has_operator = options.moves == Moves::Everything;
    for (index, name) in world.names().to_vec().into_iter().enumerate() {
        let machine = world.machine_mut(&name);
        machine.options.site = (options.has_sites && index >= SITE_MACHINES).then(|| SECOND_SITE.to_owned());
        if options.has_splits {
            // The limit decides how early in the run the groups split.
            machine.options.group_bytes_max = 1 << (options.seed % 4 * 4);
        }
        machine.mutation = options.mutation;
        machine.options.groups.quiesce_after = QUIESCE_AFTER;
        if let Some(bucket) = bucket {
            bucket.set_state(BucketState::Flaky);
            offload::enable(&bucket.seen_by(&machine.name), &mut machine.options.node, options.mutation);
            machine.options.gives_offload_commands = machine.name == "node-1";
        } else if has_operator
            && !options.has_queues
            && !options.has_sites
            && !options.has_jmap
            && !options.has_splits
        {
            // The operator finalizes an upgrade from the last release. In every other run, the nodes first raise the level themselves.
            machine.options.feature_level =
                FeatureLevel(FeatureLevel::FLOOR.0 - u32::from(options.seed % 2 == 1));
        }
        if has_operator && options.seed % 4 == 3 {
            machine.options.node_gone_after = NODE_GONE_AFTER;
        }
    }
}

impl ClusterRun {
    fn new(options: &ClusterOptions, history: Arc<Mutex<History>>) -> Self {
        let mut random = Random::new(options.seed);
        let mut world = World::new(&WorldOptions {
            machines: options.machines,
            founders: options.founders,
            groups: if options.checks_service { u32::try_from(options.machines - 2).unwrap_or(2) } else { 2 },
            has_topology: options.moves != Moves::Nothing
                || options.has_bucket
                || options.has_queues
                || options.has_backups
                || options.has_splits,
            has_slot_blocks: options.has_sites
                || options.has_splits
                || options.has_bucket
                || options.has_queues
                || options.checks_service,
            ..WorldOptions::single(random.draw())
        });
        if options.checks_service {
            world.filter_deliveries(&crate::sieve_options::sieve_filter());
        }
        let bucket = options.has_bucket.then(|| SimBucket::new(options.seed));
        if let (Some(bucket), Some(Mutation::SkipReadBack)) = (&bucket, options.mutation) {
            bucket.echo_writes();
        }
        configure_machines(&mut world, options, bucket.as_ref());
        let mut fixture = Fixture::new(world, history, random, ACCOUNTS + 1);
        Self {
            queues: options.has_queues.then(|| Queues::enable(&mut fixture, options)),
            jmap: options.has_jmap.then(JmapUsers::default),
            restores: options.has_backups.then(|| Restores::enable(&mut fixture.world)),
            fixture,
            proxies: (1..=options.proxies).map(|number| format!("proxy-{number}")).collect(),
            faulty_disks: BTreeSet::new(),
            jobs: JoinSet::new(),
            supervisors: JoinSet::new(),
            started: BTreeMap::new(),
            operator: Operator::default(),
            agreement: (options.moves != Moves::Nothing).then(Agreement::default),
            pace: Pace::new(PAUSE_MAX * pause_factor(options)),
            bucket,
            caching: Arc::default(),
            watchers: JoinSet::new(),
            watched: Vec::new(),
        }
    }

    async fn play(&mut self, options: &ClusterOptions) -> Result<(), AbortReason> {
        for name in self.fixture.world.names().to_vec() {
            self.boot(&name).await?;
        }
        for name in &self.proxies {
            self.fixture.world.start_proxy(name);
        }
        if let Some(restores) = &mut self.restores {
            let begun = Box::pin(restores.begin(&self.fixture.world)).await;
            begun.map_err(|error| format!("the first backup failed: {error}"))?;
        }
        let mut clients = JoinSet::new();
        self.begin(&mut clients, options.operations).await?;
        let mail = self.begin_mail(&mut clients, options.operations).await?;
        if let Some(queues) = &mut self.queues {
            let begun = queues.begin(&mut self.fixture, &mut clients, &self.pace).await;
            begun.map_err(|error| format!("failed to create the team: {error}"))?;
        }
        if let Some(jmap) = &self.jmap {
            let begun =
                jmap.begin(&mut self.fixture, &mut clients, (&self.proxies, &self.pace, options.operations));
            begun.await.map_err(|error| format!("failed to create an account: {error}"))?;
        }
        if options.has_sites {
            self.add_second_site().await?;
        }
        let plan = self.plan(&mut clients, options).await?;
        self.execute_plan(plan).await?;
        let deadline = Instant::now() + CLIENT_FINISH_TIMEOUT;
        while !clients.is_empty() {
            if Instant::now() > deadline {
                return Err("clients did not finish".to_owned());
            }
            self.advance_to(Instant::now() + WATCH_INTERVAL).await?;
            while clients.try_join_next().is_some() {}
        }
        self.verify_after_recovery(&mail).await?;
        // Unanswered operations may still take effect until every process is gone.
        self.fixture.history.lock().log("all machines lose power");
        self.lose_all_power().await?;
        self.verify_after_recovery(&mail).await?;
        self.fixture.history.lock().settle();
        self.verify_backup().await
    }

    async fn verify_backup(&mut self) -> Result<(), AbortReason> {
        let Some(restores) = self.restores.take() else {
            return Ok(());
        };
        // The copies would cause splits, and a batch is not in the backup until its next run.
        self.submit(Duration::ZERO, Command::Layout(LayoutStep::SetPaused(true)));
        self.advance_to(Instant::now() + SAVE_TIME).await?;
        let verified = Box::pin(restores.verify(&self.fixture)).await;
        verified.map_err(|error| format!("failed to restore the backup: {error}"))
    }

    /// Generates the fault plan, and starts the clients that it needs.
    async fn plan(
        &mut self,
        clients: &mut JoinSet<()>,
        options: &ClusterOptions,
    ) -> Result<Plan, AbortReason> {
        let names = self.fixture.world.names().to_vec();
        if options.checks_service {
            let plan = outage(&mut self.fixture.random, &names);
            let begun = check_service(&mut self.fixture, clients, &plan).await;
            return begun
                .map(|()| plan)
                .map_err(|error| format!("failed to create the served users: {error}"));
        }
        let mut plan = match options.script {
            Some(script) => {
                self.begin_to_watch(clients, options.operations).await?;
                script.plan(&mut self.fixture.random, &names, &self.proxies)
            }
            None => plan(&mut self.fixture.random, &names, &self.proxies, options.fault_episodes),
        };
        if options.has_stall {
            plan = with_stall(&mut self.fixture.random, plan, &names);
        }
        if options.has_sites {
            plan = with_sites(&mut self.fixture.random, plan);
        }
        Ok(with_moves(&mut self.fixture.random, plan, options.moves))
    }

    /// Executes the fault plan.
    async fn execute_plan(&mut self, plan: Plan) -> Result<(), AbortReason> {
        let begin = Instant::now();
        for (at, event) in plan {
            self.advance_to(begin + at).await?;
            let quiesced = self.fixture.world.quiesced();
            self.fixture.history.lock().quiesced(quiesced);
            self.fixture.history.lock().fault(&event);
            self.execute_event(event).await?;
        }
        Ok(())
    }

    /// Starts a machine's node, unless it is a spare. If the start hits a disk fault, the machine is power-cycled and started again.
    pub(crate) async fn boot(&mut self, name: &str) -> Result<(), AbortReason> {
        if self.fixture.world.is_spare(name) {
            return Ok(());
        }
        // When most machines start at once, no peer can correct their clocks.
        if !self.fixture.world.has_clock_quorum() {
            self.fixture.world.machine(name).environment.set_clock_right();
        }
        let mut booted = self.fixture.world.boot(name).await;
        if let Err(error) = &booted
            && self.faulty_disks.contains(name)
        {
            self.fixture.history.lock().log(format!("{name} failed to start: {error}"));
            self.fixture.world.cut_power(name).await;
            booted = self.fixture.world.boot(name).await;
        }
        booted.map_err(|error| format!("{name} failed to start: {error}"))?;
        let running = self.fixture.world.running(name);
        let running = running.expect("invariant: it was started").clone();
        let (name, since) = (name.to_owned(), Instant::now());
        self.started.insert(name.clone(), since);
        if let Some(bucket) = &self.bucket {
            offload::witness(bucket, self.fixture.world.machine(&name), &running);
        }
        let sweeps = self.bucket.is_some();
        self.supervisors.spawn(async move {
            supervise(&running, sweeps).await;
            (name, since)
        });
        Ok(())
    }

    /// Cuts power to all machines at once and restarts them.
    pub(crate) async fn lose_all_power(&mut self) -> Result<(), AbortReason> {
        let names = self.fixture.world.names().to_vec();
        for name in &names {
            self.fixture.world.cut_power(name).await;
        }
        for name in &names {
            self.boot(name).await?;
        }
        Ok(())
    }

    /// Creates the accounts of the port-level clients and starts those clients.
    async fn begin(&mut self, clients: &mut JoinSet<()>, operations: u32) -> Result<(), AbortReason> {
        for account in 0..ACCOUNTS {
            let made = self.fixture.make_account(account, None).await;
            made.map_err(|error| format!("failed to create an account: {error}"))?;
        }
        self.fixture.history.lock().set_under_fault(true);
        for account in 0..ACCOUNTS {
            for number in 0..CLIENTS_PER_ACCOUNT {
                let client = self.client(account, number).await?;
                clients.spawn(client.run(operations, self.pace.clone()));
            }
        }
        Ok(())
    }

    /// Starts one continuous reader per account, through the first proxy.
    async fn begin_to_watch(
        &mut self,
        clients: &mut JoinSet<()>,
        operations: u32,
    ) -> Result<(), AbortReason> {
        for account in 0..ACCOUNTS {
            let client = self.client(account, WATCHER).await?;
            let reads = operations * READS_PER_OPERATION;
            clients.spawn(client.run_reads(reads, Pace::new(PAUSE_MAX / READS_PER_OPERATION)));
        }
        Ok(())
    }

    /// Creates the IMAP account, and starts its clients and one IDLE watcher per proxy.
    async fn begin_mail(
        &mut self,
        clients: &mut JoinSet<()>,
        operations: u32,
    ) -> Result<MailAccount, AbortReason> {
        let made = self.fixture.mail_account(ACCOUNTS, &self.proxies).await;
        let account = made.map_err(|error| format!("failed to create an account: {error}"))?;
        for number in 0..=CLIENTS_PER_ACCOUNT {
            let random = self.fixture.random.fork();
            let client = ImapClient::new(account.clone(), format!("program-{number}"), random);
            clients.spawn(client.run(operations, self.pace.clone()));
        }
        let (mut random, pace) = (self.fixture.random.fork(), self.pace.clone());
        let mut caching = account.caching_client(random.chance(70), random.fork());
        let finished = Arc::clone(&self.caching);
        clients.spawn(async move {
            for _ in 0..operations {
                pace.pause(&mut random).await;
                caching.step().await;
            }
            *finished.lock() = Some(caching);
        });
        for proxy in &self.proxies {
            let (watched, random) = (Watched::default(), self.fixture.random.fork());
            self.watched.push((proxy.clone(), watched.clone()));
            self.watchers.spawn(watch(account.clone(), proxy.clone(), watched, random));
        }
        Ok(account)
    }

    async fn client(&mut self, account: AccountNumber, number: u32) -> Result<Client, AbortReason> {
        let client = self.fixture.client(account, number).await;
        client.map_err(|error| format!("login failed: {error}"))
    }

    /// Advances time until `end`, restarting nodes that fail fatally.
    pub(crate) async fn advance_to(&mut self, end: Instant) -> Result<(), AbortReason> {
        loop {
            // All are cancel-safe: a task set and timers.
            let failed = tokio::select! {
                biased;
                Some(Ok(failed)) = self.supervisors.join_next() => failed,
                () = tokio::time::sleep_until(end) => return Ok(()),
                () = sleep(WATCH_INTERVAL), if self.fixture.world.topology().is_some() => {
                    self.watch_topology().await?;
                    continue;
                }
            };
            let (name, since) = failed;
            let is_current =
                self.started.get(&name) == Some(&since) && self.fixture.world.running(&name).is_some();
            if is_current {
                self.fixture.history.lock().log(format!("{name} failed fatally"));
                self.fixture.world.kill(&name).await;
                self.boot(&name).await?;
            }
        }
    }

    async fn watch_topology(&mut self) -> Result<(), AbortReason> {
        let world = &self.fixture.world;
        let Some(topology) = world.topology() else {
            return Ok(());
        };
        if let Some(agreement) = &mut self.agreement
            && let Some(violation) = agreement.violation(world, &topology).await
        {
            self.fixture.history.lock().violation(Check::Agreement, violation);
            self.agreement = None;
        }
        if let Some(restores) = &mut self.restores {
            restores.tend(world, !topology.moves.is_empty());
        }
        Mutation::of_controller(world, &topology).await;
        self.tend_machines(&topology).await
    }

    /// Waits for recovery after the faults, then reads and verifies everything.
    async fn verify_after_recovery(&mut self, mail: &MailAccount) -> Result<(), AbortReason> {
        if let Some(bucket) = &self.bucket {
            bucket.set_state(BucketState::Healthy);
        }
        self.queues.iter().for_each(Queues::heal);
        self.advance_to(Instant::now() + RECOVERY_TIMEOUT).await?;
        self.wait_for_moves().await?;
        self.verify_queues().await?;
        if let Some(bucket) = &self.bucket {
            let accounts = if self.restores.is_some() {
                // A restore that failed may have created its account.
                self.fixture.world.router().accounts_and_teams().count().await
            } else {
                ACCOUNTS
                    + 1
                    + usize::from(self.jmap.is_some())
                    + self.queues.as_ref().map_or(0, Queues::accounts)
            };
            offload::check(&self.fixture.world, bucket, accounts, &self.fixture.history).await;
        }
        self.fixture.history.lock().set_under_fault(false);
        for account in 0..ACCOUNTS {
            let mut client = self.client(account, 99).await?;
            client.read_everything().await;
        }
        compare_dumps(mail).await;
        if let Some(jmap) = &self.jmap {
            Box::pin(jmap.verify(&self.fixture, &self.proxies)).await;
        }
        let caching = self.caching.lock().take();
        let mut caching = caching.ok_or("the caching client has not finished")?;
        if let Err(difference) = caching.converge().await {
            self.fixture.history.lock().violation(Check::Imap, difference);
        }
        *self.caching.lock() = Some(caching);
        let Some(messages) = messages_after_one_more(mail).await else {
            return Err("failed to append a message".to_owned());
        };
        self.advance_to(Instant::now() + NOTIFICATION_TIMEOUT).await?;
        for (proxy, watched) in &self.watched {
            let notified = watched.messages();
            if notified != messages {
                let text = format!(
                    "the watcher at {proxy} was notified of {notified} messages, expected {messages}"
                );
                self.fixture.history.lock().violation(Check::Liveness, text);
            }
        }
        Ok(())
    }
}

/// The clients should work until the last fault and the operator's last command.
fn pause_factor(options: &ClusterOptions) -> u32 {
    if options.checks_service {
        8
    } else if options.has_sites {
        3
    } else if options.moves == Moves::Everything || options.has_queues {
        2
    } else {
        1
    }
}

/// Repairs a node's replicas, and sweeps its blobs if asked, until it fails fatally.
async fn supervise(running: &RunningNode, sweeps: bool) {
    let replicas = async { while running.replicas.repair_next_failure().await.is_ok() {} };
    tokio::select! {
        biased;
        () = replicas => {}
        () = running.content.failed() => {}
        () = offload::keep_sweeping(running), if sweeps => {}
    }
    // Recovery takes a moment, like the start of a real process.
    sleep(Duration::from_millis(50)).await;
}
