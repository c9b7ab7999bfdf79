//! Measures the cost of idle groups: 256 groups of three voters on three in-process nodes, with real logs and in-memory
//! tables. Prints CPU time, memory and wake-up latency.
//!
//! `cargo bench -p consensus --bench idle -- GROUPS` sets the number of groups.
#![expect(clippy::print_stdout, reason = "the benchmark prints its results")]

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use consensus::{
    Blocking, Error, EventSink, Formats, Group, GroupOptions, Groups, GroupsContext, MailMachine,
    NoInlineBlobs, NodeId, PeerCall, PeerTransport, ReplicaId, Role,
};
use disk::{Disk, DiskPath, RealDisk};
use futures::future::join_all;
use kv::{MemoryEngine, ShardCount};
use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::event::Event;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, codec};
use parking_lot::Mutex;
use wal::{Log, Wal, WalOptions};

/// The interval over which CPU time is measured.
const MEASUREMENT_TIME: Duration = Duration::from_secs(20);

type Nodes = Arc<Mutex<BTreeMap<NodeId, Weak<Groups<MailMachine>>>>>;

/// Routes calls to the nodes in this process.
struct InProcessTransport(Nodes);

#[async_trait]
impl PeerTransport for InProcessTransport {
    async fn call(&self, call: PeerCall, deadline: Duration) -> consensus::Result<Bytes> {
        let node = call.node;
        let target = self.0.lock().get(&node).and_then(Weak::upgrade);
        let detail = || "the node is not running".to_owned();
        let target = target.ok_or_else(|| Error::Unreachable { node, detail: detail() })?;
        let answered = tokio::time::timeout(deadline, target.serve(call)).await;
        answered.unwrap_or(Err(Error::Timeout))
    }
}

struct NullSink;

impl EventSink for NullSink {
    fn publish(&self, _: Vec<Event>) {}
}

fn entry(number: u64) -> Bytes {
    let mut account = [0; 16];
    account[..8].copy_from_slice(&number.to_be_bytes());
    let new = NewAccount {
        address: Address::parse(&format!("account-{number}@example.net")).expect("an address"),
        credentials: Credentials::default(),
        limits: QuotaLimits::default(),
        mailboxes: Vec::new(),
    };
    codec::encode_entry(&Entry {
        subject: Subject::Account(AccountId(account)),
        request: None,
        time: Timestamp(1_772_529_072_000),
        command: Command::Account(AccountCommand::Create(new)),
        inline_blobs: Vec::new(),
        policy: None,
    })
}

fn node(number: u64, root: &std::path::Path, registry: &Nodes) -> Arc<Groups<MailMachine>> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(&root.join(number.to_string())).expect("a disk"));
    let options = WalOptions { reserve_bytes: 0, ..WalOptions::default() };
    let wal = Wal::open(Arc::clone(&disk), DiskPath::new("wal").expect("a path"), options);
    let groups = Arc::new(Groups::new(GroupsContext {
        node: NodeId(number),
        disk,
        reserves: disk::Reserves::new(0),
        log: Arc::new(Log::spawn(wal.expect("an empty log")).expect("a thread")),
        engine: Arc::new(MemoryEngine::new(ShardCount::new(1).expect("one partition"))),
        transport: Arc::new(InProcessTransport(Arc::clone(registry))),
        blocking: Blocking::threads(4),
        options: GroupOptions::default(),
        formats: Formats::default(),
        uptime: consensus::uptime_of_timers(),
    }));
    registry.lock().insert(NodeId(number), Arc::downgrade(&groups));
    groups
}

/// Starts all groups and spreads their leaders over the nodes.
async fn start(nodes: &[Arc<Groups<MailMachine>>], count: u32) {
    let machine = Arc::new(MailMachine::new(Arc::new(NullSink), Arc::new(NoInlineBlobs), Formats::default()));
    for id in 1..=count {
        let number = |node: NodeId| ReplicaId(u64::from(id) << 32 | node.0);
        let voters: BTreeMap<_, _> = nodes.iter().map(|node| (number(node.node()), node.node())).collect();
        let mut replicas = Vec::new();
        for node in nodes {
            let started = node.start(GroupId(id), number(node.node()), Arc::clone(&machine)).await;
            let started = started.expect("a replica");
            let preferred = nodes[id as usize % nodes.len()].node();
            started.prefer_leader(Some(number(preferred)));
            replicas.push(started);
        }
        replicas[id as usize % nodes.len()].initialize(voters).await.expect("a group");
    }
}

