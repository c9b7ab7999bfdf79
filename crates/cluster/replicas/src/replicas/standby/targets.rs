//! The log positions that standbys are about to reach, and the recovery points that those will prove.

use std::collections::{BTreeMap, VecDeque};

use consensus::{GroupStatus, LogPosition, ReplicaId};
use mailstore::GroupId;
use mailstore::time::Timestamp;
use parking_lot::Mutex;

/// Maximum targets of a group. Beyond it, a new one replaces the newest, so that a standby that is far behind still reaches some.
const TARGETS_MAX: usize = 16;

/// The result of a poll.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Target {
    /// Every entry that was committed before this time has at most this index.
    time: Timestamp,
    pub(super) index: u64,
    /// The entry that named the voters who were asked.
    membership: LogPosition,
}

impl Target {
    /// Returns the lowest index that covers the logs of a majority of each set of voters, if that many have answered.
    pub(super) fn of(time: Timestamp, status: &GroupStatus, ends: &BTreeMap<ReplicaId, u64>) -> Option<Self> {
        let covering = status.quorums.iter().map(|voters| {
            let mut ends: Vec<u64> = voters.iter().filter_map(|voter| ends.get(voter)).copied().collect();
            ends.sort_unstable();
            ends.get(voters.len() / 2).copied()
        });
        Some(Self {
            time,
            index: covering.collect::<Option<Vec<u64>>>()?.into_iter().max()?,
            membership: status.membership?,
        })
    }
}

/// The targets of each group, oldest first.
#[derive(Default)]
pub(super) struct Targets(Mutex<BTreeMap<GroupId, VecDeque<Target>>>);

impl Targets {
    pub(super) fn add(&self, id: GroupId, target: Target) {
        let mut all = self.0.lock();
        let targets = all.entry(id).or_default();
        targets.truncate(TARGETS_MAX - 1);
        targets.push_back(target);
    }

    pub(super) fn newest(&self, id: GroupId) -> Option<Target> {
        self.0.lock().get(&id)?.back().copied()
    }

    /// Drops the targets up to the newest that a standby has reached, and returns its time. A target is void if the voters have changed
    /// since the poll: the new ones may have committed more than the old ones knew.
    pub(super) fn reach(
        &self,
        id: GroupId,
        complete: Option<u64>,
        membership: Option<LogPosition>,
    ) -> Option<Timestamp> {
        let mut all = self.0.lock();
        let targets = all.get_mut(&id)?;
        targets.retain(|target| Some(target.membership) == membership);
        let reached = targets.iter().rposition(|target| Some(target.index) <= complete)?;
        targets.drain(..=reached).next_back().map(|target| target.time)
    }
}
