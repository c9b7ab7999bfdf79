//! Leadership preferences and transfers.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use consensus::ReplicaId;
use futures::future::BoxFuture;
use mailstore::GroupId;

use super::{Replicas, TOPOLOGY};

/// The reasons for which this node declines leadership.
#[derive(Default)]
pub(super) struct StepDownReasons {
    /// It is shutting down.
    stopping: AtomicBool,
    /// Its disk has reached the reserve.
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
        let StepDownReasons {
            stopping,
            disk_at_reserve,
        } = &self.inner.step_down;
        let declines = stopping.load(Ordering::Relaxed) || disk_at_reserve.load(Ordering::Relaxed);
        self.inner.groups.decline_leadership(declines);
    }

    /// Transfers locally led groups to these replicas, one at a time, as long as the targets are healthy. Groups that
    /// are not listed keep their leader.
    pub fn prefer_leaders(&self, preferred: &BTreeMap<GroupId, ReplicaId>) {
        for group in self.inner.groups.all() {
            group.prefer_leader(preferred.get(&group.id()).copied());
        }
        for group in self.inner.topology.all() {
            group.prefer_leader(preferred.get(&TOPOLOGY).copied());
        }
    }
}
