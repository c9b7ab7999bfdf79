//! A simulated cluster on one thread.

mod recovery;
mod spares;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use accounts::{AccountDefaults, AccountRouter};
use mailstore::account::QuotaLimits;
use mailstore::ids::{GroupId, SLOT_COUNT, Slot};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::StorageNode;
use mailstore::webhook::EventKind;
use mailstore::{AccountId, StoreError};
use parking_lot::Mutex;
use replicas::Environment;
use router::{
    Layout, Nodes, RetryPolicy, Router, RouterOptions, SpoolOptions, TopologyAccess, TopologyCache,
};
use sim_disk::SimDisk;
use smarthost::Smarthost;
use storage_node::{DeliveryFilter, ImplicitKeep, WebhookOptions};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use topology::Topology;

use crate::environment::SimEnvironment;
use crate::holders::BlobHolders;
use crate::machine::{BootError, Machine, MachineOptions, RunningNode};
use crate::mutation::MutatedNode;
use crate::network::Network;
use crate::proxies::{self, Proxies};
use crate::random::Random;
use crate::remote::RemoteNode;
use crate::session::{PROXY, Session, add_account, log_in};
use crate::slow_disk::SlowDisk;
use crate::topology::{access, first_placement, follow, govern};

/// Options of a world.
#[derive(Clone, Debug)]
pub struct WorldOptions {
    /// The seed that determines the world.
    pub seed: u64,
    /// Number of machines.
    pub machines: usize,
    /// Maximum number of machines that bootstrap the cluster. The others are spares, which must [join](World::join) it.
    pub founders: usize,
    /// Number of groups.
    pub groups: u32,
    /// The retry policy of calls.
    pub retry_policy: RetryPolicy,
    /// Whether there is a topology group, which lets replicas and slots move.
    pub has_topology: bool,
    /// Whether each group has consecutive slots, unlike in a real cluster. That halves the time of a run whose topology keeps changing.
    pub has_slot_blocks: bool,
}

impl WorldOptions {
    /// Returns the options for one machine with 16 groups.
    #[must_use]
    pub fn single(seed: u64) -> Self {
        Self {
            seed,
            machines: 1,
            founders: usize::MAX,
            groups: 16,
            retry_policy: RetryPolicy::default(),
            has_topology: false,
            has_slot_blocks: false,
        }
    }
}

/// Returns the options of a machine. Some seeds disable inline blobs or limit them to a small size.
fn machine_options(name: &str, seed: u64) -> MachineOptions {
    let mut options = MachineOptions::small(name);
    options.node.inline_blob_bytes_max = match seed % 4 {
        3 => 0,
        2 => 300,
        _ => options.node.inline_blob_bytes_max,
    };
    options
}

/// A simulated cluster on one thread. Must be created inside a runtime whose time is paused.
pub struct World {
    /// The network.
    pub network: Network,
    /// The proxies.
    pub proxies: Proxies,
    /// Tracks which machines hold a blob.
    pub(crate) holders: BlobHolders,
    layout: Layout,
    nodes: Vec<String>,
    machines: BTreeMap<String, Machine>,
    running: BTreeMap<String, RunningNode>,
    retry_policy: RetryPolicy,
    random: Arc<Mutex<Random>>,
    clock: Arc<SimEnvironment>,
    /// The clocks of the proxies that were started.
    proxy_clocks: Mutex<Vec<Arc<SimEnvironment>>>,
    origin: Instant,
    has_topology: bool,
    /// The topology tasks of the running nodes.
    controllers: BTreeMap<String, JoinSet<()>>,
    /// The topology watchers of other processes.
    followers: Mutex<JoinSet<()>>,
}

