//! Counts the work on tables that makes a start or a stop long, so that the process can tell a slow one from one that hangs.
//!
//! The count is one for the process, like a metric. Serving users must never add to it: the replicas that have started
//! would hide one that hangs.

use std::sync::atomic::{AtomicU64, Ordering};

static BYTES: AtomicU64 = AtomicU64::new(0);

/// Records that rows or files of this size were verified, rebuilt or removed.
pub fn record(bytes: usize) {
    BYTES.fetch_add(bytes as u64, Ordering::Relaxed);
}

/// Returns the sum of all that was recorded.
pub fn bytes() -> u64 {
    BYTES.load(Ordering::Relaxed)
}
