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
    let mut work = pin!(work);
    // The set polls its future only when that has been woken, and not for the timer.
    let mut woken = FuturesUnordered::new();
    woken.push(poll_fn(|context| {
        *progressed.lock() = Instant::now();
        work.as_mut().poll(context)
    }));
    while Instant::now() < deadline() {
        if let Ok(done) = timeout_at(deadline(), woken.next()).await {
            return done.expect("invariant: the set has a future");
        }
    }
    on_hang();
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
