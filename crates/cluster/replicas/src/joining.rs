//! Decides whether a storage node without replicas joins an existing cluster or bootstraps a new one.
//!
//! An empty data directory may mean a lost disk. Such a node must not resume its old replicas, whose votes and logs it
//! has forgotten. So it asks all reachable nodes whether a cluster exists, and only bootstraps together with the listed
//! nodes that have none either: all, or after a delay a majority. If a running process knows a cluster, or the node only has
//! seeds, it bootstraps only on an operator's command.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::future::join_all;
use mailstore::StoreError;
use mailstore::ids::NodeId;
use mailstore::ports::BoxStream;
use router::{TopologyAccess, TopologyNodes};
use rpc::{NodeDescription, Services, Submission, TopologyHandler};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use topology::{Announcement, Command, CommandApplied, Epoch, FeatureLevel, Rejection, Topology, codec};

use crate::replicas::{Placement, StartError};

/// Delay between polls of the other nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Delay before each request to replace a lost disk, for which the leader asks every node.
const REPLACE_INTERVAL: Duration = Duration::from_secs(3);
/// How long a node waits for a call from a proxy of an existing cluster, which retries twice a second.
const WITNESS_DELAY: Duration = Duration::from_millis(1500);
/// How long an empty majority waits for the other nodes, or for a call from a proxy of an existing cluster.
const MAJORITY_DELAY: Duration = Duration::from_secs(5);
/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A storage node that has no replicas yet.
pub struct JoiningNode<'a> {
    name: String,
    /// The initial placement if it bootstraps, including the other listed nodes.
    listed: Option<Placement>,
    /// Whether the node only has seeds, and no list of initial nodes.
    has_only_seeds: bool,
    access: &'a TopologyAccess,
    nodes: &'a dyn TopologyNodes,
    /// Set when an operator asks this node to bootstrap a cluster.
    bootstrap_requested: Arc<AtomicBool>,
    report: &'a (dyn Fn(&str) + Sync),
    /// Whether the node asks to replace a node of its name that had another disk.
    replaces_lost_disk: bool,
    /// Whether the node has begun to join a cluster before.
    has_begun_to_join: bool,
    has_heard_of_cluster: HeardSignal,
    began: Instant,
}

/// Returns whether a process of some cluster has called this node.
type HeardSignal = Arc<dyn Fn() -> bool + Send + Sync>;

/// What a node without replicas should do.
#[derive(Debug, PartialEq, Eq)]
pub enum JoinDecision {
    /// Bootstrap a cluster with this placement.
    Bootstrap(Box<Placement>),
    /// Join the existing cluster.
    Join,
}

impl<'a> JoiningNode<'a> {
    /// Creates a joining node. `listed` is the placement that it would bootstrap with.
    #[must_use]
    pub fn new(
        name: &str,
        listed: Option<Placement>,
        has_only_seeds: bool,
        access: &'a TopologyAccess,
        nodes: &'a dyn TopologyNodes,
    ) -> Self {
        Self {
            name: name.to_owned(),
            listed,
            has_only_seeds,
            access,
            nodes,
            bootstrap_requested: Arc::default(),
            report: &|_| {},
            replaces_lost_disk: false,
            has_begun_to_join: false,
            has_heard_of_cluster: Arc::new(|| false),
            began: Instant::now(),
        }
    }

    /// Calls `report` with the reason whenever the node has to wait.
    #[must_use]
    pub fn reporting_to(self, report: &'a (dyn Fn(&str) + Sync)) -> Self {
        Self { report, ..self }
    }

    /// Lets the node take the place of one with its name, as soon as every group has a healthy quorum without that.
    #[must_use]
    pub fn replacing_lost_disk(self, replaces_lost_disk: bool) -> Self {
        Self { replaces_lost_disk, ..self }
    }

