//! Maps groups to nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mailstore::{GroupId, Slot};
use topology::{FeatureLevel, SlotMap, Topology};

use crate::deferral::Deferral;

/// The layout of a cluster: its slot map, and the nodes that hold a replica of each group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    /// The topology epoch; zero for a layout derived from the settings.
    epoch: u64,
    slots: SlotMap,
    /// Slots with a newer owner learned from a redirect, and the epoch of that redirect.
    redirects: BTreeMap<Slot, u64>,
    replicas: BTreeMap<GroupId, Vec<String>>,
    /// The feature level; the floor until the topology is known.
    pub(crate) feature_level: FeatureLevel,
    /// Why no call is routed, while the feature level is below the floor.
    pub(crate) below_floor: Option<String>,
    /// Whether one of the nodes that the cluster was bootstrapped with has never joined it.
    awaits_initial_node: bool,
    /// The groups that may lack address records since a takeover.
    incomplete: BTreeSet<GroupId>,
    /// The groups that a takeover has yet to restore from the backup.
    pub(crate) lost: BTreeSet<GroupId>,
    pub(crate) deferral: Arc<Deferral>,
    /// The nodes outside the primary site that have no voter, and so serve nobody.
    reserves: BTreeSet<String>,
}

/// Why a layout is invalid.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LayoutError {
    /// There is no storage node.
    #[error("a cluster needs at least one storage node")]
    NoNodes,
    /// Two nodes have the same name.
    #[error("two storage nodes are named {0}")]
    DuplicateNode(String),
}