/// Proposes one entry to every group concurrently, through its leader, and returns the sorted latencies.
async fn write(nodes: &[Arc<Groups<MailMachine>>], count: u32, salt: u64) -> Vec<Duration> {
    let writes = (1..=count).map(|id| async move {
        let begun = Instant::now();
        loop {
            let replicas = nodes.iter().filter_map(|node| node.get(GroupId(id)).ok());
            let leads = |replica: &Arc<Group<MailMachine>>| replica.status().role == Role::Leader;
            for leader in replicas.filter(leads) {
                let proposed = leader.propose(entry(salt << 32 | u64::from(id)));
                let written = tokio::time::timeout(Duration::from_millis(200), proposed).await;
                if let Ok(Ok(_)) = written {
                    return begun.elapsed();
                }
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    let mut times = join_all(writes).await;
    times.sort();
    times
}

fn print_latencies(what: &str, times: &[Duration]) {
    let at = |percent: usize| times.get((times.len() * percent / 100).min(times.len() - 1));
    let [half, most, all] = [50, 99, 100].map(|percent| at(percent).copied().unwrap_or_default());
    println!("{what}: p50 {half:.1?}, p99 {most:.1?}, longest {all:.1?}");
}

/// Returns the CPU time used by this process so far.
fn cpu_time() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: u64 = fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 10)
}

/// Returns the resident memory of this process, in bytes.
fn resident() -> u64 {
    let statm = fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: u64 = statm.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * 4096
}

async fn cost(what: &str) {
    let (begun, before) = (Instant::now(), cpu_time());
    tokio::time::sleep(MEASUREMENT_TIME).await;
    let share = (cpu_time() - before).as_secs_f64() / begun.elapsed().as_secs_f64();
    println!("{what}: {:.2} % of one core", share * 100.0);
}

async fn quiesced(nodes: &[Arc<Groups<MailMachine>>], count: u32) -> Duration {
    let begun = Instant::now();
    while nodes.iter().any(|node| node.quiesced() < count as usize) {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    begun.elapsed()
}

async fn run(root: &std::path::Path, count: u32) {
    let registry = Nodes::default();
    let mut nodes: Vec<_> = (1..=3).map(|number| node(number, root, &registry)).collect();
    let empty = resident();
    start(&nodes, count).await;
    print_latencies("first write", &write(&nodes, count, 1).await);
    let each = (resident() - empty) / u64::from(count * 3);
    println!("memory of a replica: {} KiB", each / 1024);
    println!("all quiesced after: {:.1?}", quiesced(&nodes, count).await);
    cost("quiesced").await;
    print_latencies("write that wakes", &write(&nodes, count, 2).await);
    print_latencies("write after that", &write(&nodes, count, 3).await);
    println!("all quiesced after: {:.1?}", quiesced(&nodes, count).await);
    for (what, salt) in [("quiesced", 4), ("in use", 5)] {
        // The last node fails without notice.
        let dead = nodes.pop().expect("a node");
        registry.lock().remove(&dead.node());
        print_latencies(
            &format!("write after a node died, groups {what}"),
            &write(&nodes, count, salt).await,
        );
        nodes.push(Arc::clone(&dead));
        registry.lock().insert(dead.node(), Arc::downgrade(&dead));
        write(&nodes, count, salt + 10).await;
    }
    for node in &nodes {
        node.shutdown().await.expect("a graceful shutdown");
    }
}

fn main() {
    let count = std::env::args().filter_map(|argument| argument.parse().ok()).next();
    let root = tempfile::tempdir().expect("a temporary directory");
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    runtime.block_on(run(root.path(), count.unwrap_or(256)));
}