impl World {
    /// Returns a world whose machines are empty and powered off.
    #[must_use]
    pub fn new(options: &WorldOptions) -> Self {
        let mut random = Random::new(options.seed);
        let origin = Instant::now();
        let nodes: Vec<String> = (1..=options.machines.max(1)).map(|n| format!("node-{n}")).collect();
        let founders = &nodes[..options.founders.min(nodes.len())];
        let layout = Layout::initial(founders, options.groups, 3);
        let mut layout = layout.expect("invariant: machine names are unique");
        if !options.has_topology {
            layout = layout.at_newest_level();
        }
        for slot in (0..SLOT_COUNT).filter(|_| options.has_slot_blocks) {
            layout.assign(Slot(slot), GroupId(1 + u32::from(slot) * options.groups / u32::from(SLOT_COUNT)));
        }
        let mutated = MutatedNode::default();
        let machines = nodes.iter().map(|name| {
            let machine = Machine {
                name: name.clone(),
                disk: SimDisk::new(random.draw()),
                environment: Arc::new(SimEnvironment::new(origin, random.fork())),
                options: machine_options(name, options.seed),
                filter: Arc::new(ImplicitKeep),
                smarthost: None,
                webhook: None,
                spam_filter: None,
                identities: Arc::new(sasl::StoredAccounts),
                external_verifiers: sasl::ExternalVerifiers::default(),
                mutation: None,
                mutated: mutated.clone(),
                initial_placement: (options.has_topology && founders.contains(name))
                    .then(|| first_placement(&layout, founders, name)),
                disks_used: 0,
                slow_disk: SlowDisk::default(),
                engine: None,
                real_disk: None,
                backup: None,
                surviving_tables: None,
            };
            (name.clone(), machine)
        });
        let machines: BTreeMap<String, Machine> = machines.collect();
        Self {
            network: Network::new(random.fork()),
            proxies: Proxies::default(),
            holders: BlobHolders::new(&layout, !options.has_topology),
            layout,
            nodes,
            machines,
            running: BTreeMap::new(),
            retry_policy: options.retry_policy,
            clock: Arc::new(SimEnvironment::new(origin, random.fork())),
            proxy_clocks: Mutex::default(),
            origin,
            random: Arc::new(Mutex::new(random)),
            has_topology: options.has_topology,
            controllers: BTreeMap::new(),
            followers: Mutex::default(),
        }
    }

    /// Returns a world with one running machine.
    ///
    /// # Errors
    /// Fails if the node does not start.
    pub async fn single(seed: u64) -> Result<Self, BootError> {
        let mut world = Self::new(&WorldOptions::single(seed));
        world.boot_all().await?;
        Ok(world)
    }

    /// Sets the delivery filter. Takes effect at each machine's next start.
    pub fn filter_deliveries(&mut self, filter: &Arc<dyn DeliveryFilter>) {
        for machine in self.machines.values_mut() {
            machine.filter = Arc::clone(filter);
        }
    }

    /// Sets the smarthost for outgoing mail. Takes effect at each machine's next start.
    pub fn send_through(&mut self, smarthost: &Arc<dyn Smarthost>) {
        for machine in self.machines.values_mut() {
            machine.smarthost = Some(Arc::clone(smarthost));
        }
    }

    /// Sends events of every kind to a webhook's receiver. Takes effect at each machine's next start.
    pub fn notify(&mut self, options: WebhookOptions) {
        for machine in self.machines.values_mut() {
            machine.options.node.policy.events = EventKind::ALL.into_iter().collect();
            machine.webhook = Some(options.clone());
        }
    }

