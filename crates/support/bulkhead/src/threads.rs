//! A share of the runtime's blocking pool.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinError;

static BY_PATH: Mutex<BTreeMap<PathBuf, Bulkhead>> = Mutex::new(BTreeMap::new());

/// Limits the running calls to one dependency, including those whose caller has gone. Clones share the limit.
#[derive(Clone, Debug)]
pub struct Bulkhead {
    permits: Arc<Semaphore>,
}

impl Bulkhead {
    /// Creates a bulkhead for this many concurrent calls.
    #[must_use]
    pub fn new(calls_max: usize) -> Self {
        Self { permits: Arc::new(Semaphore::new(calls_max)) }
    }

    /// Returns this process's bulkhead for a configured path, however often that is opened. The first call sets the limit.
    #[must_use]
    pub fn of_path(path: &Path, calls_max: usize) -> Self {
        let mut all = BY_PATH.lock();
        all.entry(path.to_owned()).or_insert_with(|| Self::new(calls_max)).clone()
    }

    /// Waits for a permit, and runs a future that blocks one thread at a time. If the caller is cancelled, a call that has
    /// started runs on, and one that has not is dropped.
    ///
    /// # Errors
    /// If the call panics, or the runtime shuts down.
    pub async fn run<T: Send + 'static>(
        &self,
        call: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, JoinError> {
        // The semaphore is never closed.
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        // The task has no owner, because aborting it would free the permit but not the thread.
        let task = tokio::runtime::Handle::current().spawn(async move {
            let _permit = permit;
            call.await
        });
        task.await
    }

    /// As [`run`](Self::run), for a function that blocks.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub async fn run_blocking<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        self.run(async { tokio::task::spawn_blocking(call).await }).await?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn abandoned_call_keeps_its_permit_until_it_returns() {
        let bulkhead = || Bulkhead::of_path(Path::new("/share"), 1);
        let (release, hung) = sync_channel::<()>(1);
        assert!(bulkhead().run_blocking(move || hung.recv()).now_or_never().is_none());
        assert_eq!(bulkhead().permits.available_permits(), 0);

        let queued = Arc::new(());
        let held = Arc::clone(&queued);
        assert!(bulkhead().run_blocking(move || held).now_or_never().is_none());
        assert_eq!(Arc::strong_count(&queued), 1, "a call that has not started is dropped");

        let other = Bulkhead::of_path(Path::new("/other"), 1);
        assert_eq!(other.run_blocking(|| 1).await.ok(), Some(1));
        release.send(()).expect("the call waits");
        assert_eq!(bulkhead().run_blocking(|| 2).await.ok(), Some(2));
    }
}
