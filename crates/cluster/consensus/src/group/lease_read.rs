//! Lease reads: whether a leader may serve a read without consulting a quorum or even openraft's local task.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftMetrics;

use super::Group;
use crate::ReplicaId;
use crate::machine::Machine;
use crate::options::ReadPolicy;
use crate::types::TypeConfig;
use crate::wire;

/// The latest terms in which this leader gave up a guarantee that lease reads rely on. Recorded before openraft is
/// called, because its metrics lag behind. No real term is 0.
#[derive(Debug, Default)]
pub(super) struct Yielded {
    /// The replica requested a leadership transfer, after which voters ignore the leases that they granted.
    leadership: AtomicU64,
    /// The replica changed the voters, so it may no longer be the only one.
    sole_vote: AtomicU64,
}

impl<M: Machine> Group<M> {
    /// Returns whether this replica is certainly the leader and its rows reflect everything acknowledged before this
    /// call.
    ///
    /// The check uses openraft's last published metrics, which may be slightly stale. That is safe:
    ///
    /// - There is no other leader. A sole voter cannot be deposed: that needs its vote, or a membership change that it
    ///   proposed. Otherwise a quorum has granted a lease, and no leader can be elected before it expires unless this
    ///   one requested a transfer; stale metrics only make the lease appear to expire sooner.
    /// - Everything committed by earlier leaders precedes this term's first entry, which has been applied. Entries
    ///   committed in this term are acknowledged by this replica, after it has applied them.
    pub(crate) fn has_read_lease(&self) -> bool {
        let metrics = self.metrics.borrow_watched();
        let applied_in = metrics.last_applied.as_ref().map(|last| wire::position(last).term);
        let is_leader = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
        if !is_leader || applied_in != Some(metrics.current_term) {
            return false;
        }
        let is_sole =
            is_only_voter(&metrics, self.replica) && !self.yielded.sole_vote_in(metrics.current_term);
        (is_sole || self.holds_lease(&metrics)) && !self.yielded.leadership_in(metrics.current_term)
    }

    fn holds_lease(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        let lease = match self.options.read_policy {
            ReadPolicy::Lease => self.options.election_timeout_max,
            ReadPolicy::ReadIndex => Duration::ZERO,
        };
        let granted = metrics.last_quorum_acked;
        granted.is_some_and(|granted| granted.elapsed_by(&self.uptime) < lease)
    }

    /// Records that another replica may become leader even though the lease is valid.
    pub(super) fn yield_leadership(&self) {
        self.yielded.leadership.store(self.term(), Ordering::SeqCst);
    }

    /// Returns whether [`yield_leadership`](Self::yield_leadership) was called in this term.
    pub(super) fn has_yielded_leadership(&self) -> bool {
        self.yielded.leadership_in(self.term())
    }

    /// Records that this replica may no longer be the only voter.
    pub(super) fn yield_sole_vote(&self) {
        self.yielded.sole_vote.store(self.term(), Ordering::SeqCst);
    }

    fn term(&self) -> u64 {
        self.metrics.borrow_watched().current_term
    }
}

impl Yielded {
    fn leadership_in(&self, term: u64) -> bool {
        self.leadership.load(Ordering::SeqCst) == term
    }

    fn sole_vote_in(&self, term: u64) -> bool {
        self.sole_vote.load(Ordering::SeqCst) == term
    }
}

fn is_only_voter(metrics: &RaftMetrics<TypeConfig>, this: ReplicaId) -> bool {
    let voters = metrics.membership_config.membership().get_joint_config();
    !voters.is_empty() && voters.iter().flatten().all(|voter| *voter == this)
}
