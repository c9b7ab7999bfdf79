//! Scrubbing: reads all blobs to detect corruption before they are needed.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::format::RECORD_HEADER_BYTES;
use crate::index::{Key, keys_after};
use crate::read::read_summary;
use crate::store::Shared;
use crate::{BlobId, BlobReader, BlobStore, Error, GroupId, Result};

/// Number of keys read from the index at a time.
const PAGE_BLOBS: usize = 64;

/// A cursor over all blobs, ordered by group and id. It does no work until [`Scrub::step`] is called, may be kept
/// indefinitely, and tolerates concurrent additions and removals.
#[derive(Debug)]
pub struct Scrub {
    shared: Arc<Shared>,
    /// The last blob that was started.
    after: Option<Key>,
    /// The last blob that was completed.
    position: Option<Key>,
    reading: Option<Reading>,
}

/// A partially read blob.
#[derive(Debug)]
struct Reading {
    reader: BlobReader,
    hasher: Box<blake3::Hasher>,
}

/// The result of a scrub step.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScrubStep {
    /// Bytes read of blobs and summaries, plus a small overhead per blob so that empty blobs count.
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
    pub fn scrub(&self, after: Option<(GroupId, BlobId)>) -> Scrub {
        Scrub {
            shared: Arc::clone(&self.shared),
            after,
            position: after,
            reading: None,
        }
    }
}

impl Scrub {
    /// Reads about `bytes_max` more bytes, verifying each chunk's checksum and each blob's hash. A large blob takes
    /// several steps. The caller limits the rate by pausing between steps.
    ///
    /// # Errors
    /// Disk errors; the next step continues after the blob that could not be read.
    pub fn step(&mut self, bytes_max: u64) -> Result<ScrubStep> {
        let (mut step, mut upcoming) = (ScrubStep::default(), VecDeque::new());
        while step.bytes < bytes_max {
            let Some(reading) = self.reading.take() else {
                step.done = !self.open_next(&mut upcoming, &mut step)?;
                if step.done {
                    return Ok(step);
                }
                continue;
            };
            self.reading = self.continue_reading(reading, bytes_max, &mut step)?;
        }
        Ok(step)
    }

    /// Returns the last completed blob, from which a later scrub can resume.
    #[must_use]
    pub fn position(&self) -> Option<(GroupId, BlobId)> {
        self.position
    }

    /// Opens the next blob. Returns whether there is one.
    fn open_next(&mut self, upcoming: &mut VecDeque<Key>, step: &mut ScrubStep) -> Result<bool> {
        self.position = self.after;
        if upcoming.is_empty() {
            let blobs = self.shared.index.list(keys_after(self.after), PAGE_BLOBS)?;
            upcoming.extend(blobs.into_iter().map(|(key, _)| key));
        }
        let Some(key) = upcoming.pop_front() else {
            return Ok(false);
        };
        self.after = Some(key);
        step.bytes += RECORD_HEADER_BYTES as u64;
        match self.open(key, step) {
            Ok(reading) => self.reading = Some(reading),
            Err(Error::Corrupt { .. }) => step.corrupt.push(key),
            // Removed concurrently: nothing to report.
            Err(Error::NotFound { .. }) => (),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn open(&self, key: Key, step: &mut ScrubStep) -> Result<Reading> {
        let reader = BlobReader::open(Arc::clone(&self.shared), key, 0..u64::MAX)?;
        // Reading a corrupt summary drops it; it is recomputed on demand.
        step.bytes += read_summary(&self.shared, key)?.map_or(0, |summary| summary.bytes.len() as u64);
        Ok(Reading {
            reader,
            hasher: Box::default(),
        })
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
                    step.corrupt.push((group, blob));
                    return Ok(None);
                }
                Some(Err(error)) => return Err(error),
                None => {
                    self.verify_hash(&reading, step)?;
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
            step.corrupt.push(key);
        }
        Ok(())
    }
}
