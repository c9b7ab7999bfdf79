//! A single-threaded test cluster with simulated disks, in-memory tables and a network that can be partitioned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use kv::{Engine, MemoryEngine, ShardCount};
use mailstore::GroupId;
use parking_lot::Mutex;
use sim_disk::SimDisk;
use sim_kv::{FaultScript, FaultyEngine};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use wal::{Log, Wal};

use super::{Registers, path, wal_options};
use crate::machine::Subject;
use crate::{
    Blocking, Error, Group, GroupOptions, Groups, GroupsContext, NodeId, PeerCall, PeerCallKind,
    PeerTransport, ReplicaId, Result, Role, Uptime, uptime_of_timers,
};

/// The group that the tests run.
pub(crate) const GROUP: GroupId = GroupId(7);

/// One-way latency of a call.
pub(crate) const LATENCY: Duration = Duration::from_millis(1);

/// Nodes 1 to n, each with the replica of the same number.
pub(crate) struct Cluster {
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) network: Arc<TestNetwork>,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) options: GroupOptions,
    disk_time: Duration,
}

/// A node that can be stopped and started over the same disk.
pub(crate) struct Node {
    pub(crate) number: u64,
    pub(crate) disk: SimDisk,
    pub(crate) tables: Tables,
    pub(crate) log: Arc<Log>,
    pub(crate) groups: Arc<Groups<Registers>>,
    /// Log writes wait while this is locked, in a cluster with slow disks.
    pub(crate) stall: Arc<tokio::sync::Mutex<()>>,
    _log_writer: JoinSet<()>,
}

impl Cluster {
    /// Returns `count` nodes without groups.
    pub(crate) fn new(count: u64, options: GroupOptions) -> Self {
        let mut cluster = Self {
            clocks: Arc::default(),
            network: Arc::default(),
            nodes: BTreeMap::new(),
            options,
            disk_time: Duration::ZERO,
        };
        for number in 1..=count {
            cluster.open(number, SimDisk::new(number), Tables::new());
        }
        cluster
    }

    fn open(&mut self, number: u64, disk: SimDisk, tables: Tables) {
        let wal = Wal::open(Arc::new(disk.clone()), path("wal"), wal_options()).expect("the log opens");
        let stall = Arc::default();
        let (log, log_writer) = self.log(wal, Arc::clone(&stall));
        let groups = Arc::new(Groups::new(GroupsContext {
            node: NodeId(number),
            disk: Arc::new(disk.clone()),
            reserves: disk::Reserves::new(1 << 20),
            log: Arc::clone(&log),
            engine: Arc::clone(&tables.engine),
            transport: Arc::new(TestTransport { from: number, network: Arc::clone(&self.network) }),
            blocking: Blocking::Inline,
            options: self.options.clone(),
            formats: crate::Formats::default(),
            uptime: self.clocks.of(number),
        }));
        self.network.insert(number, &groups);
        self.nodes.insert(number, Node { number, disk, log, tables, groups, stall, _log_writer: log_writer });
    }

    /// Returns a node's log, with the simulated disk latency.
    fn log(&self, wal: Wal, stall: Arc<tokio::sync::Mutex<()>>) -> (Arc<Log>, JoinSet<()>) {
        let (mut writer, disk_time) = (JoinSet::new(), self.disk_time);
        if disk_time.is_zero() {
            return (Arc::new(Log::inline(wal)), writer);
        }
        let waiting = Arc::new(Notify::new());
        let notified = Arc::clone(&waiting);
        let log = Arc::new(Log::stepped(wal, move || notified.notify_one()));
        let written = Arc::downgrade(&log);
        writer.spawn(async move {
            loop {
                waiting.notified().await;
                tokio::time::sleep(disk_time).await;
                drop(stall.lock().await);
                let Some(log) = written.upgrade() else { return };
                log.step();
            }
        });
        (log, writer)
    }