    /// Sets the signs of an existing cluster: the node has begun to join one before, or a process of one has called it.
    #[must_use]
    pub fn with_signs(
        self,
        has_begun_to_join: bool,
        has_heard_of_cluster: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { has_begun_to_join, has_heard_of_cluster: Arc::new(has_heard_of_cluster), ..self }
    }

    /// Returns the services offered to other joining nodes and to operators.
    #[must_use]
    pub fn services(&self) -> Services {
        let handler = JoiningHandler {
            name: self.name.clone(),
            bootstrap_requested: self.listed.is_some().then(|| Arc::clone(&self.bootstrap_requested)),
            has_heard_of_cluster: Arc::clone(&self.has_heard_of_cluster),
        };
        let mut services = Services::starting();
        services.add_topology(Arc::new(handler));
        services
    }

    /// Polls the other nodes until one knows a cluster or this node may bootstrap.
    pub fn discover_cluster(&self) -> BoxFuture<'_, JoinDecision> {
        Box::pin(async move {
            tracing::info!("the data directory is empty; looking for an existing cluster");
            if self.listed.is_none() && !self.has_only_seeds {
                tracing::info!(
                    node = self.name,
                    "this node is not in `cluster.nodes`; it will join their cluster"
                );
            }
            let mut is_logged = false;
            let mut majority_since = None;
            loop {
                let descriptions = self.poll_seeds().await;
                let known = descriptions.iter().filter_map(|description| description.directory.clone());
                let known: Vec<Topology> =
                    known.filter_map(|bytes| codec::decode_topology(bytes).ok()).collect();
                if !known.is_empty() {
                    let newest = self.access.known();
                    known.into_iter().for_each(|directory| newest.learn(directory));
                    return JoinDecision::Join;
                }
                let is_requested = self.bootstrap_requested.load(Ordering::Relaxed);
                if is_requested && !self.has_only_seeds {
                    self.pass_request_on().await;
                }
                // A cluster exists and has blocked this node.
                if descriptions.iter().any(|description| description.excluded_at.is_some()) {
                    (self.report)(&self.explain(Rejection::KeptOut));
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::warn!(
                            node = self.name,
                            "this node was removed from the cluster; waiting for `facteur node uncordon {}`",
                            self.name
                        );
                    }
                } else if let Some(listed) = &self.listed
                    && self.may_bootstrap(listed, &descriptions, is_requested, &mut majority_since)
                {
                    return JoinDecision::Bootstrap(Box::new(listed.clone()));
                } else if self.has_only_seeds {
                    (self.report)(
                        "no cluster found at `cluster.seeds`; to rejoin one, add the address of a running storage node there. \
                         Only if no node has a cluster's data, `facteur cluster init` bootstraps a new one",
                    );
                } else if !is_requested && (self.has_begun_to_join || self.is_cluster_known(&descriptions)) {
                    let reason = "the data directory is empty, but a cluster has existed; waiting for the nodes that have its data. \
                                  If none has, `facteur cluster init` bootstraps a new one";
                    (self.report)(reason);
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::warn!("{reason}");
                    }
                } else {
                    (self.report)(
                        "the data directory is empty; waiting for the other nodes of `cluster.nodes`",
                    );
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Returns whether this node may bootstrap, given that no other node knows a cluster.
    fn may_bootstrap(
        &self,
        listed: &Placement,
        descriptions: &[NodeDescription],
        is_requested: bool,
        majority_since: &mut Option<Instant>,
    ) -> bool {
        if self.has_only_seeds {
            return is_requested;
        }
        let others = descriptions.iter().filter(|other| bootstraps_with(other, &self.name));
        let names: Vec<_> = others.map(|other| &other.name).chain([&self.name]).collect();
        // An empty cluster would bounce the mail of the real one's users.
        let is_forbidden = !is_requested && self.is_cluster_known(descriptions);
        if !is_forbidden && listed.nodes.values().all(|node| names.contains(&&node.name)) {
            return is_requested || self.began.elapsed() >= WITNESS_DELAY;
        }
        // An empty majority may have lost its volumes, while a node that does not respond holds the mail.
        let needs_all = !is_requested && (self.replaces_lost_disk || self.has_begun_to_join);
        if is_forbidden || needs_all || 2 * names.len() <= listed.nodes.len() {
            *majority_since = None;
            return false;
        }
        majority_since.get_or_insert_with(Instant::now).elapsed() >= MAJORITY_DELAY
    }

    /// Returns whether a process of some cluster has called this node or another empty one.
    fn is_cluster_known(&self, descriptions: &[NodeDescription]) -> bool {
        (self.has_heard_of_cluster)() || descriptions.iter().any(|other| other.has_heard_of_cluster)
    }

    /// Gives an operator's command to the other listed nodes, without which this one has no quorum.
    async fn pass_request_on(&self) {
        let nodes = self.nodes.seeds().await;
        let command = codec::encode_command(&Command::Begin);
        let submission = Submission { command, force: false };
        // A node that misses it joins later.
        join_all(
            nodes.iter().map(|node| tokio::time::timeout(REQUEST_TIMEOUT, node.submit(submission.clone()))),
        )
        .await;
    }

    /// Returns one response per reachable node.
    async fn poll_seeds(&self) -> Vec<NodeDescription> {
        let nodes = self.nodes.seeds().await;
        let asked = nodes.iter().map(|node| tokio::time::timeout(REQUEST_TIMEOUT, node.describe()));
        let descriptions = join_all(asked).await.into_iter();
        let mut descriptions: Vec<NodeDescription> =
            descriptions.filter_map(|description| description.ok()?.ok()).collect();
        descriptions.retain(|description| description.name != self.name);
        descriptions.sort_by(|one, other| one.name.cmp(&other.name));
        descriptions.dedup_by(|one, other| one.name == other.name);
        descriptions
    }

    /// Announces this node until the cluster accepts it.
    ///
    /// # Errors
    /// When the cluster rejects it permanently.
    pub fn join<'b>(
        &'b self,
        announcement: &'b Announcement,
    ) -> BoxFuture<'b, Result<Placement, StartError>> {
        Box::pin(async move {
            let command = Command::Announce(announcement.clone());
            let mut last_rejection = None;
            let mut has_failed = false;
            let mut replaces_disk = false;
            loop {
                self.await_support_for(announcement).await;
                match self.access.submit(&command).await {
                    Ok(Ok(done)) => {
                        // Not where it is requested, because the response to that may be lost.
                        if replaces_disk {
                            tracing::warn!(
                                node = self.name,
                                "the volume was lost; rejoining as a new node, whose replicas are rebuilt"
                            );
                        }
                        let node = done.node.ok_or(StartError::NoNodeId)?;
                        return self.placement(node, done.epoch).await;
                    }
                    Ok(Err(Rejection::FeatureLevel)) => return Err(StartError::UnsupportedFeatureLevel),
                    Ok(Err(rejection)) => {
                        let mut reason = self.explain(rejection);
                        if rejection == Rejection::OtherDisk && self.replaces_lost_disk {
                            replaces_disk = true;
                            match self.replace_disk().await {
                                Ok(()) => continue,
                                Err(cause) => {
                                    reason += &format!("; it cannot be replaced automatically yet: {cause}")
                                }
                            }
                        }
                        (self.report)(&format!("cannot join: {reason}"));
                        if last_rejection.replace(rejection) != Some(rejection) {
                            tracing::warn!(rejection = %reason, "the cluster rejected this node; retrying");
                        }
                    }
                    Err(error) => {
                        (self.report)(&format!("cannot join: {error}"));
                        if !std::mem::replace(&mut has_failed, true) {
                            tracing::warn!(%error, "cannot join until group 0 has a quorum; retrying");
                        }
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Waits while the cluster would overlook the node's site, and give it voters.
    async fn await_support_for(&self, announcement: &Announcement) {
        let is_too_old = |known: Arc<Topology>| known.feature_level < FeatureLevel::FLOOR;
        let mut is_logged = false;
        while announcement.site.is_some() && self.access.known().get().is_some_and(is_too_old) {
            let reason = "cannot join with `cluster.site` until all storage nodes are upgraded";
            (self.report)(reason);
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!("{reason}");
            }
            tokio::time::sleep(REPLACE_INTERVAL).await;
            self.access.poll_all(&self.name).await;
        }
    }

    /// Has the node with this name declared lost. The leader of group 0 checks that this is safe.
    async fn replace_disk(&self) -> Result<(), String> {
        tokio::time::sleep(REPLACE_INTERVAL).await;
        let known = self.access.poll_all(&self.name).await.newest;
        let former = known.as_ref().and_then(|known| known.node_named(&self.name));
        let (node, _) = former.ok_or("it is not in the topology")?;
        match self.access.submit(&Command::ReplaceDisk(node)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err("it is drained, cordoned or being removed".to_owned()),
            Err(StoreError::Limit(refusal)) => Err(refusal.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Describes a rejection, with this node's name in the command that it suggests.
    fn explain(&self, rejection: Rejection) -> String {
        rejection.to_string().replace("NAME", &self.name)
    }

    /// Waits for a topology that includes this node.
    async fn placement(&self, node: NodeId, epoch: Epoch) -> Result<Placement, StartError> {
        let stop = CancellationToken::new();
        let ended = stop.clone().drop_guard();
        let mut known = self.access.known().follow();
        let newest = async {
            let awaited = known.wait_for(|known| known.as_ref().is_some_and(|known| known.epoch >= epoch));
            awaited.await.ok().and_then(|known| known.clone())
        };
        // The watch only ends when cancelled.
        let newest = tokio::select! {
            newest = newest => newest,
            () = self.access.follow(stop) => None,
        };
        drop(ended);
        let newest = newest.ok_or(StartError::TopologyUnavailable)?;
        Ok(Placement::of(&newest, node))
    }
}

/// Returns whether a node without a topology would bootstrap together with the named one. It may instead belong to
/// another cluster and have only just started.
fn bootstraps_with(other: &NodeDescription, name: &str) -> bool {
    // A node that has no replicas yet names no members.
    other.members.is_empty() || other.members.iter().any(|member| member == name)
}

/// The topology service of a node that has no replicas yet.
struct JoiningHandler {
    name: String,
    /// `None` for a node that `cluster.nodes` does not list.
    bootstrap_requested: Option<Arc<AtomicBool>>,
    has_heard_of_cluster: HeardSignal,
}

#[async_trait::async_trait]
impl TopologyHandler for JoiningHandler {
    fn describe(&self) -> NodeDescription {
        NodeDescription {
            name: self.name.clone(),
            blank: true,
            directory: None,
            members: Vec::new(),
            clocks: None,
            excluded_at: None,
            has_heard_of_cluster: (self.has_heard_of_cluster)(),
        }
    }

    async fn submit(&self, submission: Submission) -> Result<Bytes, StoreError> {
        match codec::decode_command(submission.command) {
            Ok(Command::Begin) => {}
            Ok(_) | Err(_) => return Err(StoreError::NotLeader { hint: None }),
        }
        let requested = self
            .bootstrap_requested
            .as_ref()
            .ok_or(StoreError::unavailable("only a node of `cluster.nodes` can bootstrap the cluster"))?;
        requested.store(true, Ordering::Relaxed);
        Ok(codec::encode_reply(&Ok(CommandApplied { epoch: Epoch(0), node: None })))
    }

    async fn announce(&self, _name: &str, command: Bytes) -> Result<Bytes, StoreError> {
        self.submit(Submission { command, force: false }).await
    }

    fn watch(&self, _epoch: u64) -> BoxStream<Bytes> {
        futures::stream::empty().boxed()
    }
}
