//! Scrubbing: reads all blobs to detect corruption before they are needed.

mod window;

use std::sync::Arc;

use crate::format::RECORD_HEADER_BYTES;
use crate::index::{Blob, Key, Location, Position};
use crate::read::read_summary_at;
use crate::store::Shared;
use crate::{BlobId, BlobReader, BlobStore, Error, GroupId, Result, SegmentId};
use window::Window;

/// A cursor over all blobs, in the order of the files. It does no work until [`Scrub::step`] is called, may be kept
/// indefinitely, and tolerates concurrent additions and removals. Compaction moves blobs only forwards, so none is skipped.
#[derive(Debug)]
pub struct Scrub {
    shared: Arc<Shared>,
    /// The last blob that was started.
    after: Option<Position>,
    /// The last blob that was completed.
    position: Option<Position>,
    /// `None` until the first step, because its size follows that of the store.
    window: Option<Window>,
    reading: Option<Reading>,
}

/// A partially read blob.
#[derive(Debug)]
struct Reading {
    reader: BlobReader,
    hasher: Box<blake3::Hasher>,
    /// The summary is read last, because it follows the blob in the file.
    summary: Option<Location>,
}

/// The result of a scrub step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScrubStep {
    /// Bytes read of blobs, summaries and the index, plus a small overhead per blob so that empty blobs count.
    pub bytes: u64,
    /// Number of blobs that were read completely and are intact.
    pub intact: u64,
    /// Corrupt blobs. They now count as absent: [`BlobStore::contains`] returns false, and a [`BlobStore::put`] of the
    /// same bytes, for example from another replica, repairs them.
    pub corrupt: Vec<(GroupId, BlobId)>,
    /// Whether the scrub is complete.
    pub done: bool,
}

impl BlobStore {
    /// Starts a scrub after `after`, the [`Scrub::position`] of an earlier one.
    #[must_use]
    pub fn scrub(&self, after: Option<(SegmentId, u64)>) -> Scrub {
        Scrub { shared: Arc::clone(&self.shared), after, position: after, window: None, reading: None }
    }

    /// Estimates the live bytes that a scrub has yet to read after this [`Scrub::position`].
    #[must_use]
    pub fn live_bytes_after(&self, segment: SegmentId, offset: u64) -> u64 {
        let index = self.shared.index.read();
        let segments = self.shared.segments.lock();
        let later = segments.uses.iter().filter(|(id, _)| **id >= segment);
        let remaining = later.map(|(id, used)| {
            let read = if *id == segment { offset } else { 0 };
            index.totals.live_bytes(*id).min(used.bytes.saturating_sub(read))
        });
        remaining.sum()
    }
}

impl Scrub {
    /// Reads about `bytes_max` more bytes, verifying each chunk's checksum and each blob's hash. A large blob takes
    /// several steps. The caller limits the rate by pausing between steps.
    ///
    /// # Errors
    /// Disk errors; the next step continues after the blob that could not be read.
    pub fn step(&mut self, bytes_max: u64) -> Result<ScrubStep> {
        let mut step = ScrubStep::default();
        while step.bytes < bytes_max {
            let Some(reading) = self.reading.take() else {
                step.done = !self.advance(&mut step)?;
                if step.done {
                    return Ok(step);
                }
                continue;
            };
            self.reading = self.continue_reading(reading, bytes_max, &mut step)?;
        }
        Ok(step)
    }

    /// Returns the segment and offset of the last completed blob, from which a later scrub can resume.
    #[must_use]
    pub fn position(&self) -> Option<(SegmentId, u64)> {
        self.position
    }

    /// Opens the next blob, or goes on looking for it. Returns whether there may be one.
    fn advance(&mut self, step: &mut ScrubStep) -> Result<bool> {
        self.position = self.after;
        let window = self.window.get_or_insert_with(|| Window::after(&self.shared, self.after));
        if !window.is_complete() {
            step.bytes += window.extend(&self.shared)?;
            return Ok(true);
        }
        let Some((position, (key, blob))) = window.pop() else {
            return Ok(self.window.take_if(|window| window.has_successor()).is_some());
        };
        self.after = Some(position);
        step.bytes += RECORD_HEADER_BYTES as u64;
        match self.open(key, blob) {
            Ok(reading) => self.reading = Some(reading),
            Err(Error::Corrupt { .. }) => self.report(key, step)?,
            // Removed concurrently: nothing to report.
            Err(Error::NotFound { .. }) => (),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn open(&self, key: Key, blob: Blob) -> Result<Reading> {
        let whole = 0..u64::MAX;
        let summary = blob.summary;
        let reader = match BlobReader::open_entry(&self.shared, key, blob, &whole)? {
            Some(reader) => reader,
            None => BlobReader::open(&self.shared, key, whole)?,
        };
        Ok(Reading { reader, hasher: Box::default(), summary: summary.map(|(_, at)| at) })
    }

    /// Reports a blob that failed its check, unless it has been deleted or replaced since its entry was read.
    fn report(&self, key: Key, step: &mut ScrubStep) -> Result<()> {
        if self.shared.index.get(&key)?.is_some_and(|blob| blob.corrupt) {
            step.corrupt.push(key);
        }
        Ok(())
    }

    /// Continues reading a blob, and returns it if it is unfinished.
    fn continue_reading(
        &self,
        mut reading: Reading,
        bytes_max: u64,
        step: &mut ScrubStep,
    ) -> Result<Option<Reading>> {
        while step.bytes < bytes_max {
            match reading.reader.next() {
                Some(Ok(chunk)) => {
                    reading.hasher.update(&chunk);
                    step.bytes += chunk.len() as u64;
                }
                Some(Err(Error::Corrupt { group, blob, .. })) => {
                    self.report((group, blob), step)?;
                    return Ok(None);
                }
                Some(Err(error)) => return Err(error),
                None => {
                    self.verify_hash(&reading, step)?;
                    self.verify_summary(&reading, step)?;
                    return Ok(None);
                }
            }
        }
        Ok(Some(reading))
    }

    /// Compares the hash of a completely read blob with its id.
    fn verify_hash(&self, reading: &Reading, step: &mut ScrubStep) -> Result<()> {
        let (key, address) = reading.reader.source();
        if reading.hasher.finalize().as_bytes() == &key.1.0 {
            step.intact += 1;
        } else {
            self.shared.mark_corrupt(&key, address)?;
            self.report(key, step)?;
        }
        Ok(())
    }

    /// Reads a blob's summary. A corrupt one is dropped, and recomputed on demand; compaction verifies one that it moves.
    fn verify_summary(&self, reading: &Reading, step: &mut ScrubStep) -> Result<()> {
        if let Some(at) = reading.summary
            && let Some(file) = self.shared.segments.file(at.segment)?
        {
            let (key, _) = reading.reader.source();
            read_summary_at(&self.shared, key, &*file, at)?;
            step.bytes += u64::from(at.len);
        }
        Ok(())
    }
}
