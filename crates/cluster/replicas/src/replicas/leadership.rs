//! Leadership preferences and transfers.

use std::sync::atomic::{AtomicBool, Ordering};

use consensus::{Group, Machine, ReplicaId};
use futures::future::BoxFuture;
use topology::Topology;

use super::{Replicas, TOPOLOGY};

/// The reasons for which this node declines leadership.
#[derive(Default)]
pub(super) struct StepDownReasons {
    /// The node is shutting down.
    stopping: AtomicBool,
    /// The node's disk has reached the reserve.
    pub(super) disk_at_reserve: AtomicBool,
}

impl Replicas {
    /// For a graceful shutdown: transfers leadership in every group that has a candidate, and asks the other nodes not
    /// to transfer any back. Returns once the transfers are requested, not when they complete.
    pub fn transfer_leadership(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.inner.step_down.stopping.store(true, Ordering::Relaxed);
            self.publish_step_down();
            self.inner.groups.transfer_leadership().await;
        })
    }

    /// Returns how long a call has waited for the disk while that counts as hung, and otherwise zero.
    #[must_use]
    pub fn disk_stall(&self) -> std::time::Duration {
        self.inner.groups.disk_hang().unwrap_or_default()
    }

    /// Tells the other nodes whether this one declines leadership.
    pub(super) fn publish_step_down(&self) {
        let StepDownReasons { stopping, disk_at_reserve } = &self.inner.step_down;
        let declines = stopping.load(Ordering::Relaxed)
            || disk_at_reserve.load(Ordering::Relaxed)
            || self.is_below_floor();
        self.inner.groups.decline_leadership(declines);
    }

    /// Transfers locally led groups to their preferred leaders, one at a time, as long as those are healthy.
    pub fn prefer_leaders(&self, topology: &Topology) {
        let preferred = topology.preferred_leaders();
        for group in self.inner.groups.all() {
            prefer(&group, preferred.get(&group.id()).copied(), topology);
        }
        for group in self.inner.topology.all() {
            prefer(&group, preferred.get(&TOPOLOGY).copied(), topology);
        }
    }
}

fn prefer<M: Machine>(group: &Group<M>, preferred: Option<ReplicaId>, topology: &Topology) {
    // While its voters change, the controller may transfer a group's leadership itself.
    let settled = topology.groups.get(&group.id()).filter(|placed| placed.change.is_none());
    let voters = settled.into_iter().flat_map(|placed| &placed.replicas);
    let others = voters.filter(|(replica, node)| Some(**replica) != preferred && topology.may_lead(**node));
    group.set_substitutes(&others.map(|(replica, _)| *replica).collect::<Vec<_>>());
    group.prefer_leader(preferred);
}
