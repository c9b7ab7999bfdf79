//! Spools uploads until their message is stored, so that they can be replayed to a new leader.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use mailstore::StoreError;
use mailstore::ports::{BlobUpload, BoxStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::spool_budget::{SpoolBudget, SpoolOwner, SpoolReservation};
use crate::spool_file::SpoolFile;

/// Timeout for a node to accept the next chunk.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The error after a timeout.
pub(crate) const STALLED: StoreError = StoreError::Unavailable(mailstore::Outage::Stalled);

/// An upload that takes longer gives its shared memory back, because a slow client would hold it for long.
const SHARED_MEMORY_TIME_MAX: Duration = Duration::from_secs(2);
/// One upload takes at most the shared memory divided by this.
const SHARED_MEMORY_SHARES: u64 = 4;

/// Spool location and limits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SpoolOptions {
    /// Directory for spool files, which are unlinked at once.
    pub directory: PathBuf,
    /// Whether spool files are encrypted, with keys held only in memory.
    pub is_encrypted: bool,
    /// Content up to this size is kept in memory.
    pub memory_bytes_max: u64,
    /// Memory that all uploads share for larger content, while it arrives quickly.
    pub shared_memory_bytes: u64,
    /// Maximum total size of spooled content.
    pub total_bytes_max: u64,
    /// Maximum share of one account.
    pub account_bytes_max: u64,
    /// Maximum share of all deliveries together. A delivery is not tied to an account until it ends, and a message is
    /// spooled once per group with a recipient.
    pub delivery_bytes_max: u64,
}

impl Default for SpoolOptions {
    fn default() -> Self {
        Self {
            directory: std::env::temp_dir(),
            is_encrypted: false,
            memory_bytes_max: 256 * 1024,
            shared_memory_bytes: 0,
            total_bytes_max: 4 * 1024 * 1024 * 1024,
            account_bytes_max: 1024 * 1024 * 1024,
            delivery_bytes_max: 3 * 1024 * 1024 * 1024,
        }
    }
}

/// Bounded temporary storage for uploads in progress.
pub(crate) struct Spool {
    options: SpoolOptions,
    budget: Arc<SpoolBudget>,
    /// One permit for each KiB of shared memory.
    shared_memory: Arc<Semaphore>,
}

/// Spooled content, freed on drop. It reserves space for the bytes received rather than the announced size: many
/// clients only announce an upper bound, and some are slow.
pub(crate) struct Spooled {
    spool: Arc<Spool>,
    backing: Backing,
    bytes: u64,
    room: SpoolReservation,
    began: Instant,
    /// The content's part of the shared memory.
    borrowed: Vec<OwnedSemaphorePermit>,
}

enum Backing {
    Memory(Vec<Bytes>),
    File(SpoolFile),
}

impl Spool {
    pub(crate) fn new(options: SpoolOptions) -> Self {
        Self {
            budget: Arc::new(SpoolBudget::new(&options)),
            shared_memory: Arc::new(Semaphore::new(
                usize::try_from(options.shared_memory_bytes / 1024).unwrap_or(0),
            )),
            options,
        }
    }

    /// Returns the reserved space in bytes.
    pub(crate) fn taken_bytes(&self) -> u64 {
        self.budget.taken_bytes()
    }

    /// Starts spooling, if there is any free space.
    pub(crate) fn keep(self: &Arc<Self>, holder: SpoolOwner) -> Result<Spooled, StoreError> {
        Ok(Spooled {
            room: self.budget.begin(holder)?,
            spool: Arc::clone(self),
            backing: Backing::Memory(Vec::new()),
            bytes: 0,
            began: Instant::now(),
            borrowed: Vec::new(),
        })
    }
}

impl Spooled {
    /// Returns the number of bytes spooled.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Streams everything spooled so far. The caller must read to the end before calling this again.
    pub(crate) async fn content(&mut self) -> Result<BoxStream<Result<Bytes, StoreError>>, StoreError> {
        match &mut self.backing {
            Backing::Memory(chunks) => Ok(stream::iter(chunks.clone().into_iter().map(Ok)).boxed()),
            Backing::File(file) => {
                let reader = file.reader().await.map_err(|error| unreadable(&error))?;
                let chunks = stream::try_unfold(reader, |mut reader| async move {
                    let chunk = reader.read_next().await.map_err(|error| unreadable(&error))?;
                    Ok(chunk.map(|chunk| (chunk, reader)))
                });
                Ok(chunks.boxed())
            }
        }
    }

    pub(crate) async fn push(&mut self, bytes: &Bytes) -> Result<(), StoreError> {
        self.bytes += bytes.len() as u64;
        self.room.grow_to(self.bytes)?;
        if self.bytes > self.spool.options.memory_bytes_max && !self.borrow_memory(bytes.len()) {
            self.spill().await?;
        }
        match &mut self.backing {
            Backing::Memory(chunks) => chunks.push(bytes.clone()),
            Backing::File(file) => file.write(bytes).await.map_err(|_| StoreError::NoSpace)?,
        }
        Ok(())
    }

