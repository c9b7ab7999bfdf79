//! Keeps a slot move in step with the second site. Its standbys stop at different moments in a disaster, and none of them may then
//! show a step of the move whose predecessor another lacks.

use std::time::Duration;

use futures::future::join_all;
use rpc::SlotMove;
use tokio::time::{sleep, timeout};

use super::mover::Source;
use crate::replicas::{BARRIER_TIMEOUT, Replicas, TOPOLOGY};

/// Delay before a standby is asked again for the bodies that it lacks.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long a round waits for those bodies while the source still serves.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);

impl Replicas {
    /// Returns whether the second site has all steps so far. If not, pauses, since the caller tries again.
    pub(super) async fn may_step(&self, slots: &SlotMove) -> bool {
        let has_steps = self.standbys_have_steps(slots).await;
        if !has_steps {
            sleep(BARRIER_TIMEOUT / 2).await;
        }
        has_steps
    }

    async fn standbys_have_steps(&self, slots: &SlotMove) -> bool {
        let barriers = [TOPOLOGY, slots.from, slots.to].map(|group| self.standby_barrier(group));
        !join_all(barriers).await.contains(&false)
    }

    /// Returns whether the second site has all steps so far, and the target's standby has the bodies of the rows that have arrived up
    /// to a log index. It takes them from the source's standby.
    pub(super) async fn standbys_have_copy(&self, slots: &SlotMove, upto: u64, source: Source) -> bool {
        if !self.has_second_site() {
            return true;
        }
        let fetched = self.confirmed_by_standbys(slots.to, |_, node| async move {
            let Some(control) = self.slots_of(node) else {
                return false;
            };
            while let Ok(progress) =
                control.fetch_slot_content(slots.clone(), upto, source == Source::Serving).await
            {
                if progress.is_complete() {
                    return true;
                }
                sleep(RETRY_DELAY).await;
            }
            false
        });
        let has_copy = async { fetched.await && self.standbys_have_steps(slots).await };
        let time_max = match source {
            Source::Serving => COPY_TIMEOUT,
            Source::Frozen => BARRIER_TIMEOUT,
        };
        timeout(time_max, has_copy).await.unwrap_or(false)
    }
}
