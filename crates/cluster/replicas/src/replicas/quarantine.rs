//! Replicas that have diverged from their leaders. They never run again, and their data stays for `facteur salvage`.

use std::collections::BTreeMap;

use consensus::{Failure, ReplicaId};
use disk::Disk;
use mailstore::GroupId;
use parking_lot::Mutex;
use prost::Message;

use super::checksummed_file::ChecksummedFile;
use super::{Replicas, StartError, TOPOLOGY};

const FILE: ChecksummedFile = ChecksummedFile::new("diverged", b"fdiver-1");

/// The diverged replicas of this node.
pub(super) struct Quarantine(Mutex<Diverged>);

#[derive(Clone, PartialEq, Message)]
struct Diverged {
    /// The group of each replica.
    #[prost(btree_map = "uint64, uint32", tag = "1")]
    replicas: BTreeMap<u64, u32>,
}

impl Quarantine {
    /// Blocks.
    pub(super) fn read(disk: &dyn Disk) -> Result<Self, StartError> {
        Ok(Self(Mutex::new(FILE.read_message(disk)?.unwrap_or_default())))
    }

    pub(super) fn contains(&self, replica: ReplicaId) -> bool {
        self.0.lock().replicas.contains_key(&replica.0)
    }
}

impl Replicas {
    /// Returns the groups whose local replica has diverged, in ascending order.
    #[must_use]
    pub fn diverged_groups(&self) -> Vec<GroupId> {
        let diverged = self.inner.quarantine.0.lock();
        let mut groups: Vec<GroupId> = diverged.replicas.values().copied().map(GroupId).collect();
        groups.sort_unstable();
        groups
    }

    /// Stops a diverged replica permanently.
    pub(super) async fn quarantine(&self, failure: &Failure) -> Result<(), StartError> {
        let group = failure.group;
        let replica = failure.replica;
        tracing::error!(
            group = group.0,
            error = %failure.error,
            "stopping a replica permanently; it may hold the only copy of some mail, and `facteur doctor` names the remedy"
        );
        // Nothing may start the replica again in between.
        let _guards = (self.inner.adopting.lock().await, self.inner.rebuilding.lock().await);
        self.inner.quarantine.0.lock().replicas.insert(replica.0, group.0);
        // It has failed, so it need not stop cleanly.
        drop(match group {
            TOPOLOGY => self.inner.topology.stop(group).await,
            _ => self.inner.groups.stop(group).await,
        });
        self.save_quarantine().await
    }

    /// Lets the diverged replicas run again, as the only voters of their groups.
    pub(super) async fn lift_quarantine(&self) -> Result<(), StartError> {
        let lifted = std::mem::take(&mut self.inner.quarantine.0.lock().replicas);
        if lifted.is_empty() { Ok(()) } else { self.save_quarantine().await }
    }

    async fn save_quarantine(&self) -> Result<(), StartError> {
        self.inner.generations.announce_diverged(self.diverged_groups());
        let encoded = self.inner.quarantine.0.lock().encode_to_vec();
        self.write_file(FILE, encoded).await
    }
}