    /// Returns the names of the machines.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.nodes
    }

    /// Returns the layout that the machines start with.
    #[must_use]
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Returns a machine.
    #[must_use]
    pub fn machine(&self, name: &str) -> &Machine {
        self.machines.get(name).expect("invariant: a machine of the world")
    }

    /// Returns a machine, to change its options before its next start.
    #[must_use]
    pub fn machine_mut(&mut self, name: &str) -> &mut Machine {
        self.machines.get_mut(name).expect("invariant: a machine of the world")
    }

    /// Returns the first machine.
    #[must_use]
    pub fn first(&self) -> &Machine {
        self.machines.values().next().expect("invariant: a world has a machine")
    }

    /// Returns the node running on a machine.
    #[must_use]
    pub fn running(&self, name: &str) -> Option<&RunningNode> {
        self.running.get(name)
    }

    /// Returns the node running on the first machine.
    #[must_use]
    pub fn first_running(&self) -> &RunningNode {
        self.running.values().next().expect("invariant: the machine was started")
    }

    /// Counts the replicas that are quiesced.
    #[must_use]
    pub fn quiesced(&self) -> u64 {
        self.running.values().map(|running| running.replicas.quiesced()).sum()
    }

    /// Returns whether enough machines are running to correct the clock of a starting one.
    pub(crate) fn has_clock_quorum(&self) -> bool {
        self.running.len() * 2 > self.nodes.len().saturating_sub(1)
    }

    /// Starts a machine.
    ///
    /// # Errors
    /// Fails if its storage node does not start.
    pub async fn boot(&mut self, name: &str) -> Result<(), BootError> {
        let others = self.running.keys().filter(|_| self.has_clock_quorum());
        let others: Vec<_> = others.map(|other| self.machine(other).environment.clocks()).collect();
        self.machine(name).environment.begin_process(&others);
        let running = self.machine(name).boot(&self.layout, &self.nodes, &self.network).await?;
        self.machine_mut(name).mutated.restarted = true;
        self.machine_mut(name).surviving_tables = None;
        self.holders.started(name, &running.content);
        if self.has_topology {
            let known = running.replicas.topology_cache().clone();
            let process = CancellationToken::new();
            let access = access((&self.network, name), &self.nodes, known, &process);
            let router = self.router_of(name, &process, in_memory());
            let controller = govern((self.machine(name), &running), &self.layout, (access, router), &process);
            self.controllers.insert(name.to_owned(), controller);
        }
        self.running.insert(name.to_owned(), running);
        Ok(())
    }

    /// Starts all machines but the spares.
    ///
    /// # Errors
    /// Fails if a storage node does not start.
    pub async fn boot_all(&mut self) -> Result<(), BootError> {
        for name in self.nodes.clone() {
            if !self.is_spare(&name) {
                self.boot(&name).await?;
            }
        }
        Ok(())
    }

    /// Makes a machine's node unreachable and stops its background tasks.
    fn hang_up(&mut self, name: &str) {
        self.network.hang_up(name);
        self.holders.gone(name);
        self.controllers.remove(name);
        self.machine(name).slow_disk.stall(false);
    }

    /// Cuts a machine's power: its node dies, and only part of the unsynced data survives.
    pub async fn cut_power(&mut self, name: &str) {
        self.hang_up(name);
        self.machine(name).disk.crash();
        self.machine_mut(name).surviving_tables = None;
        if let Some(running) = self.running.remove(name) {
            // The process can no longer write, so a graceful shutdown is expected to fail.
            let _ = running.replicas.shutdown().await;
        }
    }

    /// Cuts a machine's power just after an engine that survives it has synced the tables.
    pub async fn cut_power_with_synced_tables(&mut self, name: &str) {
        let tables = self.running.get(name).map(|running| Arc::clone(&running.rows));
        self.cut_power(name).await;
        self.machine_mut(name).surviving_tables = tables;
    }

    /// Kills the storage node of a machine; its tables and its writes survive, fsynced or not.
    pub async fn kill(&mut self, name: &str) {
        self.hang_up(name);
        if let Some(running) = self.running.remove(name) {
            running.plug.pull();
            self.machine_mut(name).surviving_tables = Some(Arc::clone(&running.rows));
            // The process can no longer write, so a graceful shutdown is expected to fail.
            let _ = running.replicas.shutdown().await;
        }
    }

    /// Shuts a machine down gracefully.
    ///
    /// # Errors
    /// Fails if the shutdown does.
    pub async fn stop(&mut self, name: &str) -> Result<(), mailstore::StoreError> {
        self.hang_up(name);
        match self.running.remove(name) {
            Some(running) => running.replicas.shutdown().await,
            None => Ok(()),
        }
    }

    /// Starts a proxy. All machines must have been created.
    pub fn start_proxy(&self, name: &str) {
        self.start_proxy_with(name, None);
    }

    /// Like [`start_proxy`](Self::start_proxy), with a public account whose mailboxes all users share.
    pub fn start_proxy_with(&self, name: &str, public_account: Option<&str>) {
        let process = CancellationToken::new();
        let router = self.router_of(name, &process, in_memory());
        let random = self.random.lock().fork();
        let environment = Arc::new(SimEnvironment::new(self.origin, random));
        self.proxy_clocks.lock().push(Arc::clone(&environment));
        let options = proxies::options(name, public_account);
        self.proxies.start(options, Router::clone(&router), environment, process);
    }

    /// Returns the router that a newly started proxy would have. With one machine it calls the currently running node
    /// directly; otherwise it goes over the network.
    #[must_use]
    pub fn router(&self) -> AccountRouter {
        self.router_of(PROXY, &CancellationToken::new(), in_memory())
    }

    /// Returns a router whose spool has these limits.
    #[must_use]
    pub fn router_with_spool(&self, spool: SpoolOptions) -> AccountRouter {
        self.router_of(PROXY, &CancellationToken::new(), spool)
    }

    /// Returns the newest topology that any running node knows, if any.
    #[must_use]
    pub fn topology(&self) -> Option<Arc<Topology>> {
        let known = self.running.values();
        let known = known.filter_map(|running| running.replicas.topology_cache().get());
        known.max_by_key(|topology| topology.epoch)
    }

    /// Returns an administrator's client for the topology group.
    #[must_use]
    pub fn administrator(&self) -> TopologyAccess {
        let from = (&self.network, "administrator");
        access(from, &self.nodes, TopologyCache::default(), &CancellationToken::new())
    }

    fn router_of(&self, proxy: &str, process: &CancellationToken, spool: SpoolOptions) -> AccountRouter {
        let attempts = Arc::default();
        let nodes = self.nodes.iter().filter_map(|name| {
            let node: Arc<dyn StorageNode> = match self.nodes.len() {
                // A single process, like the embedded server.
                1 if !self.has_topology => Arc::new(self.running.get(name)?.node.clone()),
                _ => {
                    let remote = RemoteNode::new(&self.network, proxy, name, process.clone());
                    Arc::new(remote.with_mutation(self.machine(name).mutation, &attempts))
                }
            };
            Some((name.clone(), node))
        });
        let nodes: Nodes = nodes.collect();
        let clock = Arc::clone(&self.clock);
        let options = RouterOptions {
            retry_policy: self.retry_policy,
            spool,
            clock: Arc::new(move || Environment::now(&*clock)),
        };
        let random = Arc::clone(&self.random);
        let random = move |buffer: &mut [u8]| random.lock().fill(buffer);
        let router = Router::with_random(self.layout.clone(), nodes.clone(), options, Arc::new(random));
        if self.has_topology {
            let known = TopologyCache::default();
            let access = access((&self.network, proxy), &self.nodes, known, process);
            let follow = follow(router.clone(), nodes, access.clone(), process.clone());
            self.followers.lock().spawn(follow);
            return AccountRouter::new(router.with_topology(access), defaults());
        }
        AccountRouter::new(router, defaults())
    }

    /// Returns the proxies' clock.
    #[must_use]
    pub fn clock(&self) -> Arc<SimEnvironment> {
        Arc::clone(&self.clock)
    }

    /// Advances the clocks of all machines, routers and running proxies. Sleeping that long would simulate every heartbeat.
    pub fn skip(&self, time: Duration) {
        let proxies = self.proxy_clocks.lock();
        let machines = self.machines.values().map(|machine| &machine.environment);
        for clock in machines.chain(&*proxies).chain([&self.clock]) {
            clock.skip(time);
        }
    }

    /// Runs the background jobs of every running node until `work` completes.
    ///
    /// # Panics
    /// If the jobs end first.
    pub async fn with_maintenance<T>(&self, work: impl Future<Output = T>) -> T {
        let stop = CancellationToken::new();
        let running = self.names().iter().filter_map(|name| self.running(name));
        let maintenance = running.map(|running| running.node.clone().maintain(self.router(), stop.clone()));
        let done = tokio::select! {
            biased;
            done = work => Some(done),
            _ = futures::future::join_all(maintenance) => None,
        };
        done.expect("maintenance runs until it is cancelled")
    }

    /// Creates an account through a new router, which follows the topology until the world ends. For many, use [`add_account`].
    ///
    /// # Errors
    /// As [`add_account`].
    pub async fn add_account(&self, address: &str, password: &str) -> Result<AccountId, StoreError> {
        add_account(&self.router(), address, password).await
    }

    /// Logs in with a password that is known to be correct.
    ///
    /// # Errors
    /// Fails if the storage is unavailable, or with [`StoreError::Unauthorized`] if the login is rejected.
    pub async fn session(&self, address: &str, password: &str) -> Result<Session, StoreError> {
        self.session_through(PROXY, address, password).await
    }

    /// Logs in through the named proxy's network links.
    ///
    /// # Errors
    /// As [`session`](Self::session).
    pub async fn session_through(
        &self,
        proxy: &str,
        address: &str,
        password: &str,
    ) -> Result<Session, StoreError> {
        let router = self.router_of(proxy, &CancellationToken::new(), in_memory());
        let login = log_in(&router, address, password).await?;
        let login = login.map_err(|_| StoreError::Unauthorized)?;
        Ok(Session::new(router, &login, self.clock()))
    }
}

/// Keeps spools in memory: spool files are created on OS threads, whose order is nondeterministic.
fn in_memory() -> SpoolOptions {
    SpoolOptions { memory_bytes_max: u64::MAX, ..SpoolOptions::default() }
}

fn defaults() -> AccountDefaults {
    let name = |text: &str| MailboxName::parse(text).expect("invariant: a name");
    AccountDefaults {
        limits: QuotaLimits::default(),
        mailboxes: vec![
            (name("Drafts"), SpecialUse::DRAFTS),
            (name("Sent"), SpecialUse::SENT),
            (name("Trash"), SpecialUse::TRASH),
        ],
        retention: Duration::from_secs(30 * 24 * 3600),
    }
}
