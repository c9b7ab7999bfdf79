//! Locks that order the starting and stopping of a node's replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use kv::{ShardCount, ShardId, TableId};
use mailstore::GroupId;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::ReplicaId;

/// Lets replicas start and stop concurrently, but serializes those of one group and excludes those on a shard that is
/// being wiped. Lock order: group first, then shard.
pub(super) struct LifecycleLocks {
    groups: Mutex<BTreeMap<GroupId, Arc<tokio::sync::Mutex<()>>>>,
    count: ShardCount,
    /// Indexed by shard number.
    shards: Vec<RwLock<()>>,
}

impl LifecycleLocks {
    pub(super) fn new(count: ShardCount) -> Self {
        Self { groups: Mutex::default(), count, shards: count.shards().map(|_| RwLock::default()).collect() }
    }

    /// Locks a group against concurrent starts and stops.
    pub(super) async fn lock_group(&self, group: GroupId) -> OwnedMutexGuard<()> {
        let lock = Arc::clone(self.groups.lock().entry(group).or_default());
        lock.lock_owned().await
    }

    /// Takes a shared lock on the replica's shard, which prevents wiping it.
    pub(super) async fn pin_shard(&self, replica: ReplicaId) -> RwLockReadGuard<'_, ()> {
        let shard = TableId::new(replica.0).shard(self.count);
        self.shard(shard).read().await
    }

    /// Locks a shard exclusively, so that no replica on it starts or stops.
    pub(super) async fn lock_shard(&self, shard: ShardId) -> RwLockWriteGuard<'_, ()> {
        self.shard(shard).write().await
    }

    /// Locks all shards exclusively, so that no replica starts or stops.
    pub(super) async fn lock_all(&self) -> Vec<RwLockWriteGuard<'_, ()>> {
        let mut guards = Vec::new();
        for shard in &self.shards {
            guards.push(shard.write().await);
        }
        guards
    }

    fn shard(&self, shard: ShardId) -> &RwLock<()> {
        let lock = self.shards.get(usize::from(shard.get()));
        lock.expect("invariant: the shard belongs to the node's engine")
    }
}
