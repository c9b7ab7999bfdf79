//! Detects the exit of the parent process through a file lock that it holds. The kernel releases the lock however the
//! parent exits, so its children do not outlive it even if it is killed.

use std::fs::File;
use std::io;
use std::path::Path;

use tokio::sync::oneshot;

use crate::exit::{Exit, Failure, OrExit};

/// A watch on the parent process.
pub struct ParentWatch {
    /// Yields the lock once the parent has released it.
    lock: Option<oneshot::Receiver<io::Result<File>>>,
    /// A shared lock held by all children, which keeps a new parent out until they have exited.
    _held: Option<File>,
}

impl ParentWatch {
    /// Starts watching the process that holds the lock on this file.
    pub fn watch(lock_file: &Path) -> Result<Self, Failure> {
        let file = File::open(lock_file).or_exit(Exit::Io, lock_file.display())?;
        let (sender, receiver) = oneshot::channel();
        // Not a runtime thread, because runtime shutdown would wait for it.
        let waiting = std::thread::Builder::new().name("owner".to_owned()).spawn(move || {
            let locked = wait_for_lock(&file).map(|()| file);
            // The receiver may be gone.
            let _ = sender.send(locked);
        });
        waiting.or_exit(Exit::TemporaryFailure, "failed to spawn the parent watch thread")?;
        Ok(Self { lock: Some(receiver), _held: None })
    }

    /// Waits for the parent to exit. Completes only once. Cancel-safe.
    pub async fn exited(&mut self) {
        let Some(lock) = &mut self.lock else {
            return std::future::pending().await;
        };
        // If waiting for the lock fails, the parent's state is unknown; exiting is better than running forever.
        self._held = lock.await.ok().and_then(Result::ok);
        self.lock = None;
        tracing::info!("parent process has exited; shutting down");
    }
}

fn wait_for_lock(file: &File) -> io::Result<()> {
    loop {
        match file.lock_shared() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Returns whether a future is pending.
    fn is_pending(future: impl Future<Output = ()>) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        pin!(future).poll(&mut context).is_pending()
    }

    #[tokio::test]
    async fn parent_exit_is_reported_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("LOCK");
        let held = File::create(&path).expect("made");
        held.lock().expect("locked");
        let mut parent = ParentWatch::watch(&path).expect("watched");
        assert!(is_pending(parent.exited()));
        drop(held);
        parent.exited().await;
        assert!(is_pending(parent.exited()));
        let next = File::open(&path).expect("opened");
        assert!(next.try_lock().is_err(), "children of the previous parent are still running");
        drop(parent);
        next.try_lock().expect("free");
    }

    #[test]
    fn missing_lock_file_is_an_error() {
        let failure = ParentWatch::watch(Path::new("/nonexistent/LOCK")).err().expect("refused");
        assert_eq!(failure.exit(), Exit::Io);
    }
}
