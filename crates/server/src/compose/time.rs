//! The cluster's steady clock, for timestamps that processes compare. It is synchronized with the storage nodes and
//! never runs behind the last time that this data directory recorded.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use audit::Actor;
use bytes::Bytes;
use data_dir::DataDir;
use host::durable_file;
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use mailstore::time::Timestamp;
use replicas::Environment;
use router::TopologyAccess;
use rpc::{NodeDescription, Submission, TopologyHandler};
use storage_node::UnprovenTime;

use super::tables::BOOT_ID_FILE;
use crate::machine::Machine;

/// File with the last steady time, in milliseconds since the Unix epoch. Without it, a machine that boots with a slow
/// clock would reject changes as too old until the clock is corrected.
const CLOCK_FILE: &str = "clock";
/// File with an [`UnprovenTime`], and the uptime and boot ID at its reading. It is empty once the clock is trusted.
const UNPROVEN_FILE: &str = "clock-unproven";
/// For how long the uptime shows what a stopped process's clock would read.
const STOP_TIME_MAX: Duration = Duration::from_hours(1);
/// How often the file is written. Responses are retained for two hours, so it need not be exact.
const PERSIST_INTERVAL: Duration = Duration::from_secs(600);
/// Interval between clock synchronizations.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// The interval while too few nodes have responded, and after a node is lost: if all nodes restart after their clocks
/// were set, they report a different time.
const SYNC_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Slower responses are too stale to use.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(5);

/// Adds this node's clock readings to the topology handler's description.
pub struct WithClocks(pub Arc<dyn TopologyHandler>);

#[async_trait]
impl TopologyHandler for WithClocks {
    fn describe(&self) -> NodeDescription {
        NodeDescription { clocks: Some(Machine::clocks()), ..self.0.describe() }
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        self.0.submit(submission).await
    }

    async fn submit_for(&self, actor: &Actor, submission: Submission) -> Result<Bytes, StoreError> {
        admin_access::audit_cluster_change(actor, submission.command.clone(), self.submit(submission)).await
    }

    async fn announce(&self, name: &str, command: Bytes) -> Result<Bytes, StoreError> {
        self.0.announce(name, command).await
    }

    fn watch(&self, epoch: u64) -> BoxStream<Bytes> {
        self.0.watch(epoch)
    }
}

/// Resumes the steady clock from the time recorded in the data directory.
pub fn resume(data: &DataDir) {
    let kept = fs::read_to_string(data.join(CLOCK_FILE)).ok();
    if let Some(kept) = kept.and_then(|text| text.trim().parse().ok()) {
        Machine::resume_from(Timestamp(kept), read_unproven(data).filter(|time| time.shown.0 >= kept));
    }
}

fn boot_id() -> Option<String> {
    Some(fs::read_to_string(BOOT_ID_FILE).ok()?.trim().to_owned())
}

/// Returns the last process's time, unless a gap since then may just as well be an outage.
fn read_unproven(data: &DataDir) -> Option<UnprovenTime> {
    let text = fs::read_to_string(data.join(UNPROVEN_FILE)).ok()?;
    let mut fields = text.split_whitespace();
    let earlier = UnprovenTime {
        since: Timestamp(fields.next()?.parse().ok()?),
        shown: Timestamp(fields.next()?.parse().ok()?),
        is_slow: fields.next()?.parse().ok()?,
    };
    let stopped_for = host::uptime().saturating_sub(Duration::from_secs(fields.next()?.parse().ok()?));
    if stopped_for < STOP_TIME_MAX && boot_id().is_some_and(|boot| fields.next() == Some(&boot)) {
        return Some(UnprovenTime { shown: earlier.shown.after(stopped_for), ..earlier });
    }
    earlier.is_slow.then_some(earlier)
}

fn encode_unproven(UnprovenTime { since, shown, is_slow }: UnprovenTime) -> String {
    format!(
        "{} {} {is_slow} {} {}\n",
        since.0,
        shown.0,
        host::uptime().as_secs(),
        boot_id().unwrap_or_default()
    )
}

/// Synchronizes with the storage nodes' clocks. Returns whether enough of them responded.
pub async fn agree(access: &TopologyAccess) -> bool {
    let asked = host::uptime();
    let clocks = access.clocks().await;
    if host::uptime().saturating_sub(asked) > RESPONSE_TIME_MAX {
        // The machine was suspended meanwhile, so the readings are stale.
        return false;
    }
    Machine::agree(&clocks);
    !clocks.is_empty()
}

/// Periodically synchronizes the clock and persists it for the next start. Never returns; cancel-safe.
pub async fn keep_synchronized(access: TopologyAccess, data: DataDir) {
    let mut kept_at = None;
    let mut kept_standing = None;
    loop {
        let pause = if agree(&access).await { SYNC_INTERVAL } else { SYNC_RETRY_INTERVAL };
        let now = host::uptime();
        let standing = Machine::unproven_time().map(|time| (time.since, time.is_slow));
        if standing != kept_standing || kept_at.is_none_or(|at| now.saturating_sub(at) >= PERSIST_INTERVAL) {
            kept_at = Some(now);
            kept_standing = standing;
            persist(&data).await;
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = until_unsettled() => {}
            () = access.node_lost() => tokio::time::sleep(SYNC_RETRY_INTERVAL).await,
        }
    }
}

async fn until_unsettled() {
    loop {
        tokio::time::sleep(SYNC_RETRY_INTERVAL).await;
        if Machine::is_clock_unsettled() {
            return;
        }
    }
}

async fn persist(data: &DataDir) {
    let data = data.clone();
    let written = tokio::task::spawn_blocking(move || {
        durable_file::replace(&data.join(CLOCK_FILE), format!("{}\n", Machine.expiry_now().0).as_bytes())?;
        let unproven = Machine::unproven_time().map(encode_unproven).unwrap_or_default();
        durable_file::replace(&data.join(UNPROVEN_FILE), unproven.as_bytes())
    });
    // This only matters if the wall clock is wrong at the next start.
    if let Ok(Err(error)) = written.await {
        tracing::warn!(%error, "failed to persist the clock");
    }
}
