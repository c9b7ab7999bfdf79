//! Bounds the log of all groups together, which a start reads completely.
//!
//! While the bytes that snapshots could free exceed the bound, the replicas with the most are asked to free them. The
//! request is repeated at every check, so a replica that cannot comply delays no other.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::{Monitored, Peers};
use crate::ReplicaId;

/// An entry counts as recent for between one and two of these after it was applied. That gives the backup, which reads
/// the log every two seconds, time to copy it.
const RECENT_FOR: Duration = Duration::from_secs(5);

/// Maximum number of replicas asked in one check.
const TRIMS_MAX: usize = 8;

/// The first entry of each replica that was not yet applied at some time.
type Positions = BTreeMap<ReplicaId, u64>;

impl Peers {
    /// Checks the size of the log once in each ping interval, forever.
    pub(super) async fn bound_log(&self) {
        let mut recent = Positions::new();
        let mut newer = Positions::new();
        let mut sampled = Instant::now();
        loop {
            sleep(self.options.ping_interval).await;
            if sampled.elapsed() >= RECENT_FOR {
                let position = |replica: &Arc<dyn Monitored>| (replica.replica(), replica.first_unapplied());
                recent = std::mem::replace(&mut newer, self.all().iter().map(position).collect());
                sampled = Instant::now();
            }
            if self.log.upgrade().map_or(0, |log| log.entry_bytes()) > self.options.log_bytes_max {
                // A replica whose queue is full is asked again.
                let _ = timeout(self.options.ping_interval, self.trim_largest(&recent)).await;
            }
        }
    }

    async fn trim_largest(&self, recent: &Positions) {
        let measure = |replica: Arc<dyn Monitored>| {
            let recent = recent.get(&replica.replica()).copied().unwrap_or_default();
            (replica.reclaimable_log_bytes(recent), recent, replica)
        };
        let mut replicas: Vec<_> = self.all().into_iter().map(measure).collect();
        replicas.sort_by_key(|(bytes, ..)| Reverse(*bytes));
        let mut total: u64 = replicas.iter().map(|(bytes, ..)| bytes).sum();
        let mut trims = Vec::new();
        for (bytes, recent, replica) in replicas.into_iter().take(TRIMS_MAX) {
            if total <= self.options.log_bytes_max {
                break;
            }
            tracing::debug!(group = replica.group().0, bytes, total, "trimming the log of a group");
            trims.push(replica.trim_log(recent));
            total -= bytes;
        }
        join_all(trims).await;
    }
}
