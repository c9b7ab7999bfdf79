//! The bounded queue between the groups and the writer. Votes and entries share it and are never reordered.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::Callback;
use crate::record::{Operation, Record};
use crate::view::{PendingView, size};
use crate::{Error, GroupId, Result};

/// Whether an operation triggers a sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Prompt,
    /// Written with the next operation that triggers one.
    Lazy,
}

/// The operations of one call.
pub(super) struct Request {
    pub(super) group: GroupId,
    pub(super) operations: Vec<Operation>,
    pub(super) urgency: Urgency,
    pub(super) done: Callback,
}

/// Operations of one call, in the order in which they were accepted.
pub(super) struct Job {
    pub(super) group: GroupId,
    pub(super) records: Vec<Record>,
    pub(super) bytes: usize,
    pub(super) ticket: u64,
    urgency: Urgency,
    pub(super) done: Callback,
}

#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<State>,
    /// Signalled when there is something to write, or the queue is closed.
    filled: Condvar,
    operations_max: usize,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    operations: usize,
    bytes: usize,
    prompt: usize,
    next_ticket: u64,
    /// The tasks that wait for capacity. While there are any, lazy operations must be written too.
    waiters: Vec<Waker>,
    closed: bool,
    failed: Option<Error>,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State").field("operations", &self.operations).field("bytes", &self.bytes).finish()
    }
}

impl Queue {
    pub(super) fn new(operations_max: usize, bytes_max: usize) -> Self {
        let state = Mutex::new(State { next_ticket: 1, ..State::default() });
        Self { state, filled: Condvar::new(), operations_max, bytes_max }
    }

    /// Atomically applies the operations to the group's view and queues them, so that queue and view have the same order.
    pub(super) fn push(&self, view: &Mutex<PendingView>, request: Request) -> Result<()> {
        let Request { group, operations, urgency, done } = request;
        let bytes = operations.iter().map(operation_bytes).sum();
        if bytes > self.bytes_max {
            return Err(Error::TooLarge { bytes, bytes_max: self.bytes_max });
        }
        let mut state = self.state.lock();
        state.check_open()?;
        let ticket = state.next_ticket;
        {
            let mut view = view.lock();
            view.check(group, &operations)?;
            for operation in &operations {
                view.accept(group, operation, ticket);
            }
        }
        state.next_ticket += 1;
        state.operations += operations.len();
        state.bytes += bytes;
        let records = operations.into_iter().map(|operation| Record { group, operation }).collect();
        state.jobs.push_back(Job { group, records, bytes, ticket, urgency, done });
        if urgency == Urgency::Prompt {
            state.prompt += 1;
            self.filled.notify_one();
        }
        Ok(())
    }

    /// Is ready while the queue is below its limits. A queue that fails or closes is emptied, which wakes the task.
    pub(super) fn poll_capacity(&self, context: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        let operations = state.operations;
        let bytes = state.bytes;
        if state.jobs.is_empty() || (operations < self.operations_max && bytes < self.bytes_max) {
            return Poll::Ready(());
        }
        if !state.waiters.iter().any(|waiter| waiter.will_wake(context.waker())) {
            tracing::debug!(operations, bytes, "the log's queue is full; an append waits");
            state.waiters.push(context.waker().clone());
        }
        self.filled.notify_one();
        Poll::Pending
    }

    /// Waits until an operation needs a sync, a caller waits for capacity, or the queue is closed. Returns the oldest
    /// jobs, about `bytes_max` bytes but at least one; an empty result means closed and drained.
    pub(super) fn wait(&self, bytes_max: usize) -> Vec<Job> {
        let mut state = self.state.lock();
        while state.prompt == 0 && state.waiters.is_empty() && !state.closed {
            self.filled.wait(&mut state);
        }
        state.take(bytes_max)
    }

    /// Returns the oldest jobs without waiting.
    pub(super) fn take(&self, bytes_max: usize) -> Vec<Job> {
        self.state.lock().take(bytes_max)
    }

    /// Pauses while the disk is full. Returns `false` once the queue is closed.
    pub(super) fn pause(&self, pause: Duration) -> bool {
        let mut state = self.state.lock();
        if !state.closed {
            self.filled.wait_for(&mut state, pause);
        }
        !state.closed
    }

    /// Rejects all further operations with this error, and returns the pending jobs.
    pub(super) fn fail(&self, error: &Error) -> Vec<Job> {
        let mut state = self.state.lock();
        state.failed = Some(error.clone());
        state.take(usize::MAX)
    }

    /// Rejects all further operations; queued ones are still written.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.filled.notify_all();
    }

    /// Returns whether the queue is more than half full, so that the next operation might fill it.
    pub(super) fn is_half_full(&self) -> bool {
        let state = self.state.lock();
        2 * state.operations > self.operations_max || 2 * state.bytes > self.bytes_max
    }

    /// Returns whether no queued operation needs a sync.
    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().prompt == 0
    }
}

impl State {
    fn check_open(&self) -> Result<()> {
        match &self.failed {
            Some(error) => Err(error.clone()),
            None if self.closed => Err(Error::Closed),
            None => Ok(()),
        }
    }

    fn take(&mut self, bytes_max: usize) -> Vec<Job> {
        self.waiters.drain(..).for_each(Waker::wake);
        let mut taken = Vec::new();
        let mut bytes = 0_usize;
        while let Some(job) =
            self.jobs.pop_front_if(|job| bytes == 0 || bytes.saturating_add(job.bytes) <= bytes_max)
        {
            bytes += job.bytes;
            self.bytes -= job.bytes;
            self.operations -= job.records.len();
            self.prompt -= usize::from(job.urgency == Urgency::Prompt);
            taken.push(job);
        }
        debug_assert!(
            !self.jobs.is_empty() || (self.operations, self.bytes, self.prompt) == (0, 0, 0),
            "the counters describe the jobs"
        );
        taken
    }
}

fn operation_bytes(operation: &Operation) -> usize {
    size_of::<Record>()
        + match operation {
            Operation::Append(entry) => size(entry),
            Operation::Vote(vote) => vote.bytes.len(),
            Operation::Committed(marker) => marker.len(),
            Operation::Purge(upto) => upto.id.len(),
            Operation::TruncateFrom(_) | Operation::Remove => 0,
        }
}
