//! Keeps the index small in memory and quick to search: writes checkpoints and merges runs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;

use crate::index::Position;
use crate::segments::with_lengths;
use crate::store::Shared;
use crate::{BlobStore, Engine, Error, Result, SegmentId};

impl BlobStore {
    /// Writes the recent changes of the index, so that the next startup replays only later records. Also runs when the
    /// store is dropped. Does not block readers or writers.
    ///
    /// # Errors
    /// [`crate::Error::NoSpace`] only makes the next startup slower. Disk errors poison the store.
    pub fn checkpoint(&self) -> Result<()> {
        self.shared.checkpoint()
    }
}

impl Shared {
    /// Writes the checkpoint unless it is up to date, and the index file of the active segment.
    pub(crate) fn checkpoint(&self) -> Result<()> {
        self.save_index()?;
        self.index_segments()
    }

    /// Writes a checkpoint if startup would otherwise replay records of this segment. Without them, startup would find
    /// entries of deleted blobs, and search the whole index for them.
    pub(crate) fn checkpoint_past(&self, segment: SegmentId) -> Result<()> {
        let position = self.index.writer().position();
        match position.filter(|(first, _)| *first <= segment).map(|_| self.save_index()) {
            // Removing the segment frees space, which matters more.
            None | Some(Err(Error::NoSpace)) => Ok(()),
            Some(saved) => saved,
        }
    }

    /// Starts the maintenance of the index if a checkpoint is due or a segment has been sealed. The caller must hold no lock.
    pub(crate) fn request_maintenance(&self) {
        if !self.index.is_checkpoint_due() && !self.has_sealed.load(Ordering::Acquire) {
            return;
        }
        if let Some(wake) = &self.wake_indexer {
            // A full channel already holds a request.
            let _ = wake.try_send(());
        } else {
            self.maintain_index();
        }
    }

    /// Runs the loop of the index thread until the store is closed.
    pub(crate) fn run_indexer(&self, woken: &Receiver<()>) {
        self.maintain_index();
        while woken.recv().is_ok() && self.queue.check_open().is_ok() {
            self.maintain_index();
        }
    }

    /// Does all that is due. Checkpoints go between the steps of a merge, so a long merge does not let memory grow.
    fn maintain_index(&self) {
        while self.queue.check_open().is_ok() {
            self.index_sealed();
            let worked = if self.index.is_checkpoint_due() {
                self.save_index().map(|()| true)
            } else {
                let merged = self.index.writer().merge_step();
                self.poison_on_fault(merged)
            };
            match worked {
                Ok(true) => (),
                Ok(false) => return,
                Err(error) => {
                    let error = &error as &dyn std::error::Error;
                    return tracing::warn!(
                        error,
                        "failed to write the blob index; its changes stay in memory"
                    );
                }
            }
        }
    }

    fn save_index(&self) -> Result<()> {
        let mut writer = self.index.writer();
        // Freezing would do this too, but while writers wait.
        writer.release_forgotten()?;
        let frozen = {
            let engine = self.engine.lock();
            engine.check_poison()?;
            let segments = with_lengths(&self.segments.lock().uses);
            writer.freeze(engine.position(), segments)?
        };
        let Some(frozen) = frozen else { return Ok(()) };
        // Startup does not verify the records before the position again.
        self.sync()?;
        self.poison_on_fault(writer.save(frozen))
    }

    /// Poisons the store if writing an optional file failed for any reason but a full disk. The kernel reports an fsync
    /// failure only once: the lost data may be a segment's entry in the same directory, whose own fsync would then
    /// succeed.
    pub(crate) fn poison_on_fault<T>(&self, written: Result<T>) -> Result<T> {
        written.map_err(|error| match error {
            Error::Disk { source } => {
                let cause = Arc::clone(self.engine.lock().poison.get_or_insert(source));
                Error::Poisoned { cause }
            }
            error => error,
        })
    }
}

impl Engine {
    /// Returns the position of the next record.
    pub(crate) fn position(&self) -> Position {
        (self.active.id, self.active.position)
    }
}
