//! Shares a busy storage node among downloads and the accounts that send many commands at once. The node limits deliveries itself.

use std::time::Duration;

use mailstore::AccountId;
use rpc::Link;
use throttle::{Lane, LanePlace};
use tokio::time::Instant;

/// The places that each lane keeps, for each of the node's worker threads and at least.
const PLACES_PER_WORKER: usize = 3;
const PLACES_MIN: usize = 4;
/// An account's concurrent commands, and short reads, that never wait: a person may be looking at them.
const INTERACTIVE_MAX: usize = 2;
/// A session's request goes ahead after this wait, so that it is slowed down but never fails.
const SESSION_WAIT_MAX: Duration = Duration::from_secs(4);

/// A kind of request that may have to wait for its turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Work {
    Command,
    ShortRead,
    /// A piece of a long response.
    Download,
}

pub(crate) type Place = Option<LanePlace<AccountId>>;

/// The lanes to one node.
#[derive(Default)]
pub(crate) struct Lanes {
    commands: Lane<AccountId>,
    downloads: Lane<AccountId>,
}

/// Returns the part of a round trip that is not counted as queueing. A long link also varies more.
pub(crate) fn allowance(link: Link) -> Duration {
    link.distance + link.distance / 8
}

impl Lanes {
    /// Records the duration of a request that is quick unless it has to queue.
    pub(crate) fn observe(&self, time: Duration, link: Link) {
        let floor = (link.workers * PLACES_PER_WORKER).max(PLACES_MIN);
        for lane in [&self.commands, &self.downloads] {
            lane.observe(time.saturating_sub(allowance(link)), floor);
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.downloads.is_busy()
    }

    /// Waits for an account's turn, for at most two thirds of the time until the call's deadline. A request that is sent later might time
    /// out with an unknown outcome.
    pub(crate) async fn enter(&self, work: Work, account: AccountId, deadline: Instant) -> Place {
        let now = Instant::now();
        let wait_max = deadline.saturating_duration_since(now) * 2 / 3;
        let (lane, bypass_max) = match work {
            Work::Command => (&self.commands, INTERACTIVE_MAX),
            Work::ShortRead => (&self.downloads, INTERACTIVE_MAX),
            Work::Download => (&self.downloads, 0),
        };
        lane.enter(account, bypass_max, now + wait_max.min(SESSION_WAIT_MAX)).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn in_a_full_lane_a_request_goes_ahead_before_its_deadline() {
        for work in [Work::Command, Work::ShortRead, Work::Download] {
            let lanes = Lanes::default();
            tokio::time::sleep(SESSION_WAIT_MAX).await;
            lanes.observe(SESSION_WAIT_MAX, Link { distance: Duration::ZERO, workers: 1 });
            let deadline = tokio::time::Instant::now() + Duration::from_millis(300);
            let entered =
                futures::future::join_all((0..20).map(|_| lanes.enter(work, AccountId([1; 16]), deadline)))
                    .await;
            let exempt = if work == Work::Download { 0 } else { INTERACTIVE_MAX };
            assert_eq!(entered.iter().flatten().count(), PLACES_MIN + exempt);
            assert_eq!(deadline - tokio::time::Instant::now(), Duration::from_millis(100));
        }
    }
}
