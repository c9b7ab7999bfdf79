//! Heartbeats, by which the storage nodes know the other processes.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::HEARTBEAT_INTERVAL;
use futures::future::join_all;
use mailstore::{GroupId, StoreError};
use parking_lot::Mutex;
use rpc::{ProcessChecks, ProcessReport, WaitReport};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Checks;

/// How long a silent process is remembered. Autoscalers remove proxies, so none is expected forever.
const MEMORY: Duration = Duration::from_mins(5);
/// Maximum number of remembered processes.
const PROCESSES_MAX: usize = 10_000;
/// Timeout of one heartbeat. The last one delays the shutdown.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which a process that sends heartbeats tests its services.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// Interval at which it looks for waits of its clients.
const WAITS_INTERVAL: Duration = Duration::from_millis(500);

fn has_waits(waits: &[WaitReport]) -> bool {
    waits.iter().any(|waits| waits.long + waits.timed_out + waits.shed > 0)
}

/// Identifies a process.
pub(super) fn key(report: &ProcessReport) -> (String, String) {
    (report.name.clone(), report.instance.clone())
}

/// The last heartbeat of each process.
#[derive(Default)]
pub(super) struct Heartbeats(Mutex<BTreeMap<(String, String), (Instant, ProcessReport)>>);

impl Heartbeats {
    pub(super) fn record(&self, report: ProcessReport, is_leaving: bool) -> Result<(), StoreError> {
        let mut heard = self.0.lock();
        if heard.remove(&key(&report)).is_none() {
            heard.retain(|_, (at, _)| at.elapsed() < MEMORY);
        }
        if heard.len() >= PROCESSES_MAX {
            return Err(StoreError::unavailable("too many processes send heartbeats"));
        }
        // A storage node speaks for itself.
        if !is_leaving && !report.has_role("storage") {
            heard.insert(key(&report), (Instant::now(), report));
        }
        Ok(())
    }

    pub(super) fn reports(&self) -> Vec<ProcessReport> {
        let heard = self.0.lock();
        let recent = heard.values().filter(|(at, _)| at.elapsed() < MEMORY);
        let reports = recent.map(|(at, report)| ProcessReport {
            silent: Duration::from_secs(at.elapsed().as_secs()),
            ..report.clone()
        });
        reports.collect()
    }
}

impl Checks {
    /// Sends heartbeats until `leaving` is cancelled, then tells the nodes not to expect more.
    pub async fn send_heartbeats(&self, leaving: CancellationToken) {
        let beating = async {
            // Announce the process before its first probes, which may be slow.
            self.send(self.own.without_services(), false).await;
            loop {
                let report = self.own.report(PROBE_INTERVAL).await;
                let has_told = has_waits(&report.waits);
                let broken_links = report.broken_links.clone();
                self.send(report, false).await;
                // A broken link and the first wait are reported at once, so that the doctor is not content until the next heartbeat.
                let due = Instant::now() + HEARTBEAT_INTERVAL;
                while Instant::now() < due
                    && broken_links == self.own.broken_links()
                    && (has_told || !has_waits(&self.own.waits.report()))
                {
                    tokio::time::sleep(WAITS_INTERVAL).await;
                }
            }
        };
        // Cancel-safe: the state is only in memory.
        let _: Option<()> = leaving.run_until_cancelled(beating).await;
        self.send(self.own.without_services(), true).await;
    }

    async fn send(&self, report: ProcessReport, is_leaving: bool) {
        let Some(known) = self.known.get() else { return };
        let listens = |node| known.groups.get(&GroupId(0)).is_none_or(|group| group.on(node).is_some());
        let nodes = known.nodes.iter().filter(|(id, _)| listens(**id));
        let clients = self.clients_of(nodes.map(|(_, node)| node));
        let sent = clients
            .iter()
            .map(|node| tokio::time::timeout(SEND_TIMEOUT, node.heartbeat(report.clone(), is_leaving)));
        // A node that is down or of an earlier version misses nothing that mail depends on.
        join_all(sent).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn sender_is_remembered_until_it_leaves_or_stays_silent() {
        let heard = Heartbeats::default();
        let record = |instance: &str, is_leaving| {
            let report = ProcessReport { instance: instance.to_owned(), ..ProcessReport::default() };
            heard.record(report, is_leaving).expect("recorded");
        };
        let silences = || Vec::from_iter(heard.reports().iter().map(|report| report.silent.as_secs()));
        record("first", false);
        tokio::time::advance(Duration::from_secs(20)).await;
        record("second", false);
        assert_eq!(silences(), [20, 0]);
        record("second", true);
        assert_eq!(silences(), [20]);
        tokio::time::advance(MEMORY).await;
        assert!(silences().is_empty());
    }
}
