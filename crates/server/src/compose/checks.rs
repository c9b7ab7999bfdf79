//! Collects what the diagnosis needs from all processes, for `facteur doctor`, `cluster status` and the status page.
//!
//! A storage node asks the others for their reports. Other processes have no listener for that, so they send theirs as
//! heartbeats to the nodes of the topology group. Nothing is stored on disk.

mod absence;
mod heartbeats;
mod overview;
mod own_report;
mod restart;
mod status_page;
mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use mailstore::StoreError;
use parking_lot::Mutex;
use router::TopologyCache;
use rpc::{ProcessChecks, ProcessChecksClient, ProcessReport};
use topology::{Node, NodeState};

use super::topology_clients::TopologyClients;
use heartbeats::Heartbeats;
pub use own_report::OwnReport;
pub use restart::{CheckSettings, Launch, RestartCheck};
pub use status_page::StatusPage;
use waits::Waits;

/// Timeout for another node's report, which includes the timeout of its probes.
const PEER_TIMEOUT: Duration = Duration::from_secs(7);

/// This process's part in checking the cluster.
pub struct Checks {
    own: OwnReport,
    heard: Heartbeats,
    known: TopologyCache,
    dialers: Arc<TopologyClients>,
    /// Clients by the name and address of their node.
    clients: Mutex<BTreeMap<(String, String), ProcessChecksClient>>,
}

impl Checks {
    pub fn new(own: OwnReport, known: TopologyCache, dialers: Arc<TopologyClients>) -> Self {
        Self { own, heard: Heartbeats::default(), known, dialers, clients: Mutex::default() }
    }

    /// Returns the waits that this process reports.
    pub fn waits(&self) -> &Waits {
        &self.own.waits
    }

    /// Returns the clients of these nodes, and closes all others.
    fn clients_of<'a>(&self, nodes: impl Iterator<Item = &'a Node>) -> Vec<ProcessChecksClient> {
        let mut clients = self.clients.lock();
        let wanted = nodes.filter(|node| node.state != NodeState::Lost).filter_map(|node| {
            let key = (node.name.clone(), node.address.clone());
            let client = match clients.get(&key) {
                Some(client) => client.clone(),
                None => ProcessChecksClient::new(&self.dialers.dialer(Some(&node.name), &node.address)?),
            };
            Some((key, client))
        });
        *clients = wanted.collect();
        clients.values().cloned().collect()
    }
}

#[async_trait]
impl ProcessChecks for Checks {
    async fn check_all(
        &self,
        age_max: Duration,
        with_metrics: bool,
    ) -> Result<Vec<ProcessReport>, StoreError> {
        let known = self.known.get();
        let nodes = known.iter().flat_map(|known| known.nodes.values());
        let nodes = nodes.filter(|node| node.name != self.own.name() && node.state != NodeState::Lost);
        let peers = self.clients_of(nodes.clone());
        let asked = peers.iter().map(|peer| async move {
            let response = tokio::time::timeout(PEER_TIMEOUT, peer.check_node(age_max, with_metrics)).await;
            response.ok().and_then(Result::ok).unwrap_or_default()
        });
        let (own, others) = tokio::join!(self.check_node(age_max, with_metrics), join_all(asked));
        let mut reports: Vec<ProcessReport> = own?.into_iter().chain(others.into_iter().flatten()).collect();
        let silent = nodes.filter(|node| {
            !reports.iter().any(|report| report.name == node.name && report.has_role("storage"))
        });
        let asked = silent.filter_map(|node| {
            let dialer = self.dialers.dialer(Some(&node.name), &node.address)?;
            Some(absence::find(node.name.clone(), dialer))
        });
        let absences = join_all(asked.collect::<Vec<_>>()).await.into_iter().flatten().collect();
        if let Some(own) = reports.first_mut() {
            own.absences = absences;
        }
        // Several nodes hear from each proxy; keep its latest heartbeat.
        reports.sort_by_cached_key(|report| (heartbeats::key(report), report.silent));
        reports.dedup_by_key(|report| heartbeats::key(report));
        Ok(reports)
    }

    async fn check_node(
        &self,
        age_max: Duration,
        with_metrics: bool,
    ) -> Result<Vec<ProcessReport>, StoreError> {
        let mut own = self.own.report(age_max).await;
        own.metrics = with_metrics.then(|| self.own.metrics()).flatten();
        Ok([own].into_iter().chain(self.heard.reports()).collect())
    }

    async fn heartbeat(&self, report: ProcessReport, is_leaving: bool) -> Result<(), StoreError> {
        self.heard.record(report, is_leaving)
    }
}
