//! Standbys: the learners in the second site, which receive the log like any replica, and pull the bodies themselves.
//!
//! Every second, a standby asks its voters where their logs end. A majority of them holds everything that was acknowledged before the
//! question, so the time of the question becomes the standby's recovery point once it has all entries and bodies up to there.
//! During a switchover, the voters do the same, so that every replica has a recovery point in either role.

mod barrier;
mod points;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use consensus::{GroupStatus, NodeId, ReplicaId};
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, stream};
use mailstore::{GroupId, StoreError};
use rpc::{LogEnd, RecoveryPoint, VoterPoll};
use tokio::sync::Semaphore;
use tokio::time::{MissedTickBehavior, timeout};

use super::Replicas;
use super::any_group::AnyGroup;
use targets::{Target, Targets};

pub(crate) use barrier::BARRIER_TIMEOUT;
pub(super) use points::RecoveryPoints;

/// Interval between polls, and their timeout.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a standby waits for the entries that a poll has shown.
const APPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum standbys of a node that catch up at once. Those that keep up do not wait for them.
const REFILLS_MAX: usize = 4;

/// A local standby, and what a poll has shown of its group.
struct Polled {
    id: GroupId,
    group: AnyGroup,
    /// `None` unless a majority has answered.
    target: Option<Target>,
}

