//! `facteur layout watch`.

use mailstore::ids::NodeId;

use super::{check_moves, check_splits, open_splits, parts, standstill};
use crate::cluster_service::ClusterService;
use crate::commands::node::POLL_INTERVAL;
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::Progress;
use crate::output::{Format, confirm};
use crate::snapshot::{ClusterSnapshot, ReplicaChange};

/// `watch` ends after this many consecutive polls without a change, because the controller pauses between its rounds.
const IDLE_POLLS: u32 = 3;

pub(super) async fn run(
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut progress = Progress::begin("changes", console);
    let mut idle_polls = 0;
    let mut reported = None;
    let end = loop {
        let now = ClusterSnapshot::take(service).await?;
        let left = now.pending_changes(&now.observed());
        let mut splits = open_splits(&now);
        splits.retain(|split| split.to.is_some() || now.balances());
        check_splits(&now, &splits)?;
        idle_polls = if left.is_empty() && splits.is_empty() { idle_polls + 1 } else { 0 };
        if idle_polls == IDLE_POLLS {
            break now;
        }
        let cause = left.iter().find_map(|step| obstacle(&now, step));
        let cause = cause.or_else(|| standstill(&now, &left, &splits));
        if cause != reported {
            // The plan omits blocked changes, which would count as done, and the pause would distort the rate.
            std::mem::replace(&mut progress, Progress::begin("changes", console)).end();
            if let Some(cause) = &cause {
                writeln!(console.errors, "facteur: waiting, because {cause} (cluster status)")?;
            }
            reported = cause;
        }
        if reported.is_none() && idle_polls == 0 {
            progress.show(&parts(&now, &left, &splits), console)?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    progress.end();
    check_moves(&end, &end, &end.pending_changes(&end.observed().ignoring_faults()))?;
    let mut hosts = end.topology.groups.values().flat_map(|group| group.replicas.values());
    if hosts.any(|node| !end.is_reachable(*node) || !end.is_usable(*node)) {
        return Err(CliError::InvalidState(
            "no replica is being moved, but some are on a node that is unreachable, lost or leaving (cluster members)",
        ));
    }
    if end.topology.layout.is_paused {
        return confirm(format, console, "No replica is moving, and the layout is paused (layout resume).");
    }
    confirm(format, console, "No replica changes are left.")
}

/// Returns what keeps a change from making progress.
fn obstacle(now: &ClusterSnapshot, step: &ReplicaChange) -> Option<String> {
    if let Some(node) = step.to.filter(|node| !now.is_reachable(*node)) {
        return Some(format!("{} does not respond", now.name(node)));
    }
    if now.leader(step.group).is_some() {
        return None;
    }
    let mut others = now.topology.groups.get(&step.group)?.replicas.values();
    let is_needed = |node: &&NodeId| Some(**node) != step.from && !now.is_reachable(**node);
    let node = others.find(is_needed)?;
    Some(format!("a group has no leader, and {} does not respond", now.name(*node)))
}
