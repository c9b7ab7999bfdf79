//! Serves the status page of a storage node.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use diagnosis::{ClusterState, Diagnosis};
use observability::Health;
use replicas::Reporter;
use rpc::{ClusterAdmin, ProcessChecks};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Checks;

/// How long a page is reused. Anyone who reaches the port can request it, and each new one asks every node.
const PAGE_AGE_MAX: Duration = Duration::from_secs(2);
/// How long the page reuses a probe, so that an open browser tab does not keep logging in to other servers.
const PROBE_AGE_MAX: Duration = Duration::from_mins(1);

/// The page, which is available once the node has started.
#[derive(Clone, Default)]
pub struct StatusPage {
    sources: Arc<OnceLock<(Arc<Reporter>, Arc<Checks>)>>,
    /// The last page and its time. The lock is held while a new one is made, so that requests share it.
    latest: Arc<Mutex<Option<(Instant, String)>>>,
}

impl StatusPage {
    /// Adds the page to the health endpoints.
    pub fn serve_with(&self, health: Health) -> Health {
        let page = self.clone();
        health.with_status_page(move || Box::pin(page.clone().html()))
    }

    /// Makes the page available. Later calls have no effect.
    pub fn connect(&self, reporter: Arc<Reporter>, checks: Arc<Checks>) {
        let _ = self.sources.set((reporter, checks));
    }

    async fn html(self) -> Result<String, String> {
        let starting = || "this node is starting or waiting for its cluster; /readyz says why".to_owned();
        let (reporter, checks) = self.sources.get().ok_or_else(starting)?;
        let mut latest = self.latest.lock().await;
        if let Some((_, html)) = latest.as_ref().filter(|(at, _)| at.elapsed() < PAGE_AGE_MAX) {
            return Ok(html.clone());
        }
        let topology = checks.known.get().ok_or_else(starting)?;
        let (nodes, processes) = tokio::join!(reporter.report(), checks.check_all(PROBE_AGE_MAX, false));
        let state = ClusterState::new((*topology).clone(), nodes.map_err(|_| starting())?);
        let diagnosis = Diagnosis::of(state, processes.unwrap_or_default());
        let now = jiff::Timestamp::try_from(host::now()).unwrap_or_default();
        let html = diagnosis::status_page(&diagnosis, checks.own.name(), &format!("{now:.0}"));
        *latest = Some((Instant::now(), html.clone()));
        Ok(html)
    }
}