impl Layout {
    /// Returns the layout of a new cluster of these nodes, with `group_count` groups and `voters`
    /// replicas of each (fewer where there are fewer nodes). The same input gives the same layout
    /// everywhere.
    ///
    /// # Errors
    /// When the list of nodes is empty or names one twice.
    pub fn initial(nodes: &[String], group_count: u32, voters: usize) -> Result<Self, LayoutError> {
        let mut nodes = nodes.to_vec();
        nodes.sort_unstable();
        if let Some(pair) = nodes.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(LayoutError::DuplicateNode(pair[0].clone()));
        }
        if nodes.is_empty() {
            return Err(LayoutError::NoNodes);
        }
        let slots = SlotMap::even(group_count);
        let replicas = slots.groups().into_iter().enumerate().map(|(index, group)| {
            let chosen = nodes.iter().cycle().skip(index % nodes.len()).take(voters.clamp(1, nodes.len()));
            (group, chosen.cloned().collect())
        });
        Ok(Self {
            epoch: 0,
            replicas: replicas.collect(),
            slots,
            redirects: BTreeMap::new(),
            feature_level: FeatureLevel::FLOOR,
            below_floor: None,
            awaits_initial_node: false,
            incomplete: BTreeSet::new(),
            lost: BTreeSet::new(),
            deferral: Arc::default(),
            reserves: BTreeSet::new(),
        })
    }

    /// Returns an empty layout, used until the topology is known.
    #[must_use]
    pub fn unknown() -> Self {
        Self {
            epoch: 0,
            slots: SlotMap::even(1),
            redirects: BTreeMap::new(),
            replicas: BTreeMap::new(),
            feature_level: FeatureLevel::FLOOR,
            below_floor: None,
            awaits_initial_node: false,
            incomplete: BTreeSet::new(),
            lost: BTreeSet::new(),
            deferral: Arc::default(),
            reserves: BTreeSet::new(),
        }
    }

    /// Returns an [initial](Self::initial) layout for nodes that are known to be at the newest feature level.
    #[must_use]
    pub fn at_newest_level(self) -> Self {
        Self { feature_level: FeatureLevel::NEWEST, ..self }
    }

    /// Gives a slot of an [initial](Self::initial) layout to another of its groups.
    pub fn assign(&mut self, slot: Slot, group: GroupId) {
        self.slots.assign(slot, group);
    }

    /// Derives the layout from the topology. Each group's preferred leader comes first.
    #[must_use]
    pub fn of(topology: &Topology) -> Self {
        let preferred = topology.preferred_leaders();
        let groups = topology.groups.iter().filter(|(id, _)| id.0 != 0);
        let replicas = groups.map(|(id, group)| {
            let first = preferred.get(id).and_then(|replica| group.replicas.get(replica));
            let others = group.replicas.values().filter(|node| Some(*node) != first);
            let nodes = first.into_iter().chain(others);
            let names = nodes.filter_map(|node| Some(topology.nodes.get(node)?.name.clone()));
            (*id, names.collect())
        });
        let reserves = topology.nodes.iter().filter(|(id, _)| {
            topology.is_remote(**id) && topology.groups.values().all(|group| group.on(**id).is_none())
        });
        Self {
            reserves: reserves.map(|(_, node)| node.name.clone()).collect(),
            epoch: topology.epoch.0,
            replicas: replicas.collect(),
            slots: topology.slots.clone(),
            feature_level: topology.feature_level,
            below_floor: topology.below_floor(),
            awaits_initial_node: topology.awaited_nodes().next().is_some(),
            incomplete: &topology.sites.reconciliation.incomplete | &topology.sites.reconciliation.lost,
            lost: topology.sites.reconciliation.lost.clone(),
            deferral: Arc::new(Deferral::of(topology)),
            redirects: BTreeMap::new(),
        }
    }

    /// Records that a slot moved to `group` in `epoch`. Returns whether that is newer than what was known.
    pub(crate) fn learn(&mut self, slot: Slot, group: GroupId, epoch: u64) -> bool {
        let known = self.redirects.get(&slot).copied().unwrap_or(self.epoch);
        if epoch <= known {
            return false;
        }
        self.slots.assign(slot, group);
        self.redirects.insert(slot, epoch);
        true
    }

    /// Carries over the redirects of an earlier layout that are newer than this layout's epoch.
    pub(crate) fn learn_from(&mut self, earlier: &Self) {
        for (slot, epoch) in &earlier.redirects {
            self.learn(*slot, earlier.slots.group_of(*slot), *epoch);
        }
    }

    /// Returns whether an account may have an address of this slot without its record.
    pub(crate) fn may_lack_records(&self, slot: Slot) -> bool {
        self.incomplete.contains(&self.slots.group_of(slot))
    }

    /// See [`Topology::awaited_nodes`].
    pub(crate) fn awaits_initial_node(&self) -> bool {
        self.awaits_initial_node
    }

    /// Returns whether a node may lead a group, or may have led one until recently.
    pub(crate) fn is_serving(&self, name: &str) -> bool {
        !self.reserves.contains(name)
    }

    /// Returns the slot map.
    #[must_use]
    pub fn slots(&self) -> &SlotMap {
        &self.slots
    }

    /// Returns the nodes that hold a replica of the group; the first is preferred as leader.
    #[must_use]
    pub fn replicas(&self, group: GroupId) -> &[String] {
        self.replicas.get(&group).map(Vec::as_slice).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn groups_have_all_voters_and_leaders_are_spread() {
        let layout = Layout::initial(&names(&["b", "a", "c", "d"]), 16, 3).expect("a layout");
        for group in layout.slots().groups() {
            assert_eq!(layout.replicas(group).len(), 3);
        }
        let led = |node: &str| (1..=16).filter(|g| layout.replicas(GroupId(*g))[0] == node).count();
        assert_eq!([led("a"), led("b"), led("c"), led("d")], [4, 4, 4, 4]);
    }

    #[test]
    fn newest_slot_redirect_wins() {
        let mut layout = Layout::initial(&names(&["a"]), 4, 1).expect("a layout");
        let mut redirects = |epoch, group| layout.learn(Slot(0), GroupId(group), epoch);
        assert_eq!(
            [redirects(5, 2), redirects(9, 3), redirects(5, 2), redirects(9, 3)],
            [true, true, false, false]
        );
        let given = |epoch| {
            let given = Layout::initial(&names(&["a"]), 4, 1).expect("a layout");
            let mut given = Layout { epoch, ..given };
            given.learn_from(&layout);
            given.slots().group_of(Slot(0))
        };
        // A topology at least as new as the redirect overrides it.
        assert_eq!([given(8), given(9)], [GroupId(3), GroupId(1)]);
    }

    #[test]
    fn invalid_layouts_are_rejected() {
        assert_eq!(Layout::initial(&[], 16, 3), Err(LayoutError::NoNodes));
        let twice = Layout::initial(&names(&["a", "a"]), 16, 3);
        assert_eq!(twice, Err(LayoutError::DuplicateNode("a".into())));
    }
}
