//! Records the planned changes of standbys in the topology. Raft's learners then follow it like any other difference.

use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::{GroupId, NodeId, StoreError};
use tokio::time::timeout;
use topology::{Command, NodeLiveness, NodeState, StandbyChange, Topology, plan_standbys};

use super::Controller;
use super::repairs::Repairs;
use super::submit::unchanged;

/// Timeout of a check, and the maximum at once. The repair of voters waits for them.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);
const CHECKS_MAX: usize = 64;

impl Repairs {
    pub(super) async fn place_standbys(&mut self, observed: &NodeLiveness) -> Result<(), StoreError> {
        let controller = &*self.controller;
        let limits = controller.limits();
        let known = controller.replicas.topology_cache().get();
        if known.is_none_or(|known| plan_standbys(&known, observed, &limits).is_empty()) {
            return Ok(());
        }
        let Some(topology) = &controller.replicas.read_topology().await? else {
            return Ok(());
        };
        let checks =
            stream::iter(plan_standbys(topology, observed, &limits)).map(|(id, change)| async move {
                let checked =
                    timeout(CHECK_TIMEOUT, controller.check_standbys(topology, observed, id, change)).await;
                (checked == Ok(Ok(()))).then_some((id, change))
            });
        let checked: Vec<_> = checks.buffered(CHECKS_MAX).collect().await;
        for (id, change) in checked.into_iter().flatten() {
            let is_current = |now: &Topology| {
                let is_same_group = now.groups.get(&id) == topology.groups.get(&id);
                unchanged(is_same_group && now.nodes == topology.nodes && now.sites == topology.sites)
            };
            let command = Command::ChangeStandbys(id, change);
            if controller.submit_if(&command, &is_current).await?.is_committed() {
                tracing::info!(group = id.0, ?change, "changing the standbys of a group");
                self.disagreeing.insert(id);
                controller.hurry();
            }
        }
        Ok(())
    }
}

impl Controller {
    /// Fails unless a majority of the filled standbys after a change has all that a barrier may have confirmed before it.
    async fn check_standbys(
        &self,
        topology: &Topology,
        observed: &NodeLiveness,
        id: GroupId,
        change: StandbyChange,
    ) -> Result<(), StoreError> {
        let Some(group) = topology.groups.get(&id) else {
            return Ok(());
        };
        let mut filled = group.filled_standbys();
        let is_lost =
            |node: NodeId| topology.nodes.get(&node).is_none_or(|node| node.state == NodeState::Lost);
        match change {
            StandbyChange::Promote => {}
            // The first has nothing to keep, and another only has to catch up itself.
            StandbyChange::MarkFilled(replica) if !filled.is_empty() => {
                filled.clear();
                filled.extend(group.standbys.get_key_value(&replica));
            }
            StandbyChange::Drop(replica)
                if filled.len() > 1
                    && filled
                        .get(&replica)
                        .is_some_and(|node| !is_lost(*node) && !observed.unreachable.contains_key(node)) =>
            {
                filled.remove(&replica);
            }
            StandbyChange::Add(_) | StandbyChange::Drop(_) | StandbyChange::MarkFilled(_) => return Ok(()),
        }
        let leader = self.replicas.find_leader(id, &group.replicas).await?;
        self.replicas
            .check_quorum_complete(id, &filled, leader.view.committed_index.unwrap_or_default())
            .await
    }
}
