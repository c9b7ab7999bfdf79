//! Defects of the controller. They run beside the real one, and overtake it.

use rpc::GroupControl;
use topology::{Command, NodeState, Topology};

use super::Mutation;
use crate::world::World;

impl Mutation {
    /// Takes the next wrong step in every replica move, if the world's mutation is one of the controller.
    pub(crate) async fn of_controller(world: &World, topology: &Topology) {
        let mutation = world.first().mutation;
        let nodes = || world.names().iter().filter_map(|name| Some(&world.running(name)?.replicas));
        for (id, group) in &topology.groups {
            let added = group.change.filter(|change| !change.abandoned).and_then(|change| change.add);
            let Some((replica, node)) = added.and_then(|added| group.replicas.get_key_value(&added)) else {
                continue;
            };
            let is_leaving = topology.nodes.get(node).is_some_and(|node| node.state == NodeState::Leaving);
            let voters = match mutation {
                Some(Self::AbandonUnchecked) if is_leaving => group.voters(),
                Some(Self::PromoteFirst) => group.replicas.clone(),
                _ => continue,
            };
            // The nodes that do not lead refuse.
            for replicas in nodes() {
                let _ = replicas.add_learner(*id, replica.0, node.0, None).await;
                let _ = replicas.change_voters(*id, voters.keys().map(|voter| voter.0).collect(), None).await;
            }
            for replicas in nodes().filter(|_| mutation == Some(Self::AbandonUnchecked)) {
                for command in [Command::AbandonChange(*id), Command::FinishChange(*id)] {
                    let _ = replicas.change_topology(&command).await;
                }
            }
        }
    }
}
