//! Connects a storage node to the witnesses that can contradict it: its peers, the proxies and the backup destination.

use std::time::Duration;

use host::exit::{Exit, Failure};
use replicas::{Contradiction, Replicas};
use router::TopologyAccess;
use rpc::{OwnCluster, Testimony};
use storage_node::NodeBackups;
use tokio::time::{sleep, timeout};
use topology::{Command, FeatureLevel, Topology};

use super::ProcessContext;
use super::storage::{Storage, or_exit_on_start_error};

/// How long a start waits for the peers, and for the backup destination. A witness that answers later still stops the node.
const PEERS_WAIT_MAX: Duration = Duration::from_secs(1);
const BACKUP_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a node tries to tell the others of a rollback, and how long it then lets them read the topology.
const ANNOUNCEMENT_TIME_MAX: Duration = Duration::from_secs(5);
const LINGER_TIME: Duration = Duration::from_secs(1);
/// The pause between attempts to tell the other nodes.
const ANNOUNCEMENT_RETRY_PAUSE: Duration = Duration::from_millis(200);

const IF_SUCCESSOR_IS_LOST: &str = "if the recovered cluster is lost too, `facteur recover --force` continues from this data \
    and that cluster's backup";

const MAY_BE_COPY: &str = "if this is a copy of a cluster that still runs, do none of that: copy it again, and give it no backup or bucket of the \
    original. If instead a copy has written to this cluster's backup, stop the copy, run `facteur recover --claim-backup` on each \
    stopped storage node of this cluster, and start them";
const RECORDED_EARLIER: &str = "an earlier start has recorded this in the file `placement/fence`. If you have since copied newer data over this \
    directory, it mixes the files of both: copy that data into a new directory instead";

/// Fails if an earlier process in this data directory was contradicted.
pub(super) fn check_unrecorded(context: &ProcessContext) -> Result<(), Failure> {
    let disk = context.data.disk();
    let Some(contradiction) =
        or_exit_on_start_error(replicas::recorded_contradiction(&*disk), "cannot start")?
    else {
        return Ok(());
    };
    let known = replicas::persisted_topology(&*disk).ok().flatten();
    Err(failure(contradiction, known.as_ref()).advise(RECORDED_EARLIER))
}

/// Executes a committed takeover, and asks the witnesses before any replica serves.
pub(super) async fn consult(
    context: &ProcessContext,
    storage: &Storage,
    access: &TopologyAccess,
) -> Result<(), Failure> {
    let replicas = &storage.replicas;
    let backups: &NodeBackups = storage.node.as_ref();
    backups.connect(access);
    or_exit_on_start_error(Box::pin(storage.node.take_over(replicas)).await, "cannot take over")?;
    let _ = tokio::join!(
        timeout(PEERS_WAIT_MAX, access.poll_all(context.name.as_str())),
        timeout(BACKUP_WAIT_MAX, backups.consult_destination())
    );
    if let Some(testimony) = context.address_book.cluster().later_takeover() {
        fence(replicas, testimony);
    }
    if replicas.contradiction().is_some() || replicas.is_rolled_back() {
        Err(failure(replicas.await_contradiction().await, access.known().get().as_deref()))
    } else {
        Ok(())
    }
}

/// Returns once a witness has contradicted the node, which must then exit.
pub(super) async fn watch(replicas: Replicas, cluster: OwnCluster, access: TopologyAccess) -> Failure {
    let contradiction = tokio::select! {
        contradiction = replicas.await_contradiction() => contradiction,
        testimony = cluster.superseded() => {
            fence(&replicas, testimony);
            replicas.await_contradiction().await
        }
    };
    let can_announce =
        |known: &Topology| known.nodes.len() > 1 && known.feature_level >= FeatureLevel::TAKEOVERS;
    if contradiction == Contradiction::RolledBack
        && access.known().get().is_some_and(|known| can_announce(&known))
    {
        // Other nodes may have only groups of which the backup has nothing newer.
        let announce = async {
            while access.known().get().is_some_and(|known| !known.is_rolled_back)
                && access.submit(&Command::MarkRolledBack).await.is_err()
            {
                sleep(ANNOUNCEMENT_RETRY_PAUSE).await;
            }
        };
        let _ = timeout(ANNOUNCEMENT_TIME_MAX, announce).await;
        sleep(LINGER_TIME).await;
    }
    failure(contradiction, access.known().get().as_deref())
}

/// Fences the node. On a proxy's word it does so only provisionally, so that a compromised proxy cannot stop the cluster for good.
fn fence(replicas: &Replicas, testimony: Testimony) {
    let contradiction = Contradiction::Superseded(testimony.takeover);
    if testimony.is_from_storage {
        replicas.fence(contradiction);
    } else {
        replicas.fence_provisionally(contradiction);
    }
}

/// Returns why a contradicted node does not serve, and the remedy.
pub fn failure(contradiction: Contradiction, known: Option<&Topology>) -> Failure {
    let failure = Failure::new(Exit::Config, format!("cluster: {contradiction}"));
    match (contradiction, known) {
        (Contradiction::TakingOver, _) => Failure::restart(contradiction.to_string()),
        (Contradiction::RolledBack, Some(known)) => failure
            .advise(format!("otherwise {}", diagnosis::remedy(known, |_| true).advice))
            .advise(MAY_BE_COPY),
        (Contradiction::Superseded(_), _) => failure.advise(IF_SUCCESSOR_IS_LOST),
        _ => failure,
    }
}
