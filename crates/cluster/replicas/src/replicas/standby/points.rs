//! The recovery points that a node knows: those of its own standbys, and those that standbys have reported to its voters. Each site can
//! therefore tell what a disaster would lose while the other is unreachable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::{NodeId, ReplicaId};
use disk::Disk;
use jobs::JobName;
use mailstore::GroupId;
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use prost::Message;
use rpc::{RecoveryPoint, TakeoverFitness};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::replicas::Replicas;
use crate::replicas::checksummed_file::ChecksummedFile;

const FILE: ChecksummedFile = ChecksummedFile::new("recovery-points", b"frecov-1");
/// A restart makes a recovery point appear older by at most this.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// The other site counts as silent after this time.
const SILENCE_MIN: Duration = Duration::from_secs(3);

#[derive(Clone, PartialEq, Message)]
struct Saved {
    /// Milliseconds since 1970, by standby.
    #[prost(btree_map = "uint64, uint64", tag = "1")]
    points: BTreeMap<u64, u64>,
}

pub(in crate::replicas) struct RecoveryPoints {
    saved: Mutex<Saved>,
    /// Signals a replica's first point, without which it could not take over after a restart.
    first: Notify,
    /// When a node of the other site last asked or answered.
    contact: Mutex<Option<Instant>>,
}

impl RecoveryPoints {
    /// Blocks. Without the file, a standby counts as not filled until it has caught up again.
    pub(in crate::replicas) fn read(disk: &dyn Disk) -> Self {
        let saved = FILE.read_message(disk).unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read the recovery points; they are unknown until the standbys have caught up");
            None
        });
        Self { saved: Mutex::new(saved.unwrap_or_default()), first: Notify::new(), contact: Mutex::default() }
    }

    pub(super) fn of(&self, standby: ReplicaId) -> Option<Timestamp> {
        self.saved.lock().points.get(&standby.0).copied().map(Timestamp)
    }

    pub(super) fn advance(&self, standby: ReplicaId, time: Timestamp) {
        let mut saved = self.saved.lock();
        let point = saved.points.entry(standby.0).or_default();
        if *point == 0 {
            self.first.notify_one();
        }
        *point = time.0.max(*point);
    }
}

impl Replicas {
    /// Returns the recovery point of the group's standby on this node, or else that which a majority of its standbys has reported.
    #[must_use]
    pub fn recovery_point(&self, id: GroupId) -> Option<RecoveryPoint> {
        let known = self.inner.known.get()?;
        let group = known.groups.get(&id)?;
        match group.standby_on(self.inner.groups.node()) {
            Some(standby) => self.own_point(standby),
            None => known.quorum_point(group, |standby, _| self.own_point(standby)),
        }
    }

    /// Returns the last recovery point of one replica that this node knows.
    pub(in crate::replicas) fn own_point(&self, replica: ReplicaId) -> Option<RecoveryPoint> {
        Some(RecoveryPoint {
            time: self.inner.recovery_points.of(replica)?,
            now: self.inner.content.steady_now(),
        })
    }

    pub(in crate::replicas) fn fitness(&self, replica: ReplicaId) -> TakeoverFitness {
        TakeoverFitness {
            last_term: self.inner.groups.logged_position(replica).term,
            own_point: self.own_point(replica),
            hears_other_site: self.hears_other_site(),
        }
    }

    fn hears_other_site(&self) -> bool {
        self.inner.recovery_points.contact.lock().is_some_and(|at| at.elapsed() < SILENCE_MIN)
    }

    /// Returns whether there is another site, from which this node has not heard in the last seconds.
    #[must_use]
    pub fn is_other_site_silent(&self) -> bool {
        self.has_second_site() && !self.hears_other_site()
    }

    pub(super) fn note_contact(&self, node: NodeId) {
        if self
            .inner
            .known
            .get()
            .is_some_and(|known| known.site_of(node) != known.site_of(self.inner.groups.node()))
        {
            *self.inner.recovery_points.contact.lock() = Some(Instant::now());
        }
    }

    /// Returns the recovery point of each group with a replica here; nothing without a second site.
    #[must_use]
    pub fn recovery_points(&self) -> Vec<Option<RecoveryPoint>> {
        let known = self.inner.known.get();
        let this = self.inner.groups.node();
        let known = known.iter().filter(|known| known.sites.standby.is_some());
        let here = known.flat_map(|known| {
            // A further standby that is being filled says nothing about its group.
            let counts = |(id, replica): &(GroupId, ReplicaId)| {
                known.groups.get(id).is_some_and(|group| {
                    !group.filling.contains(replica) || group.filled_standbys().is_empty()
                })
            };
            known.replicas_on(this).filter(counts)
        });
        here.map(|(id, _)| self.recovery_point(id)).collect()
    }

    /// See [`topology::NodeLiveness::current_standbys`].
    pub(in crate::replicas) fn current_standbys(&self) -> Vec<ReplicaId> {
        let current = self.polling_replicas().into_iter().filter(|(id, replica)| {
            self.any_group(*id).is_ok() && self.own_point(*replica).is_some_and(RecoveryPoint::is_current)
        });
        current.map(|(_, standby)| standby).collect()
    }

    /// Never returns. A cluster with one site writes nothing.
    pub(super) async fn keep_recovery_points_saved(&self) {
        let mut written = self.inner.recovery_points.saved.lock().clone();
        loop {
            let _ = tokio::time::timeout(SAVE_INTERVAL, self.inner.recovery_points.first.notified()).await;
            let Some(known) = self.inner.known.get() else {
                continue;
            };
            let members = known.groups.values().flat_map(topology::Group::members);
            let members: BTreeSet<_> = members.map(|(replica, _)| replica.0).collect();
            let current = {
                let mut saved = self.inner.recovery_points.saved.lock();
                saved.points.retain(|replica, _| members.contains(replica));
                saved.clone()
            };
            let mut outcome = Ok(());
            if current != written {
                let disk = Arc::clone(&self.inner.disk);
                let encoded = current.encode_to_vec();
                let write = self.inner.blocking.run(move || FILE.write(&*disk, &encoded));
                match self.inner.jobs.watch(JobName::RecoveryPoints, write).await {
                    Ok(Ok(())) => written = current,
                    Ok(Err(error)) => outcome = Err(error.into()),
                    Err(error) => outcome = Err(error.into()),
                }
            }
            self.inner.jobs.record(JobName::RecoveryPoints, outcome);
        }
    }
}
