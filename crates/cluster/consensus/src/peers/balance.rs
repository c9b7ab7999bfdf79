//! Decides when a leader transfers leadership to the preferred replica.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::GroupId;
use tokio::time::Instant;

use crate::ReplicaId;

/// The locally led groups whose preferred leader is on another node.
#[derive(Debug)]
pub(super) struct LeaderBalancer {
    /// Since when the preferred replica has been ready to take over.
    ready: BTreeMap<GroupId, (ReplicaId, Instant)>,
    next_at: Instant,
}

impl LeaderBalancer {
    pub(super) fn new(now: Instant) -> Self {
        Self { ready: BTreeMap::new(), next_at: now }
    }

    /// Takes the groups whose preferred replica is ready now and returns the one to transfer: one that has been ready
    /// for long enough, at least one interval after the previous transfer. That group's wait then starts over.
    pub(super) fn choose(
        &mut self,
        now: Instant,
        ready: &BTreeMap<GroupId, ReplicaId>,
        settled: Duration,
        interval: Duration,
    ) -> Option<(GroupId, ReplicaId)> {
        self.ready.retain(|group, (replica, _)| ready.get(group) == Some(replica));
        for (group, replica) in ready {
            self.ready.entry(*group).or_insert((*replica, now));
        }
        if now < self.next_at {
            return None;
        }
        let settled = |(_, (_, since)): &(&GroupId, &(ReplicaId, Instant))| {
            now.saturating_duration_since(*since) >= settled
        };
        let oldest = self.ready.iter().filter(settled).min_by_key(|(_, (_, since))| *since);
        let (group, replica) = oldest.map(|(group, (replica, _))| (*group, *replica))?;
        self.ready.remove(&group);
        self.next_at = now + interval;
        Some((group, replica))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTLED: Duration = Duration::from_secs(5);
    const INTERVAL: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn groups_are_transferred_one_at_a_time_after_a_delay() {
        let begun = tokio::time::Instant::now();
        let mut balance = LeaderBalancer::new(begun);
        let ready: BTreeMap<_, _> = [1, 2].map(|number| (GroupId(number), ReplicaId(9))).into();
        let mut handed_over = Vec::new();
        for tenths in 0..75 {
            let now = begun + Duration::from_millis(tenths * 100);
            if let Some((group, _)) = balance.choose(now, &ready, SETTLED, INTERVAL) {
                handed_over.push((tenths, group.0));
            }
        }
        assert_eq!(handed_over, [(50, 1), (60, 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn delay_restarts_when_replica_was_not_ready() {
        let begun = tokio::time::Instant::now();
        let mut balance = LeaderBalancer::new(begun);
        let ready = BTreeMap::from([(GroupId(1), ReplicaId(9))]);
        let at = |seconds| begun + Duration::from_secs(seconds);
        assert_eq!(balance.choose(at(0), &ready, SETTLED, INTERVAL), None);
        assert_eq!(balance.choose(at(4), &BTreeMap::new(), SETTLED, INTERVAL), None);
        assert_eq!(balance.choose(at(5), &ready, SETTLED, INTERVAL), None);
        assert_eq!(balance.choose(at(9), &ready, SETTLED, INTERVAL), None);
        let other = BTreeMap::from([(GroupId(1), ReplicaId(8))]);
        assert_eq!(balance.choose(at(10), &other, SETTLED, INTERVAL), None);
        assert_eq!(balance.choose(at(15), &other, SETTLED, INTERVAL), Some((GroupId(1), ReplicaId(8))));
    }
}
