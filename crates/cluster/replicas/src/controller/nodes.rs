//! Tracks which nodes are reachable, and their disk space.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster_state::observe_node;
use futures::future::join_all;
use mailstore::StoreError;
use mailstore::ids::NodeId;
use rpc::{DiskView, GroupControl};
use tokio::time::Instant;
use topology::{NodeLiveness, Topology};

use crate::replicas::Replicas;

/// Interval between probes. A node counts as gone after ten minutes by default.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout of one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// When this controller last heard from each node. Reset on leadership loss, so the next controller restarts every
/// node's timeout.
#[derive(Default)]
pub(super) struct LivenessTracker {
    last_seen: BTreeMap<NodeId, Instant>,
    /// The time and result of the last probe.
    last: Option<(Instant, NodeLiveness)>,
    /// The nodes that each probe asks to compact.
    pub(super) short_of_room: BTreeSet<NodeId>,
}

impl LivenessTracker {
    /// Probes every node, or returns the last result if it is recent and covers the same nodes.
    pub(super) async fn probe(&mut self, replicas: &Replicas, topology: &Topology) -> NodeLiveness {
        let now = Instant::now();
        if let Some((at, observed)) = &self.last
            && now - *at < PROBE_INTERVAL
            && self.last_seen.keys().eq(topology.nodes.keys())
        {
            return observed.clone();
        }
        let nodes: Vec<NodeId> = topology.nodes.keys().copied().collect();
        let short_of_room = &self.short_of_room;
        let asked = nodes.into_iter().map(|node| async move {
            (
                node,
                tokio::time::timeout(PROBE_TIMEOUT, probe(replicas, node, short_of_room.contains(&node)))
                    .await,
            )
        });
        let mut observed = NodeLiveness::default();
        for (node, response) in join_all(asked).await {
            let last_seen = self.last_seen.entry(node).or_insert(now);
            if let Ok(Ok(disk)) = response {
                observe_node(&mut observed, node, disk.spare_bytes, disk.groups, disk.layout.as_ref());
                observed.current_standbys.extend(disk.current_standbys);
                *last_seen = now;
            } else {
                observed.unreachable.insert(node, now - *last_seen);
            }
        }
        self.last_seen.retain(|node, _| topology.nodes.contains_key(node));
        self.last = Some((now, observed.clone()));
        observed
    }
}

async fn probe(replicas: &Replicas, node: NodeId, needs_room: bool) -> Result<DiskView, StoreError> {
    let control = replicas.control_of(node).ok_or(StoreError::unavailable("the node has no address"))?;
    control.disk_space(needs_room).await
}

impl Replicas {
    /// Returns the control interface of a node, which may be this one.
    pub(crate) fn control_of(&self, node: NodeId) -> Option<Arc<dyn GroupControl>> {
        if node == self.placement().this {
            return Some(Arc::new(self.clone()));
        }
        Some(self.peer(node)?.control)
    }
}
