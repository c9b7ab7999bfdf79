//! Tests of which nodes a process watches for the topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::ids::{GroupId, NodeId, ReplicaId};
use mailstore::ports::BoxStream;
use mailstore::{Rejection, StoreError};
use rpc::NodeDescription;
use tokio_util::sync::CancellationToken;
use topology::{ClusterId, Epoch, FeatureLevel, Group, Node, NodeState, SlotMap, Topology, codec};

use crate::{TopologyAccess, TopologyCache, TopologyNode, TopologyNodes};

/// Returns a three-node topology whose group 0 is on `hosts`.
fn directory(epoch: u64, hosts: &[u64]) -> Topology {
    let node = |number: u64| {
        let node = Node {
            name: format!("node-{number}"),
            address: String::new(),
            zone: String::new(),
            site: topology::DEFAULT_SITE.to_owned(),
            state: NodeState::Active,
            disk: None,
            feature_level_max: FeatureLevel::NEWEST,
            version: String::new(),
        };
        (NodeId(number), node)
    };
    let group = Group {
        replicas: hosts.iter().map(|host| (ReplicaId(*host), NodeId(*host))).collect(),
        ..Group::default()
    };
    Topology {
        cluster: ClusterId([1; 16]),
        epoch: Epoch(epoch),
        feature_level: FeatureLevel::NEWEST,
        voters: 3,
        next_node: NodeId(4),
        next_replica: ReplicaId(4),
        nodes: (1..4).map(node).collect(),
        groups: BTreeMap::from([(GroupId(0), group)]),
        slots: SlotMap::even(1),
        balancing: false,
        moves: BTreeMap::new(),
        blocked_nodes: BTreeSet::new(),
        lacks_scram: false,
        founding_level: FeatureLevel::NEWEST,
        has_domain_index: false,
        has_domain_links: false,
        use_watch: None,
        enrolment: Default::default(),
        layout: Default::default(),
        api_tokens: Default::default(),
        bucket_claim: Default::default(),
        takeover: Default::default(),
        is_rolled_back: false,
        backup: Default::default(),
        sites: Default::default(),
    }
}

/// A node whose topology never changes.
struct Source(Topology);

#[async_trait]
impl TopologyNode for Source {
    async fn describe(&self) -> Result<NodeDescription, StoreError> {
        Err(StoreError::Unauthorized)
    }

    async fn submit(&self, _: rpc::Submission) -> Result<Bytes, StoreError> {
        Err(StoreError::Rejected(Rejection::SlotStep))
    }

    async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        let newer = (self.0.epoch.0 > epoch).then(|| Ok(codec::encode_topology(&self.0)));
        let then_silent = futures::stream::iter(newer).chain(futures::stream::pending());
        Ok(then_silent.boxed())
    }
}

/// Nodes by name.
struct FakeNodes(BTreeMap<String, Topology>);

#[async_trait]
impl TopologyNodes for FakeNodes {
    async fn seeds(&self) -> Vec<Arc<dyn TopologyNode>> {
        Vec::new()
    }

    fn node(&self, name: &str, _address: &str) -> Option<Arc<dyn TopologyNode>> {
        let known = self.0.get(name)?.clone();
        Some(Arc::new(Source(known)))
    }
}

/// Checks the maximum time until a process learns of a change that only node `informed` knows. All others believe that
/// `hosts` hold the topology.
async fn check(hosts: &[u64], informed: u64, seconds_max: u64) {
    let known = |number| {
        if number == informed { directory(2, hosts) } else { directory(1, hosts) }
    };
    let nodes = (1..4).map(|number| (format!("node-{number}"), known(number)));
    let newest = TopologyCache::default();
    newest.learn(directory(1, hosts));
    let access = TopologyAccess::new(Arc::new(FakeNodes(nodes.collect())), newest.clone());
    let mut heard = newest.follow();
    let heard = heard.wait_for(|known| known.as_ref().is_some_and(|known| known.epoch == Epoch(2)));
    let heard = tokio::time::timeout(Duration::from_secs(seconds_max), heard);
    tokio::select! {
        heard = heard => assert!(heard.is_ok(), "{hosts:?}, {informed}: the topology is still stale"),
        () = access.follow(CancellationToken::new()) => unreachable!("the watch only ends when cancelled"),
    }
}

/// Regression: a node that had lost its topology replica watched itself, and then equally stale nodes, for a minute
/// each, which delayed replica moves.
#[tokio::test(start_paused = true)]
async fn idle_watch_switches_to_another_node() {
    check(&[1, 2, 3], 1, 1).await;
    check(&[1, 2, 3], 3, 11).await;
}

#[tokio::test(start_paused = true)]
async fn update_is_found_when_all_known_hosts_are_stale() {
    check(&[1, 2], 3, 11).await;
    check(&[1], 2, 11).await;
    check(&[1], 3, 16).await;
}
