//! `facteur config check --connect`.

use data_dir::DataDir;
use futures::future::join_all;
use host::exit::{Exit, Failure, OrExit};
use router::TopologyCache;
use server::compose::clients::Clients;
use server::compose::user_sources;
use server::probes::{Probed, Probes};
use settings::Settings;

/// Tests the external services with the calling thread's permissions. Returns one line per finding.
///
/// # Errors
///
/// Returns every service that does not work, with the cause.
pub fn probe_all(settings: &Settings) -> Probed {
    probe_for(settings, last_topology(settings)?)
}

/// Like [`probe_all`], for a node of the cluster with this topology.
pub fn probe_for(settings: &Settings, known: TopologyCache) -> Probed {
    // Its blocking threads inherit this thread's credentials.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.or_exit(Exit::TemporaryFailure, "failed to start the runtime")?;
    let probed = runtime.block_on(async {
        let mut clients = Clients::new(settings, None)?;
        // Whatever the roles are, since all processes may share the file.
        if clients.sources.is_none() {
            clients.sources = user_sources::sources(settings)?;
        }
        let probes = Probes::new(settings, clients, known)?;
        let outcomes = join_all(probes.all().map(|(_, probe)| probe)).await;
        outcomes.into_iter().reduce(combined).unwrap_or(Ok(Vec::new()))
    });
    // A call to a hung network share never returns.
    runtime.shutdown_background();
    probed
}

/// Returns the topology that a storage node has last saved in the data directory, even while it runs.
fn last_topology(settings: &Settings) -> Result<TopologyCache, Failure> {
    let known = TopologyCache::default();
    if let Some(disk) = DataDir::peek(settings)? {
        let persisted = replicas::persisted_topology(&*disk).or_exit(Exit::Io, "data directory")?;
        if let Some(topology) = persisted {
            known.learn(topology);
        }
    }
    Ok(known)
}

fn combined(first: Probed, second: Probed) -> Probed {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok([first, second].concat()),
        (Err(first), Err(second)) => Err(second.lines().iter().fold(first, Failure::advise)),
        (Err(failure), Ok(_)) | (Ok(_), Err(failure)) => Err(failure),
    }
}
