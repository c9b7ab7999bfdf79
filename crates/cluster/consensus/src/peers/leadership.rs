//! Leadership transfers: to preferred replicas, and of all groups before the node stops.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use futures::future::BoxFuture;
use mailstore::GroupId;
use tokio::time::Instant;

use super::balance::LeaderBalancer;
use super::{Monitored, ObservedReplica, Peers};
use crate::group::Observation;
use crate::{NodeId, ReplicaId};

/// Number of concurrent leadership transfers before the node stops.
const CONCURRENT_TRANSFERS: usize = 16;

impl Peers {
    /// Sets whether this node tells its peers that it declines leadership.
    pub(crate) fn decline_leadership(&self, declines: bool) {
        self.declines.store(declines, Ordering::Relaxed);
    }

    pub(super) fn declines_leadership(&self) -> bool {
        self.declines.load(Ordering::Relaxed) || self.disk_health.lock().has_hung_lately()
    }

    pub(crate) fn declining(&self) -> Vec<NodeId> {
        self.table.lock().declining().collect()
    }

    /// Returns the age of the longest call, while the disk is hung.
    pub(crate) fn disk_hang(&self) -> Option<std::time::Duration> {
        self.disk_health.lock().hang()
    }

    pub(super) fn check_disk(&self) {
        let mut health = self.disk_health.lock();
        health.record(Instant::now(), self.disk.stall());
        if health.has_hung_lately() {
            // Quiesced groups must be fenced and reconnected too.
            self.activity.record();
        }
    }

    /// Transfers leadership of every locally led group that has an eligible successor.
    pub(crate) async fn transfer_leadership(&self) {
        let transfers = self.all().into_iter().filter_map(|group| {
            let to = self.successor(&*group)?;
            Some(group.transfer_leadership(to))
        });
        let transfers: Vec<_> = transfers.collect();
        futures::stream::iter(transfers).buffer_unordered(CONCURRENT_TRANSFERS).collect::<()>().await;
    }

    /// Returns the groups whose preferred replica, or its substitute, is ready to take over, with that replica.
    pub(super) fn ready(&self, groups: &[ObservedReplica]) -> BTreeMap<GroupId, ReplicaId> {
        let ready = groups.iter().filter_map(|(observed, group)| {
            let preferred = group.preferred_leader()?;
            // Elections alone do not spread a dead node's groups: the voter that notices the death first can win them all.
            let is_dead = |node: &NodeId| self.table.lock().is_dead(*node);
            let to = if observed.members.get(&preferred).is_some_and(is_dead) {
                group.substitute()?
            } else {
                preferred
            };
            self.may_take_over(observed, group.replica(), to).then_some((group.group(), to))
        });
        ready.collect()
    }

    /// Returns the transfer that is due, if any.
    pub(super) fn rebalance(
        &self,
        balance: &mut LeaderBalancer,
        ready: &BTreeMap<GroupId, ReplicaId>,
    ) -> Option<BoxFuture<'static, ()>> {
        let (group, to) = balance.choose(
            Instant::now(),
            ready,
            self.options.balance_after,
            self.options.balance_interval,
        )?;
        let group = self.monitored.read().get(&group).cloned()?;
        tracing::info!(
            group = group.group().0,
            to = to.0,
            "transferring leadership to the preferred replica"
        );
        Some(group.transfer_leadership(to))
    }

    /// Chooses the successor of this leader.
    fn successor(&self, group: &dyn Monitored) -> Option<ReplicaId> {
        let observed = group.observe();
        let able = |voter: &ReplicaId| self.may_take_over(&observed, group.replica(), *voter);
        let preferred = group.preferred_leader().filter(able);
        // Spread a node's groups over different successors.
        let able: Vec<_> = observed.voters.iter().copied().filter(able).collect();
        let nth = usize::try_from(group.succession_offset()).unwrap_or(0) % able.len().max(1);
        preferred.or_else(|| able.get(nth).copied())
    }

    fn may_take_over(&self, observed: &Observation, this: ReplicaId, to: ReplicaId) -> bool {
        let is_voter = observed.leads && to != this && observed.voters.contains(&to);
        let lives = |node: &NodeId| self.table.lock().may_lead(*node);
        is_voter && observed.is_caught_up(to) && observed.members.get(&to).is_some_and(lives)
    }
}
