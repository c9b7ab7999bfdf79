//! Explains why a node keeps replicas that it is meant to give up.

use mailstore::GroupId;
use mailstore::ids::NodeId;
use topology::NodeState;

use crate::state::ClusterState;

/// What keeps a replica from leaving its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// A node that could take it is cordoned or drained.
    Closed(NodeId, NodeState),
    /// A node that the change needs does not respond.
    Silent(NodeId),
    /// A node that could take it lacks the space.
    Full(NodeId),
}

impl ClusterState {
    /// Returns why some replica of a leaving node is not being moved, and will not be until something changes.
    #[must_use]
    pub fn obstacle_to_leaving(&self, node: NodeId) -> Option<Obstacle> {
        let pending = self.pending_changes(&self.observed());
        self.topology.replicas_on(node).find_map(|(id, _)| {
            let mut steps = pending.iter().filter(|step| step.group == id).peekable();
            let mut hosts = self.topology.groups.get(&id)?.replicas.values();
            // A leader that is only changing is no obstacle.
            if self.leader(id).is_none() {
                return hosts.find(|host| !self.is_reachable(**host)).copied().map(Obstacle::Silent);
            }
            match steps.peek() {
                Some(_) => {
                    steps.find_map(|step| step.to.filter(|to| !self.is_reachable(*to))).map(Obstacle::Silent)
                }
                None => self.obstacle_to_planning(id, node),
            }
        })
    }

    fn obstacle_to_planning(&self, id: GroupId, leaving: NodeId) -> Option<Obstacle> {
        let group = self.topology.groups.get(&id)?;
        let usable = || {
            self.topology.nodes.iter().filter(|(node, known)| {
                self.is_usable(**node) && Some(&*known.site) == self.topology.site_of(leaving)
            })
        };
        let spare = usable().filter(|(node, _)| group.on(**node).is_none());
        let of_spare = spare.filter_map(|(node, known)| match known.state {
            _ if !self.is_reachable(*node) => Some(Obstacle::Silent(*node)),
            NodeState::Active => (!self.space().fits(id, *node)).then_some(Obstacle::Full(*node)),
            state => Some(Obstacle::Closed(*node, state)),
        });
        let silent = usable().filter(|(node, _)| !self.is_reachable(**node));
        of_spare.chain(silent.map(|(node, _)| Obstacle::Silent(*node))).next()
    }

    /// Describes an obstacle in a clause.
    #[must_use]
    pub fn describe(&self, obstacle: Obstacle) -> String {
        match obstacle {
            Obstacle::Closed(node, state) => {
                format!("{} is {} and accepts no replicas", self.name(node), state.as_str())
            }
            Obstacle::Silent(node) => format!("{} does not respond", self.name(node)),
            Obstacle::Full(node) => format!("{} lacks disk space", self.name(node)),
        }
    }
}
