//! Notices that one of a job's concurrent items hangs, although its rounds go on.

use std::future::poll_fn;
use std::pin::pin;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::name::Progress;

/// Runs `work` to its end. Calls `on_hang` once if nothing that it awaits wakes it for ten minutes.
pub async fn report_hang<T>(work: impl Future<Output = T>, on_hang: impl FnOnce()) -> T {
    let limit = Progress::Steps.hung_after();
    let progressed = Mutex::new(Instant::now());
    let deadline = || *progressed.lock() + limit;
    let mut work = pin!(with_steps(work, || *progressed.lock() = Instant::now()));
    while Instant::now() < deadline() {
        if let Ok(done) = timeout_at(deadline(), work.as_mut()).await {
            return done;
        }
    }
    on_hang();
    work.await
}

/// Runs `work`, and calls `on_step` whenever something that it awaits wakes it.
pub(crate) async fn with_steps<T>(work: impl Future<Output = T>, mut on_step: impl FnMut()) -> T {
    let mut work = pin!(work);
    // The set polls its future only when that has been woken, and not whenever another future of the same task is.
    let mut woken = FuturesUnordered::new();
    woken.push(poll_fn(|context| {
        on_step();
        work.as_mut().poll(context)
    }));
    woken.next().await.expect("invariant: the set has a future")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_work_without_progress_hangs_and_it_is_not_cancelled() {
        for (step_minutes, hangs) in [(9, false), (11, true)] {
            let work = async {
                for _ in 0..3 {
                    tokio::time::sleep(Duration::from_mins(step_minutes)).await;
                }
                "done"
            };
            let mut is_reported = false;
            assert_eq!(report_hang(work, || is_reported = true).await, "done");
            assert_eq!(is_reported, hangs);
        }
    }
}
