//! The recovery points that a node knows: those of its own standbys, and those that standbys have reported to its voters. Each site can
//! therefore tell what a disaster would lose while the other is unreachable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::ReplicaId;
use disk::Disk;
use mailstore::GroupId;
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use prost::Message;
use rpc::RecoveryPoint;

use crate::replicas::Replicas;
use crate::replicas::checksummed_file::ChecksummedFile;

const FILE: ChecksummedFile = ChecksummedFile::new("recovery-points", b"frecov-1");
/// A restart makes a recovery point appear older by at most this.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, PartialEq, Message)]
struct Saved {
    /// Milliseconds since 1970, by standby.
    #[prost(btree_map = "uint64, uint64", tag = "1")]
    points: BTreeMap<u64, u64>,
}

pub(in crate::replicas) struct RecoveryPoints(Mutex<Saved>);

impl RecoveryPoints {
    /// Blocks. Without the file, a standby counts as not filled until it has caught up again.
    pub(in crate::replicas) fn read(disk: &dyn Disk) -> Self {
        let saved = FILE.read_message(disk).unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to read the recovery points; they are unknown until the standbys have caught up");
            None
        });
        Self(Mutex::new(saved.unwrap_or_default()))
    }

    pub(super) fn of(&self, standby: ReplicaId) -> Option<Timestamp> {
        self.0.lock().points.get(&standby.0).copied().map(Timestamp)
    }

    pub(super) fn advance(&self, standby: ReplicaId, time: Timestamp) {
        let mut saved = self.0.lock();
        let point = saved.points.entry(standby.0).or_default();
        *point = time.0.max(*point);
    }
}

impl Replicas {
    /// Returns the recovery point of the group's standby on this node, or else the newest that a standby has reported.
    #[must_use]
    pub fn recovery_point(&self, id: GroupId) -> Option<RecoveryPoint> {
        let mut standbys = self.standbys_of(id);
        if self.is_standby(id) {
            standbys.retain(|_, node| *node == self.inner.groups.node());
        }
        let times = standbys
            .into_keys()
            .filter_map(|standby| self.inner.recovery_points.of(standby));
        Some(RecoveryPoint {
            time: times.max()?,
            now: self.inner.content.steady_now(),
        })
    }

    /// Returns the recovery point of each group with a replica here; nothing without a second site.
    #[must_use]
    pub fn recovery_points(&self) -> Vec<Option<RecoveryPoint>> {
        let (known, this) = (self.inner.known.get(), self.inner.groups.node());
        let known = known.iter().filter(|known| known.sites.standby.is_some());
        let here = known.flat_map(|known| known.replicas_on(this));
        here.map(|(id, _)| self.recovery_point(id)).collect()
    }

    /// Returns the local standbys that are filled and keep up.
    pub(in crate::replicas) fn current_standbys(&self) -> Vec<ReplicaId> {
        let current = self.local_standbys().into_iter().filter(|(id, _)| {
            self.any_group(*id).is_ok() && self.recovery_point(*id).is_some_and(RecoveryPoint::is_current)
        });
        current.map(|(_, standby)| standby).collect()
    }

    /// Never returns. A cluster with one site writes nothing.
    pub(super) async fn keep_recovery_points_saved(&self) {
        let mut written = self.inner.recovery_points.0.lock().clone();
        loop {
            tokio::time::sleep(SAVE_INTERVAL).await;
            let Some(known) = self.inner.known.get() else {
                continue;
            };
            let standbys = known.groups.values().flat_map(|group| group.standbys.keys());
            let standbys: BTreeSet<u64> = standbys.map(|standby| standby.0).collect();
            let current = {
                let mut saved = self.inner.recovery_points.0.lock();
                saved.points.retain(|standby, _| standbys.contains(standby));
                saved.clone()
            };
            if current != written {
                let (disk, encoded) = (Arc::clone(&self.inner.disk), current.encode_to_vec());
                match self
                    .inner
                    .blocking
                    .run(move || FILE.write(&*disk, &encoded))
                    .await
                {
                    Ok(Ok(())) => written = current,
                    failed => tracing::debug!(?failed, "failed to save the recovery points; retrying"),
                }
            }
        }
    }
}
