//! Tracks openraft's tasks, so that shutdown can wait for all of them.
//!
//! openraft's shutdown waits for its main task and its replication streams, but not for the apply worker, a snapshot
//! build, or in-flight heartbeats and vote requests. If a replica were restarted while one of those still ran, two
//! instances would write the same tables and files. So everything passed to openraft carries a [`TaskGuard`], and a replica
//! has stopped once all of them are dropped.

use std::future::Future;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::{Error, Result};

/// Tracks everything of one replica that was passed to openraft.
#[derive(Debug, Default)]
pub(crate) struct TaskGuards {
    given: TaskTracker,
    ended: CancellationToken,
}

/// A guard carried by each object passed to openraft, and by each clone of it.
#[derive(Debug, Clone)]
pub(crate) struct TaskGuard {
    _given: TaskTrackerToken,
    ended: CancellationToken,
}

impl TaskGuards {
    /// Returns a new guard.
    pub(crate) fn task_guard(&self) -> TaskGuard {
        TaskGuard { _given: self.given.token(), ended: self.ended.clone() }
    }

    /// Cancels all guard holders without waiting for them.
    pub(crate) fn end(&self) {
        self.ended.cancel();
    }

    /// Cancels all guard holders and waits until every guard is dropped.
    pub(crate) async fn released(&self) {
        self.end();
        self.given.close();
        self.given.wait().await;
    }
}

impl TaskGuard {
    /// Fails if the replica has stopped.
    pub(crate) fn check(&self) -> Result<()> {
        if self.ended.is_cancelled() { Err(Error::Stopped) } else { Ok(()) }
    }

    /// Awaits a future until the replica stops. The future must be cancel-safe.
    pub(crate) async fn unless_stopped<T>(&self, waited: impl Future<Output = Result<T>>) -> Result<T> {
        let outcome = self.ended.run_until_cancelled(waited).await;
        outcome.unwrap_or(Err(Error::Stopped))
    }
}
