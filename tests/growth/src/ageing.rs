//! Ages a node under a fast clock, with a steady amount of mail.
//!
//! The node runs in this process on real files, because a server's clock cannot be sped up. Each engine gets a process of its own, so that
//! the process's writes, CPU time and memory are those of one node and its clients.

mod plot;
mod workload;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use cluster_tests::{Scratch, usage};
use consensus::GroupOptions;
use disk::RealDisk;
use kv::{
    BootId, BufferOptions, BufferedEngine, Engine, FjallEngine, FjallOptions, ShardCount, SledEngine,
    SledOptions,
};
use simulation::{World, WorldOptions};

use crate::{MACHINE, say};
use workload::Workload;

pub const MIB: u64 = 1 << 20;
/// Caches and segments are small, like the node, so that they fill early.
const CACHE_BYTES: u64 = 8 * MIB;
const SEGMENT_BYTES: u64 = 8 * MIB;

/// What is measured in each year.
const COLUMNS: [&str; 6] = [
    "kB written per delivery",
    "CPU µs per delivery",
    "Memory, MiB",
    "Tables, MiB",
    "Snapshots, MiB",
    "Whole disk, MiB",
];
type Year = [u64; COLUMNS.len()];

#[derive(clap::Parser)]
#[command(
    name = "figures ageing",
    about = "Measure the cost of a delivery over the years, with sled and with fjall"
)]
pub struct Options {
    /// Duration, on the node's clock.
    #[arg(long, default_value_t = 10)]
    years: u32,
    /// Number of accounts.
    #[arg(long, default_value_t = 2000)]
    accounts: usize,
    /// Number of those that get mail.
    #[arg(long, default_value_t = 50)]
    active: usize,
    /// Messages in the largest account. The nth has an nth of them.
    #[arg(long, default_value_t = 20_000)]
    largest: u32,
    /// Deliveries to each active account in a month.
    #[arg(long, default_value_t = 2)]
    monthly: u32,
    /// Size of a delivered message.
    #[arg(long, default_value_t = 55_000)]
    bytes: usize,
    /// Draw the results in this file.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Measure only this engine, and print each year in JSON.
    #[arg(long, value_parser = ["sled", "fjall"])]
    engine: Option<String>,
}

pub fn measure(options: &Options) {
    if let Some(engine) = &options.engine {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        return runtime.expect("a runtime").block_on(age(options, engine));
    }
    let series = ["sled", "fjall"].map(|engine| {
        let mut command = Command::new(std::env::current_exe().expect("the path of this program"));
        let ended = command
            .args(std::env::args().skip(1))
            .args(["--engine", engine])
            .stderr(Stdio::inherit())
            .output()
            .expect("a process");
        assert!(ended.status.success(), "the run with {engine} failed");
        let years = serde_json::Deserializer::from_slice(&ended.stdout).into_iter::<Year>();
        let years: Vec<_> = years.collect::<Result<_, _>>().expect("JSON");
        for (index, name) in COLUMNS.iter().enumerate() {
            let values = Vec::from_iter(years.iter().map(|year| format!("{:>7}", year[index])));
            say(&format!("{engine:<6} {name:<24}{}", values.concat()));
        }
        years
    });
    if let Some(file) = &options.svg {
        std::fs::write(file, plot::draw(&series)).expect("a writable file");
    }
}

async fn age(options: &Options, engine: &str) {
    let scratch = Scratch::new();
    let data = scratch.join("data");
    let world = start(options, engine, &data).await;
    let pid = std::process::id();
    let deliveries = 12 * u64::from(options.monthly) * options.active as u64;
    let years = async {
        let mut workload = Workload::fill(&world, options).await.expect("the accounts");
        for _ in 0..options.years {
            let written = usage::written_bytes(pid);
            let cpu_time = usage::cpu_time(pid);
            for _ in 0..12 {
                workload.pass_month().await.expect("no command fails");
            }
            let year: Year = [
                (usage::written_bytes(pid) - written) / deliveries / 1000,
                u64::try_from((usage::cpu_time(pid) - cpu_time).as_micros()).expect("a short time")
                    / deliveries,
                usage::memory_bytes(pid) / MIB,
                usage::disk_bytes(&data.join("tables")) / MIB,
                usage::disk_bytes(&data.join("snapshots")) / MIB,
                usage::disk_bytes(&data) / MIB,
            ];
            say(&format!("{year:?}"));
        }
    };
    Box::pin(world.with_maintenance(years)).await;
}

async fn start(options: &Options, engine: &str, data: &Path) -> World {
    std::fs::create_dir(data).expect("a directory");
    let mut world = World::new(&WorldOptions { groups: 1, ..WorldOptions::single(1) });
    let machine = world.machine_mut(MACHINE);
    machine.real_disk = Some(Arc::new(RealDisk::open(data).expect("a disk")));
    machine.engine = Some(tables(engine, data.join("tables")));
    machine.options.wal = wal::WalOptions { segment_bytes: SEGMENT_BYTES, ..Default::default() };
    machine.options.blobs.segment_bytes = SEGMENT_BYTES;
    machine.options.node.undelete.retention = Some(Duration::from_hours(14 * 24));
    // As on a large node, an account gets about one message between two snapshots.
    let snapshot_log_bytes = ((options.active * options.bytes) as u64).max(MIB);
    machine.options.groups = GroupOptions { snapshot_log_bytes, ..GroupOptions::default() };
    world.boot_all().await.expect("the node starts");
    world
}

pub fn tables(engine: &str, directory: PathBuf) -> Arc<dyn Engine> {
    if engine == "fjall" {
        let options = FjallOptions { directory, cache_bytes: CACHE_BYTES, memtable_bytes: CACHE_BYTES / 4 };
        return buffered(FjallEngine::open(&options).expect("the tables"));
    }
    let options = SledOptions {
        directory,
        shards: ShardCount::new(1).expect("one shard"),
        cache_bytes_per_shard: CACHE_BYTES,
        flush_interval: Some(Duration::from_millis(500)),
        boot_id: BootId::new("ageing"),
    };
    buffered(SledEngine::open(options).expect("the tables"))
}

fn buffered(engine: impl Engine + 'static) -> Arc<dyn Engine> {
    Arc::new(BufferedEngine::new(Arc::new(engine), BufferOptions::default()).expect("a thread"))
}
