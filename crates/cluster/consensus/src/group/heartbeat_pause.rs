//! Suspends a leader's heartbeats half of the time while it has no contact with a quorum.
//!
//! Such a leader may still reach one voter. Each heartbeat renews the lease there, so that voter would never vote for
//! another leader, and replicas that need its vote would wait for as long as the partial network partition lasts. Entries
//! that arrive, but whose acknowledgement does not, have the same effect, so they are not sent again during a pause.
//!
//! openraft has its own remedy, `quorum_loss_probe_interval`. It relies on the time since the last quorum
//! acknowledgement, and so mistakes a quiesced leader for a partitioned one: half of the requests that wake a leader
//! would wait up to two leases before it contacts its followers. Release 0.10.2, which also holds back entries and
//! snapshots, has the same problem.

use std::time::Duration;

use openraft::LinearizerOption;
use tokio::time::Instant;

use super::Group;
use crate::machine::Machine;
use crate::{Error, Result};

/// Lease periods that the others need to elect a leader: the lease from the last heartbeat must expire, then a replica
/// must campaign, possibly twice.
const LEASES: u32 = 3;

/// Whether a leader sends heartbeats.
#[derive(Debug, Default)]
pub(crate) struct HeartbeatPause {
    /// When the leader lost contact with a quorum.
    unheard_since: Option<Instant>,
    is_silent: bool,
}

impl HeartbeatPause {
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Records whether the leader has quorum contact and returns whether `is_silent` changed. Without contact, silent
    /// and active periods alternate, so that the leader resumes once the network heals.
    fn update(&mut self, now: Instant, has_quorum_contact: bool, period: Duration) -> bool {
        let was_silent = self.is_silent;
        if has_quorum_contact {
            *self = Self::default();
            return was_silent;
        }
        let since = *self.unheard_since.get_or_insert(now);
        let unheard = now.saturating_duration_since(since);
        self.is_silent = (unheard.as_millis() / period.as_millis().max(1)).is_multiple_of(2);
        self.is_silent != was_silent
    }
}

impl<M: Machine> Group<M> {
    /// Enables heartbeats, or suspends them for a leader without quorum contact.
    pub(super) fn update_heartbeats(&self, has_quorum_contact: bool) {
        if !self.options.pauses_heartbeats {
            return;
        }
        let period = self.options.election_timeout_max * LEASES;
        let mut heartbeat_pause = self.silence.lock();
        if heartbeat_pause.update(Instant::now(), has_quorum_contact, period) {
            tracing::debug!(
                group = self.id.0,
                silent = heartbeat_pause.is_silent,
                "toggled heartbeats after a change in quorum contact"
            );
            self.raft.runtime_config().heartbeat(!heartbeat_pause.is_silent);
        }
    }

    /// Returns whether this leader has suspended its heartbeats and still has no quorum contact.
    pub(super) fn is_isolated(&self) -> bool {
        self.silence.lock().is_silent && !self.has_quorum_contact()
    }

    /// Confirms leadership, with a quorum if the lease has expired. A leader with suspended heartbeats contacts no
    /// follower, because that would renew the follower's lease.
    pub(super) async fn ensure_linearizable(&self, option: LinearizerOption) -> Result<()> {
        if self.is_isolated() {
            return Err(Error::NoQuorum);
        }
        let asked = self.while_leader(self.raft.ensure_linearizable(option)).await;
        let asked = asked.map_err(|_| Error::NoQuorum)?;
        asked.map_err(|error| self.read_error(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn leader_without_quorum_is_silent_every_other_period() {
        let (mut heartbeat_pause, begun) = (HeartbeatPause::default(), tokio::time::Instant::now());
        let period = Duration::from_secs(4);
        let silent: Vec<bool> = (0..16)
            .map(|second| {
                heartbeat_pause.update(begun + Duration::from_secs(second), false, period);
                heartbeat_pause.is_silent
            })
            .collect();
        let expected = [true, false, true, false].map(|silent| [silent; 4]).concat();
        assert_eq!(silent, expected);
        heartbeat_pause.update(begun + period * 4, false, period);
        assert!(heartbeat_pause.is_silent && heartbeat_pause.update(begun + period * 4, true, period));
        assert!(!heartbeat_pause.is_silent && !heartbeat_pause.update(begun + period * 4, true, period));
    }
}
