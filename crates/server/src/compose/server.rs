//! The running server: the order in which its components start and shut down.

mod administration;
mod background;

use std::sync::Arc;
use std::time::Duration;

use data_dir::Presence;
use host::exit::{Exit, Failure, OrExit};
use host::tcp_socket::Socket;
use observability::{Health, Metrics};
use router::TopologyAccess;
use rpc::ReplaceableServices;
use settings::Role;
use storage_node::LocalTopology;
use tokio_util::sync::CancellationToken;
use topology::FeatureLevel;

use super::addresses::Addresses;
use super::certificate_check::CertificateCheck;
use super::checks::{Checks, Launch, OwnReport, RestartCheck, StatusPage};
use super::clients::Clients;
use super::enrolment::Enrolment;
use super::frontends::{Frontends, StorageAccess};
use super::health::{ClusterView, Phase, ReplicasCell, SharedPhase, health};
use super::listeners::Listeners;
use super::progress::{Progress, Sign};
use super::storage::Storage;
use super::tasks::Tasks;
use super::topology_clients::TopologyClients;
use super::{ProcessContext, fencing, gauges, joining, time};
use crate::options;

/// Minimum time for the last backup flush, however long the rest of the shutdown took.
const BACKUP_FLUSH_TIME_MIN: Duration = Duration::from_secs(5);

/// How long the sessions, and then the tasks, may delay a restart for a takeover.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The last step of a stop.
const CLOSING_STORAGE: &str = "closing the storage";

/// A running process.
pub struct Server {
    context: ProcessContext,
    addresses: Addresses,
    clients: Clients,
    storage: Option<Storage>,
    access: TopologyAccess,
    frontends: Frontends,
    metrics: Option<Metrics>,
    phase: SharedPhase,
    /// Cancelled when every replica has started.
    started: CancellationToken,
    presence: Arc<Presence>,
    tasks: Tasks,
    /// The health listeners. They outlive the other tasks, so that a liveness probe does not interrupt a long stop.
    probes: Tasks,
    /// Stops the admin listeners and the heartbeats.
    administration: CancellationToken,
}

impl Server {
    /// Binds the listeners, opens the storage, and serves each group as soon as its replica has started.
    /// [`started`](Self::started) signals when all have.
    ///
    /// # Errors
    ///
    /// Returns the cause of a failed startup.
    pub async fn start(
        context: ProcessContext,
        metrics: Option<Metrics>,
        launch: &Launch,
    ) -> Result<Self, Failure> {
        let mut listeners = Listeners::open(&context)?;
        let addresses = listeners.addresses(&context);
        let phase = SharedPhase::default();
        let progress = Progress::of_start();
        let opened = ReplicasCell::default();
        let mut tasks = Tasks::default();
        let mut probes = Tasks::default();
        // Health probes are answered during a long log replay.
        let cluster = ClusterView::new(&context, Arc::clone(&opened));
        let listening = listeners.listener_status.clone();
        let page = StatusPage::default();
        let mut health = health(phase.clone(), listening.clone(), cluster);
        if context.has_role(Role::Storage) {
            health = page.serve_with(health);
        }
        let sockets = std::mem::take(&mut listeners.metrics);
        serve_health(sockets, health, metrics.clone(), &mut probes);
        // Peers and administrators learn immediately that this process is starting.
        let administration = CancellationToken::new();
        let (offer, admin) = serve_grpc(&mut listeners, &administration, &mut tasks);
        let topology_clients = Arc::new(TopologyClients::open(&context)?);
        let access = TopologyAccess::new(Arc::clone(&topology_clients) as _, context.known.clone());
        time::resume(&context.data);
        time::agree(&access).await;
        let offers = [offer.clone(), admin.clone()];
        let started = if context.has_role(Role::Storage) {
            Some(joining::start(&context, &access, &*topology_clients, &offers, &phase).await?)
        } else {
            None
        };
        let clients = Clients::new(&context.settings, metrics.as_ref())?;
        let storage = match &started {
            Some(start) => {
                progress.enter("opening the log, the blob store and the tables", Sign::Disk);
                Some(Storage::open(&context, &clients, start.placement.clone()).await?)
            }
            None => None,
        };
        let restart = RestartCheck::new(launch.clone(), &context, Arc::clone(&topology_clients));
        tasks.spawn_until_stopped(restart.clone().watch(metrics.clone()));
        let own = OwnReport::new(&context, storage.as_ref(), &clients, listening, restart, metrics.clone())?;
        let checks = Arc::new(Checks::new(own, access.known().clone(), topology_clients.clone()));
        let enrolment = Arc::new(Enrolment::new(&context, access.clone(), launch.settings_file.as_deref()));
        if let Some(storage) = &storage {
            fencing::consult(&context, storage, &access).await?;
            opened.get_or_init(|| storage.replicas.clone());
            let local = LocalTopology(storage.topology_handler());
            topology_clients.set_local(context.name.as_str(), Arc::new(local));
            offer.replace(storage.services(&context.address_book, checks.clone(), enrolment.clone()));
        }
        if context.topology.nodes.is_empty() && storage.is_none() {
            wait_for_topology(&access).await;
        }
        let frontends = open_frontends(&context, storage.as_ref(), &clients, &checks, metrics.as_ref())?;
        let mut server = Self {
            presence: Arc::new(context.data.presence()),
            addresses,
            clients,
            context,
            storage,
            access,
            frontends,
            metrics,
            phase,
            started: CancellationToken::new(),
            tasks,
            probes,
            administration,
        };
        server.start_replicas(progress);
        server.serve_administration(&admin, std::mem::take(&mut listeners.api), &checks, &page, enrolment)?;
        server.send_heartbeats(checks);
        server.maintain()?;
        server.frontends.serve(listeners, &mut server.tasks);
        server.watch_files();
        server.find_nodes(started.as_ref(), topology_clients);
        server.run_membership(started)?;
        Ok(server)
    }

