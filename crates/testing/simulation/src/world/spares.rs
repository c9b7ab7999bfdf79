//! Machines that are not part of the cluster: how they join it, and how they become spares again.

use mailstore::NodeId;
use replicas::{JoiningNode, Placement, StartError};
use router::TopologyCache;
use sim_disk::SimDisk;
use tokio_util::sync::CancellationToken;

use super::World;
use crate::topology::{access, nodes_seen_from};

impl World {
    /// Returns whether a machine has an empty disk, and must join the cluster before it can boot.
    #[must_use]
    pub fn is_spare(&self, name: &str) -> bool {
        self.has_topology && self.node_id(name).is_none()
    }

    /// Returns the node that a machine's disk belongs to.
    #[must_use]
    pub fn node_id(&self, name: &str) -> Option<NodeId> {
        Some(self.machine(name).initial_placement.as_ref()?.this)
    }

    /// Announces a spare until the cluster accepts it. The result is the machine's initial placement.
    pub fn join(&self, name: &str) -> impl Future<Output = Result<Placement, StartError>> + use<> {
        let (from, process) = ((&self.network, name), CancellationToken::new());
        let access = access(from, &self.nodes, TopologyCache::default(), &process);
        let nodes = nodes_seen_from(from, &self.nodes, &process);
        let announcement = self.machine(name).announcement();
        async move {
            let joining = JoiningNode::new(&announcement.name, None, true, &access, &nodes);
            joining.join(&announcement).await
        }
    }

    /// Turns a machine off and gives it an empty disk.
    pub async fn wipe(&mut self, name: &str) {
        self.cut_power(name).await;
        let disk = SimDisk::new(self.random.lock().draw());
        let machine = self.machine_mut(name);
        (machine.disk, machine.initial_placement) = (disk, None);
        machine.disks_used += 1;
    }
}
