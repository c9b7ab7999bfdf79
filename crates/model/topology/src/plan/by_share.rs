//! The moves that even out the used shares of the disks, and that relieve a filling one.

use std::cmp::Reverse;

use mailstore::GroupId;
use mailstore::ids::NodeId;

use super::{Horizon, PlannedChange, Planner};
use crate::model::{ChangeReason, Group, NodeState};
use crate::shares::{Share, Shares};

/// Why a replica leaves a healthy node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The node's disk is filling.
    Relief,
    /// Another disk is clearly emptier.
    Balance,
}

impl Planner<'_> {
    /// Plans the best move of each node, beginning with the fullest.
    pub(super) fn move_by_share(&mut self, purpose: Purpose) {
        let Some(shares) = &self.shares else { return };
        if !self.may_rebalance() || (purpose == Purpose::Balance && self.is_held()) {
            return;
        }
        let topology = self.topology;
        let mut sources: Vec<_> =
            topology.primary_nodes().filter(|node| !self.is_lost_or_unreachable(*node)).collect();
        let mut targets = sources.clone();
        targets.retain(|node| self.state(*node) == NodeState::Active);
        sources.retain(|node| purpose == Purpose::Balance || shares.is_filling(*node));
        sources.sort_by_key(|node| Reverse((shares.load(*node), *node)));
        for from in sources {
            // A busy target is awaited: a move to the second best would often be followed by another.
            if self.is_idle(from)
                && let Some(change) = self.best_move(purpose, from, &targets)
                && change.add_on.is_some_and(|to| self.is_idle(to))
                && let Some(group) = topology.groups.get(&change.group)
            {
                self.record(group, change);
            }
        }
    }

    fn is_held(&self) -> bool {
        let has_repairs = self.planned.iter().any(|change| change.reason.restores_redundancy());
        has_repairs
            || (self.horizon == Horizon::Now && self.topology.hold_on_balancing(self.observed).is_some())
    }

    fn is_idle(&self, node: NodeId) -> bool {
        !self.changes.contains_key(&node)
    }

    /// Returns the move from a node that leaves the fuller of the two disks emptiest. Pinned groups are the last choice.
    fn best_move(&self, purpose: Purpose, from: NodeId, targets: &[NodeId]) -> Option<PlannedChange> {
        let shares = self.shares.as_ref()?;
        let moves = self.topology.groups.iter().filter_map(|(id, group)| {
            let replica = group.on(from)?;
            if !self.may_move(purpose, *id, group) {
                return None;
            }
            let useful = self.useful_targets(shares, purpose, *id, from, targets);
            let emptiest = useful.iter().map(|(share, _)| *share).min()?;
            let fuller = emptiest.max(shares.load_without(from, *id));
            let rank = (self.topology.layout.pinned.contains(id), fuller, emptiest);
            Some((rank, *id, group, replica, useful))
        });
        let (_, id, group, replica, useful) = moves.min_by_key(|(rank, ..)| *rank)?;
        let staying: Vec<_> = group.replicas.values().copied().filter(|node| *node != from).collect();
        Some(PlannedChange {
            group: id,
            add_on: Some(self.topology.emptiest(&useful, &staying)?),
            remove: Some(replica),
            reason: ChangeReason::Balance,
        })
    }

    fn may_move(&self, purpose: Purpose, id: GroupId, group: &Group) -> bool {
        let is_ready = || match self.horizon {
            Horizon::Now => self.topology.hold_by_voters(id, self.observed).is_none(),
            Horizon::Eventually => !group.replicas.values().any(|node| self.is_unreachable(*node)),
        };
        // Like a repair, relief needs only a quorum.
        self.is_changeable(id, group)
            && !self.topology.is_switching(group)
            && (purpose == Purpose::Relief || (!self.topology.layout.pinned.contains(&id) && is_ready()))
    }

    /// Returns the nodes to which a group's replica may move, each with its load afterwards.
    fn useful_targets(
        &self,
        shares: &Shares,
        purpose: Purpose,
        id: GroupId,
        from: NodeId,
        targets: &[NodeId],
    ) -> Vec<(Share, NodeId)> {
        let Some(group) = self.topology.groups.get(&id) else {
            return Vec::new();
        };
        let shared = |node| self.shared(node, group, group.on(from));
        let helps = |to| match purpose {
            Purpose::Relief => shares.relieves(id, from, to),
            Purpose::Balance => {
                shares.balances(id, from, to) && self.space.leaves_room(to, self.space.size(id))
            }
        };
        let useful = targets.iter().copied().filter(|to| {
            helps(*to) && group.on(*to).is_none() && self.space.fits(id, *to) && shared(*to) <= shared(from)
        });
        useful.map(|to| (shares.load_with(to, id), to)).collect()
    }
}