    /// Returns a token that is cancelled when every replica has started.
    pub fn started(&self) -> CancellationToken {
        self.started.clone()
    }

    /// Marks the process as serving, for the readiness check.
    pub fn mark_serving(&self) {
        self.phase.set(Phase::Serving);
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Returns the check that the data directory still exists.
    pub fn presence(&self) -> Arc<Presence> {
        Arc::clone(&self.presence)
    }

    /// Returns the process's shared context.
    pub fn context(&self) -> &ProcessContext {
        &self.context
    }

    /// Returns the storage node, if it is in this process.
    pub fn storage(&self) -> Option<&Storage> {
        self.storage.as_ref()
    }

    /// Returns a handle that reloads the certificates.
    pub fn certificate_check(&self) -> CertificateCheck {
        CertificateCheck {
            certificates: self.context.certificates.clone(),
            node: self.storage.as_ref().map(|storage| storage.node.clone()),
            hash: options::storage::hash(&self.context.settings),
        }
    }

    /// Waits for a task to fail, which ends the process.
    pub async fn failed(&mut self) -> Failure {
        let failure = tokio::select! {
            failure = self.tasks.failed() => failure,
            failure = self.probes.failed() => failure,
        };
        self.presence().explain(failure).await
    }

    /// Ends all tasks at once, after a failure.
    pub fn abort(&mut self) {
        self.tasks.abort();
        self.probes.abort();
    }

    /// Closes the storage in order, so that the next start is quick, but waits for no client, peer or backup destination.
    pub async fn close(mut self) {
        self.phase.set(Phase::Stopping);
        self.administration.cancel();
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.frontends.shut_down()).await;
        self.tasks.shut_down(CLOSE_TIMEOUT).await;
        if let Some(storage) = self.storage {
            let progress = Progress::of_stop();
            progress.enter(CLOSING_STORAGE, Sign::Disk);
            storage.close().await;
        }
    }

    /// Shuts down gracefully: reports not ready, drains the frontends within the timeout, then stops storage.
    pub async fn stop(mut self) {
        self.phase.set(Phase::Stopping);
        let delay = self.context.settings.server.shutdown_delay;
        let timeout = self.context.settings.server.shutdown_timeout;
        let progress = Progress::of_stop();
        progress.enter("closing the sessions", Sign::Timeout(delay + timeout));
        tokio::time::sleep(delay).await;
        self.administration.cancel();
        let ended = tokio::time::timeout(timeout, self.frontends.shut_down());
        if ended.await.is_err() {
            tracing::warn!("sessions did not end in time; continuing shutdown");
        }
        progress.enter("ending the background work", Sign::Timeout(timeout));
        if let Some(storage) = &self.storage {
            storage.node.prepare_backup_flush();
            storage.hand_over().await;
        }
        let cancelled = tokio::time::Instant::now();
        self.tasks.shut_down(timeout).await;
        if let Some(storage) = self.storage {
            let remaining = timeout.saturating_sub(cancelled.elapsed()).max(BACKUP_FLUSH_TIME_MIN);
            if self.context.formats.level() >= FeatureLevel::FLOOR {
                progress.enter("backing up the last changes", Sign::Timeout(remaining));
                storage.node.flush_backups(remaining).await;
            }
            progress.enter(CLOSING_STORAGE, Sign::Disk);
            storage.close().await;
        }
    }
}

