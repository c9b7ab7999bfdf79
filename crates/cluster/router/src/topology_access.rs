//! Client for the topology: discovers nodes that serve it, watches it and submits commands.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use mailstore::ports::BoxStream;
use mailstore::{Outage, StoreError};
use rpc::{Clocks, DirectoryClient, NodeDescription, Submission};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use topology::{Command, CommandApplied, Epoch, Rejection, Topology, codec};

use crate::retry::is_no_response;
use crate::topology_cache::TopologyCache;

/// How long to watch a node without an update before trying another. The node may be stale too: partitioned, or unaware
/// that its topology replica was removed.
const WATCH_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a round in which no node was reachable.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Timeout of one request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a description that the caller can do without.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum leader hints followed in one round.
const HINTS_MAX: usize = 3;

/// The topology API of one storage node.
#[async_trait]
pub trait TopologyNode: Send + Sync {
    /// Returns the node's identity and its view of the cluster.
    async fn describe(&self) -> Result<NodeDescription, StoreError>;

    /// Applies a command to the topology, if this node leads group 0.
    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError>;

    /// Streams topologies newer than `epoch`.
    async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError>;
}

#[async_trait]
impl TopologyNode for DirectoryClient {
    async fn describe(&self) -> Result<NodeDescription, StoreError> {
        Self::describe(self).await
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        Self::submit(self, submission).await
    }

    async fn watch(&self, epoch: u64) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        Self::watch(self, epoch).await
    }
}

/// Resolves the nodes that can be asked for the topology.
#[async_trait]
pub trait TopologyNodes: Send + Sync + 'static {
    /// Returns the seed nodes, used before a topology is known or when no known node responds. Called for each use,
    /// since a DNS name may resolve to other nodes by then.
    async fn seeds(&self) -> Vec<Arc<dyn TopologyNode>>;

    /// Returns a client for a node in the topology, or `None` if it is unreachable.
    fn node(&self, name: &str, address: &str) -> Option<Arc<dyn TopologyNode>>;
}

/// The result of polling all nodes for the topology.
pub struct TopologyPoll {
    /// The newest topology now known.
    pub newest: Option<Arc<Topology>>,
    /// Whether another node returned a topology.
    pub peer_has_topology: bool,
    /// The newest epoch at which another node reports this node as blocked.
    pub kept_out_at: Option<Epoch>,
}

/// The nodes listed in the topology.
#[derive(Default)]
struct KnownNodes {
    /// Nodes with a topology replica.
    hosts: Vec<Arc<dyn TopologyNode>>,
    /// All other nodes.
    others: Vec<Arc<dyn TopologyNode>>,
}

/// Fetches and watches the topology on any node that responds. Cheap to clone.
#[derive(Clone)]
pub struct TopologyAccess {
    nodes: Arc<dyn TopologyNodes>,
    known: TopologyCache,
    /// Notified whenever the watch on a node fails.
    lost: Arc<Notify>,
    /// Whether an unauthorized watch has been logged.
    is_refused: Arc<AtomicBool>,
}

impl TopologyAccess {
    /// Creates the client of a process. It publishes topologies to `known`, which may have other writers.
    #[must_use]
    pub fn new(nodes: Arc<dyn TopologyNodes>, known: TopologyCache) -> Self {
        Self { nodes, known, lost: Arc::default(), is_refused: Arc::default() }
    }

    /// Returns the cached topology.
    #[must_use]
    pub fn known(&self) -> &TopologyCache {
        &self.known
    }

    /// Waits until the watch on a storage node fails; returns at once if one has since the last call.
    pub async fn node_lost(&self) {
        self.lost.notified().await;
    }

