//! The decisions about leaders and optional moves that the cluster remembers, from [`FeatureLevel::PLACEMENT`] on.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::slots::SlotSet;

use crate::command::Rejection;
use crate::feature_level::FeatureLevel;
use crate::model::Topology;
use crate::split_setbacks::Setback;
use crate::splits::{NewSplit, Split};

/// What the controller and the operator have decided about the layout.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LayoutState {
    /// The replica that should lead each group. The controller replaces a record that names no voter.
    pub leaders: BTreeMap<GroupId, ReplicaId>,
    /// The groups whose leader and replicas balancing leaves alone, because an operator has placed them.
    pub pinned: BTreeSet<GroupId>,
    /// Whether nothing optional may start. Repairs and decommissions are not optional.
    pub is_paused: bool,
    /// The splits in progress, by their new group.
    pub splits: BTreeMap<GroupId, Split>,
    /// The last aborted batch of each split that has had one, by its new group.
    pub setbacks: BTreeMap<GroupId, Setback>,
    /// The slots that splits leave alone, because they failed to move.
    pub stuck: SlotSet,
    /// The groups that were removed before they ever had a slot. Their IDs are not used again, since the backup may know them.
    pub retired: BTreeSet<GroupId>,
}

/// A change of the [`LayoutState`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LayoutStep {
    /// Records the controller's choice of a leader. Rejected while an operator's choice holds.
    PreferLeader(GroupId, NodeId),
    /// Records an operator's choice of a leader, and pins the group.
    PinLeader(GroupId, NodeId),
    /// Returns a group to balancing.
    Unpin(GroupId),
    /// Sets [`LayoutState::is_paused`].
    SetPaused(bool),
    /// Creates a group, and records the slots that will move to it.
    BeginSplit(NewSplit),
    /// Removes the record of the split that created this group, once none of its slots is left to move.
    EndSplit(GroupId),
    /// Removes a split that has moved nothing, with its new group and its aborted moves. Their source must have been thawed.
    RetireTarget(GroupId),
}

impl Topology {
    /// Returns whether the feature level allows recorded leaders, placement by share, and splits.
    pub(crate) fn records_layout(&self) -> bool {
        self.feature_level >= FeatureLevel::PLACEMENT
    }

    pub(crate) fn step_layout(&mut self, step: LayoutStep) -> Result<(), Rejection> {
        if !self.records_layout() {
            return Err(Rejection::FeatureLevel);
        }
        match step {
            LayoutStep::PreferLeader(id, node) => {
                if self.layout.pinned.contains(&id) && self.recorded_leader(id).is_some() {
                    return Err(Rejection::Busy);
                }
                self.record_leader(id, node)?;
            }
            LayoutStep::PinLeader(id, node) => {
                self.record_leader(id, node)?;
                self.layout.pinned.insert(id);
            }
            LayoutStep::Unpin(id) => {
                self.groups.get(&id).ok_or(Rejection::NoSuchGroup)?;
                self.layout.pinned.remove(&id);
            }
            LayoutStep::SetPaused(is_paused) => self.layout.is_paused = is_paused,
            LayoutStep::BeginSplit(split) => self.begin_split(split)?,
            LayoutStep::EndSplit(id) => self.end_split(id)?,
            LayoutStep::RetireTarget(id) => self.retire_target(id)?,
        }
        Ok(())
    }

    fn record_leader(&mut self, id: GroupId, node: NodeId) -> Result<(), Rejection> {
        let group = self.groups.get(&id).ok_or(Rejection::NoSuchGroup)?;
        let replica = group.on(node).ok_or(Rejection::NoSuchReplica)?;
        if !group.lasting_voters().contains_key(&replica) {
            return Err(Rejection::Busy);
        }
        self.layout.leaders.insert(id, replica);
        Ok(())
    }
}
