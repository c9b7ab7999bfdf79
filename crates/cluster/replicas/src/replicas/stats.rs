//! Replica statistics for metrics. Nothing here contacts another node or waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use consensus::{LeaderView, NodeId};
use topology::{NodeState, Topology};

use super::{Placement, Replicas, TOPOLOGY};

/// Statistics of the groups that a node leads, including group 0.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LeaderStats {
    /// Maximum replica lag in log entries on each other storage node, by node name.
    pub lags: BTreeMap<String, u64>,
    /// Groups with fewer voters than their target, as far as the number of nodes allows.
    pub missing_voters: u64,
    /// Groups that would lose their quorum if one more voter failed, because others are unreachable.
    pub quorum_at_risk: u64,
}

impl Replicas {
    /// Returns how many local replicas are quiesced because their group is idle.
    #[must_use]
    pub fn quiesced(&self) -> u64 {
        self.inner.groups.quiesced() as u64
    }

    /// Returns how many elections local replicas have won since the process started.
    #[must_use]
    pub fn elections_won(&self) -> u64 {
        self.inner.groups.elections_won()
    }

    /// Returns whether the log of every local replica is complete from its first entry, so that none needs a snapshot.
    #[must_use]
    pub fn has_complete_logs(&self) -> bool {
        let groups = &self.inner.groups;
        self.placement().here().all(|(_, replica)| groups.has_complete_log(replica))
    }

    /// Returns whether this node is a voter of group 0, and is not in contact with its leader.
    #[must_use]
    pub fn is_topology_leaderless(&self) -> bool {
        self.any_group(TOPOLOGY)
            .is_ok_and(|group| group.status().voters.contains(&group.replica()) && !group.has_leader())
    }

    /// Returns the statistics of the groups that this node leads.
    #[must_use]
    pub fn leader_stats(&self) -> LeaderStats {
        let mail = self.inner.groups.all().into_iter();
        let topology = self.inner.topology.all().into_iter();
        let led = mail.filter_map(|group| group.leader_view());
        let led = led.chain(topology.filter_map(|group| group.leader_view()));
        let silent = self.inner.groups.dead_nodes();
        let known = self.inner.known.get();
        let wanted = VoterTarget::of(known.as_deref());
        let mut lags: BTreeMap<NodeId, u64> = BTreeMap::new();
        let mut stats = LeaderStats::default();
        for group in led {
            // The recovery point is the lag of a standby.
            let is_remote = |node| known.as_ref().is_some_and(|known| known.is_remote(node));
            for (node, lag) in group.lags().filter(|(node, _)| !is_remote(*node)) {
                let most = lags.entry(node).or_default();
                *most = lag.max(*most);
            }
            stats.missing_voters += u64::from(wanted.is_missing_in(&group));
            stats.quorum_at_risk += u64::from(group.is_at_risk(&silent));
        }
        let lag = |node| lags.get(&node).copied().unwrap_or(0);
        let peers = self.other_nodes().into_iter();
        stats.lags = peers.map(|(node, name)| (name, lag(node))).collect();
        stats
    }

    /// Returns the last known number of message bodies missing from local replicas, other than standbys.
    #[must_use]
    pub fn missing_blobs_here(&self) -> u64 {
        let placement = self.placement();
        let here = placement.here().filter(|(group, _)| !self.is_standby(*group));
        let lacking = here.filter_map(|(group, replica)| {
            let lacking = self.inner.fills.lacking(group, replica)?;
            u64::try_from(lacking).ok()
        });
        lacking.sum()
    }

    /// Returns the number of replica changes and slot moves in progress; zero unless this node leads group 0.
    #[must_use]
    pub fn layout_changes(&self) -> u64 {
        self.led_topology().map_or(0, |topology| topology.changes_in_progress() as u64)
    }

    /// Returns whether an operator has paused the layout; false unless this node leads group 0.
    #[must_use]
    pub fn is_layout_paused(&self) -> bool {
        self.led_topology().is_some_and(|topology| topology.layout.is_paused)
    }

    /// Returns the number of splits in progress; zero unless this node leads group 0.
    #[must_use]
    pub fn splits(&self) -> u64 {
        self.led_topology().map_or(0, |topology| topology.layout.splits.len() as u64)
    }

    /// Returns how many groups could be spread better over the zones; zero unless this node leads group 0.
    #[must_use]
    pub fn zone_violations(&self) -> u64 {
        self.led_topology().map_or(0, |topology| topology.zone_violations().len() as u64)
    }

    /// Returns the topology, if this node leads group 0.
    fn led_topology(&self) -> Option<Arc<Topology>> {
        let known = self.inner.known.get()?;
        self.leads_topology().then_some(known)
    }

    /// Returns the other storage nodes and their names. Omits lost nodes, whose names may have been reused.
    pub(super) fn other_nodes(&self) -> BTreeMap<NodeId, String> {
        others(&self.placement(), self.inner.known.get().as_deref())
    }
}

fn others(placement: &Placement, known: Option<&Topology>) -> BTreeMap<NodeId, String> {
    let is_lost = |node: &NodeId| {
        let node = known.and_then(|known| known.nodes.get(node));
        node.is_some_and(|node| node.state == NodeState::Lost)
    };
    let nodes = placement.nodes.iter();
    let others = nodes.filter(|(node, _)| **node != placement.this && !is_lost(node));
    others.map(|(node, address)| (*node, address.name.clone())).collect()
}

/// The target number of voters, and the lost nodes whose voters no longer count.
#[derive(Default)]
struct VoterTarget {
    voters: usize,
    lost: BTreeSet<NodeId>,
}

impl VoterTarget {
    /// Derives the target from the topology; zero if that is unknown. A lost node counts toward the cluster size, since
    /// it will be replaced; a leaving node does not.
    fn of(known: Option<&Topology>) -> Self {
        let Some(topology) = known else {
            return Self::default();
        };
        let nodes = topology.nodes.values().filter(|node| node.site == topology.sites.primary);
        let nodes = nodes.filter(|node| node.state != NodeState::Leaving).count();
        let lost = topology.nodes.iter();
        let lost = lost.filter(|(_, node)| node.state == NodeState::Lost);
        Self { voters: topology.voters_among(nodes), lost: lost.map(|(node, _)| *node).collect() }
    }

    fn is_missing_in(&self, group: &LeaderView) -> bool {
        let voters = group.voters().filter(|node| !self.lost.contains(node));
        voters.count() < self.voters
    }
}
