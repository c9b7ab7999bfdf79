//! Lets new connections in as fast as the CPU can serve them, and bounds the CPU time that refusing the others takes.
//!
//! A refusal is cheap, but a wave of them can take all of a CPU. While newcomers are being shed, the listeners therefore accept
//! only in proportion to those that get in. The others stay in the kernel's backlog, where they cost nothing, and once that is
//! full, the kernel drops their SYNs and they try again.

use std::time::Duration;

use throttle::{AdmissionQueue, WaitLog};
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::limit::Limit;

/// The connections that may be accepted for each one that gets in, while newcomers are being shed. A refusal costs at most a tenth
/// of a session. The surplus keeps the backlog moving, so that it does not fill with clients that have given up.
const ACCEPTS_PER_ADMISSION: usize = 2;
/// The longest pause of a listener, in case every newcomer is shed.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The queue of new connections for the CPU.
pub(crate) struct CpuGate {
    queue: AdmissionQueue,
    /// The connections that may be accepted while the queue is shedding.
    accepts: Semaphore,
}

impl CpuGate {
    /// Creates the gate of a runtime with this many worker threads.
    pub(crate) fn new(workers: usize) -> Self {
        Self {
            // The limit on connections bounds the number of those that wait.
            queue: AdmissionQueue::fixed(workers, usize::MAX),
            accepts: Semaphore::new(0),
        }
    }

    /// Waits until a listener may accept another connection. Cancel-safe.
    pub(crate) async fn pace_accept(&self) {
        if !self.queue.is_shedding() {
            self.accepts.forget_permits(Semaphore::MAX_PERMITS);
        } else if let Ok(permit) = self.accepts.try_acquire() {
            permit.forget();
        } else if self.queue.has_free_place() {
            // There is CPU time to spare, unless the last connection takes that place when it runs.
            yield_now().await;
        } else if let Ok(Ok(permit)) = timeout(PAUSE_MAX, self.accepts.acquire()).await {
            permit.forget();
        }
    }

    /// Lets a new connection wait for the tasks that are ready to run. Only one connection for each worker thread does so at a
    /// time, so they get in the more slowly the busier the runtime is.
    pub(crate) async fn pass(&self) -> Result<(), Limit> {
        let _place = self.queue.enter().await.map_err(|_| Limit::Cpu)?;
        yield_now().await;
        self.admit();
        Ok(())
    }

    /// Returns whether a newcomer was refused for lack of CPU in the last few seconds.
    pub(crate) fn is_shedding(&self) -> bool {
        self.queue.is_shedding()
    }

    /// Returns the log of those refusals.
    pub(crate) fn waits(&self) -> &WaitLog {
        self.queue.waits()
    }

    fn admit(&self) {
        if self.queue.is_shedding() {
            self.accepts.add_permits(ACCEPTS_PER_ADMISSION);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::*;

    /// Makes the gate shed a newcomer, and returns the place whose holder has caused that.
    async fn overload(gate: &CpuGate) -> throttle::Place {
        let place = gate.queue.enter().await.unwrap();
        assert_eq!(gate.pass().await, Err(Limit::Cpu));
        place
    }

    /// Returns how many connections a listener accepts before its first pause, up to a thousand.
    async fn accepted_at_once(gate: &CpuGate) -> usize {
        let began = tokio::time::Instant::now();
        for accepted in 0..1000 {
            gate.pace_accept().await;
            if began.elapsed() > Duration::ZERO {
                return accepted;
            }
        }
        1000
    }

    #[tokio::test(start_paused = true)]
    async fn burst_is_accepted_in_full_until_a_newcomer_is_shed() {
        let gate = CpuGate::new(1);
        let place = gate.queue.enter().await.unwrap();
        assert_eq!(accepted_at_once(&gate).await, 1000);
        drop(place);
        let _place = overload(&gate).await;
        assert_eq!(accepted_at_once(&gate).await, 0);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(accepted_at_once(&gate).await, 1000);
    }

    #[tokio::test(start_paused = true)]
    async fn spare_cpu_accepts_at_once_although_a_newcomer_was_shed() {
        let gate = CpuGate::new(1);
        drop(overload(&gate).await);
        assert!(gate.is_shedding());
        assert_eq!(accepted_at_once(&gate).await, 1000);
    }

    #[tokio::test(start_paused = true)]
    async fn overloaded_listener_accepts_in_proportion_to_those_that_get_in() {
        let gate = CpuGate::new(1);
        drop(overload(&gate).await);
        for _ in 0..10 {
            gate.pass().await.unwrap();
        }
        let _place = gate.queue.enter().await.unwrap();
        assert_eq!(accepted_at_once(&gate).await, 10 * ACCEPTS_PER_ADMISSION);
    }

    /// Each newcomer holds the only place for 10 ms, as in a runtime that serves 100 a second.
    #[tokio::test(start_paused = true)]
    async fn endless_backlog_is_served_at_capacity_with_few_refusals() {
        let gate = Arc::new(CpuGate::new(1));
        drop(overload(&gate).await);
        let admitted = Arc::new(AtomicUsize::new(0));
        let mut newcomers = JoinSet::new();
        let began = tokio::time::Instant::now();
        while began.elapsed() < Duration::from_secs(60) {
            gate.pace_accept().await;
            assert!(gate.is_shedding(), "the pacing lapsed");
            let gate = Arc::clone(&gate);
            let admitted = Arc::clone(&admitted);
            newcomers.spawn(async move {
                if let Ok(_place) = gate.queue.enter().await {
                    sleep(Duration::from_millis(10)).await;
                    gate.admit();
                    admitted.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let admitted = admitted.load(Ordering::Relaxed);
        assert!((5900..=6000).contains(&admitted), "{admitted}");
        let refused = gate.waits().total().shed;
        assert!((3000..=6100).contains(&refused), "{refused}");
    }
}