impl Replicas {
    /// Keeps the local standbys supplied with bodies, and advances their recovery points. Never returns; cancel-safe.
    pub(super) fn keep_standbys(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(self.follow_primary(), self.keep_recovery_points_saved());
        })
    }

    async fn follow_primary(&self) {
        let mut due = tokio::time::interval(POLL_INTERVAL);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut polls = pin!(stream::unfold(due, |mut due| async move {
            due.tick().await;
            Some((self.poll_primary().await, due))
        }));
        let targets = &Targets::default();
        let refills = &Semaphore::new(REFILLS_MAX);
        // Each group has its own step, so that a long transfer delays no other.
        let mut steps = FuturesUnordered::new();
        let mut busy = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                Some(id) = steps.next() => {
                    busy.remove(&id);
                }
                Some(polled) = polls.next() => for Polled { id, group, target } in polled {
                    target.into_iter().for_each(|target| targets.add(id, target));
                    if busy.insert(id) {
                        steps.push(async move {
                            if let Err(error) = self.catch_up(id, &group, targets, refills).await {
                                tracing::debug!(group = id.0, %error, "failed to fill a standby; retrying");
                            }
                            id
                        });
                    }
                }
            }
        }
    }

    /// Asks the voters of all local standbys, with one call for each node. Returns the standbys that one has answered.
    async fn poll_primary(&self) -> Vec<Polled> {
        let time = self.inner.content.steady_now();
        let standbys = self.polling_replicas().into_iter().filter_map(|(id, _)| {
            let group = self.any_group(id).ok()?;
            Some((id, group.status(), group))
        });
        let standbys: Vec<(GroupId, GroupStatus, AnyGroup)> = standbys.collect();
        let mut polls: BTreeMap<NodeId, Vec<VoterPoll>> = BTreeMap::new();
        for (id, status, group) in &standbys {
            for (voter, node) in status.members.iter().filter(|(member, _)| status.voters.contains(member)) {
                polls.entry(*node).or_default().push(VoterPoll {
                    group: *id,
                    voter: *voter,
                    standby: group.replica(),
                    recovery_point: self.inner.recovery_points.of(group.replica()),
                });
            }
        }
        let answers = polls.into_iter().map(|(node, polls)| async move {
            let ends = timeout(POLL_INTERVAL, self.control_of(node)?.poll_voters(polls)).await.ok()?.ok()?;
            self.note_contact(node);
            Some(ends)
        });
        let mut ends: BTreeMap<GroupId, BTreeMap<ReplicaId, u64>> = BTreeMap::new();
        for end in join_all(answers).await.into_iter().flatten().flatten() {
            ends.entry(end.group).or_default().insert(end.voter, end.last_index);
        }
        let polled = standbys.into_iter().filter_map(|(id, status, group)| {
            let target = Target::of(time, &status, ends.get(&id)?);
            Some(Polled { id, group, target })
        });
        polled.collect()
    }

    /// Fetches the bodies of the entries that have arrived, and records the newest target that the standby has reached with them.
    async fn catch_up(
        &self,
        id: GroupId,
        group: &AnyGroup,
        targets: &Targets,
        refills: &Semaphore,
    ) -> Result<(), StoreError> {
        if self.disk_at_reserve() && self.is_standby(id) {
            return Err(StoreError::NoSpace);
        }
        let _permit = if self.own_point(group.replica()).is_some_and(RecoveryPoint::is_current) {
            None
        } else {
            Some(refills.acquire().await)
        };
        let newest = targets.newest(id);
        let mut watch = group.watch();
        let index = newest.map(|target| target.index);
        let arrived = watch.wait_for(|status| status.applied.map(|applied| applied.index) >= index);
        // An older target may be within reach.
        drop(timeout(APPLY_TIMEOUT, arrived).await);
        let complete = match group {
            AnyGroup::Topology(_) => group.status().applied.map(|applied| applied.index),
            AnyGroup::Mail(_) => {
                let filled = self.fill(id).await?;
                if filled.missing == 0 { filled.checked } else { None }
            }
        };
        let complete = group.synced_up_to(complete);
        // A body that no voter has any more may have been offloaded by a later entry.
        let has_lost_bodies = self.inner.fills.lacking(id, group.replica()).unwrap_or(0) > 0;
        if (complete >= index || !has_lost_bodies)
            && let Some(time) = targets.reach(id, complete, group.status().membership)
        {
            self.inner.recovery_points.advance(group.replica(), time);
        }
        Ok(())
    }

    /// See [`rpc::GroupControl::poll_voters`].
    pub(super) fn answer_polls(&self, polls: Vec<VoterPoll>) -> Vec<LogEnd> {
        let answer = |poll: VoterPoll| {
            if let Some(time) = poll.recovery_point {
                self.inner.recovery_points.advance(poll.standby, time);
            }
            let group = self.any_group(poll.group).ok()?;
            let status = group.status();
            if let Some(node) = status.members.get(&poll.standby) {
                self.note_contact(*node);
            }
            if group.replica() != poll.voter {
                return None;
            }
            Some(LogEnd { group: poll.group, voter: poll.voter, last_index: status.last_index? })
        };
        polls.into_iter().filter_map(answer).collect()
    }

    /// Returns whether the cluster has a standby site.
    pub(crate) fn has_second_site(&self) -> bool {
        self.inner.known.get().is_some_and(|known| known.sites.standby.is_some())
    }

    /// Returns a group's standbys and their nodes.
    pub(crate) fn standbys_of(&self, id: GroupId) -> BTreeMap<ReplicaId, NodeId> {
        let known = self.inner.known.get();
        known.and_then(|known| Some(known.groups.get(&id)?.standbys.clone())).unwrap_or_default()
    }

    /// Returns whether this node has a standby of the group.
    pub(super) fn is_standby(&self, id: GroupId) -> bool {
        let this = self.inner.groups.node();
        self.standbys_of(id).into_values().any(|node| node == this)
    }

    /// Returns the local replicas that renew their recovery points.
    fn polling_replicas(&self) -> Vec<(GroupId, ReplicaId)> {
        let Some(known) = self.inner.known.get() else {
            return Vec::new();
        };
        let is_switching = !known.switching_groups().is_empty();
        let here = known.replicas_on(self.inner.groups.node());
        here.filter(|(id, _)| is_switching || self.is_standby(*id)).collect()
    }

    /// Returns the nodes on which a group may have its leader.
    pub(crate) fn voter_nodes(&self, id: GroupId) -> Vec<NodeId> {
        let placement = self.placement();
        let standbys = self.standbys_of(id);
        let placed = placement.groups.get(&id).into_iter().flat_map(|group| &group.replicas);
        placed.filter(|(replica, _)| !standbys.contains_key(replica)).map(|(_, node)| *node).collect()
    }
}
