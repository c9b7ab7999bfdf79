//! What the tests and the benchmarks of placement share: clusters on small disks, and clusters whose groups split.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::cluster::{Cluster, Plan};
use crate::disk::{Disk, FileSystem};
use crate::network::Party;
use crate::server::lift_limits;
use crate::{Scratch, Server, ServerOptions, wait};

const RESERVE_BYTES: u64 = 24 << 20;

/// Returns two small disks, followed by three of five times their size.
#[must_use]
pub fn unequal_disks() -> [Disk; 5] {
    [64, 64, 320, 320, 320].map(|size_mib| Disk::make(FileSystem::Ext4, size_mib))
}

/// Starts a proxy, and a storage node on each disk.
#[must_use]
pub fn cluster_on(disks: &[Disk], adjust: impl Fn(ServerOptions) -> ServerOptions) -> Cluster {
    let plan = Plan { nodes: disks.len(), ..Plan::default() };
    Cluster::build(plan, |party, options| match party {
        Party::Node(index) => adjust(on_disk(options, &disks[index])),
        Party::Proxy(_) | Party::Clients => adjust(options),
    })
}

/// Puts a storage node on a small disk.
#[must_use]
pub fn on_disk(options: ServerOptions, disk: &Disk) -> ServerOptions {
    options
        .slow_elections()
        .data(&disk.path().join("data"))
        .set("storage", "reserve_bytes", &format!("\"{RESERVE_BYTES}B\""))
        .set("storage", "blob_segment_bytes", "\"2MiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
}

/// Returns the free space of such a disk above its reserve.
#[must_use]
pub fn spare_bytes(disk: &Disk) -> u64 {
    disk.free_bytes().saturating_sub(RESERVE_BYTES)
}

/// Returns the used share of each disk in percent, from the output of `layout plan`.
#[must_use]
pub fn shares(plan: &Value) -> BTreeMap<String, u64> {
    let share = |node: &Value| Some((node["node"].as_str()?.to_owned(), node["used_percent"].as_u64()?));
    plan["nodes"].as_array().into_iter().flatten().filter_map(share).collect()
}

/// Returns whether `layout plan` shows no move and no split.
#[must_use]
pub fn is_done(plan: &Value) -> bool {
    plan["changes"][0].is_null() && plan["splits"][0].is_null()
}

/// Lets groups split above a size, with a backup in `scratch`.
#[must_use]
pub fn splitting(options: ServerOptions, group_mib_max: u64, scratch: &Scratch) -> ServerOptions {
    with_backup(lift_limits(options), scratch).slow_elections().set("cluster", "rebalance", "true").set(
        "cluster",
        "group_bytes_max",
        &format!("\"{group_mib_max}MiB\""),
    )
}

/// Waits until the backup in `scratch` has this many messages, destroys its cluster, and restores it on a new server. It requests
/// no backup run, because a split must see to that.
///
/// # Panics
/// If the backup remains incomplete, or the restore fails.
#[must_use]
pub fn restore_elsewhere(cluster: Cluster, scratch: &Scratch, messages: usize) -> Server {
    let listed = cluster.nodes[0].admin_json(&["backup", "list"]);
    let restore = ["restore", "--all", "--from", listed["cluster"].as_str().expect("an ID")];
    let server = Server::start_process(with_backup(ServerOptions::default(), scratch));
    let run = |options: &[&str]| {
        server.admin_command(&restore).arguments(options).within(5 * wait::LIMIT).succeed()
    };
    wait::until("the backup to have all mail", || {
        let accounts: Value = serde_json::from_str(&run(&["--dry-run", "--output", "json"])).ok()?;
        let counts = accounts.as_array()?.iter().filter_map(|account| account["stored"].as_u64());
        (counts.sum::<u64>() >= messages as u64).then_some(())
    });
    drop(cluster);
    run(&[]);
    server
}

fn with_backup(options: ServerOptions, scratch: &Scratch) -> ServerOptions {
    options.set("backup", "destination", &format!("{:?}", scratch.join("backup"))).set(
        "backup",
        "log_interval",
        "\"1s\"",
    )
}
