//! Why an optional step of the layout has to wait.

use mailstore::GroupId;
use mailstore::ids::NodeId;

use crate::liveness::NodeLiveness;
use crate::model::{ChangeReason, Topology};
use crate::moves::SlotMove;
use crate::space::hosts;
use crate::split_plan::SplitPlanner;
use crate::splits::Split;

/// What keeps a balancing move or a split from its next step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hold {
    /// An operator has paused the layout.
    Paused,
    /// Replicas are being repaired, or are leaving a node.
    Repairs,
    /// Slots are moving, so the sizes of groups are not final.
    SlotMoves,
    /// A node that is needed does not respond.
    Silent(NodeId),
    /// A voter on this node is not up to date.
    Behind(NodeId),
    /// Offloaded mail is being recalled, which every slot move would restart.
    Recall,
    /// A catch-up, a restore or the reconciliation after a takeover is open.
    Recovery,
    /// The voters are moving to the other site.
    Switchover,
    /// The backups of this node do not work.
    BackupFailure(NodeId),
    /// This group has had no backup run since it was created or got slots.
    BackupRun(GroupId),
    /// This group's leader has not reported the size of its slots.
    Unmeasured(GroupId),
    /// This group's replicas are changing.
    Changing(GroupId),
    /// This new group has fewer voters, zones or filled standbys than its source.
    Redundancy(GroupId),
    /// Too few active nodes, or zones, have the disk space and the room that an optional copy leaves.
    NoSpace,
    /// The cluster has the maximum number of groups.
    GroupLimit,
}

impl Hold {
    /// Returns whether the hold may last until an operator acts.
    #[must_use]
    pub fn is_lasting(self) -> bool {
        match self {
            Self::Paused
            | Self::Silent(_)
            | Self::Recall
            | Self::Recovery
            | Self::BackupFailure(_)
            | Self::NoSpace
            | Self::GroupLimit => true,
            Self::Repairs
            | Self::SlotMoves
            | Self::Behind(_)
            | Self::Switchover
            | Self::BackupRun(_)
            | Self::Unmeasured(_)
            | Self::Changing(_)
            | Self::Redundancy(_) => false,
        }
    }
}

impl Topology {
    /// Returns what keeps all balancing moves from starting. The relief of a filling node waits only for a pause.
    #[must_use]
    pub fn hold_on_balancing(&self, observed: &NodeLiveness) -> Option<Hold> {
        let mut changes = self.groups.values().filter_map(|group| group.change);
        // A split that is stuck must not stop balancing, which may make the room that it needs.
        let advances = |(to, split): (&GroupId, &Split)| {
            !observed.stalled_splits.contains(to)
                && !SplitPlanner::new(self, observed).advance(*to, split).is_err_and(Hold::is_lasting)
        };
        // A large batch may take long, but one that lacks a node may never end.
        let is_moving = |moved: &SlotMove| {
            let groups = [moved.from, moved.to].into_iter().filter_map(|id| self.groups.get(&id));
            let mut nodes = groups.flat_map(hosts);
            !observed.stalled_splits.contains(&moved.to)
                || nodes.all(|node| !observed.unreachable.contains_key(&node))
        };
        if self.layout.is_paused {
            Some(Hold::Paused)
        } else if changes.any(|change| change.reason.restores_redundancy()) {
            Some(Hold::Repairs)
        } else if self.moves.values().any(is_moving) || self.layout.splits.iter().any(advances) {
            Some(Hold::SlotMoves)
        } else {
            None
        }
    }

    /// Returns a voter of the group that is not up to date. A full node is not awaited: it catches up only after mail has left it.
    #[must_use]
    pub fn hold_by_voters(&self, id: GroupId, observed: &NodeLiveness) -> Option<Hold> {
        self.groups.get(&id)?.replicas.values().find_map(|node| {
            if observed.unreachable.contains_key(node) {
                return Some(Hold::Silent(*node));
            }
            let can_catch_up = observed.behind.contains(&(id, *node)) && !observed.is_full(*node);
            can_catch_up.then_some(Hold::Behind(*node))
        })
    }
}

impl ChangeReason {
    pub(crate) fn restores_redundancy(self) -> bool {
        match self {
            Self::Grow | Self::Repair | Self::Leave => true,
            Self::Balance | Self::Order | Self::Shrink | Self::Switchover => false,
        }
    }
}