    /// Returns a cluster in which all nodes are voters and a leader is elected.
    pub(crate) async fn started(count: u64, options: GroupOptions) -> Self {
        Self::begin(Self::new(count, options)).await
    }

    /// Like [`started`](Self::started), with disks that take `disk_time` per log write.
    pub(crate) async fn with_slow_disks(count: u64, options: GroupOptions, disk_time: Duration) -> Self {
        let mut cluster = Self::new(0, options);
        cluster.disk_time = disk_time;
        for number in 1..=count {
            cluster.open(number, SimDisk::new(number), Tables::new());
        }
        Self::begin(cluster).await
    }

    async fn begin(cluster: Self) -> Self {
        for node in cluster.nodes.values() {
            node.start().await.expect("an empty replica starts");
        }
        let voters = cluster.nodes.keys().map(|number| (ReplicaId(*number), NodeId(*number))).collect();
        cluster.group(1).initialize(voters).await.expect("the group is initialized");
        cluster.leader().await;
        cluster
    }

    pub(crate) fn node(&self, number: u64) -> &Node {
        self.nodes.get(&number).expect("a node of this number")
    }

    pub(crate) fn group(&self, number: u64) -> Arc<Group<Registers>> {
        self.node(number).groups.get(GROUP).expect("a replica runs there")
    }

