//! Runs blocking calls, either inline or on a thread pool.

mod inline_gate;

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::Error;
pub use inline_gate::InlineGate;

/// The expected duration of a call whose data is in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallCost {
    /// Shorter than waking another thread.
    Short,
    /// Longer, or unknown.
    Long,
}

/// Decides where to run calls that block on a disk or a table engine.
#[derive(Debug, Clone)]
pub enum Blocking {
    /// On the calling task. For simulation, where disk and tables are in memory and ordering must not depend on
    /// threads.
    Inline,
    /// On a bounded number of blocking threads. Short calls run inline as long as they prove to be short.
    Threads(Arc<Semaphore>, Arc<InlineGate>),
}

impl Blocking {
    /// Returns a pool that runs at most `threads_max` calls concurrently.
    pub fn threads(threads_max: usize) -> Self {
        Self::Threads(Arc::new(Semaphore::new(threads_max)), Arc::default())
    }

    /// Returns a separate pool of the size of this one, which must be idle.
    pub(crate) fn another(&self) -> Self {
        match self {
            Self::Inline => Self::Inline,
            Self::Threads(permits, _) => Self::threads(permits.available_permits()),
        }
    }

    /// Runs a call that may block for a long time.
    pub async fn run<T, F>(&self, call: F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.run_as(CallCost::Long, call).await
    }

    /// Runs a blocking call with the given expected duration.
    pub async fn run_as<T, F>(&self, cost: CallCost, call: F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let failed = |reason: String| Error::Failed { detail: format!("blocking call failed: {reason}") };
        match self {
            Self::Inline => Ok(call()),
            Self::Threads(_, gate) if cost == CallCost::Short && gate.allows_inline() => {
                gate.measure(call).map_err(|_| failed("panicked".to_owned()))
            }
            Self::Threads(permits, _) => {
                // The semaphore is never closed; if it were, the pool would be gone.
                let _permit = permits.acquire().await.map_err(|_| Error::Stopped)?;
                let finished = tokio::task::spawn_blocking(call).await;
                finished.map_err(|error| failed(error.to_string()))
            }
        }
    }
}
