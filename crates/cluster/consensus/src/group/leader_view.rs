//! Replication health of a group, from the leader's local state.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Group, Observation};
use crate::machine::Machine;
use crate::{NodeId, ReplicaId};

/// The leader's view of its group at one point in time. Cheap enough to poll for many groups.
#[derive(Debug, Clone)]
pub struct LeaderView {
    observed: Arc<Observation>,
    is_quiesced: bool,
}

impl LeaderView {
    /// Returns the nodes of the voters. During a membership change, only those of the new configuration.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        let voters = self.observed.quorums.last().into_iter().flatten();
        voters.filter_map(|voter| self.observed.members.get(voter).copied())
    }

    /// Returns each other replica's lag in entries, by node. In a quiesced group every lag is zero.
    pub fn lags(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let members = self.observed.members.iter();
        let others = members.filter(|(_, node)| self.observed.others.contains(node));
        others.map(|(member, node)| {
            let lag = if self.is_quiesced { 0 } else { self.observed.lag(*member) };
            (*node, lag)
        })
    }

    /// Returns whether one more voter failure would lose the quorum, given that the `silent` nodes do not respond. A
    /// group too small to tolerate any failure is never at risk: it is as safe as it can be.
    pub fn is_at_risk(&self, silent: &BTreeSet<NodeId>) -> bool {
        let answers = |voter: &&ReplicaId| {
            let node = self.observed.members.get(voter);
            node.is_some_and(|node| !silent.contains(node))
        };
        self.observed.quorums.iter().any(|voters| {
            let majority = voters.len() / 2 + 1;
            voters.len() > majority && voters.iter().filter(answers).count() <= majority
        })
    }
}

impl<M: Machine> Group<M> {
    /// Returns the leader's view of the group, or `None` if this replica is not the leader or has no contact with a
    /// quorum.
    pub fn leader_view(&self) -> Option<LeaderView> {
        let observed = self.observe();
        (observed.leads && self.has_quorum_contact())
            .then(|| LeaderView { observed, is_quiesced: self.is_quiesced() })
    }
}
