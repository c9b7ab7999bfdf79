//! Streaming uploads.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};

use bytes::Bytes;
use mailstore::chunks::Packer;

use crate::chunk::{CHUNK_BYTES, Piece, StoredChunk};
use crate::engine::{Body, Change, Outcome};
use crate::format::ManifestEntry;
use crate::packed::{self, PackedChunks};
use crate::queue::Job;
use crate::store::Shared;
use crate::{BlobId, BlobStore, Callback, Error, GroupId, Result, Summary, UnixSeconds};

/// Maximum number of queued chunks per upload. Together with the queue's limit, this bounds its memory.
const CHUNKS_IN_FLIGHT_MAX: usize = 3 * BATCH_CHUNKS;
/// Number of chunks that go to the writer together, which saves wake-ups and system calls.
const BATCH_CHUNKS: usize = 4;

/// An upload in progress. A short one stays in memory until it is finished; a longer one is written chunk by chunk.
/// Dropping it unfinished leaves only garbage for compaction.
#[derive(Debug)]
pub struct Upload {
    store: BlobStore,
    group: GroupId,
    hasher: Box<blake3::Hasher>,
    len: u64,
    packer: Packer,
    /// The chunks of a short upload.
    held: VecDeque<Piece>,
    /// The chunks of a long upload that the writer does not have yet.
    batch: Vec<StoredChunk>,
    in_flight: VecDeque<Receiver<Result<Outcome>>>,
    written: Vec<ManifestEntry>,
    streaming: bool,
}

impl Upload {
    pub(crate) fn new(store: BlobStore, group: GroupId) -> Self {
        Self {
            packer: Packer::new(Some(store.packing())),
            store,
            group,
            hasher: Box::default(),
            len: 0,
            held: VecDeque::new(),
            batch: Vec::new(),
            in_flight: VecDeque::new(),
            written: Vec::new(),
            streaming: false,
        }
    }

    /// Writes the chunks from now on, instead of holding them while the upload is short.
    pub fn stream(&mut self) {
        self.streaming = true;
    }

