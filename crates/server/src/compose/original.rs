//! Finds out whether the cluster that a data directory belongs to still runs, before `facteur recover` supersedes it, and whether a
//! new cluster may replace a lost one.

use std::time::Duration;

use data_dir::DataDir;
use futures::future::join_all;
use host::exit::Failure;
use mailstore::{ClusterId, GroupId, Takeover};
use rpc::DirectoryClient;
use settings::Settings;
use tokio::time::timeout;
use topology::{PredecessorCluster, Topology, codec};

use super::ProcessContext;
use super::topology_clients::TopologyClients;
use crate::{Build, options};

/// Timeout of a request to a witness.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the requests that frame the wait for an answer at the backup destination.
const BACKUP_TIME_MAX: Duration = Duration::from_secs(60);

/// What the witnesses know of a cluster.
#[derive(Default)]
pub struct Witnessed {
    /// Each sign that it still runs.
    pub signs_of_life: Vec<String>,
    /// Each witness that could not be asked, with the cause.
    pub unasked: Vec<String>,
    /// The highest takeover number.
    pub takeover: Takeover,
    /// The highest group in the backup.
    pub last_group: Option<GroupId>,
    /// Whether the operator has chosen to supersede whatever they know.
    pub is_overruled: bool,
    /// Whether the backup destination has answered, or there is none.
    pub has_asked_backup: bool,
}

impl Witnessed {
    /// Asks the nodes of the settings and of the topology. The calls name no cluster, so they stop no node.
    pub async fn ask_nodes(&mut self, settings: &Settings, data: &DataDir, build: &Build, known: &Topology) {
        let context = ProcessContext::of(settings.clone(), data.clone(), build);
        let clients = match context.and_then(|context| TopologyClients::open(&context)) {
            Ok(clients) => clients,
            Err(failure) => {
                return self.unasked.push(format!("the other nodes: {}", failure.lines().join("; ")));
            }
        };
        let dialers = clients.dialers(Some(known)).await;
        let answers = dialers.iter().map(|dialer| async move {
            timeout(REQUEST_TIMEOUT, DirectoryClient::new(dialer).describe()).await
        });
        for node in join_all(answers).await.into_iter().flatten().flatten() {
            let topology = node.directory.and_then(|encoded| codec::decode_topology(encoded).ok());
            let topology = topology.filter(|topology| topology.cluster == known.cluster);
            let sign = format!("{} still answers", node.name);
            // A node that has removed this one does not name its cluster.
            if (topology.is_some() || node.excluded_at.is_some()) && !self.signs_of_life.contains(&sign) {
                self.signs_of_life.push(sign);
            }
            self.takeover = self.takeover.max(topology.map(|topology| topology.takeover).unwrap_or_default());
        }
    }

    /// Asks the backup destination. With `announce_wait`, it also waits there for a sign of life.
    pub async fn ask_backup(
        &mut self,
        settings: &Settings,
        known: &Topology,
        announce_wait: Option<&dyn Fn(Duration)>,
    ) {
        let ask = async |repository: backup::Repository, patience: Duration| {
            self.takeover = self.takeover.max(repository.takeovers().await?.highest());
            self.last_group = repository.groups().await?.pop();
            if self.last_group.is_none() {
                self.unasked
                    .push("the backup: the destination has none of this cluster; is it mounted?".to_owned());
            }
            if let Some(announce_wait) = announce_wait {
                announce_wait(patience);
                if repository.is_in_use(patience).await? {
                    self.signs_of_life.push("a node still writes to the backup".to_owned());
                }
            }
            Ok(())
        };
        match at_destination(settings, known, ask).await {
            Ok(()) => self.has_asked_backup = true,
            Err(cause) => self.unasked.push(format!("the backup destination: {cause}")),
        }
    }
}

/// Returns the lost cluster that a new one with this ID may replace.
pub(super) async fn predecessor(
    settings: &Settings,
    own: ClusterId,
) -> Result<Option<PredecessorCluster>, Failure> {
    let Some(options) = options::backup::backups(settings)? else {
        return Ok(None);
    };
    let found = timeout(REQUEST_TIMEOUT, storage_node::find_predecessor(&options.destination, own)).await;
    let Ok(Ok(found)) = found else {
        return Ok(Some(PredecessorCluster::Unknown));
    };
    if let Some(cluster) = found {
        tracing::warn!(%cluster, "the backup has another cluster; a new one defers unknown addresses and creates no account by login");
    }
    Ok(found.map(PredecessorCluster::Found))
}

/// Writes a recovery's number to the backup destination, if there is one.
pub async fn record_takeover(
    settings: &Settings,
    recovered: &Topology,
    takeover: Takeover,
) -> Result<(), String> {
    let is_numbered = recovered.takeover == takeover;
    at_destination(settings, recovered, async |repository, _| {
        repository.record_takeover(takeover, is_numbered).await
    })
    .await
}

/// Calls `work` with the cluster's backups, and with the time within which a running node visits them.
async fn at_destination(
    settings: &Settings,
    known: &Topology,
    work: impl AsyncFnOnce(backup::Repository, Duration) -> backup::Result<()>,
) -> Result<(), String> {
    let options =
        options::backup::backups(settings).map_err(|failure: Failure| failure.lines().join("; "))?;
    let Some(destination) = options.map(|options| options.destination) else {
        return Ok(());
    };
    let interval = storage_node::visit_interval_max(&destination.location);
    let work = async { work(destination.open(known.cluster).await?, interval).await };
    let outcome = timeout(interval + BACKUP_TIME_MAX, work).await.map_err(|_| "it does not respond")?;
    outcome.map_err(|error| error.to_string())
}
