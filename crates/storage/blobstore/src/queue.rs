//! The bounded queue between callers and the writer.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::engine::{Change, Outcome};
use crate::{Error, Result};

/// Called with the outcome of a change once it is durable.
pub(crate) type Done = Box<dyn FnOnce(Result<Outcome>) + Send>;

/// A change waiting for the writer.
pub(crate) struct Job {
    pub(crate) change: Change,
    pub(crate) done: Done,
}

impl Job {
    /// Returns a job, and where its outcome arrives. The caller may drop that unread.
    pub(crate) fn awaited(change: Change) -> (Self, Receiver<Result<Outcome>>) {
        let (sender, receiver) = sync_channel(1);
        let done = Box::new(move |result| drop(sender.send(result)));
        (Self { change, done }, receiver)
    }
}

#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    drained: Condvar,
    changes_max: usize,
    bytes_max: usize,
}

/// The writer's next unit of work.
pub(crate) struct Work {
    /// Changes that are written together.
    pub(crate) jobs: Vec<Job>,

    /// Whether to flush the write buffer.
    pub(crate) write: bool,
}

/// Maximum time that data stays in the write buffer. The disk has space for it: less is buffered in this time than the
/// free space reserve.
const FLUSH_DELAY: Duration = Duration::from_secs(1);

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,

    flush_pending: bool,
    bytes: usize,
    closed: bool,
    failed: Option<Error>,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State").field("jobs", &self.jobs.len()).field("bytes", &self.bytes).finish()
    }
}

impl Queue {
    pub(crate) fn new(changes_max: usize, bytes_max: usize) -> Self {
        let filled = Condvar::new();
        let drained = Condvar::new();
        Self { state: Mutex::default(), filled, drained, changes_max, bytes_max }
    }

    /// Waits for capacity, then queues changes, which go into one batch.
    pub(crate) fn push(&self, jobs: Vec<Job>) -> Result<()> {
        let bytes = content_bytes(&jobs);
        let mut state = self.state.lock();
        while !self.has_capacity(&state, bytes) {
            state.check_open()?;
            self.drained.wait(&mut state);
        }
        self.enqueue(&mut state, jobs, bytes)
    }

    /// Queues changes, which go into one batch, or fails if the queue is full.
    pub(crate) fn try_push(&self, jobs: Vec<Job>) -> Result<()> {
        let bytes = content_bytes(&jobs);
        let mut state = self.state.lock();
        if !self.has_capacity(&state, bytes) {
            state.check_open()?;
            return Err(Error::QueueFull);
        }
        self.enqueue(&mut state, jobs, bytes)
    }

    /// Queues a change without content, even if the queue is full.
    pub(crate) fn push_empty(&self, job: Job) -> Result<()> {
        self.enqueue(&mut self.state.lock(), vec![job], 0)
    }

    /// An empty queue admits any change, however large.
    fn has_capacity(&self, state: &State, bytes: usize) -> bool {
        state.jobs.is_empty()
            || (state.jobs.len() < self.changes_max && state.bytes + bytes <= self.bytes_max)
    }

    fn enqueue(&self, state: &mut State, jobs: Vec<Job>, bytes: usize) -> Result<()> {
        state.check_open()?;
        state.bytes += bytes;
        state.jobs.extend(jobs);
        self.filled.notify_one();
        Ok(())
    }

    /// Requests a delayed flush of the write buffer.
    pub(crate) fn request_flush(&self) {
        if !std::mem::replace(&mut self.state.lock().flush_pending, true) {
            self.filled.notify_one();
        }
    }

    /// Waits for work and returns all of it; `None` once the queue is closed and empty.
    pub(crate) fn wait(&self) -> Option<Work> {
        let mut state = self.state.lock();
        let mut write = false;
        while state.jobs.is_empty() && !write {
            if state.closed {
                return None;
            }
            if state.flush_pending {
                write = self.filled.wait_for(&mut state, FLUSH_DELAY).timed_out();
            } else {
                self.filled.wait(&mut state);
            }
        }
        state.flush_pending &= !write;
        state.bytes = 0;
        let jobs = state.jobs.drain(..).collect();

        self.drained.notify_all();
        Some(Work { jobs, write })
    }

    pub(crate) fn check_open(&self) -> Result<()> {
        self.state.lock().check_open()
    }

    /// Fails all later submissions with this error, and returns the queued jobs.
    pub(crate) fn fail(&self, error: &Error) -> Vec<Job> {
        let mut state = self.state.lock();
        state.failed = Some(error.clone());
        state.bytes = 0;
        self.drained.notify_all();
        state.jobs.drain(..).collect()
    }

    /// Rejects further submissions; queued jobs are still written.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.filled.notify_all();
        self.drained.notify_all();
    }
}

fn content_bytes(jobs: &[Job]) -> usize {
    jobs.iter().map(|job| job.change.content_len()).sum()
}

impl State {
    fn check_open(&self) -> Result<()> {
        match &self.failed {
            Some(error) => Err(error.clone()),
            None if self.closed => Err(Error::Closed),
            None => Ok(()),
        }
    }
}
