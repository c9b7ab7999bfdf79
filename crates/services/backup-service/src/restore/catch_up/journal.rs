//! Keeps what a pass of the job reports, in the log and in the backup, until a command shows it.

use std::sync::atomic::{AtomicU64, Ordering};

use backup::{ReportName, Repository};
use futures::{Stream, StreamExt};
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::backup::RestoreProgress;
use tokio::time::{Instant, timeout_at};

use crate::error::store_error;
use crate::service::PROGRESS_INTERVAL;

/// The steps in one file.
const STEPS_MAX: usize = 256;

pub(super) struct Journal {
    repository: Repository,
    pass: u64,
    next: AtomicU64,
}

impl Journal {
    pub(super) fn new(repository: Repository, pass: u64) -> Self {
        Self { repository, pass, next: AtomicU64::default() }
    }

    /// Writes the results among these steps in batches, until they end. Returns whether any is a failure.
    pub(super) async fn keep(
        &self,
        mut steps: impl Stream<Item = RestoreProgress> + Unpin,
    ) -> Result<bool, StoreError> {
        let mut has_failed = false;
        let mut is_open = true;
        while is_open {
            let due = Instant::now() + PROGRESS_INTERVAL * 5;
            let mut batch = Vec::new();
            while is_open
                && batch.len() < STEPS_MAX
                && let Ok(next) = timeout_at(due, steps.next()).await
            {
                is_open = next.is_some();
                batch.extend(next.filter(|step| step.is_done).inspect(log));
            }
            has_failed |= batch.iter().any(|step| !step.failures.is_empty());
            if !batch.is_empty() {
                self.write(batch).await?;
            }
        }
        Ok(has_failed)
    }

    pub(super) async fn write(&self, steps: Vec<RestoreProgress>) -> Result<(), StoreError> {
        let name = ReportName {
            pass: self.pass,
            number: self.next.fetch_add(1, Ordering::Relaxed),
            has_conflicts: steps.iter().any(|step| !step.conflicts.is_empty()),
        };
        self.repository.write_report(name, steps).await.map_err(store_error)
    }
}

fn log(step: &RestoreProgress) {
    let RestoreProgress { address, messages, changes, failures, notes, .. } = step;
    let address = address.as_ref().map(Address::as_str);
    if *messages > 0 || !changes.is_empty() {
        tracing::info!(address, messages, ?changes, "merged changes of the abandoned history");
    }
    if !notes.is_empty() {
        tracing::info!(address, ?notes, "the catch-up has notes for the operator");
    }
    if !failures.is_empty() {
        tracing::warn!(address, ?failures, "failed to merge changes of the abandoned history; will retry");
    }
}
