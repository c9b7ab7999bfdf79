//! Grows a cluster under load only by adding machines, so that it has to split and move its groups by itself. Then compares all
//! acknowledged mail, in the cluster and after a restore.

mod plot;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::ledger::{Ledger, Load, add_accounts};
use cluster_tests::placement::{cluster_on, is_done, on_disk, restore_elsewhere, shares, splitting};
use cluster_tests::{Scratch, Server, log, mail, wait};
use serde_json::Value;

const FOUNDERS: usize = 3;
const FIRST_GROUPS: u64 = 3;
const GROUP_MIB_MAX: u64 = 6;
/// Leaves room for the bodies that a split has moved, which their source keeps for `storage.blob_retention`.
const DISK_MIB: u64 = 160;
/// A node is added whenever the cluster has this many messages for each.
const MESSAGES_PER_NODE: usize = 150;
const LOAD: Load =
    Load { accounts: 300, clients: 3, message: |subject, _| mail::incompressible_message(subject, 70_000) };
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// A step that takes longer counts as a hang.
const STEP_TIME_MAX: Duration = Duration::from_secs(300);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "figures splits", about = "Grow a cluster under load, only by adding storage nodes")]
pub struct Options {
    /// Final number of storage nodes.
    #[arg(long, default_value_t = 12, value_parser = clap::value_parser!(u8).range(3..))]
    pub nodes: u8,
    /// Draw the shares of the disks over time in this file.
    #[arg(long)]
    pub svg: Option<PathBuf>,
}

/// The used share of each node's disk at one time, in percent.
struct Sample {
    seconds: u64,
    shares: BTreeMap<String, u64>,
}

struct History {
    began: Instant,
    samples: Vec<Sample>,
    /// The size of each new group when it was first seen with slots. That is what its split copied, and a little new mail.
    copied_bytes: BTreeMap<u64, u64>,
}

/// Runs the trial and reports its figures.
///
/// # Errors
/// Fails if a command fails, acknowledged mail is missing or differs, or the cluster does not come to rest.
///
/// # Panics
/// Without root, or if a server does not come up.
pub fn measure(options: &Options, say: &dyn Fn(&str)) -> Result<(), String> {
    let scratch = Scratch::new();
    let disks = Vec::from_iter((0..options.nodes).map(|_| Disk::make(FileSystem::Ext4, DISK_MIB)));
    let adjust = |server| {
        splitting(server, GROUP_MIB_MAX, &scratch).set("storage", "groups", &FIRST_GROUPS.to_string())
    };
    let mut cluster = cluster_on(&disks[..FOUNDERS], adjust);
    add_accounts(&cluster, LOAD.accounts);
    let ledger = Ledger::begin(&cluster.proxies, LOAD);
    let mut history = History { began: Instant::now(), samples: Vec::new(), copied_bytes: BTreeMap::new() };
    for count in FOUNDERS..=disks.len() {
        history.record_until(&cluster.nodes[0], |_| ledger.count() >= count * MESSAGES_PER_NODE)?;
        say(&format!("{count} nodes: {}", ledger.take_figures()));
        if let Some(disk) = disks.get(count) {
            let server = adjust(on_disk(cluster.joining_node_options(), disk));
            cluster.nodes.push(Server::start_process(server));
            cluster.nodes[0].admin_ok(&["node", "add", "--wait", &format!("node-{}", count + 1)]);
        }
    }
    let outcome = ledger.end();
    say(&format!("mail stops after {:.0?}", history.began.elapsed()));
    // A plan is also empty while a new leader measures its group.
    let mut empty_plans = 0;
    let end = history.record_until(&cluster.nodes[0], |plan| {
        empty_plans = if is_done(plan) { empty_plans + 1 } else { 0 };
        empty_plans == 3
    })?;
    say(&format!("at rest after {:.0?}", history.began.elapsed()));
    say(&format!("shares (target: within 10 points): {:?}", shares(&end)));
    let mail_bytes: usize = outcome.acknowledged.values().flatten().map(Vec::len).sum();
    say(&format!(
        "{} splits copied {:.2} times the final {} MB (target: below 1.2)",
        history.copied_bytes.len(),
        history.copied_bytes.values().sum::<u64>() as f64 / mail_bytes as f64,
        mail_bytes / 1_000_000
    ));
    if let Some(path) = &options.svg {
        std::fs::write(path, plot::draw(&history.samples))
            .map_err(|error| format!("failed to write {}: {error}", path.display()))?;
    }

    let count = outcome.compare(cluster.access())?;
    let restored = log::timed("restoring", || restore_elsewhere(cluster, &scratch, count));
    outcome.compare(restored.access())?;
    say(&format!("all {count} messages are unchanged, also after a restore"));
    if outcome.failed > 0 {
        return Err(format!("{} operations failed", outcome.failed));
    }
    Ok(())
}

impl History {
    /// Takes samples until `is_over` accepts the output of `layout plan`, and returns that.
    fn record_until(
        &mut self,
        node: &Server,
        mut is_over: impl FnMut(&Value) -> bool,
    ) -> Result<Value, String> {
        let deadline = Instant::now() + STEP_TIME_MAX;
        loop {
            let plan = node.admin_json(&["layout", "plan"]);
            self.samples.push(Sample { seconds: self.began.elapsed().as_secs(), shares: shares(&plan) });
            for group in node.admin_json(&["group", "list"]).as_array().into_iter().flatten() {
                if let Some(id) = group["group"].as_u64().filter(|id| *id > FIRST_GROUPS)
                    && let Some(bytes) = group["content_bytes"].as_u64()
                    && group["slots"] != 0
                {
                    self.copied_bytes.entry(id).or_insert(bytes);
                }
            }
            if is_over(&plan) {
                return Ok(plan);
            }
            if Instant::now() > deadline {
                return Err(format!("a step did not end within {STEP_TIME_MAX:?}: {plan}"));
            }
            wait::pass(SAMPLE_INTERVAL);
        }
    }
}
