//! Tracks the liveness of other nodes.

use std::collections::BTreeMap;

use mailstore::GroupId;

use crate::NodeId;

/// A node that is silent for this many rounds is considered dead.
const MISSED_MAX: u32 = 3;

/// The nodes with which this one shares groups.
#[derive(Debug, Default)]
pub(super) struct LivenessTable {
    nodes: BTreeMap<NodeId, Peer>,
}

/// The state of one peer node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Peer {
    /// A group that both nodes host.
    pub(super) shared_group: GroupId,
    /// Whether anything was received from it since the last round.
    heard: bool,
    /// Consecutive rounds in which nothing was received from it.
    missed: u32,
    /// Consecutive rounds without a ping from it.
    silent: u32,
    /// Whether the last ping failed to reach it.
    is_unreachable: bool,
    /// Whether the peer declines leadership.
    declines: bool,
    /// Whether the peer's disk is slow or hung.
    is_disk_slow: bool,
    /// The digest of the list that it agreed to.
    pub(super) agreed: Option<u64>,
    /// The digest of the groups quiesced locally under it, and the activity count at which that was computed.
    followed: Option<(u64, u64)>,
    /// Whether a ping is in flight.
    pub(super) ping_in_flight: bool,
}

/// The health of a peer node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PeerHealth {
    is_dead: bool,
    is_silent: bool,
    is_present: bool,
    may_lead: bool,
}

impl LivenessTable {
    /// Sets the current peer nodes, each with a group that both nodes host.
    pub(super) fn set_nodes(&mut self, shared_group: &BTreeMap<NodeId, GroupId>) {
        self.nodes.retain(|node, _| shared_group.contains_key(node));
        for (node, group) in shared_group {
            let peer = self.nodes.entry(*node).or_insert_with(|| Peer::new(*group));
            peer.shared_group = *group;
        }
    }

    /// Starts a round and returns each node's health.
    pub(super) fn round(&mut self) -> Vec<(NodeId, PeerHealth)> {
        for peer in self.nodes.values_mut() {
            peer.missed = if peer.heard { 0 } else { peer.missed.saturating_add(1) };
            peer.silent = peer.silent.saturating_add(1);
            peer.heard = false;
        }
        let health = |node: &NodeId| PeerHealth {
            is_dead: self.is_dead(*node),
            is_silent: self.is_silent(*node),
            is_present: self.is_present(*node),
            may_lead: self.may_lead(*node),
        };
        self.nodes.keys().map(|node| (*node, health(node))).collect()
    }

    /// Records that a node is alive.
    pub(super) fn heard(&mut self, node: NodeId, declines: bool) {
        if let Some(peer) = self.nodes.get_mut(&node) {
            peer.heard = true;
            peer.declines = declines;
        }
    }

    /// Records a ping from a node.
    pub(super) fn record_ping(&mut self, node: NodeId, declines: bool) {
        self.heard(node, declines);
        if let Some(peer) = self.nodes.get_mut(&node) {
            peer.silent = 0;
        }
    }

    /// Records what a node reports about its disk.
    pub(super) fn record_disk(&mut self, node: NodeId, is_slow: bool) {
        if let Some(peer) = self.nodes.get_mut(&node) {
            peer.is_disk_slow = is_slow;
        }
    }

    /// Returns whether a node's disk is slow, or `None` unless it is a live peer.
    pub(super) fn is_disk_slow(&self, node: NodeId) -> Option<bool> {
        let peer = self.nodes.get(&node)?;
        if self.is_dead(node) { None } else { Some(peer.is_disk_slow) }
    }

    /// Records the result of a ping.
    pub(super) fn record_ping_result(&mut self, node: NodeId, is_unreachable: bool, agreed: Option<u64>) {
        if let Some(peer) = self.nodes.get_mut(&node) {
            peer.ping_in_flight = false;
            peer.is_unreachable = is_unreachable;
            peer.agreed = agreed;
        }
    }

    /// Caches the digest of the groups quiesced locally under a node, at the given activity count.
    pub(super) fn cache_digest(&mut self, node: NodeId, activity: u64, digest: u64) {
        if let Some(peer) = self.nodes.get_mut(&node) {
            peer.followed = Some((activity, digest));
        }
    }

