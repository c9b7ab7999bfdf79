//! Reacts to leadership changes. On losing a group, the node closes its streams so that subscribers move to the new
//! leader. On gaining one, it resumes the previous leader's pending work.
//!
//! A call to the wrong node gets an error, but an open stream would stay silent for as long as the node runs, for
//! example after a handover before shutdown, or in a partition from its peers but not from the proxies.

use std::time::Duration;

use mailstore::GroupId;
use tokio_util::sync::CancellationToken;

use crate::node::Node;
use replicas::Leadership;

/// Interval at which the node polls its leadership.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Node {
    /// Closes the streams of groups that this node no longer leads, and all streams once the token is cancelled. Takes
    /// over the account queues of groups that it starts to lead.
    pub(crate) async fn follow_leadership(&self, stop: &CancellationToken) {
        let mut poll = tokio::time::interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        let mut known = Leadership::new();
        loop {
            // Both branches are cancel-safe.
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                _ = poll.tick() => {}
            }
            let leadership = self.store.replication().leadership();
            // A new term, even one that this node leads, may follow a term that it did not lead.
            if leadership != known {
                self.close_streams(|group| leadership.get(&group).is_none_or(|(_, leads)| !leads));
                self.take_over_queues(&known, &leadership);
                known = leadership;
            }
        }
        self.close_streams(|_| true);
    }

    /// Schedules a scan for pending work in the groups that this node leads in a new term.
    fn take_over_queues(&self, known: &Leadership, leadership: &Leadership) {
        let led = leadership.iter().filter(|(_, (_, leads))| *leads);
        let taken = led.filter(|(group, leadership)| known.get(group) != Some(leadership));
        for (group, _) in taken {
            self.queues_due.group(*group);
            self.store.begin_tallies(Some(*group));
        }
    }

    /// Closes the hint and notice streams of the selected groups.
    fn close_streams(&self, left: impl Fn(GroupId) -> bool) {
        self.store.watchers().retain(|account| !left(self.store.group_of(account)));
        self.store.sessions().retain(|account| !left(self.store.group_of(account)));
    }
}
