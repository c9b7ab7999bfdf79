//! Chooses each group's preferred leader.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};
use xxhash_rust::xxh3::xxh3_64;

use crate::model::{Group, NodeState, Topology};

impl Group {
    /// Returns the replicas that vote both before and after the current change.
    pub(crate) fn lasting_voters(&self) -> BTreeMap<ReplicaId, NodeId> {
        let added = self.change.and_then(|change| change.add);
        let mut voters = self.voters();
        voters.retain(|replica, _| Some(*replica) != added);
        voters
    }
}

impl Topology {
    /// Returns each group's preferred leader: the recorded one, or a substitute while that may not lead. A substitute depends only on
    /// its own group, so a drain moves no leader of another node.
    #[must_use]
    pub fn preferred_leaders(&self) -> BTreeMap<GroupId, ReplicaId> {
        if self.layout.leaders.is_empty() {
            return self.evenly_spread_leaders();
        }
        let groups = self.groups.iter();
        groups.filter_map(|(id, group)| Some((*id, self.preferred_of(*id, group)?))).collect()
    }

    /// Returns whether the state of a node lets it lead.
    #[must_use]
    pub fn may_lead(&self, node: NodeId) -> bool {
        let state = self.nodes.get(&node).map(|node| node.state);
        matches!(state, Some(NodeState::Active | NodeState::Cordoned))
    }

    /// Records the leaders that were preferred so far, when the cluster first has the feature level for it.
    pub(crate) fn begin_recording_leaders(&mut self) {
        if self.records_layout() && self.layout.leaders.is_empty() {
            self.layout.leaders = self.evenly_spread_leaders();
        }
    }

    /// Returns the node of a group's recorded leader, unless that replica has left.
    pub(crate) fn recorded_leader(&self, id: GroupId) -> Option<NodeId> {
        let replica = self.layout.leaders.get(&id)?;
        self.groups.get(&id)?.replicas.get(replica).copied()
    }

    pub(crate) fn preferred_of(&self, id: GroupId, group: &Group) -> Option<ReplicaId> {
        let recorded = self.layout.leaders.get(&id);
        let (preferred, _) = self.candidates(group).max_by_key(|(replica, node)| {
            let pair = [u64::from(id.0), node.0].map(u64::to_le_bytes);
            (Some(replica) == recorded, xxh3_64(pair.as_flattened()))
        })?;
        Some(preferred)
    }

    /// Gives each group the voter on the eligible node with the fewest leaders so far; in a new cluster, that is its founder.
    /// Group 0 has little load and is not counted. Versions without records compute exactly this.
    fn evenly_spread_leaders(&self) -> BTreeMap<GroupId, ReplicaId> {
        let mut led: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut preferred = BTreeMap::new();
        for (id, group) in &self.groups {
            let best = self
                .candidates(group)
                .min_by_key(|(replica, node)| (led.get(node).copied().unwrap_or(0), *replica));
            if let Some((replica, node)) = best {
                *led.entry(node).or_default() += usize::from(id.0 != 0);
                preferred.insert(*id, replica);
            }
        }
        preferred
    }

    fn candidates(&self, group: &Group) -> impl Iterator<Item = (ReplicaId, NodeId)> {
        let voters = group.lasting_voters().into_iter();
        voters.filter(|(_, node)| self.may_lead(*node))
    }
}