    /// Submits a command to the leader of group 0. Commands are idempotent, so one whose response was lost is retried.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] when one round over all known nodes found no leader; nothing has changed.
    /// [`StoreError::OutcomeUnknown`] when the command may have been applied, or may still be.
    /// [`StoreError::Limit`] when the leader refuses it as unsafe.
    pub async fn submit(&self, command: &Command) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        let command = codec::encode_command(command);
        self.forward(&Submission { command, force: false }).await
    }

    /// Like [`submit`](Self::submit), and then waits until this process knows the change, so that the caller's next request
    /// sees it.
    ///
    /// # Errors
    /// As [`submit`](Self::submit).
    pub async fn submit_and_learn(&self, command: &Command) -> Result<Result<(), Rejection>, StoreError> {
        let applied = self.submit(command).await?;
        if let Ok(applied) = &applied {
            // The change is committed even if this process is slow to learn of it.
            let _ = tokio::time::timeout(REQUEST_TIMEOUT, self.known.reached(applied.epoch)).await;
        }
        Ok(applied.map(drop))
    }

    /// Like [`submit`](Self::submit), for a caller's request.
    ///
    /// # Errors
    /// As [`submit`](Self::submit).
    pub async fn forward(
        &self,
        submission: &Submission,
    ) -> Result<Result<CommandApplied, Rejection>, StoreError> {
        let KnownNodes { hosts, others } = self.known_nodes();
        let mut candidates: VecDeque<_> = hosts.into_iter().chain(others).collect();
        let mut hints_left = HINTS_MAX;
        let mut seeds_left = true;
        let mut refusal = StoreError::unavailable("group 0 has no leader yet; see `facteur cluster status`");
        loop {
            if candidates.is_empty() && std::mem::take(&mut seeds_left) {
                candidates.extend(self.nodes.seeds().await);
            }
            let Some(node) = candidates.pop_front() else {
                return Err(refusal);
            };
            let answer = tokio::time::timeout(REQUEST_TIMEOUT, node.submit(submission.clone()));
            match answer.await.unwrap_or(Err(StoreError::OutcomeUnknown)) {
                Ok(reply) => {
                    let reply = codec::decode_reply(reply);
                    let reply = reply.map_err(|error| StoreError::Internal(error.to_string()))?;
                    // The rejection may be caused by an earlier attempt that succeeded.
                    let is_certain = reply.is_ok() || refusal != StoreError::OutcomeUnknown;
                    return if is_certain { Ok(reply) } else { Err(refusal) };
                }
                Err(unsafe_change @ StoreError::Limit(_)) => {
                    return Err(if refusal == StoreError::OutcomeUnknown { refusal } else { unsafe_change });
                }
                Err(StoreError::NotLeader { hint: Some(name) }) if hints_left > 0 => {
                    hints_left -= 1;
                    self.named(&name).into_iter().for_each(|node| candidates.push_front(node));
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to submit topology command to a node");
                    refusal = match (refusal, error) {
                        (StoreError::OutcomeUnknown, _) => StoreError::OutcomeUnknown,
                        (_, error @ (StoreError::OutcomeUnknown | StoreError::NoSpace)) => error,
                        (StoreError::Unavailable(_), StoreError::Unavailable(cause))
                            if cause != Outage::Unreachable =>
                        {
                            StoreError::Unavailable(format!("group 0: {cause}").into())
                        }
                        (refusal, _) => refusal,
                    };
                }
            }
        }
    }

    /// Polls every reachable node for the topology on behalf of the storage node named `this`.
    pub async fn poll_all(&self, this: &str) -> TopologyPoll {
        let KnownNodes { hosts, others } = self.known_nodes();
        let seeds = self.nodes.seeds().await;
        let asked = hosts.iter().chain(&others).chain(&seeds);
        let answers = asked.map(|node| tokio::time::timeout(REQUEST_TIMEOUT, node.describe()));
        let answers = join_all(answers).await.into_iter();
        let others = answers.filter_map(|answer| answer.ok()?.ok().filter(|answer| answer.name != this));
        let others: Vec<NodeDescription> = others.collect();
        let kept_out_at = others.iter().filter_map(|other| other.excluded_at).max();
        let given = others.into_iter();
        let given = given.filter_map(|other| codec::decode_topology(other.directory?).ok());
        let mut peer_has_topology = false;
        for topology in given {
            peer_has_topology = true;
            self.known.learn(topology);
        }
        TopologyPoll { newest: self.known.get(), peer_has_topology, kept_out_at: kept_out_at.map(Epoch) }
    }

    /// Reads the clocks of the topology's hosts, or of the seeds while the hosts are unknown. Returns nothing unless a
    /// majority responds.
    pub async fn clocks(&self) -> Vec<Clocks> {
        let KnownNodes { hosts, .. } = self.known_nodes();
        let asked = if hosts.is_empty() { self.nodes.seeds().await } else { hosts };
        let answers = asked.iter().map(|node| tokio::time::timeout(DESCRIBE_TIMEOUT, node.describe()));
        let answers = join_all(answers).await.into_iter().filter_map(|answer| answer.ok()?.ok());
        // A node may be listed more than once.
        let by_node: BTreeMap<String, Clocks> =
            answers.filter_map(|described| Some((described.name, described.clocks?))).collect();
        if by_node.len() * 2 > asked.len() { by_node.into_values().collect() } else { Vec::new() }
    }

    /// Keeps the cached topology up to date until `stop` is cancelled.
    pub async fn follow(&self, stop: CancellationToken) {
        let follow = async {
            for round in 0..=usize::MAX {
                self.follow_round(round).await;
            }
        };
        // Cancel-safe: each update is published as it arrives.
        let _ = stop.run_until_cancelled(follow).await;
    }

    /// Watches each host of the topology in turn, and falls back to one of the other nodes and the seeds if none responds. Those know
    /// only what they have watched themselves, so the hosts are never left unwatched for longer.
    async fn follow_round(&self, round: usize) {
        let KnownNodes { hosts, mut others } = self.known_nodes();
        // All known hosts may have lost their replicas and be equally stale.
        let other = others.get(round % others.len().max(1)).cloned();
        let beside = async {
            self.follow_each(other.into_iter().collect::<Vec<_>>()).await;
            std::future::pending().await
        };
        let is_followed = tokio::select! {
            biased;
            is_followed = self.follow_each(hosts) => is_followed,
            never = beside => never,
        };
        if is_followed {
            return;
        }
        others.extend(self.nodes.seeds().await);
        let count = others.len().max(1);
        others.rotate_left(round % count);
        for node in others {
            if self.follow_each(vec![node]).await {
                return;
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }

    /// Watches each node until it stops sending updates. Returns whether any watch ended without an error.
    async fn follow_each(&self, nodes: Vec<Arc<dyn TopologyNode>>) -> bool {
        let mut followed = false;
        for node in nodes {
            match self.follow_one(&*node).await {
                Ok(()) => followed = true,
                Err(StoreError::Unauthorized) => {
                    if !self.is_refused.swap(true, Ordering::Relaxed) {
                        tracing::warn!(
                            "topology watch rejected as unauthorized; stop this node if it was removed \
                             from the cluster"
                        );
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to watch the topology on a node");
                    self.lost.notify_one();
                    if !is_no_response(&error) {
                        // If the node has another cluster or takeover number, its refusal of this call tells the process.
                        let _ = tokio::time::timeout(DESCRIBE_TIMEOUT, node.describe()).await;
                    }
                }
            }
        }
        followed
    }

    /// Watches a node until it has sent no update for a while.
    async fn follow_one(&self, node: &dyn TopologyNode) -> Result<(), StoreError> {
        let epoch = self.known.get().map_or(0, |known| known.epoch.0);
        let opened = tokio::time::timeout(REQUEST_TIMEOUT, node.watch(epoch)).await;
        let mut updates = opened.unwrap_or(Err(StoreError::OutcomeUnknown))?;
        while let Ok(given) = tokio::time::timeout(WATCH_IDLE_TIMEOUT, updates.next()).await {
            let given = given.ok_or(StoreError::unavailable("the node closed the topology watch"))??;
            let decoded = codec::decode_topology(given);
            self.known.learn(decoded.map_err(|error| StoreError::Internal(error.to_string()))?);
        }
        Ok(())
    }

    /// Returns clients for the nodes in the cached topology.
    fn known_nodes(&self) -> KnownNodes {
        let Some(known) = self.known.get() else {
            return KnownNodes::default();
        };
        let group = known.groups.get(&mailstore::GroupId(0));
        let (hosts, others): (Vec<_>, Vec<_>) =
            known.nodes.iter().partition(|(id, _)| group.is_some_and(|group| group.on(**id).is_some()));
        let nodes = |nodes: Vec<(_, &topology::Node)>| {
            let nodes = nodes.into_iter().filter_map(|(_, node)| self.nodes.node(&node.name, &node.address));
            nodes.collect()
        };
        KnownNodes { hosts: nodes(hosts), others: nodes(others) }
    }

    fn named(&self, name: &str) -> Option<Arc<dyn TopologyNode>> {
        let known = self.known.get()?;
        let (_, node) = known.node_named(name)?;
        self.nodes.node(&node.name, &node.address)
    }
}
