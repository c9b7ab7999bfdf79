//! A background writer for a machine's log, with configurable disk latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use sim_disk::SimDisk;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use wal::{Log, Wal};

/// The latency of making the log durable. Shared across restarts of the machine.
#[derive(Clone, Debug, Default)]
pub struct SlowDisk {
    millis: Arc<AtomicU64>,
    is_stalled: watch::Sender<bool>,
}

impl SlowDisk {
    /// Sets the latency of subsequent writes; zero for a healthy disk.
    pub fn set(&self, time: Duration) {
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.millis.store(millis, Ordering::Relaxed);
    }

    /// Sets whether writes wait indefinitely.
    pub fn stall(&self, is_stalled: bool) {
        self.is_stalled.send_replace(is_stalled);
    }

    async fn wait_while_stalled(&self, disk: &SimDisk) {
        let began = tokio::time::Instant::now();
        disk.report_stall(move || began.elapsed());
        // The sender is in `self`, so it is not dropped.
        let _ = self.is_stalled.subscribe().wait_for(|is_stalled| !is_stalled).await;
        disk.report_stall(Duration::default);
    }

    fn time(&self) -> Duration {
        Duration::from_millis(self.millis.load(Ordering::Relaxed))
    }

    /// Returns a log and its writer task, which is aborted when dropped.
    pub(crate) fn write(&self, wal: Wal, disk: &SimDisk) -> (Arc<Log>, Arc<JoinSet<()>>) {
        let waiting = Arc::new(Notify::new());
        let log = {
            let waiting = Arc::clone(&waiting);
            Arc::new(Log::stepped(wal, move || waiting.notify_one()))
        };
        let (written, slow) = (Arc::downgrade(&log), self.clone());
        let disk = disk.clone();
        disk.report_stall(Duration::default);
        let write = async move {
            loop {
                waiting.notified().await;
                let time = slow.time();
                if time > Duration::ZERO {
                    tokio::time::sleep(time).await;
                }
                slow.wait_while_stalled(&disk).await;
                let Some(log) = written.upgrade() else { return };
                log.step();
            }
        };
        let mut writer = JoinSet::new();
        writer.spawn(write);
        (log, Arc::new(writer))
    }
}
