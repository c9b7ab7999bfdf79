//! Changes the records of the groups' leaders. Each leader then transfers its leadership by itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use jobs::{Job, Round};
use mailstore::{NodeId, StoreError};
use tokio::time::Instant;
use topology::{NodeLiveness, SpaceBudget, Topology, plan_leaders};

use super::submit::unchanged;
use super::{Controller, FastRounds};

/// A new leader hashes its users' passwords again, so balancing gives a node one group in this time.
const GAIN_INTERVAL: Duration = Duration::from_secs(60);
/// A smaller group, as in a new cluster, has too few users for that to matter.
const PACED_BYTES_MIN: u64 = 64 * 1024 * 1024;

pub(super) struct Leaders {
    controller: Arc<Controller>,
    fast_rounds: FastRounds,
    /// When balancing last gave each node a group to lead.
    gained_leader: BTreeMap<NodeId, Instant>,
}

#[async_trait]
impl Job for Leaders {
    async fn round(&mut self) -> Round {
        if let Some((known, observed)) = self.controller.observe_known().await {
            self.record_leaders(&known, &observed).await?;
        }
        Ok(self.controller.interval())
    }

    async fn woken(&mut self) {
        self.fast_rounds.next().await;
    }
}

impl Leaders {
    pub(super) fn new(controller: &Arc<Controller>) -> Self {
        Self {
            controller: Arc::clone(controller),
            fast_rounds: FastRounds::of(controller),
            gained_leader: BTreeMap::new(),
        }
    }

    async fn record_leaders(&mut self, known: &Topology, observed: &NodeLiveness) -> Result<(), StoreError> {
        let planned = plan_leaders(known, observed);
        if planned.is_empty() {
            return Ok(());
        }
        self.gained_leader.retain(|_, at| at.elapsed() < GAIN_INTERVAL);
        let space = SpaceBudget::new(known, &observed.disks);
        // Each change assumes those before it.
        for change in planned {
            let is_paced = change.from.is_some() && space.size(change.group) >= PACED_BYTES_MIN;
            if is_paced && self.gained_leader.contains_key(&change.to) {
                break;
            }
            let is_current = |now: &Topology| {
                unchanged(now.nodes == known.nodes && now.layout.is_paused == known.layout.is_paused)
            };
            if !self.controller.submit_if(&change.into(), &is_current).await?.is_committed() {
                break;
            }
            tracing::info!(
                group = change.group.0,
                from = change.from.map(|node| node.0),
                to = change.to.0,
                "chose another node to lead a group"
            );
            if is_paced {
                self.gained_leader.insert(change.to, Instant::now());
            }
        }
        Ok(())
    }
}
