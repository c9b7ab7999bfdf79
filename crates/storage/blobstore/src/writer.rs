//! The writer, which turns the queued changes into batches of records.

use std::sync::Arc;

use parking_lot::MutexGuard;

use crate::engine::{Change, Outcome, WriteMode};
use crate::queue::{Done, Job};
use crate::store::Shared;
use crate::{Error, Result};

impl Shared {
    /// Runs the loop of the writer thread until the queue is closed and empty.
    pub(crate) fn write_queued(&self) {
        while let Some(work) = self.queue.wait() {
            if !work.jobs.is_empty() {
                self.write_jobs(work.jobs);
            }
            if work.write {
                let file = Arc::clone(&self.engine.lock().active.file);
                // On failure the data stays buffered, and the next sync reports the error.
                let _ = file.flush();
            }
            self.request_maintenance();
        }
    }

    /// Writes the jobs as one batch. Those that must be durable are answered after the next sync, and the others at once, in order.
    pub(crate) fn write_jobs(&self, jobs: Vec<Job>) {
        let (changes, callbacks): (Vec<_>, Vec<_>) =
            jobs.into_iter().map(|job| (job.change, job.done)).unzip();
        let outcomes = match self.write(&changes, WriteMode::Direct) {
            Ok(outcomes) => outcomes,
            Err(error) => return self.fail(callbacks, &error),
        };
        let mut waiting = Vec::new();
        for ((change, done), outcome) in changes.iter().zip(callbacks).zip(outcomes) {
            if change.needs_sync(outcome) {
                waiting.push((done, outcome));
            } else {
                done(Ok(outcome));
            }
        }
        if !waiting.is_empty() {
            self.syncs.request(waiting);
        }
    }

    /// Applies changes, after creating the file of a new segment if they need one.
    pub(crate) fn write(&self, changes: &[Change], mode: WriteMode) -> Result<Vec<Outcome>> {
        loop {
            let mut engine = self.engine.lock();
            let applied = engine.apply(changes, mode);
            // A compaction keeps the queue full, and the next batch must not overtake a waiting sync.
            MutexGuard::unlock_fair(engine);
            match applied {
                Ok(Some(outcomes)) => return Ok(outcomes),
                Ok(None) => self.prepare_segment()?,
                // A crash must not bring back a part of the refused changes.
                Err(Error::NoSpace) => return self.prepare_segment().and(Err(Error::NoSpace)),
                Err(error) => return Err(error),
            }
        }
    }

    /// Reports an error to these callers and, if it is permanent, to all queued and later ones.
    pub(crate) fn fail(&self, mut callbacks: Vec<Done>, error: &Error) {
        if !error.is_retryable() {
            callbacks.extend(self.queue.fail(error).into_iter().map(|job| job.done));
        }
        for done in callbacks {
            done(Err(error.clone()));
        }
    }
}