    /// Returns the cached digest of the groups quiesced locally under a node, if nothing has changed since.
    pub(super) fn followed(&self, node: NodeId, activity: u64) -> Option<u64> {
        let (cached_at, digest) = self.nodes.get(&node)?.followed?;
        (cached_at == activity).then_some(digest)
    }

    /// Returns whether a node is considered dead: it has been silent for several rounds, or for one round while also
    /// unreachable.
    pub(super) fn is_dead(&self, node: NodeId) -> bool {
        let dead = |peer: &Peer| peer.missed >= MISSED_MAX || (peer.is_unreachable && peer.missed > 0);
        self.nodes.get(&node).is_some_and(dead)
    }

    /// Returns the nodes that are considered dead.
    pub(super) fn dead(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied().filter(|node| self.is_dead(*node))
    }

    /// Returns whether a node sends no pings, although it may respond to them: it does not know that it shares a group
    /// with this one.
    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_none_or(|peer| peer.silent > MISSED_MAX)
    }

    /// Returns whether anything was received from a node in the last round.
    pub(super) fn is_present(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|peer| peer.missed == 0)
    }

    /// Returns whether a node is present and accepts leadership.
    pub(super) fn may_lead(&self, node: NodeId) -> bool {
        self.is_present(node) && !self.nodes.get(&node).is_some_and(|peer| peer.declines)
    }

    /// Returns the live nodes that decline leadership.
    pub(super) fn declining(&self) -> impl Iterator<Item = NodeId> {
        let declining = self.nodes.iter().filter(|(node, peer)| peer.declines && !self.is_dead(**node));
        declining.map(|(node, _)| *node)
    }

    /// Returns the nodes without a ping in flight.
    pub(super) fn pingable(&mut self) -> impl Iterator<Item = (NodeId, &mut Peer)> {
        let free = self.nodes.iter_mut().filter(|(_, peer)| !peer.ping_in_flight);
        free.map(|(node, peer)| (*node, peer))
    }
}

impl Peer {
    fn new(shared_group: GroupId) -> Self {
        Self {
            shared_group,
            // A new peer gets a grace period.
            heard: true,
            missed: 0,
            silent: 0,
            is_unreachable: false,
            declines: false,
            is_disk_slow: false,
            agreed: None,
            followed: None,
            ping_in_flight: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn table() -> LivenessTable {
        let mut table = LivenessTable::default();
        table.set_nodes(&BTreeMap::from([(NODE, GroupId(1))]));
        table.round();
        table
    }

    #[test]
    fn a_node_is_dead_when_three_pings_are_missed() {
        let mut table = table();
        for missed in 0..5 {
            assert_eq!(table.is_dead(NODE), missed >= 3, "{missed}");
            assert_eq!(table.is_present(NODE), missed == 0, "{missed}");
            table.round();
        }
        table.heard(NODE, false);
        table.round();
        assert!(!table.is_dead(NODE) && table.is_present(NODE));
    }

    #[test]
    fn unreachable_node_is_dead_sooner_unless_heard_from() {
        let mut table = table();
        table.record_ping_result(NODE, true, None);
        assert!(!table.is_dead(NODE));
        table.heard(NODE, false);
        table.round();
        assert!(!table.is_dead(NODE), "it still pings this node");
        table.round();
        assert!(table.is_dead(NODE));
    }

    #[test]
    fn node_that_only_responds_is_silent_but_not_dead() {
        let mut table = table();
        for _ in 0..5 {
            table.heard(NODE, false);
            table.round();
        }
        assert!(table.is_silent(NODE) && !table.is_dead(NODE));
        table.record_ping(NODE, false);
        table.round();
        assert!(!table.is_silent(NODE));
    }

    #[test]
    fn node_without_shared_groups_is_forgotten() {
        let mut table = table();
        table.heard(NODE, true);
        assert!(!table.may_lead(NODE));
        table.set_nodes(&BTreeMap::new());
        assert_eq!(table.pingable().count(), 0);
        assert!(!table.is_dead(NODE));
    }
}
