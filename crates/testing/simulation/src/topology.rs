//! Clusters with a topology group: the background tasks of nodes and proxies that let replicas and slots move under
//! load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::ports::BoxStream;
use replicas::{
    Controller, ControllerOptions, FixedLayout, NodeAddress, Placement, PlacementEpoch, TOPOLOGY,
};
use router::{Layout, Nodes, Router, TopologyAccess, TopologyCache, TopologyNode, TopologyNodes};
use rpc::{Members, NodeDescription, Submission};
use storage_node::Membership;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use topology::Topology;

use crate::channel::SimChannel;
use crate::machine::{Machine, RunningNode};
use crate::network::Network;

/// Number of replicas per group, including the topology group.
pub(crate) const VOTERS: u32 = 3;
/// Interval between controller rounds. Each round reads the whole topology, which is the slowest part of a simulation.
const CONTROLLER_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the initial placement of a machine that bootstraps such a cluster with the others.
pub(crate) fn first_placement(layout: &Layout, nodes: &[String], this: &str) -> Placement {
    let groups = layout.slots().groups().into_iter();
    let groups = groups.map(|group| (group, layout.replicas(group).to_vec()));
    let topology_nodes = nodes.iter().take(VOTERS as usize).cloned().collect();
    let replicas: BTreeMap<_, _> = groups.chain([(TOPOLOGY, topology_nodes)]).collect();
    let node = |name: &String| NodeAddress { name: name.clone(), address: String::new() };
    let fixed = FixedLayout { nodes: nodes.iter().map(node).collect(), replicas };
    fixed.placement(this).expect("invariant: a machine of the world")
}

/// Runs a storage node's maintenance and topology tasks until they are dropped, which also cancels `process`.
pub(crate) fn govern(
    (machine, running): (&Machine, &RunningNode),
    layout: &Layout,
    (access, router): (TopologyAccess, AccountRouter),
    process: &CancellationToken,
) -> JoinSet<()> {
    let replicas = running.replicas.clone();
    let placement = replicas.placement();
    let founding = Topology {
        feature_level: machine.options.feature_level,
        ..placement.initial_topology(machine.options.cluster, layout.slots().clone(), VOTERS)
    };
    let options = ControllerOptions {
        interval: CONTROLLER_INTERVAL,
        node_gone_after: machine.options.node_gone_after,
        changes_per_node_max: 1,
        rebalances: Some(machine.options.group_bytes_max > 0),
        group_bytes_max: Some(machine.options.group_bytes_max),
        initial_topology: (placement.epoch == PlacementEpoch::default()).then(|| Box::new(founding)),
    };
    let membership = Membership {
        replicas: replicas.clone(),
        node: running.node.clone(),
        access: access.clone(),
        announcement: machine.announcement(),
        members: Members::default(),
    };
    let mut work = JoinSet::new();
    let router = router.map_router(|router| router.with_topology(access.clone()));
    if machine.options.gives_offload_commands {
        work.spawn(crate::offload::keep_operating(router.clone(), replicas.clone()));
    }
    work.spawn(Controller::new(replicas.clone(), options).run(process.clone()));
    let filling = process.clone();
    work.spawn(async move {
        let (learners, voters) = (replicas.fill_learners(filling.clone()), replicas.fill_voters(filling));
        tokio::join!(learners, voters, replicas.watch_readiness());
    });
    let (following, member) = (process.clone(), process.clone());
    work.spawn(async move { access.follow(following).await });
    // A node that the topology rejects is noticed when its replicas are needed.
    work.spawn(async move { drop(membership.run(member).await) });
    // Replicas can leave a node that has watchers, which must then be redirected.
    let (node, maintained, process) = (running.node.clone(), process.clone(), process.clone());
    work.spawn(async move {
        let _ends_with_this = process.drop_guard();
        node.maintain(router, maintained).await;
    });
    work
}

/// Updates a process's routes from each new topology until the process is gone.
pub(crate) async fn follow(router: Router, nodes: Nodes, access: TopologyAccess, process: CancellationToken) {
    let mut known = access.known().follow();
    let adopt = async {
        loop {
            let newest = known.borrow_and_update().clone();
            if let Some(topology) = newest {
                router.adopt(Layout::of(&topology), nodes.clone());
            }
            if known.changed().await.is_err() {
                return;
            }
        }
    };
    // Both are cancel-safe: no state of either is kept.
    tokio::select! {
        biased;
        () = access.follow(process.clone()) => {}
        () = adopt => {}
    }
}

/// Returns a process's client for the topology group. Updates are published to `known`.
pub(crate) fn access(
    from: (&Network, &str),
    nodes: &[String],
    known: TopologyCache,
    process: &CancellationToken,
) -> TopologyAccess {
    TopologyAccess::new(Arc::new(nodes_seen_from(from, nodes, process)), known)
}

/// Returns a process's clients for the topology services of these machines.
pub(crate) fn nodes_seen_from(
    (network, from): (&Network, &str),
    nodes: &[String],
    process: &CancellationToken,
) -> SimulatedNodes {
    SimulatedNodes {
        network: network.clone(),
        from: from.to_owned(),
        nodes: nodes.to_vec(),
        process: process.clone(),
    }
}

pub(crate) struct SimulatedNodes {
    network: Network,
    from: String,
    nodes: Vec<String>,
    process: CancellationToken,
}

#[async_trait]
impl TopologyNodes for SimulatedNodes {
    async fn seeds(&self) -> Vec<Arc<dyn TopologyNode>> {
        let seeds = self.nodes.iter().filter_map(|name| self.node(name, ""));
        seeds.collect()
    }

    fn node(&self, name: &str, _address: &str) -> Option<Arc<dyn TopologyNode>> {
        let channel = SimChannel::new(&self.network, &self.from, name, self.process.clone());
        Some(Arc::new(SimulatedNode(channel)))
    }
}

/// The topology service of one node.
struct SimulatedNode(SimChannel);

#[async_trait]
impl TopologyNode for SimulatedNode {
    async fn describe(&self) -> Result<NodeDescription, StoreError> {
        let described = self.0.ask(|services| async move { Ok(services.directory.describe()) });
        described.await.map(|(described, _)| described)
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        let reply = self.0.ask(|services| async move { services.directory.submit(submission).await });
        reply.await.map(|(reply, _)| reply)
    }

    async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        let watched = self.0.ask(|services| async move { Ok(services.directory.watch(epoch)) });
        let (directories, gone) = watched.await?;
        Ok(self.0.events(directories, gone).map(Ok).boxed())
    }
}
