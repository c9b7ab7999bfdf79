//! Makes records durable while others are being written, and then answers their callers.
//!
//! A caller is answered only by a sync that began after its write, so what is acknowledged is a prefix of the segments. The
//! engine is not locked meanwhile, and one sync serves all callers that have arrived during the previous one.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use disk::DiskFile;
use parking_lot::{Condvar, Mutex};

use crate::engine::{ActiveSegment, Outcome, SegmentCreation};
use crate::queue::Done;
use crate::store::Shared;
use crate::{Error, Result, SegmentId};

/// Callers, with the outcomes of their written changes.
type Waiting = Vec<(Done, Outcome)>;

/// The requests for the next sync.
#[derive(Default)]
pub(crate) struct SyncRequests {
    state: Mutex<State>,
    requested: Condvar,
}

#[derive(Default)]
struct State {
    /// `None` unless a sync is due.
    waiting: Option<Waiting>,
    is_closed: bool,
}

impl fmt::Debug for SyncRequests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncRequests").finish_non_exhaustive()
    }
}

impl SyncRequests {
    /// Requests a sync, without waiting for it.
    pub(crate) fn request(&self, waiting: Waiting) {
        self.state.lock().waiting.get_or_insert_default().extend(waiting);
        self.requested.notify_one();
    }

    /// Lets the sync thread end when nothing is due.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.requested.notify_one();
    }

    /// Waits until a sync is due; `false` if none will be.
    fn wait(&self) -> bool {
        let mut state = self.state.lock();
        self.requested.wait_while(&mut state, |state| state.waiting.is_none() && !state.is_closed);
        state.waiting.is_some()
    }
}

impl Shared {
    /// Runs the loop of the sync thread until the store is closed.
    pub(crate) fn run_syncs(&self) {
        while self.syncs.wait() {
            self.sync_if_requested();
        }
    }

    pub(crate) fn sync_if_requested(&self) {
        let Some(waiting) = self.syncs.state.lock().waiting.take() else {
            return;
        };
        match self.sync_file() {
            Ok(()) => waiting.into_iter().for_each(|(done, outcome)| done(Ok(outcome))),
            Err(error) => self.fail(waiting.into_iter().map(|(done, _)| done).collect(), &error),
        }
        // The next write that needs the file tries again, and reports the failure.
        let _ = self.prepare_segment();
        self.request_maintenance();
    }

    /// Makes everything written so far durable, and the file of the active segment.
    pub(crate) fn sync(&self) -> Result<()> {
        self.prepare_segment()?;
        self.sync_file()
    }

    /// Syncs the newest segment that has a file. All before it are durable.
    fn sync_file(&self) -> Result<()> {
        let engine = self.engine.lock();
        engine.check_poison()?;
        let newest = engine.full.as_ref().unwrap_or(&engine.active);
        let ActiveSegment { id, position, allocated, unsynced, .. } = *newest;
        let file = Arc::clone(&newest.file);
        drop(engine);
        if unsynced {
            let synced = file.sync_data();
            let engine = &mut *self.engine.lock();
            engine.poison_on_error(synced)?;
            let newest = engine.full.as_mut().unwrap_or(&mut engine.active);
            if newest.id == id {
                newest.durable = newest.durable.max(position);
                newest.unsynced &= (newest.position, newest.allocated) != (position, allocated);
            }
        }
        self.unconfirmed.lock().retain(|_, end| *end > (id, position));
        Ok(())
    }

    fn finish_truncation(&self) -> Result<()> {
        let engine = self.engine.lock();
        if !engine.active.is_truncated {
            return Ok(());
        }
        let file = Arc::clone(&engine.active.file);
        drop(engine);
        let synced = file.sync_data();
        let mut engine = self.engine.lock();
        engine.poison_on_error(synced)?;
        engine.active.is_truncated = false;
        Ok(())
    }

    /// Does the syncs that the next write waits for: makes a truncation or a full segment durable, and creates the file of the next.
    pub(crate) fn prepare_segment(&self) -> Result<()> {
        let mut lacked_space = self.rolling.lock();
        self.finish_truncation()?;
        let Some(full) = self.engine.lock().full.as_ref().map(|full| full.id) else {
            return Ok(());
        };
        self.sync_file()?;
        let creation = SegmentCreation { disk: &*self.disk, dir: &self.dir, salt: self.salt };
        let created =
            creation.create(SegmentId(full.0 + 1), self.options.grow_bytes.min(self.options.segment_bytes));
        let mut engine = self.engine.lock();
        let created = match created {
            Err(disk::Error::NoSpace { .. }) => {
                if !std::mem::replace(&mut *lacked_space, true) {
                    tracing::warn!("failed to create a blob segment, because the disk is full; will retry");
                }
                return Err(Error::NoSpace);
            }
            created => engine.poison_on_error(created)?,
        };
        *lacked_space = false;
        engine.active.file.adopt(&created.file);
        engine.active.allocated = engine.active.allocated.max(created.allocated);
        if let Some(mut full) = engine.full.take() {
            debug_assert!(!full.unsynced, "only the last file may have torn writes");
            full.index.advance_end(full.position);
            engine.sealed.push(full.index);
            self.has_sealed.store(true, Ordering::Release);
        }
        Ok(())
    }
}
