//! Judges the node's disk by the age of its oldest running call.

use std::time::Duration;

use tokio::time::Instant;

/// A call of this age makes the disk slow. Its node misses the deadlines of Raft messages, so it is no successor.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// A call of this age makes the disk hung. With the election, another node then leads within 15 seconds.
const HUNG_AFTER: Duration = Duration::from_secs(8);
/// A disk stays slow or hung until it has had no slow call for this long.
const RECOVERED_AFTER: Duration = Duration::from_secs(5);
/// Leadership is not transferred back for this long after a hang, because hangs tend to recur.
const TRUSTED_AFTER: Duration = Duration::from_secs(60);

/// The state of the disk at the last ping round.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DiskHealth {
    /// The last time at which a call was slow, and the longest call since the disk was healthy.
    slow: Option<(Instant, Duration)>,
    hung_at: Option<Instant>,
}

impl DiskHealth {
    /// Records the age of the oldest running call.
    pub(super) fn record(&mut self, now: Instant, stall: Duration) {
        let before = self.hang();
        if stall >= SLOW_AFTER {
            self.slow = Some((now, self.slow.map_or(stall, |(_, longest)| longest.max(stall))));
        }
        self.slow.take_if(|(at, _)| now >= *at + RECOVERED_AFTER);
        self.hung_at = self.hang().map(|_| now).or(self.hung_at).filter(|at| now < *at + TRUSTED_AFTER);
        match (before, self.hang()) {
            (None, Some(stall)) => tracing::warn!(
                seconds = stall.as_secs(),
                "the disk is hung; giving up leadership wherever the other voters have responsive disks"
            ),
            (Some(stall), None) => tracing::info!(seconds = stall.as_secs(), "the disk responds again"),
            _ => {}
        }
    }

    pub(super) fn is_slow(&self) -> bool {
        self.slow.is_some()
    }

    /// Returns the age of the longest call, while the disk is hung.
    pub(super) fn hang(&self) -> Option<Duration> {
        self.slow.map(|(_, longest)| longest).filter(|longest| *longest >= HUNG_AFTER)
    }

    pub(super) fn has_hung_lately(&self) -> bool {
        self.hung_at.is_some()
    }
}
