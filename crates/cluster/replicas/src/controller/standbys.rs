//! Records the planned changes of standbys in the topology. Raft's learners then follow it like any other difference.

use mailstore::StoreError;
use topology::{Command, NodeLiveness, Topology, plan_standbys};

use super::{Controller, FAST_ROUNDS, unchanged};

impl Controller {
    pub(super) async fn place_standbys(&mut self, observed: &NodeLiveness) -> Result<(), StoreError> {
        if !self.replicas.has_second_site() {
            return Ok(());
        }
        let Some(topology) = self.replicas.read_topology().await? else {
            return Ok(());
        };
        for (id, change) in plan_standbys(&topology, observed, &self.limits()) {
            tracing::info!(group = id.0, ?change, "changing the standbys of a group");
            let is_current = |now: &Topology| {
                let is_same_group = now.groups.get(&id) == topology.groups.get(&id);
                unchanged(is_same_group && now.nodes == topology.nodes && now.sites == topology.sites)
            };
            self.submit_if(&Command::ChangeStandbys(id, change), &is_current)
                .await?;
            self.disagreeing.insert(id);
            self.fast_rounds_left = FAST_ROUNDS;
        }
        Ok(())
    }
}
