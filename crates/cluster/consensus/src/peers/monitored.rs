//! The interface between a node's monitor and its replicas.

use std::sync::Arc;

use futures::future::BoxFuture;
use mailstore::GroupId;

use crate::group::Observation;
use crate::quiescence::QuiescePoint;
use crate::{NodeId, ReplicaId};

/// A replica as the monitor sees it.
pub(crate) trait Monitored: Send + Sync + 'static {
    /// Returns its group.
    fn group(&self) -> GroupId;

    /// Returns its replica id.
    fn replica(&self) -> ReplicaId;

    /// Returns its current state.
    fn observe(&self) -> Arc<Observation>;

    /// Records whether the replica is the leader, and returns whether it has just become so.
    fn record_role(&self, observed: &Observation) -> bool;

    /// Offers to quiesce the group once it is idle and fully replicated, and wakes it when that no longer holds. While it
    /// `waits_for_disks`, missing acknowledgements do not mean a partition, and another leader would fare no better.
    fn check_leader(&self, observed: &Observation, absent: &dyn Fn(&NodeId) -> bool, waits_for_disks: bool);

    /// Cuts the replica off from its group, or reconnects it; see [`crate::fence`].
    fn set_fenced(&self, is_fenced: bool);

    /// Resumes ticking on a replica that is no longer the leader.
    fn deposed(&self);

    /// Schedules a campaign to replace a leader whose node is dead: as soon as its lease has expired, staggered by
    /// replica to avoid split votes.
    fn leader_lost(&self, observed: &Observation);

    /// Returns whether the replica is quiesced.
    fn is_quiesced(&self) -> bool;

    /// Returns the state at which this leader has offered to quiesce, or has quiesced.
    fn offered(&self) -> Option<QuiescePoint>;

    /// Records that a node accepted this leader's offer.
    fn accepted(&self, by: NodeId, quiesce_point: QuiescePoint);

    /// Records that a node refused this leader's offer.
    fn refused(&self, quiesce_point: QuiescePoint);

    /// Returns the state at which this follower is quiesced, if its leader is on `node`.
    fn followed(&self, node: NodeId) -> Option<QuiescePoint>;

    /// Quiesces this follower under the leader's node if its state matches the leader's, and returns whether it did.
    fn follow_quiesced(&self, quiesce_point: QuiescePoint, guard: NodeId) -> bool;

    /// Wakes this follower because the leader's node no longer lists the group as quiesced.
    fn wake_follower(&self);

    /// Returns the number that decides which of the other voters succeeds a leader.
    fn succession_offset(&self) -> u32;

    /// Returns the preferred leader.
    fn preferred_leader(&self) -> Option<ReplicaId>;

    /// Returns the replica that should lead while the preferred leader's node is dead.
    fn substitute(&self) -> Option<ReplicaId>;

    /// Returns the index that follows its last applied entry.
    fn first_unapplied(&self) -> u64;

    /// Returns the bytes of log that a snapshot would free, if the entries from `recent` on are kept where possible.
    fn reclaimable_log_bytes(&self, recent: u64) -> u64;

    /// Requests the next step towards freeing them, on a best-effort basis.
    fn trim_log(self: Arc<Self>, recent: u64) -> BoxFuture<'static, ()>;

    /// Transfers leadership to `to`, on a best-effort basis.
    fn transfer_leadership(self: Arc<Self>, to: ReplicaId) -> BoxFuture<'static, ()>;
}
