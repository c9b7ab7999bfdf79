//! What standbys and voters tell each other.

use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::ReplicaId;
use mailstore::time::Timestamp;
use proto_convert::messages;

use crate::generated::node as proto;
use crate::wire::{Wire, wrappers};

/// A standby has everything that its group acknowledged before this time, including the bodies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RecoveryPoint {
    /// The time.
    pub time: Timestamp,
    /// The time of the report, by the same clock.
    pub now: Timestamp,
}

impl RecoveryPoint {
    /// A standby with an older recovery point counts as behind.
    pub const AGE_MAX: Duration = Duration::from_secs(60);

    /// Returns how old the recovery point was when it was reported.
    #[must_use]
    pub fn age(self) -> Duration {
        Duration::from_millis(self.now.0.saturating_sub(self.time.0))
    }

    /// Returns whether the standby keeps up with its group.
    #[must_use]
    pub fn is_current(self) -> bool {
        self.age() < Self::AGE_MAX
    }
}

/// What a takeover needs to know of a replica, whatever its role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TakeoverFitness {
    /// The term of the replica's last entry.
    pub last_term: u64,
    /// The replica's own recovery point. A voter renews it only during a switchover.
    pub own_point: Option<RecoveryPoint>,
    /// Whether the replica's node has heard from the other site in the last seconds.
    pub hears_other_site: bool,
}

/// A standby's question to one voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VoterPoll {
    /// The group of both replicas.
    pub group: GroupId,
    /// The replica that is asked.
    pub voter: ReplicaId,
    /// The replica that asks.
    pub standby: ReplicaId,
    /// The standby's recovery point; `None` until the standby is filled.
    pub recovery_point: Option<Timestamp>,
}

/// A voter's answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogEnd {
    /// The voter's group.
    pub group: GroupId,
    /// The voter.
    pub voter: ReplicaId,
    /// The index of the voter's last entry.
    pub last_index: u64,
}

messages! {
    TakeoverFitness => TakeoverFitness { last_term, own_point, hears_other_site };
    bool [is_done] => GatherBodiesResponse { is_done };
    RecoveryPoint => RecoveryPoint { time, now };
    VoterPoll => VoterPoll { group, voter, standby, recovery_point };
    LogEnd => LogEnd { group, voter, last_index };
    bool [has_caught_up] => AwaitStandbyResponse { has_caught_up };
    bytes::Bytes [newer] => PrepareTakeoverResponse { newer };
    () [()] => CommitTakeoverResponse {};
}

wrappers! {
    PollVotersResponse { ends: Vec<proto::LogEnd> };
}