    /// Appends bytes. Blocks when the writer applies back-pressure.
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::NoSpace`] and disk errors; the upload should then be dropped.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        bytes.chunks(CHUNK_BYTES).try_for_each(|bytes| {
            self.add(Bytes::copy_from_slice(bytes).into())?;
            self.flush()
        })
    }

    /// Like [`Upload::push`], for the result of [`crate::BlobReader::next_packed`]. The chunks are decompressed for the
    /// hash, and written as they are.
    ///
    /// # Errors
    /// [`Error::InvalidChunks`], and as [`Upload::push`].
    pub fn push_packed(&mut self, chunks: &PackedChunks) -> Result<()> {
        packed::unpack(&chunks.content, chunks.len).try_for_each(|chunk| {
            self.add(chunk.ok_or(Error::InvalidChunks)?)?;
            self.flush()
        })
    }

    /// Appends a piece without blocking. Returns `false` if the writer applies back-pressure; the caller must then call
    /// [`Upload::flush`] before it adds more.
    ///
    /// # Errors
    /// As [`Upload::push`].
    pub fn offer(&mut self, piece: Piece) -> Result<bool> {
        self.add(piece)?;
        while let Some(oldest) = self.in_flight.front() {
            let outcome = match oldest.try_recv() {
                Err(TryRecvError::Empty) => break,
                outcome => outcome.unwrap_or(Err(Error::Closed)),
            };
            self.in_flight.pop_front();
            self.record(outcome?);
        }
        if self.gather() >= BATCH_CHUNKS {
            if self.in_flight.len() >= CHUNKS_IN_FLIGHT_MAX {
                return Ok(false);
            }
            match self.send_batch(Shared::try_submit_all) {
                Err(Error::QueueFull) => return Ok(false),
                sent => sent?,
            }
        }
        Ok(true)
    }

    /// Waits until the writer has accepted all chunks that are due.
    ///
    /// # Errors
    /// As [`Upload::push`].
    pub fn flush(&mut self) -> Result<()> {
        if self.gather() >= BATCH_CHUNKS {
            while self.in_flight.len() >= CHUNKS_IN_FLIGHT_MAX {
                self.collect_oldest()?;
            }
            self.send_batch(Shared::submit_all)?;
        }
        Ok(())
    }

    /// Returns the ID of the bytes so far.
    #[must_use]
    pub fn id(&self) -> BlobId {
        BlobId(*self.hasher.finalize().as_bytes())
    }

    /// Ends the content, and returns all of it if it is still in memory.
    pub fn end(&mut self) -> Option<Bytes> {
        self.held.extend(self.packer.finish());
        match self.held.make_contiguous() {
            _ if self.streaming => None,
            [only] => Some(only.raw().clone()),
            chunks => {
                let chunks: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk.raw()[..]).collect();
                Some(chunks.concat().into())
            }
        }
    }

    /// Queues the content that [`Upload::end`] returned, with its summary, and calls `done` when it is durable. Does not block.
    ///
    /// # Errors
    /// [`Error::QueueFull`] or [`Error::TooLarge`] if [`Upload::finish`] must be used instead, and the errors of that. Later
    /// failures are passed to `done`.
    pub fn finish_then(&mut self, summary: &Summary, now: UnixSeconds, done: Callback) -> Result<()> {
        if self.streaming {
            return Err(Error::QueueFull);
        }
        let key = (self.group, self.id());
        let put = self.last_change(now)?;
        let shared = &self.store.shared;
        shared.try_submit_all(shared.put_jobs(key, put, summary, done)?)
    }

    /// Finishes the upload; the blob is durable on return. If the group already has it, durably renews its touch time
    /// instead.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and disk errors; nothing has been stored.
    pub fn finish(mut self, now: UnixSeconds) -> Result<BlobId> {
        let change = self.last_change(now)?;
        self.store.shared.submit_and_wait(change)?;
        // The chunks now belong to the blob, or were discarded because it already existed.
        self.written.clear();
        Ok(self.id())
    }

    /// Returns how many bytes have been added so far.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether nothing has been added yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn add(&mut self, piece: Piece) -> Result<()> {
        let options = &self.store.shared.options;
        let len = self.len + piece.raw().len() as u64;
        if len > options.blob_bytes_max {
            return Err(Error::TooLarge { bytes_max: options.blob_bytes_max });
        }
        self.hasher.update(piece.raw());
        self.len = len;
        self.streaming |= len > options.upload_buffer_bytes_max as u64;
        self.held.extend(self.packer.push(piece));
        Ok(())
    }

    /// Returns the change that completes the blob. Blocks until the chunks of a long upload are written.
    fn last_change(&mut self, time: UnixSeconds) -> Result<Change> {
        let key = (self.group, self.id());
        self.held.extend(self.packer.finish());
        if !self.streaming {
            let body = Body::of_chunks(self.held.iter());
            self.store.shared.require_space(body.content.len())?;
            return Ok(Change::Put { key, time, body });
        }
        if self.gather() > 0 {
            self.send_batch(Shared::submit_all)?;
        }
        while !self.in_flight.is_empty() {
            self.collect_oldest()?;
        }
        Ok(Change::Manifest { key, time, len: self.len, lines: self.written.clone() })
    }

    /// Moves the held chunks of a long upload to the batch, and returns how many that has.
    fn gather(&mut self) -> usize {
        if self.streaming {
            self.batch.extend(self.held.drain(..).map(|piece| StoredChunk::of(&piece)));
        }
        self.batch.len()
    }

    /// Sends the batch to the writer. It stays here if that fails.
    fn send_batch(&mut self, submit: fn(&Shared, Vec<Job>) -> Result<()>) -> Result<()> {
        self.store.shared.require_space(self.batch.iter().map(|chunk| chunk.bytes.len()).sum())?;
        let (jobs, outcomes): (Vec<_>, Vec<_>) =
            self.batch.iter().map(|chunk| Job::awaited(Change::Chunk(chunk.clone()))).unzip();
        submit(&self.store.shared, jobs)?;
        self.batch.clear();
        self.in_flight.extend(outcomes);
        Ok(())
    }

    fn record(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Placed(line) => self.written.push(line),
            Outcome::Done | Outcome::Renewed | Outcome::Absent | Outcome::Skipped => (),
        }
    }

    fn collect_oldest(&mut self) -> Result<()> {
        let Some(receiver) = self.in_flight.pop_front() else {
            return Ok(());
        };
        self.record(receiver.recv().unwrap_or(Err(Error::Closed))?);
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let lines = std::mem::take(&mut self.written);
        let in_flight = std::mem::take(&mut self.in_flight);
        discard(&self.store.shared, lines, in_flight);
    }
}

/// Discards the chunks of an upload without blocking, since the disk may hang. Those that are still queued are discarded
/// when the writer has passed them.
fn discard(
    shared: &Arc<Shared>,
    mut lines: Vec<ManifestEntry>,
    mut in_flight: VecDeque<Receiver<Result<Outcome>>>,
) {
    in_flight.retain(|chunk| match chunk.try_recv() {
        Ok(Ok(Outcome::Placed(line))) => {
            lines.push(line);
            false
        }
        outcome => matches!(outcome, Err(TryRecvError::Empty)),
    });
    if lines.is_empty() && in_flight.is_empty() {
        return;
    }
    let again = Arc::clone(shared);
    let job = Job {
        change: Change::Discard { lines },
        done: Box::new(move |_| discard(&again, Vec::new(), in_flight)),
    };
    // If this fails the store is closing, and a restart forgets unfinished uploads anyway.
    let _ = if shared.is_inline() { shared.submit(job) } else { shared.queue.push_empty(job) };
}

#[cfg(test)]
mod tests {
    use disk::DiskPath;
    use sim_disk::SimDisk;

    use super::*;
    use crate::{BlobStoreOptions, Engine};

    #[test]
    fn upload_is_offered_and_dropped_without_waiting_for_the_writer() {
        let options = BlobStoreOptions { reserve_bytes: 0, ..BlobStoreOptions::default() };
        let disk = Arc::new(SimDisk::new(1).mount());
        let (engine, _) = Engine::open(disk, DiskPath::new("blobs").unwrap(), options).unwrap();
        let store = BlobStore::spawn(engine).unwrap();
        let hung = store.shared.engine.lock();
        let mut upload = store.begin(GroupId(1));
        upload.stream();
        let chunk = || Bytes::from_static(&[7; CHUNK_BYTES]).into();
        let accepted = std::iter::repeat_with(|| upload.offer(chunk()).unwrap());
        assert_eq!(
            accepted.take_while(|accepted| *accepted).count(),
            CHUNKS_IN_FLIGHT_MAX + BATCH_CHUNKS - 1
        );
        drop(upload);
        drop(hung);
        // The second change follows the one that discards the chunks.
        for bytes in [b"a", b"b"] {
            store.put(GroupId(1), bytes, UnixSeconds(1)).unwrap();
        }
        let segments = store.shared.segments.lock();
        assert!(segments.uses.values().all(|used| used.pending_bytes == 0));
    }
}