    /// Takes shared memory for one more piece, and returns whether the content can stay in memory.
    fn borrow_memory(&mut self, bytes: usize) -> bool {
        let may_borrow = matches!(self.backing, Backing::Memory(_))
            && self.bytes <= self.spool.options.shared_memory_bytes / SHARED_MEMORY_SHARES
            && self.began.elapsed() <= SHARED_MEMORY_TIME_MAX;
        if may_borrow
            && let Ok(permits) = u32::try_from(bytes.div_ceil(1024))
            && let Ok(taken) = Arc::clone(&self.spool.shared_memory).try_acquire_many_owned(permits)
        {
            self.borrowed.push(taken);
            return true;
        }
        false
    }

    /// Moves the content from memory to a file.
    async fn spill(&mut self) -> Result<(), StoreError> {
        let Backing::Memory(chunks) = &self.backing else {
            return Ok(());
        };
        let options = &self.spool.options;
        let file = SpoolFile::create(&options.directory, options.is_encrypted);
        let mut file = file.map_err(|_| StoreError::NoSpace)?;
        for chunk in chunks {
            file.write(chunk).await.map_err(|_| StoreError::NoSpace)?;
        }
        self.backing = Backing::File(file);
        self.borrowed.clear();
        Ok(())
    }

    /// Replays everything spooled so far into a restarted upload.
    pub(crate) async fn replay(&mut self, upload: &mut dyn BlobUpload) -> Result<(), StoreError> {
        match &mut self.backing {
            Backing::Memory(chunks) => {
                for chunk in chunks.iter() {
                    within(CALL_TIMEOUT, upload.push(chunk.clone())).await?;
                }
            }
            Backing::File(file) => replay_file(file, upload).await?,
        }
        Ok(())
    }
}

fn unreadable(error: &std::io::Error) -> StoreError {
    StoreError::Internal(format!("failed to read spool file: {error}"))
}

async fn replay_file(file: &mut SpoolFile, upload: &mut dyn BlobUpload) -> Result<(), StoreError> {
    file.rewind().await.map_err(|error| unreadable(&error))?;
    while let Some(chunk) = file.read_next().await.map_err(|error| unreadable(&error))? {
        within(CALL_TIMEOUT, upload.push(chunk)).await?;
    }
    Ok(())
}

/// Runs a call to a node with a timeout.
pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(limit, call).await.unwrap_or(Err(STALLED))
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use mailstore::ports::StoredBlob;

    use super::*;

    /// An upload that hangs forever.
    struct Frozen;

    #[async_trait]
    impl BlobUpload for Frozen {
        async fn push(&mut self, _: Bytes) -> Result<(), StoreError> {
            std::future::pending().await
        }

        async fn finish(self: Box<Self>) -> Result<StoredBlob, StoreError> {
            std::future::pending().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn shared_memory_is_bounded_and_only_for_quick_uploads() {
        const PIECE: usize = 16 * 1024;
        let spool = Arc::new(Spool::new(SpoolOptions {
            memory_bytes_max: PIECE as u64,
            shared_memory_bytes: 16 * PIECE as u64,
            ..SpoolOptions::default()
        }));
        let push = async |spooled: &mut Spooled, pieces| {
            for _ in 0..pieces {
                spooled.push(&Bytes::from_static(&[7; PIECE])).await.expect("kept");
            }
            matches!(spooled.backing, Backing::Memory(_))
        };
        let begin = || spool.keep(SpoolOwner::Deliveries).expect("the spool has free space");
        assert!(!push(&mut begin(), 5).await, "more than its share");
        let (mut uploads, mut in_memory) = (Vec::new(), 0);
        for _ in 0..100 {
            let mut spooled = begin();
            in_memory += u32::from(push(&mut spooled, 3).await);
            uploads.push(spooled);
        }
        assert_eq!(in_memory, 8);
        tokio::time::advance(2 * SHARED_MEMORY_TIME_MAX).await;
        assert!(!push(&mut uploads[0], 1).await, "too slow");
        assert!(push(&mut begin(), 3).await, "it has given its memory back");
        let pieces: Vec<_> = uploads[0].content().await.expect("readable").collect().await;
        assert_eq!(pieces.iter().flatten().flatten().collect::<Vec<_>>(), [&7; 4 * PIECE]);
    }

    #[tokio::test(start_paused = true)]
    async fn replay_to_stalled_node_times_out() {
        let spool = Arc::new(Spool::new(SpoolOptions::default()));
        let mut spooled = spool.keep(SpoolOwner::Deliveries).expect("the spool has free space");
        spooled.push(&Bytes::from_static(b"piece")).await.expect("kept");
        let replayed = tokio::time::timeout(CALL_TIMEOUT * 2, spooled.replay(&mut Frozen)).await;
        assert!(matches!(replayed, Ok(Err(StoreError::Unavailable(_)))), "{replayed:?}");
    }
}
