//! Latency of short reads while all accounts of a group are scanned, as a new leader does.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster_tests::Scratch;
use cluster_tests::server::PASSWORD;
use consensus::GroupOptions;
use futures::{StreamExt, stream};
use kv::{BootId, BufferOptions, BufferedEngine, Engine, ShardCount, SledEngine, SledOptions};
use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Entry, Subject};
use mailstore::ports::Mail;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use mailstore_engine::read;
use replicas::{Replicas, Replication};
use simulation::{World, WorldOptions};
use tokio::task::JoinSet;

use crate::{MACHINE, Row, TIMES, run};

/// The base size.
const ACCOUNTS: u64 = 1_000;
/// Number of accounts created concurrently.
const CONCURRENCY: usize = 256;
/// Duration of the reads. Rows are flushed once a second, and that flush is what reads wait for.
const READ_DURATION: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(1);
const USER: &str = "alice@example.org";

pub fn measure() -> Vec<Row> {
    vec![Row {
        event: format!("longest short read during a scan of the group, {ACCOUNTS} accounts"),
        took: TIMES.map(|times| run(longest_read(ACCOUNTS * times as u64))),
    }]
}

async fn longest_read(accounts: u64) -> Duration {
    let directory = Scratch::new();
    let mut world = World::new(&WorldOptions { groups: 1, ..WorldOptions::single(1) });
    let machine = world.machine_mut(MACHINE);
    machine.engine = Some(tables(&directory.join("tables")));
    machine.options.groups = GroupOptions::default();
    world.boot_all().await.expect("the node starts");
    world.add_account(USER, PASSWORD).await.expect("an account");
    let session = world.session(USER, PASSWORD).await.expect("a login");
    let replicas = world.first_running().replicas.clone();
    let group = replicas.groups()[0];
    fill(&replicas, group, accounts).await;
    let mut others = JoinSet::<()>::new();
    let (reader, writer) = (replicas.clone(), replicas);
    others.spawn(async move {
        loop {
            let scanned = reader.accounts_where(group, None, read::has_transfers).await;
            scanned.expect("the scan succeeds");
            tokio::task::yield_now().await;
        }
    });
    others.spawn(async move {
        loop {
            // The account already exists, so rows are written but none is added.
            let repeated = writer.propose(group, create(0)).await;
            repeated.expect("recreating the account succeeds");
            tokio::time::sleep(PAUSE).await;
        }
    });
    let (begun, mut longest) = (Instant::now(), Duration::ZERO);
    while begun.elapsed() < READ_DURATION {
        let asked = Instant::now();
        session.router.quota(&session.caller).await.expect("a response");
        longest = longest.max(asked.elapsed());
        tokio::time::sleep(PAUSE).await;
    }
    others.shutdown().await;
    longest
}

/// Returns a table engine configured like the server's.
fn tables(directory: &Path) -> Arc<dyn Engine> {
    let sled = SledEngine::open(SledOptions {
        directory: directory.to_owned(),
        shards: ShardCount::new(1).expect("one shard"),
        cache_bytes_per_shard: 64 * 1024 * 1024,
        flush_interval: Some(Duration::from_secs(5)),
        boot_id: BootId::new(""),
    });
    let buffered = BufferedEngine::new(Arc::new(sled.expect("empty tables")), BufferOptions::default());
    Arc::new(buffered.expect("a thread"))
}

async fn fill(replicas: &Replicas, group: GroupId, accounts: u64) {
    let created = stream::iter(0..accounts).map(|number| replicas.propose(group, create(number)));
    let mut created = pin!(created.buffer_unordered(CONCURRENCY));
    while let Some(created) = created.next().await {
        created.expect("an account");
    }
}

fn create(number: u64) -> Entry {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&number.to_be_bytes());
    let account = NewAccount {
        address: Address::parse(&format!("account{number}@example.org")).expect("an address"),
        credentials: Credentials::default(),
        limits: QuotaLimits::default(),
        mailboxes: Vec::new(),
    };
    Entry {
        subject: Subject::Account(AccountId(id)),
        request: None,
        time: Timestamp(0),
        command: Command::Account(AccountCommand::Create(account)),
        inline_blobs: Vec::new(),
        policy: None,
    }
}
