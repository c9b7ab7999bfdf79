//! Lets new connections in as fast as the CPU can serve them.

use throttle::{AdmissionQueue, WaitLog};
use tokio::task::yield_now;

use crate::limit::Limit;

/// The queue of new connections for the CPU.
pub(crate) struct CpuGate(AdmissionQueue);

impl CpuGate {
    /// Creates the gate of a runtime with this many worker threads.
    pub(crate) fn new(workers: usize) -> Self {
        // The limit on connections bounds the number of those that wait.
        Self(AdmissionQueue::fixed(workers, usize::MAX))
    }

    /// Lets a new connection wait for the tasks that are ready to run. Only one connection for each worker thread does so at a
    /// time, so they get in the more slowly the busier the runtime is.
    pub(crate) async fn pass(&self) -> Result<(), Limit> {
        let _place = self.0.enter().await.map_err(|_| Limit::Cpu)?;
        yield_now().await;
        Ok(())
    }

    /// Returns whether a newcomer was refused for lack of CPU in the last few seconds.
    pub(crate) fn is_shedding(&self) -> bool {
        self.0.is_shedding()
    }

    /// Returns the log of the newcomers that were refused for lack of CPU.
    pub(crate) fn waits(&self) -> &WaitLog {
        self.0.waits()
    }
}
