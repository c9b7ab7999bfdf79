//! Cuts a replica off from its group while its disk hangs.
//!
//! A leadership transfer needs the disk: the leader applies an entry first, and saves a vote before it redirects its
//! callers. A fenced replica just sends no Raft message and refuses every call. To the others that is a network
//! partition, so they wait for its lease to expire and elect a leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::{Error, Result};

/// Whether a replica is fenced. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fence(Arc<AtomicBool>);

impl Fence {
    /// Sets the state, and returns whether it changed.
    pub(crate) fn set(&self, is_fenced: bool) -> bool {
        self.0.swap(is_fenced, Ordering::Relaxed) != is_fenced
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Fails while the replica is fenced.
    pub(crate) fn check(&self) -> Result<()> {
        if self.is_set() { Err(Error::DiskHung) } else { Ok(()) }
    }
}
