//! Progress counters of a migration.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Progress counters that can be read at any time.
#[derive(Debug, Default)]
pub struct Progress {
    found: AtomicU64,
    moved: AtomicU64,
    bytes: AtomicU64,
    pub(super) is_waiting: Arc<AtomicBool>,
}

/// A snapshot of the progress counters.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Messages to copy in the mailboxes listed so far.
    pub found: u64,
    /// Messages copied.
    pub moved: u64,
    /// Bytes copied.
    pub bytes: u64,
    /// Whether the target waits for offloading to free disk space.
    pub is_waiting: bool,
}

impl Progress {
    /// Returns the current counts.
    #[must_use]
    pub fn counts(&self) -> Counts {
        Counts {
            found: self.found.load(Ordering::Relaxed),
            moved: self.moved.load(Ordering::Relaxed),
            bytes: self.bytes.load(Ordering::Relaxed),
            is_waiting: self.is_waiting.load(Ordering::Relaxed),
        }
    }

    pub(super) fn add_found(&self, messages: u64) {
        self.found.fetch_add(messages, Ordering::Relaxed);
    }

    pub(super) fn add(&self, messages: usize, bytes: usize) {
        self.moved.fetch_add(messages as u64, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}
