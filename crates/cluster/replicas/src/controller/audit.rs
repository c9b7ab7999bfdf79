//! Compares the groups that are not being changed with the topology.
//!
//! This version keeps the two in agreement. An earlier one may not have, and neither does a node that has run from an
//! older copy of its data.

use std::time::Duration;

use futures::{StreamExt, stream};
use mailstore::StoreError;
use tokio::time::Instant;
use topology::Topology;

use super::repairs::Repairs;
use super::{CONCURRENT_GROUPS_MAX, Controller};
use crate::replicas::voters_of;

const AUDIT_INTERVAL: Duration = Duration::from_secs(20);

impl Repairs {
    /// Finds the groups whose members differ from their replicas. Wakes no quiesced group unless something differs.
    pub(super) async fn audit_if_due(&mut self, known: &Topology) -> Result<(), StoreError> {
        if self.last_audit.is_some_and(|last| last.elapsed() < AUDIT_INTERVAL) {
            return Ok(());
        }
        self.controller.replace_foreign_topology(known).await?;
        let settled =
            known.groups.iter().filter(|(_, group)| group.founder.is_none() && group.change.is_none());
        let settled: Vec<_> = settled.map(|(id, group)| (*id, group.clone())).collect();
        let replicas = &self.controller.replicas;
        let compared = stream::iter(settled).map(|(id, placed)| async move {
            let view = replicas.find_leader(id, &placed.replicas).await.ok()?.view;
            let learners = view.members.iter().filter(|member| !member.votes).map(|member| member.replica);
            let has_standbys = learners.eq(placed.standbys.keys().map(|standby| standby.0));
            let agrees = !view.changing && has_standbys && voters_of(&view) == placed.replicas;
            (!agrees).then_some(id)
        });
        let compared: Vec<_> = compared.buffer_unordered(CONCURRENT_GROUPS_MAX).collect().await;
        for group in compared.into_iter().flatten() {
            if self.disagreeing.insert(group) {
                tracing::warn!(
                    group = group.0,
                    "the members of a group differ from the topology; correcting them"
                );
            }
        }
        self.last_audit = Some(Instant::now());
        Ok(())
    }
}

impl Controller {
    /// Outbids a cached topology that group 0 never committed. A replica that has diverged may have spread it, and
    /// processes accept only higher epochs.
    async fn replace_foreign_topology(&self, known: &Topology) -> Result<(), StoreError> {
        let is_foreign = |own: Topology| own.epoch <= known.epoch && own != *known;
        if self.replicas.local_topology().await.is_some_and(is_foreign)
            && self.replicas.read_topology().await?.is_some_and(is_foreign)
        {
            tracing::warn!(
                epoch = known.epoch.0,
                "the cached topology is from another history; replacing it"
            );
            self.replicas.raise_epoch_above(known.epoch).await?;
        }
        Ok(())
    }
}