    /// Waits until a reachable node is the leader. A newly elected leader accepts no proposals until it has persisted
    /// its vote.
    pub(crate) async fn leader(&self) -> u64 {
        loop {
            for node in self.nodes.values() {
                if !self.network.is_cut(node.number) && node.leads().await {
                    return node.number;
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until the group is quiesced on every node.
    pub(crate) async fn quiesced(&self) {
        let quiesced = async {
            while !self.nodes.values().all(|node| node.groups.quiesced() == 1) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let quiesced = tokio::time::timeout(Duration::from_secs(60), quiesced).await;
        quiesced.expect("an idle group quiesces");
    }

    /// Returns the node whose replica considers itself the leader, without waking the group.
    pub(crate) fn presumed_leader(&self) -> Option<u64> {
        let leads = |node: &&Node| {
            let group = node.groups.get(GROUP);
            group.is_ok_and(|group| group.status().role == Role::Leader)
        };
        self.nodes.values().find(leads).map(|node| node.number)
    }

    /// Crashes a node, as a power loss would, and restarts it. Its tables are lost.
    pub(crate) async fn crash(&mut self, number: u64) {
        let old = self.nodes.remove(&number).expect("a node of this number");
        self.network.remove(number);
        old.disk.crash();
        // The old process is gone: its remaining tasks can no longer write.
        let _ = old.groups.shutdown().await;
        self.open(number, old.disk.clone(), Tables::new());
    }

    /// Crashes a node, and restarts it from a copy of a disk.
    pub(crate) async fn restore(&mut self, number: u64, disk: &SimDisk) {
        let node = self.nodes.get_mut(&number).expect("a node of this number");
        std::mem::replace(&mut node.disk, disk.snapshot()).crash();
        self.crash(number).await;
    }

    /// Kills a node and restarts it. Its tables survive, but the entries that wait for its log do not.
    pub(crate) async fn kill(&mut self, number: u64) {
        let old = self.nodes.remove(&number).expect("a node of this number");
        self.network.remove(number);
        old.disk.restart();
        old.log.step();
        let _ = old.groups.shutdown().await;
        self.open(number, old.disk, old.tables);
    }

    /// Transfers leadership to another node and returns how long the transfer took.
    pub(crate) async fn transfer_leader(&self, old: u64, new: u64) -> Duration {
        let asked = tokio::time::Instant::now();
        let leader = self.group(old);
        leader.transfer_leader(ReplicaId(new)).await.expect("asked");
        let mut watch = self.group(new).watch();
        watch.wait_for(|status| status.role == Role::Leader).await.expect("it becomes leader");
        asked.elapsed()
    }

    /// Shuts a node down gracefully and restarts it with its tables.
    pub(crate) async fn restart(&mut self, number: u64) {
        let old = self.nodes.remove(&number).expect("a node of this number");
        self.network.remove(number);
        old.groups.shutdown().await.expect("the node stops");
        let Node { disk, log, tables, groups, .. } = old;
        drop((log, groups));
        self.open(number, disk, tables);
    }
}

impl Node {
    /// Starts the node's replica, rebuilding its shard first if that is lost.
    pub(crate) async fn start(&self) -> Result<Arc<Group<Registers>>> {
        let start = || self.groups.start(GROUP, ReplicaId(self.number), Arc::default());
        let started = start().await;
        match started.as_ref().err().and_then(Error::lost_shard) {
            Some(shard) => {
                self.groups.rebuild_shard(shard).await?;
                start().await
            }
            None => started,
        }
    }

    /// Returns whether the node's replica is the confirmed leader.
    async fn leads(&self) -> bool {
        match self.groups.get(GROUP) {
            Ok(group) => group.status().role == Role::Leader && group.read_barrier().await.is_ok(),
            Err(_) => false,
        }
    }

    /// Sets a register and returns its old value.
    pub(crate) async fn set(&self, subject: &str, key: &str, value: &str) -> Result<Option<String>> {
        let group = self.groups.get(GROUP)?;
        group.propose(Registers::set(subject, key, value)).await.map(|committed| committed.reply)
    }

    /// Returns a register, linearizably.
    pub(crate) async fn get(&self, subject: &str, key: &str) -> Result<Option<String>> {
        self.groups.get(GROUP)?.read_barrier().await?;
        self.peek(subject, key).await
    }

    /// Returns this node's local copy of a register.
    pub(crate) async fn peek(&self, subject: &str, key: &str) -> Result<Option<String>> {
        let (subject, key) = (Subject::new(subject.to_owned()).expect("a name"), key.to_owned());
        let group = self.groups.get(GROUP)?;
        let value = group.read(subject, move |rows| rows.get(key.as_bytes())).await??;
        Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
    }
}

/// The clocks by which the nodes measure leases.
#[derive(Default)]
pub(crate) struct Clocks(Mutex<BTreeMap<u64, ClockPause>>);

/// How long a clock has been paused.
#[derive(Clone, Copy, Default)]
struct ClockPause {
    before: Duration,
    since: Option<Duration>,
}

impl Clocks {
    fn of(self: &Arc<Self>, number: u64) -> Uptime {
        let (clocks, timers) = (Arc::clone(self), uptime_of_timers());
        Arc::new(move || {
            let pause = clocks.0.lock().get(&number).copied().unwrap_or_default();
            pause.since.unwrap_or_else(&*timers) - pause.before
        })
    }

    /// Pauses a node's clock, like a clock that does not count time spent suspended.
    pub(crate) fn stop(&self, number: u64) {
        let now = uptime_of_timers()();
        self.0.lock().entry(number).or_default().since = Some(now);
    }

    /// Resumes a paused clock.
    pub(crate) fn resume(&self, number: u64) {
        let now = uptime_of_timers()();
        let mut clocks = self.0.lock();
        let clock = clocks.entry(number).or_default();
        clock.before += now - clock.since.take().unwrap_or(now);
    }
}

/// A node's tables and their injected faults.
pub(crate) struct Tables {
    engine: Arc<dyn Engine>,
    pub(crate) faults: FaultScript,
}

impl Tables {
    fn new() -> Self {
        let faults = FaultScript::new();
        let memory = MemoryEngine::new(ShardCount::new(1).expect("one shard"));
        Self { engine: Arc::new(FaultyEngine::new(memory, faults.clone())), faults }
    }
}

/// The simulated network, which connects and partitions the nodes.
#[derive(Default)]
pub(crate) struct TestNetwork {
    nodes: Mutex<BTreeMap<u64, Weak<Groups<Registers>>>>,
    cut: Mutex<BTreeSet<u64>>,
    /// Pairs of nodes that cannot reach each other.
    severed: Mutex<BTreeSet<[u64; 2]>>,
    /// Nodes whose messages arrive, but which receive none.
    deaf: Mutex<BTreeSet<u64>>,
    /// One-way transmission time per KiB.
    kib_time: Mutex<Duration>,
    calls: Mutex<BTreeMap<&'static str, u64>>,
}

impl TestNetwork {
    fn insert(&self, number: u64, groups: &Arc<Groups<Registers>>) {
        self.nodes.lock().insert(number, Arc::downgrade(groups));
    }

    fn remove(&self, number: u64) {
        self.nodes.lock().remove(&number);
    }

    /// Isolates a node from all others, or reconnects it.
    pub(crate) fn cut(&self, number: u64, is_cut: bool) {
        if is_cut {
            self.cut.lock().insert(number)
        } else {
            self.cut.lock().remove(&number)
        };
    }

    /// Partitions two nodes from each other.
    pub(crate) fn sever(&self, one: u64, other: u64) {
        self.severed.lock().extend([[one, other], [other, one]]);
    }

    /// Drops all messages to a node, including the responses to its calls.
    pub(crate) fn deafen(&self, number: u64) {
        self.deaf.lock().insert(number);
    }

    async fn deliver_to(&self, number: u64) {
        if self.deaf.lock().contains(&number) {
            std::future::pending().await
        }
    }

    pub(crate) fn is_cut(&self, number: u64) -> bool {
        self.cut.lock().contains(&number)
    }

    /// Sets the transmission time per KiB.
    pub(crate) fn slow_down(&self, kib_time: Duration) {
        *self.kib_time.lock() = kib_time;
    }

    /// Returns the one-way latency for a payload of this size.
    fn latency(&self, bytes: usize) -> Duration {
        let kib = u32::try_from(bytes / 1024).unwrap_or(u32::MAX);
        LATENCY + *self.kib_time.lock() * kib
    }

    /// Returns the number of calls so far, excluding pings.
    pub(crate) fn calls(&self) -> u64 {
        let calls = self.calls.lock();
        calls.iter().filter(|(kind, _)| **kind != "ping").map(|(_, count)| count).sum()
    }

    fn count(&self, kind: PeerCallKind) {
        let kind = match kind {
            PeerCallKind::AppendEntries => "append",
            PeerCallKind::Vote => "vote",
            PeerCallKind::TransferLeader => "transfer",
            PeerCallKind::Snapshot => "snapshot",
            PeerCallKind::Ping => "ping",
        };
        *self.calls.lock().entry(kind).or_default() += 1;
    }

    fn find(&self, from: u64, to: u64) -> Option<Arc<Groups<Registers>>> {
        if self.is_cut(from) || self.is_cut(to) || self.severed.lock().contains(&[from, to]) {
            return None;
        }
        self.nodes.lock().get(&to).and_then(Weak::upgrade)
    }
}

struct TestTransport {
    from: u64,
    network: Arc<TestNetwork>,
}

#[async_trait]
impl PeerTransport for TestTransport {
    async fn call(&self, call: PeerCall, deadline: Duration) -> Result<Bytes> {
        let node = call.node;
        self.network.count(call.kind);
        let gone = || Error::Unreachable { node, detail: "partitioned".to_owned() };
        let latency = self.network.latency(call.payload.len());
        let exchange = async {
            tokio::time::sleep(latency).await;
            self.network.deliver_to(node.0).await;
            let target = self.network.find(self.from, node.0).ok_or_else(gone)?;
            let answer = target.serve(call).await;
            tokio::time::sleep(LATENCY).await;
            // The response must get through as well.
            self.network.deliver_to(self.from).await;
            self.network.find(self.from, node.0).ok_or(Error::Timeout)?;
            answer
        };
        tokio::time::timeout(deadline, exchange).await.map_err(|_| Error::Timeout)?
    }
}