/// Opens the client-facing roles, and registers the gauges of the whole process.
fn open_frontends(
    context: &ProcessContext,
    storage: Option<&Storage>,
    clients: &Clients,
    checks: &Checks,
    metrics: Option<&Metrics>,
) -> Result<Frontends, Failure> {
    let storage_access =
        StorageAccess { local: storage.map(|storage| &storage.node), known: context.known.follow() };
    let frontends = Frontends::open(context, &storage_access, clients, metrics)?;
    checks.waits().connect(&frontends, storage_access.local);
    if let Some(metrics) = metrics {
        checks.waits().measure(&metrics.meter("server"));
        gauges::observe(metrics, context, &context.known, storage, frontends.routers());
        if let Some(sources) = &clients.sources {
            sources.measure(&metrics.meter("server"));
        }
    }
    Ok(frontends)
}

/// Serves the RPC and admin listeners. Their services are swapped as startup proceeds.
fn serve_grpc(
    listeners: &mut Listeners,
    administration: &CancellationToken,
    tasks: &mut Tasks,
) -> (ReplaceableServices, ReplaceableServices) {
    let offer = ReplaceableServices::default();
    let admin = ReplaceableServices::default();
    for listener in std::mem::take(&mut listeners.rpc) {
        tasks.spawn(listener.serve(offer.services(), tasks.stop_token()));
    }
    for listener in std::mem::take(&mut listeners.admin) {
        tasks.spawn(listener.serve(admin.services(), administration.clone()));
    }
    (offer, admin)
}

/// Serves the health and metrics endpoints.
fn serve_health(sockets: Vec<Socket>, health: Health, metrics: Option<Metrics>, tasks: &mut Tasks) {
    let router = observability::router(metrics, health);
    for socket in sockets {
        let router = router.clone();
        let stop = tasks.stop_token();
        tasks.spawn(async move {
            let Some(listener) = socket.listener(&stop).await else {
                return Ok(());
            };
            let served = observability::serve(listener, router, stop).await;
            served.or_exit(Exit::TemporaryFailure, "metrics listener")
        });
    }
}

/// Waits for the first topology.
async fn wait_for_topology(access: &TopologyAccess) {
    tracing::info!("looking for the cluster");
    let mut known = access.known().follow();
    let stop = CancellationToken::new();
    // `follow` returns only when it is stopped.
    tokio::select! {
        _ = known.wait_for(Option::is_some) => {}
        () = access.follow(stop) => {}
    }
}

#[cfg(test)]
mod tests {
    use consensus::{CurrentFormatVersion, Formats};
    use settings::{Settings, TableEngine};

    use super::*;

    /// Generous enough for a heavily loaded machine.
    const TIMEOUT: Duration = Duration::from_secs(60);

    #[tokio::test(flavor = "multi_thread")]
    async fn missing_data_directory_stops_the_server() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let data = directory.path().join("data");
        let mut settings = Settings::default();
        settings.server.data_dir = data.clone();
        settings.server.roles = vec![Role::Storage];
        settings.listen.metrics.clear();
        settings.storage.engine = TableEngine::Memory;
        settings.storage.groups = 1;
        let build = crate::Build {
            version: "1.0.0",
            formats: Formats::new(Arc::new(CurrentFormatVersion)),
            is_optimised: false,
        };
        let context = ProcessContext::open(settings, &build).expect("opened");
        let launch = Launch { settings_file: None, check_settings: Arc::new(|| Ok(Settings::default())) };
        let mut server = Server::start(context, None, &launch).await.expect("started");
        server.started().cancelled().await;
        std::fs::rename(&data, directory.path().join("aside")).expect("moved");
        let failure = tokio::time::timeout(TIMEOUT, server.failed()).await;
        let failure = failure.expect("detected in time");
        assert_eq!(failure.exit(), Exit::Gone);
        assert!(failure.lines()[0].contains("data directory is gone"), "{failure:?}");
    }
}
