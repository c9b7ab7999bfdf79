//! Group commit: one write and one sync for all pending operations, then their callbacks in order.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Shared;
use super::queue::Job;
use crate::record::Record;
use crate::view::PendingView;
use crate::{CompactionStep, Error, GroupId, Wal};

/// Retry interval while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(100);

/// Owns the synchronous core and writes queued jobs to it.
#[derive(Debug)]
pub(super) struct Writer {
    wal: Wal,
}

impl Writer {
    pub(super) fn new(wal: Wal) -> Self {
        Self { wal }
    }

    /// Writes until the queue is closed and empty.
    pub(super) fn run(&mut self, shared: &Shared) {
        loop {
            let jobs = shared.queue.wait(shared.options.batch_bytes_max);
            if jobs.is_empty() {
                break;
            }
            self.commit_with_retry(shared, jobs);
            self.compact(shared);
        }
        // The watermark only helps the next recovery; the log is complete without it.
        let _ = self.wal.sync_watermark();
    }

    /// Writes all queued jobs, for a log without a thread. On a full disk the whole batch is rolled back, in the views
    /// too.
    pub(super) fn step(&mut self, shared: &Shared) {
        let jobs = shared.queue.take(usize::MAX);
        match self.commit(shared, jobs) {
            Ok(()) => self.compact(shared),
            Err((error, jobs)) => {
                if matches!(error, Error::NoSpace) {
                    shared.roll_back(&jobs);
                }
                fail_all(jobs, &error);
            }
        }
    }

    /// Writes what is queued and closes the log, for a log without a thread.
    pub(super) fn drain(&mut self, shared: &Shared) {
        self.step(shared);
        let _ = self.wal.sync_watermark();
    }

    /// Writes the batch, waiting for space as long as the log is open: accepted operations are already visible to
    /// readers and cannot be withdrawn.
    fn commit_with_retry(&mut self, shared: &Shared, mut jobs: Vec<Job>) {
        loop {
            match self.commit(shared, jobs) {
                Ok(()) => return,
                Err((Error::NoSpace, waiting)) if shared.queue.pause(FULL_DISK_PAUSE) => jobs = waiting,
                Err((error, failed)) => return fail_all(failed, &error),
            }
        }
    }

    /// Writes the jobs as one batch and runs their callbacks. Returns the jobs if nothing was written or the outcome is
    /// unknown.
    fn commit(&mut self, shared: &Shared, mut jobs: Vec<Job>) -> std::result::Result<(), (Error, Vec<Job>)> {
        let records: Vec<Record> = jobs.iter_mut().flat_map(|job| std::mem::take(&mut job.records)).collect();
        if records.is_empty() {
            jobs.into_iter().for_each(|job| (job.done)(Ok(())));
            return Ok(());
        }
        if let Err(error) = self.wal.write_batch(&records) {
            tracing::debug!(%error, records = records.len(), "failed to write to the log");
            restore(&mut jobs, records);
            if !error.is_retryable() {
                jobs.extend(shared.queue.fail(&error));
            }
            return Err((error, jobs));
        }
        let newest: BTreeMap<GroupId, u64> = jobs.iter().map(|job| (job.group, job.ticket)).collect();
        let part = shared.options.cache_bytes_max / shared.index.read().groups.len().max(1);
        let cache_bytes = part.min(shared.options.cache_bytes_per_group);
        for (group, ticket) in newest {
            shared.view(group).lock().mark_durable(ticket, cache_bytes);
        }
        jobs.into_iter().for_each(|job| (job.done)(Ok(())));
        Ok(())
    }

    /// Compacts the log: removes all dead segments, and keeps copying live entries only while the queue is idle.
    fn compact(&mut self, shared: &Shared) {
        loop {
            match self.wal.compaction_step() {
                Ok(CompactionStep::Removed(segment)) => tracing::debug!(?segment, "removed a log segment"),
                Ok(CompactionStep::Carried(_)) if shared.queue.is_idle() => (),
                Ok(CompactionStep::Carried(_) | CompactionStep::Idle) | Err(Error::NoSpace) => return,
                Err(error) => return fail_all(shared.queue.fail(&error), &error),
            }
        }
    }
}

/// Returns the records to their jobs after a failed write.
fn restore(jobs: &mut [Job], records: Vec<Record>) {
    let mut records = records.into_iter().peekable();
    for job in jobs {
        // Adjacent jobs of one group share its records; the first of them takes them all, in order.
        while let Some(record) = records.next_if(|record| record.group == job.group) {
            job.records.push(record);
        }
    }
}

fn fail_all(jobs: Vec<Job>, error: &Error) {
    for job in jobs {
        (job.done)(Err(error.clone()));
    }
}

impl Shared {
    /// Rolls back operations that were accepted but not written.
    fn roll_back(&self, jobs: &[Job]) {
        for job in jobs {
            let view = self.view(job.group);
            *view.lock() = PendingView::of(self.index.read().groups.get(&job.group));
        }
    }
}
