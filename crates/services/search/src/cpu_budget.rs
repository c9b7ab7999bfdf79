//! The CPU time that one search may use, on all its threads together. Waiting does not count.

use std::sync::Arc;
use std::time::Duration;

use mailstore::{ReachedLimit, StoreError};
use parking_lot::Mutex;

/// The CPU time that a search has left. Clones share it.
#[derive(Clone)]
pub(crate) struct CpuBudget {
    left: Arc<Mutex<Duration>>,
    /// Reads the calling thread's CPU time, with a system call.
    clock: fn() -> Duration,
}

impl CpuBudget {
    pub(crate) fn new(limit: Duration, clock: fn() -> Duration) -> Self {
        Self { left: Arc::new(Mutex::new(limit)), clock }
    }

    /// Runs work on this thread and deducts its CPU time.
    ///
    /// # Errors
    /// Those of the work, and [`StoreError::Limit`] if no time was left for it.
    pub(crate) fn spend<T>(&self, work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
        self.check()?;
        let before = (self.clock)();
        let result = work();
        self.deduct((self.clock)().saturating_sub(before));
        result
    }

    /// Fails with [`StoreError::Limit`] if no time is left.
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        if self.left.lock().is_zero() {
            return Err(ReachedLimit::SearchTime.into());
        }
        Ok(())
    }

    /// Deducts CPU time, also that of another process.
    pub(crate) fn deduct(&self, used: Duration) {
        let mut left = self.left.lock();
        *left = left.saturating_sub(used);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static CPU_TIME: Mutex<Duration> = Mutex::new(Duration::ZERO);

    #[test]
    fn only_the_time_of_own_work_counts() {
        let compute = |seconds| *CPU_TIME.lock() += Duration::from_secs(seconds);
        let budget = CpuBudget::new(Duration::from_secs(10), || *CPU_TIME.lock());
        let allowed = [(); 4].map(|()| {
            compute(100);
            let work = || {
                compute(4);
                Ok(())
            };
            budget.clone().spend(work).is_ok()
        });
        assert_eq!(allowed, [true, true, true, false]);
    }
}
