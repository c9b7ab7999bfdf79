//! Shares a busy storage node among deliveries, downloads and the accounts that send many commands at once.

use std::time::Duration;

use mailstore::{AccountId, StoreError};
use rpc::Link;
use throttle::{Lane, LanePlace};
use tokio::time::Instant;

/// The places that each lane keeps, for each of the node's worker threads and at least.
const PLACES_PER_WORKER: usize = 3;
const PLACES_MIN: usize = 4;
/// Deliveries keep this many times more, because those that commit together share most of their cost.
const DELIVERY_FACTOR: usize = 3;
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
    Delivery,
}

pub(crate) type Place = Option<LanePlace<AccountId>>;

/// The lanes to one node.
#[derive(Default)]
pub(crate) struct Lanes {
    commands: Lane<AccountId>,
    downloads: Lane<AccountId>,
    deliveries: Lane<AccountId>,
}

/// Returns the part of a round trip that is not counted as queueing. A long link also varies more.
pub(crate) fn allowance(link: Link) -> Duration {
    link.distance + link.distance / 8
}

impl Lanes {
    /// Records the duration of a request that is quick unless it has to queue.
    pub(crate) fn observe(&self, time: Duration, link: Link) {
        let floor = (link.workers * PLACES_PER_WORKER).max(PLACES_MIN);
        for (lane, floor) in [
            (&self.commands, floor),
            (&self.downloads, floor),
            (&self.deliveries, floor * DELIVERY_FACTOR),
        ] {
            lane.observe(time.saturating_sub(allowance(link)), floor);
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.downloads.is_busy()
    }

    /// Waits for an account's turn, for at most two thirds of the time until the call's deadline. A request that is sent later might time
    /// out with an unknown outcome.
    ///
    /// # Errors
    /// [`StoreError::Overloaded`] for a delivery that has not had its turn by then.
    pub(crate) async fn enter(
        &self,
        work: Work,
        account: AccountId,
        deadline: Instant,
    ) -> Result<Place, StoreError> {
        let now = Instant::now();
        let wait_max = deadline.saturating_duration_since(now) * 2 / 3;
        let (lane, bypass_max) = match work {
            Work::Command => (&self.commands, INTERACTIVE_MAX),
            Work::ShortRead => (&self.downloads, INTERACTIVE_MAX),
            Work::Download => (&self.downloads, 0),
            Work::Delivery => {
                let place = self.deliveries.enter(account, 0, now + wait_max).await;
                return place.map(Some).map_err(|_| StoreError::Overloaded);
            }
        };
        Ok(lane
            .enter(account, bypass_max, now + wait_max.min(SESSION_WAIT_MAX))
            .await
            .ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn in_a_full_lane_only_a_delivery_fails() {
        for work in [Work::Command, Work::ShortRead, Work::Download, Work::Delivery] {
            let lanes = Lanes::default();
            tokio::time::sleep(SESSION_WAIT_MAX).await;
            lanes.observe(
                SESSION_WAIT_MAX,
                Link {
                    distance: Duration::ZERO,
                    workers: 1,
                },
            );
            let deadline = tokio::time::Instant::now() + Duration::from_millis(300);
            let entered =
                futures::future::join_all((0..20).map(|_| lanes.enter(work, AccountId([1; 16]), deadline)))
                    .await;
            let failed = entered.iter().filter(|place| place.is_err()).count();
            assert_eq!(
                failed,
                if work == Work::Delivery {
                    20 - PLACES_MIN * DELIVERY_FACTOR
                } else {
                    0
                }
            );
            assert_eq!(deadline - tokio::time::Instant::now(), Duration::from_millis(100));
        }
    }
}
