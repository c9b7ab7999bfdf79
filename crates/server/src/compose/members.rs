//! Asks a running cluster for its topology, from a process that is no part of it.

use std::sync::Arc;

use host::exit::Failure;
use router::TopologyAccess;
use topology::Topology;

use super::ProcessContext;
use super::topology_clients::TopologyClients;

/// Returns the newest topology that the seeds know, if any answers.
///
/// # Errors
///
/// Fails if the process has no usable certificate.
pub async fn ask_seeds(context: &ProcessContext) -> Result<Option<Arc<Topology>>, Failure> {
    let access = TopologyAccess::new(Arc::new(TopologyClients::open(context)?), context.known.clone());
    Ok(access.poll_all("").await.newest)
}
