//! Runs the periodic jobs of a storage node, and remembers which of them fail or hang.
//!
//! A [`Job`] does one round of work at a time, and a [`Schedule`] names it and spaces its retries. A [`Runner`] gives each job a task.
//! [`JobHealth`] keeps their last errors and progress for the log, the doctor and the metric. [`JobName`] lists all jobs.
//!
//! Not here: the workers of queues, which retry each item by itself.
#![deny(missing_docs)]

mod hang;
mod health;
mod job;
mod name;
mod runner;

pub use hang::report_hang;
pub use health::{EARLY_RETRY, FAILING_AFTER, JobHealth, JobStatus};
pub use job::{Job, NEVER, Round, RoundError, Schedule};
pub use name::JobName;
pub use runner::Runner;

#[cfg(test)]
mod tests;
