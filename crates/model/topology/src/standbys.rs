//! The standbys of a group, and their swap with its voters.

use std::collections::BTreeMap;

use mailstore::GroupId;
use mailstore::ids::{NodeId, ReplicaId};

use crate::command::Rejection;
use crate::feature_level::FeatureLevel;
use crate::model::{Change, ChangeReason, Group, NodeState, Topology};

/// A change of a group's standbys. Only a promotion needs a [`Change`], so a stalled link delays no repair of a voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StandbyChange {
    /// Places a new standby on this node.
    Add(NodeId),
    /// Drops this standby.
    Drop(ReplicaId),
    /// Lets this standby count towards a majority.
    MarkFilled(ReplicaId),
    /// Begins to swap the voters for the filled standbys. The first promotion of a switchover changes the roles of the sites.
    Promote,
}

impl Group {
    /// Returns the standby on a node.
    #[must_use]
    pub fn standby_on(&self, node: NodeId) -> Option<ReplicaId> {
        let mut standbys = self.standbys.iter();
        standbys.find_map(|(replica, host)| (*host == node).then_some(*replica))
    }

    /// Returns the replicas and the standbys, with their nodes.
    pub fn members(&self) -> impl Iterator<Item = (ReplicaId, NodeId)> {
        let members = self.replicas.iter().chain(&self.standbys);
        members.map(|(replica, node)| (*replica, *node))
    }

    /// Returns the standbys that count towards a majority.
    #[must_use]
    pub fn filled_standbys(&self) -> BTreeMap<ReplicaId, NodeId> {
        let mut filled = self.standbys.clone();
        filled.retain(|replica, _| !self.filling.contains(replica));
        filled
    }

    /// Returns whether the group's change is a swap.
    #[must_use]
    pub fn is_swapping(&self) -> bool {
        !self.incoming.is_empty()
    }

    pub(crate) fn drop_standbys(&mut self) {
        self.standbys.clear();
        self.filling.clear();
    }

    fn begin_swap(&mut self) {
        let filled = self.filled_standbys();
        self.incoming = filled.keys().copied().collect();
        self.replicas.extend(filled);
        self.drop_standbys();
        self.change =
            Some(Change { add: None, remove: None, reason: ChangeReason::Switchover, abandoned: false });
    }

    pub(crate) fn finish_swap(&mut self) {
        let replicas = self.voters();
        let mut standbys = std::mem::take(&mut self.replicas);
        standbys.retain(|replica, _| !replicas.contains_key(replica));
        *self = Self { replicas, standbys, ..Self::default() };
    }
}

impl Topology {
    /// Returns how many of a group's filled standbys must have a change for the second site to have it.
    #[must_use]
    pub fn standby_quorum(&self, group: &Group) -> usize {
        if self.feature_level >= FeatureLevel::STANDBY_SETS {
            group.filled_standbys().len() / 2 + 1
        } else {
            1
        }
    }

    /// Returns the newest of these recovery points of a group's standbys that a quorum has reached.
    pub fn quorum_point<T: Ord>(
        &self,
        group: &Group,
        point: impl Fn(ReplicaId, NodeId) -> Option<T>,
    ) -> Option<T> {
        let mut points: Vec<_> =
            group.filled_standbys().into_iter().filter_map(|(replica, node)| point(replica, node)).collect();
        points.sort_unstable();
        points.into_iter().nth_back(self.standby_quorum(group) - 1)
    }

    /// Returns whether the sites have changed roles, and a group has yet to begin its swap.
    pub(crate) fn awaits_swap(&self, group: &Group) -> bool {
        self.feature_level >= FeatureLevel::STANDBY_SETS
            && self.sites.standby.is_some()
            && group.replicas.values().all(|node| self.is_remote(*node))
    }

    /// Returns the site for a group's standbys.
    pub(crate) fn standby_site(&self, group: &Group) -> Option<&str> {
        if self.awaits_swap(group) { Some(&self.sites.primary) } else { self.sites.standby.as_deref() }
    }

    /// Returns how many standbys each group is to have. During a switchover, all have as many as voters, so that it can be reversed.
    #[must_use]
    pub fn standbys_wanted(&self) -> BTreeMap<GroupId, usize> {
        let is_switching = !self.switching_groups().is_empty();
        let voters = self.groups.values().map(|group| group.voters().len()).max().unwrap_or(1);
        let wanted = |id: GroupId, group| {
            let Some(site) = self.standby_site(group) else {
                return 0;
            };
            let nodes = self.nodes.values().filter(|node| {
                node.site == site && !matches!(node.state, NodeState::Leaving | NodeState::Lost)
            });
            let most = nodes.count().min(voters).max(1);
            if self.feature_level >= FeatureLevel::STANDBY_SETS && (is_switching || id.0 == 0) {
                most
            } else {
                most.min(self.sites.standbys as usize)
            }
        };
        self.groups.iter().map(|(id, group)| (*id, wanted(*id, group))).collect()
    }

    pub(crate) fn change_standbys(&mut self, id: GroupId, change: StandbyChange) -> Result<(), Rejection> {
        let mut group = self.groups.get(&id).ok_or(Rejection::NoSuchGroup)?.clone();
        match change {
            StandbyChange::Add(node) => {
                let host = self.nodes.get(&node).ok_or(Rejection::NoSuchNode)?;
                // The founder would make it a voter.
                if group.founder.is_some() || group.is_swapping() {
                    return Err(Rejection::Busy);
                }
                let is_open =
                    host.state == NodeState::Active && self.standby_site(&group) == Some(&host.site);
                if !is_open || group.members().any(|(_, member)| member == node) {
                    return Err(Rejection::Occupied);
                }
                self.add_standby(&mut group, node);
            }
            StandbyChange::Drop(replica) => {
                group.standbys.remove(&replica).ok_or(Rejection::NoSuchReplica)?;
                group.filling.remove(&replica);
            }
            StandbyChange::MarkFilled(replica) => {
                group.filling.remove(&replica);
            }
            StandbyChange::Promote => {
                if self.sites.is_preparing {
                    self.sites.change_roles();
                }
                let filled = group.filled_standbys();
                if group.change.is_some() || !self.awaits_swap(&group) {
                    return Err(Rejection::Busy);
                }
                if filled.is_empty() || filled.values().any(|node| self.is_remote(*node)) {
                    return Err(Rejection::RemoteNode);
                }
                group.begin_swap();
            }
        }
        self.groups.insert(id, group);
        Ok(())
    }

    pub(crate) fn add_standby(&mut self, group: &mut Group, node: NodeId) {
        group.standbys.insert(self.next_replica, node);
        if self.feature_level >= FeatureLevel::STANDBY_SETS {
            group.filling.insert(self.next_replica);
        }
        self.next_replica = ReplicaId(self.next_replica.0 + 1);
    }
}
