//! Finds out whether this process would start again with the files that are there now.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use host::exit::Failure;
use observability::Metrics;
use pki::Certificates;
use router::TopologyCache;
use settings::{Role, Settings};

use crate::compose::ProcessContext;
use crate::compose::topology_clients::TopologyClients;
use crate::options;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Loads the settings again, and checks them and the files that they name. Blocks.
pub type CheckSettings = Arc<dyn Fn() -> Result<Settings, Failure> + Send + Sync>;

/// How a process was started.
#[derive(Clone)]
pub struct Launch {
    /// The process's settings file.
    pub settings_file: Option<PathBuf>,
    /// What `facteur config check` does.
    pub check_settings: CheckSettings,
}

/// The check, and its last result. Cheap to clone.
#[derive(Clone)]
pub struct RestartCheck {
    pub(super) launch: Launch,
    certificates: Certificates,
    known: TopologyCache,
    nodes: Arc<TopologyClients>,
    /// Held by the thread that checks, so that a hung disk blocks only one.
    turn: Arc<tokio::sync::Mutex<()>>,
    is_blocked: Arc<AtomicBool>,
}

impl RestartCheck {
    pub fn new(launch: Launch, context: &ProcessContext, nodes: Arc<TopologyClients>) -> Self {
        Self {
            launch,
            certificates: context.certificates.clone(),
            known: context.known.clone(),
            nodes,
            turn: Arc::default(),
            is_blocked: Arc::default(),
        }
    }

    /// Returns what would break the next start.
    pub async fn problem(&self) -> Option<String> {
        let this = self.clone();
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let checked = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let settings = (this.launch.check_settings)()?;
            let known = if settings.server.roles.contains(&Role::Storage) { this.known.get() } else { None };
            options::offload::check_configured(&settings, known.as_deref()).map(|()| settings)
        });
        let lines = match checked.await.ok()? {
            Ok(settings) => self
                .certificates
                .rejected_files()
                .into_iter()
                .chain(self.missing_seeds(&settings).await)
                .collect(),
            Err(failure) => failure.lines().to_vec(),
        };
        let problem = (!lines.is_empty()).then(|| lines.join("; "));
        if !self.is_blocked.swap(problem.is_some(), Ordering::Relaxed) && problem.is_some() {
            tracing::warn!(problem, "this process would not work after a restart");
        }
        problem
    }

    /// A storage node keeps the topology on its disk; any other process needs a member in its settings.
    async fn missing_seeds(&self, settings: &Settings) -> Option<String> {
        if settings.server.roles.contains(&Role::Storage) {
            return None;
        }
        let known = self.known.get()?;
        let members = known.nodes.values().filter(|node| node.state == topology::NodeState::Active);
        let seeds: Vec<_> = members.take(3).map(|node| &node.address).collect();
        self.nodes.would_miss(settings, &known).await.then(|| {
            format!(
                "settings: neither `cluster.nodes` nor `cluster.seeds` leads to a storage node of this cluster; remove \
                 `cluster.nodes`, and set `cluster.seeds = {seeds:?}`"
            )
        })
    }

    /// Keeps a metric current. Never returns, and is cancel-safe.
    pub async fn watch(self, metrics: Option<Metrics>) {
        if let Some(metrics) = metrics {
            let is_blocked = Arc::clone(&self.is_blocked);
            metrics
                .meter("server")
                .u64_observable_gauge("facteur_restart_blocked")
                .with_callback(move |observer| {
                    observer.observe(is_blocked.load(Ordering::Relaxed).into(), &[])
                })
                .build();
        }
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.problem().await;
        }
    }
}
