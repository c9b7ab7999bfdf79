//! Locates the nodes that store a group's content.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};

use consensus::{GroupStatus, NodeId, Role, mail_subject};
use mailstore::body_key::BodyKey;
use mailstore::command::Subject;
use mailstore::{AccountId, GroupId, StoreError};
use mailstore_engine::read;
use topology::{NodeState, Topology};

use super::{Inner, Peers, Replicas};
use crate::replication::Replication;
use crate::stored_content::{ContentPeer, ContentPlacement, Followers};

const NOT_RUNNING: StoreError = StoreError::unavailable("the node is starting or stopping");

/// Locates content once the replicas are running. Holds only a weak reference to them.
#[derive(Clone)]
pub struct ReplicaPlacement {
    replicas: Arc<OnceLock<Weak<Inner>>>,
    peers: Peers,
}

impl ReplicaPlacement {
    /// Returns a placement that is not attached to any replicas yet.
    #[must_use]
    pub fn new(peers: Peers) -> Self {
        Self { replicas: Arc::default(), peers }
    }

    /// Attaches the replicas. Later calls have no effect.
    pub fn set(&self, replicas: &Replicas) {
        let _ = self.replicas.set(Arc::downgrade(&replicas.inner));
    }

    fn replicas(&self) -> Option<Replicas> {
        let inner = self.replicas.get()?.upgrade()?;
        Some(Replicas { inner })
    }
}

impl ContentPlacement for ReplicaPlacement {
    fn followers(&self, group: GroupId) -> Result<Followers, StoreError> {
        let replicas = self.replicas().ok_or(NOT_RUNNING)?;
        let status = replicas.group(group)?.status();
        if status.role != Role::Leader {
            let leader = status.leader.and_then(|leader| leader.node);
            let hint = leader.and_then(|node| replicas.placement().name(node).map(str::to_owned));
            return Err(StoreError::NotLeader { hint });
        }
        let known = replicas.inner.known.get();
        Ok(followers(&self.peers, replicas.inner.groups.node(), &status, known.as_deref()))
    }

    fn holders(&self, group: GroupId) -> Vec<Arc<dyn ContentPeer>> {
        let Some(replicas) = self.replicas() else {
            return Vec::new();
        };
        // A member that is no longer in the placement may hold the only copy of a blob.
        let placement = replicas.placement();
        let placed = placement.groups.get(&group).into_iter();
        let mut nodes: BTreeSet<NodeId> = placed.flat_map(|group| group.replicas.values().copied()).collect();
        if let Ok(group) = replicas.group(group) {
            nodes.extend(group.status().members.values());
        }
        nodes.remove(&replicas.inner.groups.node());
        let mut nodes: Vec<NodeId> = nodes.into_iter().collect();
        // Different groups prefer different nodes, which spreads the reads of a repair.
        let first = group.0 as usize % nodes.len().max(1);
        nodes.rotate_left(first);
        // Each attempt at a node that is down may take its whole timeout.
        let dead = replicas.inner.groups.dead_nodes();
        nodes.sort_by_key(|node| dead.contains(node));
        // A lost node never returns, so waiting for it would keep a repair from ending.
        if let Some(topology) = replicas.inner.known.get() {
            let is_lost =
                |node: &NodeId| topology.nodes.get(node).is_some_and(|node| node.state == NodeState::Lost);
            // Nor does anything wait for the link to a standby.
            let placed = topology.groups.get(&group);
            let is_standby = |node: NodeId| placed.is_some_and(|placed| placed.standby_on(node).is_some());
            nodes.retain(|node| !(dead.contains(node) && (is_lost(node) || is_standby(*node))));
            // A body crosses the link only if this site lacks it.
            let site = topology.site_of(placement.this);
            nodes.sort_by_key(|node| (dead.contains(node), topology.site_of(*node) != site));
        }
        let links = nodes.into_iter().filter_map(|node| self.peers.link(node));
        links.map(|link| link.content).collect()
    }

    fn body_keys(&self, group: GroupId, account: AccountId) -> Result<Vec<BodyKey>, StoreError> {
        let replicas = self.replicas().ok_or(NOT_RUNNING)?;
        let subject = Subject::Account(account);
        let mut keys = Ok(Vec::new());
        let Err(refusal) =
            replicas.query_rows_blocking(group, &subject, &mut |rows| keys = read::body_keys(rows))
        else {
            return Ok(keys?);
        };
        // The bodies of a moving account are summarised as they arrive, which is after its rows and before its slot.
        let arrived =
            replicas.group(group)?.read_blocking(&mail_subject(&subject), |_, rows| read::body_keys(rows));
        match arrived {
            Ok(Ok(keys)) if !keys.is_empty() => Ok(keys),
            Ok(_) | Err(_) => Err(refusal),
        }
    }
}

/// Returns the members that content is replicated to, and how many other voters of each quorum must acknowledge it.
/// Learners receive it too, so that they have little to fetch before promotion, but no upload waits for the link to a standby.
fn followers(peers: &Peers, this: NodeId, status: &GroupStatus, known: Option<&Topology>) -> Followers {
    let mut followers = Followers::default();
    for (replica, node) in status.members.iter().filter(|(_, node)| **node != this) {
        let is_standby = !status.voters.contains(replica)
            && known.is_some_and(|known| known.site_of(*node) != known.site_of(this));
        if !is_standby && let Some(link) = peers.link(*node) {
            followers.add(*replica, link.content);
        }
    }
    for voters in &status.quorums {
        let counts_this = voters.iter().any(|replica| status.members.get(replica) == Some(&this));
        let majority = voters.len() / 2 + 1;
        followers.require(voters.clone(), majority - usize::from(counts_this));
    }
    followers
}
