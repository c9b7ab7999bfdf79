//! Streaming uploads.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, sync_channel};

use crate::chunk::{self, CHUNK_BYTES};
use crate::engine::{Body, Change, Outcome};
use crate::format::ManifestEntry;
use crate::packed::{self, PackedChunks};
use crate::queue::Job;
use crate::{BlobId, BlobStore, Error, GroupId, Result, UnixSeconds};

/// Maximum number of queued chunks per upload. Together with the queue's limit, this bounds its memory.
const CHUNKS_IN_FLIGHT_MAX: usize = 8;

/// An upload in progress. A short one stays in memory until it is finished; a longer one is written chunk by chunk.
/// Dropping it unfinished leaves only garbage for compaction.
#[derive(Debug)]
pub struct Upload {
    store: BlobStore,
    group: GroupId,
    hasher: Box<blake3::Hasher>,
    len: u64,
    /// Bytes that have not been sent to the disk.
    buffer: Vec<u8>,
    in_flight: VecDeque<Receiver<Result<Outcome>>>,
    written: Vec<ManifestEntry>,
    streaming: bool,
}

impl Upload {
    pub(crate) fn new(store: BlobStore, group: GroupId) -> Self {
        Self {
            store,
            group,
            hasher: Box::default(),
            len: 0,
            buffer: Vec::new(),
            in_flight: VecDeque::new(),
            written: Vec::new(),
            streaming: false,
        }
    }

    /// Appends bytes. Blocks when the writer applies back-pressure.
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::NoSpace`] and disk errors; the upload should then be dropped.
    pub fn push(&mut self, bytes: &[u8]) -> Result<()> {
        self.accept(bytes)?;
        let buffer_bytes_max = self.store.shared.options.upload_buffer_bytes_max;
        for piece in bytes.chunks(CHUNK_BYTES) {
            self.buffer.extend_from_slice(piece);
            self.streaming |= self.buffer.len() > buffer_bytes_max;
            if self.streaming {
                self.send_chunks(CHUNK_BYTES)?;
            }
        }
        Ok(())
    }

    /// Like [`Upload::push`], for the result of [`crate::BlobReader::next_packed`]. The chunks are decompressed for the
    /// hash, but a long upload writes the full ones as they are.
    ///
    /// # Errors
    /// [`Error::InvalidChunks`], and as [`Upload::push`].
    pub fn push_packed(&mut self, chunks: &PackedChunks) -> Result<()> {
        self.streaming |= chunks.len > self.store.shared.options.upload_buffer_bytes_max as u64;
        for chunk in packed::unpack(&chunks.content, chunks.len) {
            let (stored, raw) = chunk.ok_or(Error::InvalidChunks)?;
            if self.streaming && self.buffer.is_empty() && raw.len() == CHUNK_BYTES {
                self.accept(&raw)?;
                self.send(Change::Chunk(stored.into_owned()))?;
            } else {
                self.push(&raw)?;
            }
        }
        Ok(())
    }

    /// Finishes the upload; the blob is durable on return. If the group already has it, durably renews its touch time
    /// instead.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and disk errors; nothing has been stored.
    pub fn finish(mut self, now: UnixSeconds) -> Result<BlobId> {
        let blob = BlobId(*self.hasher.finalize().as_bytes());
        let key = (self.group, blob);
        let change = if self.streaming {
            self.send_chunks(1)?;
            while !self.in_flight.is_empty() {
                self.collect_oldest()?;
            }
            Change::Manifest {
                key,
                time: now,
                len: self.len,
                lines: self.written.clone(),
            }
        } else {
            self.store.shared.require_space(self.buffer.len())?;
            Change::Put {
                key,
                time: now,
                body: Body::of(&self.buffer, self.store.packing()),
            }
        };
        self.store.shared.submit_and_wait(change)?;
        // The chunks now belong to the blob, or were discarded because it already existed.
        self.written.clear();
        Ok(blob)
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

    /// Adds bytes to the length and the hash.
    fn accept(&mut self, bytes: &[u8]) -> Result<()> {
        let bytes_max = self.store.shared.options.blob_bytes_max;
        if self.len + bytes.len() as u64 > bytes_max {
            return Err(Error::TooLarge { bytes_max });
        }
        self.hasher.update(bytes);
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Sends chunks to the writer while at least `least` bytes are buffered.
    fn send_chunks(&mut self, least: usize) -> Result<()> {
        let mut sent = 0;
        while self.buffer.len() - sent >= least.max(1) {
            let rest = self.buffer.get(sent..).unwrap_or_default();
            let raw = rest.get(..CHUNK_BYTES).unwrap_or(rest);
            let stored = chunk::store(raw, self.store.packing()).into_owned();
            sent += raw.len();
            self.send(Change::Chunk(stored))?;
        }
        self.buffer.drain(..sent);
        Ok(())
    }

    fn send(&mut self, change: Change) -> Result<()> {
        self.store.shared.require_space(change.content_len())?;
        if self.in_flight.len() >= CHUNKS_IN_FLIGHT_MAX {
            self.collect_oldest()?;
        }
        let (sender, receiver) = sync_channel(1);
        let done = Box::new(move |result| {
            // A dropped upload still collects its outcomes, in order to discard the chunks.
            let _ = sender.send(result);
        });
        self.store.shared.submit(Job { change, done })?;
        self.in_flight.push_back(receiver);
        Ok(())
    }

    fn collect_oldest(&mut self) -> Result<()> {
        let Some(receiver) = self.in_flight.pop_front() else {
            return Ok(());
        };
        match receiver.recv().unwrap_or(Err(Error::Closed))? {
            Outcome::Placed(line) => self.written.push(line),
            Outcome::Done | Outcome::Renewed | Outcome::Absent | Outcome::Skipped => (),
        }
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        while !self.in_flight.is_empty() {
            // A chunk that failed need not be discarded.
            let _ = self.collect_oldest();
        }
        if !self.written.is_empty() {
            let lines = std::mem::take(&mut self.written);
            // If this fails the store is closing, and a restart forgets unfinished uploads anyway.
            let _ = self.store.shared.submit(Job {
                change: Change::Discard { lines },
                done: Box::new(|_| ()),
            });
        }
    }
}
