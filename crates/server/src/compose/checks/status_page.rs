//! Serves the status page of a storage node, and the same diagnosis to the console's home page.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use admin_http::overview::{ClusterOverview, OverviewSource};
use async_trait::async_trait;
use diagnosis::{ClusterState, Diagnosis};
use observability::Health;
use replicas::Reporter;
use rpc::{ClusterAdmin, ProcessChecks};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Checks;
use crate::machine::Machine;

/// How long a page is reused. Anyone who reaches the port can request it, and each new one asks every node.
const PAGE_AGE_MAX: Duration = Duration::from_secs(2);
/// How long the page reuses a probe, so that an open browser tab does not keep logging in to other servers.
const PROBE_AGE_MAX: Duration = Duration::from_mins(1);

/// The page, which is available once the node has started.
#[derive(Clone, Default)]
pub struct StatusPage {
    sources: Arc<OnceLock<(Arc<Reporter>, Arc<Checks>)>>,
    /// The lock is held while a new one is made, so that requests share it.
    latest: Arc<Mutex<Option<Arc<Page>>>>,
}

struct Page {
    made: Instant,
    diagnosis: Diagnosis,
    html: String,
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
        Ok(self.page().await?.html.clone())
    }

    async fn page(&self) -> Result<Arc<Page>, String> {
        let starting = || "this node is starting or waiting for its cluster; /readyz says why".to_owned();
        let (reporter, checks) = self.sources.get().ok_or_else(starting)?;
        let mut latest = self.latest.lock().await;
        if let Some(page) = latest.as_ref().filter(|page| page.made.elapsed() < PAGE_AGE_MAX) {
            return Ok(Arc::clone(page));
        }
        let topology = checks.known.get().ok_or_else(starting)?;
        let (nodes, processes) = tokio::join!(reporter.report(), checks.check_all(PROBE_AGE_MAX, false));
        let state = ClusterState::new((*topology).clone(), nodes.map_err(|_| starting())?);
        let diagnosis = Diagnosis::of(state, processes.unwrap_or_default(), Machine::timestamp());
        let now = jiff::Timestamp::try_from(host::now()).unwrap_or_default();
        let html = diagnosis::status_page(&diagnosis, checks.own.name(), &format!("{now:.0}"));
        let made = Instant::now();
        Ok(Arc::clone(latest.insert(Arc::new(Page { made, diagnosis, html }))))
    }
}

#[async_trait]
impl OverviewSource for StatusPage {
    async fn overview(&self, shows_causes: bool) -> Result<ClusterOverview, String> {
        Ok(super::overview::of(&self.page().await?.diagnosis, shows_causes))
    }
}
