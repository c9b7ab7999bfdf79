//! Reads offloaded bodies from their bucket, for a reader that has missed them locally.
//!
//! Every failure is [`StoreError::OffloadUnavailable`], also a missing or damaged object: a wrong prefix looks the same, and callers
//! must not record a loss.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use mailstore::offload::PackId;
use mailstore::{AccountId, BlobId, GroupId, StoreError};
use packs::{Bucket, BucketError, ObjectName};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::pack_map::Place;
use crate::store::AccountStore;

const MIB: u64 = 1024 * 1024;
/// Time limit of a request, plus a second for every `BYTES_PER_SECOND_MIN`. Also the longest wait for a turn.
const REQUEST_TIME: Duration = Duration::from_secs(5);
const BYTES_PER_SECOND_MIN: u64 = 4 * MIB;
/// After this many failures in a row, reads fail at once, except for one in every `REQUEST_TIME`.
const FAILURES_MAX: u32 = 3;
/// A second miss in a pack within this time reads ahead, by this much.
const READ_AHEAD_WITHIN: Duration = Duration::from_secs(60);
const READ_AHEAD_BYTES: u64 = 8 * MIB;
/// Stored MiB in all running requests. Each counts as at least one.
const RUNNING_MIB_MAX: u32 = 128;
/// Number of packs whose last miss, or damage, is remembered.
const RECENT_PACKS: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");

/// The storage of offloaded bodies.
#[derive(Clone, Debug)]
pub struct ColdTier {
    /// Holds the packs.
    pub bucket: Arc<dyn Bucket>,
    /// Size of the cache on the node's disk, in bytes.
    pub cache_bytes: u64,
}

/// The state of a node's reads from the bucket.
pub(crate) struct Recalls {
    /// Readers of one pack take turns, because the first may read ahead what the next needs.
    turns: Mutex<LruCache<PackId, Arc<tokio::sync::Mutex<Option<Instant>>>>>,
    running: Semaphore,
    /// The number of requests that have failed in a row, and when the last one failed or was let through.
    failures: Mutex<Option<(u32, Instant)>>,
    /// Packs that readers have found missing or damaged.
    suspects: Mutex<BTreeSet<(AccountId, PackId)>>,
    /// The reads that have succeeded, and those that have failed.
    reads: Mutex<(u64, u64)>,
}

impl Default for Recalls {
    fn default() -> Self {
        Self {
            turns: Mutex::new(LruCache::new(RECENT_PACKS)),
            running: Semaphore::new(RUNNING_MIB_MAX as usize),
            failures: Mutex::default(),
            suspects: Mutex::default(),
            reads: Mutex::default(),
        }
    }
}

/// Where a missing blob has come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fetched {
    /// Another replica. It is stored here again.
    FromReplica,
    /// Its pack. It is in the cache, from which other reads may soon evict it.
    FromBucket,
}

impl AccountStore {
    /// Makes a blob of an account readable here, after a read has missed it.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] only if it is not offloaded, and no reachable replica has it.
    pub async fn fetch_missing(
        &self,
        owner: (GroupId, AccountId),
        blob: BlobId,
    ) -> Result<Fetched, StoreError> {
        if let Ok(Some(place)) = self.place_of(owner, blob).await {
            return self
                .recall(owner.1, blob, &place)
                .await
                .map(|()| Fetched::FromBucket);
        }
        match self.content_store().repair(owner.0, blob).await {
            // It may have been offloaded meanwhile.
            Err(_) if self.fetch_offloaded(owner, blob).await? => Ok(Fetched::FromBucket),
            repaired => repaired.map(|()| Fetched::FromReplica),
        }
    }

    /// Brings a body into the cache if it is offloaded, and returns whether it is.
    ///
    /// # Errors
    /// If the bucket or the rows cannot be read.
    pub async fn fetch_offloaded(
        &self,
        owner: (GroupId, AccountId),
        blob: BlobId,
    ) -> Result<bool, StoreError> {
        match self.place_of(owner, blob).await? {
            Some(place) => self.recall(owner.1, blob, &place).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns a body as it is stored if it is offloaded, without displacing anything from the cache.
    ///
    /// # Errors
    /// If the bucket or the rows cannot be read.
    pub async fn read_offloaded(
        &self,
        owner: (GroupId, AccountId),
        blob: BlobId,
    ) -> Result<Option<Bytes>, StoreError> {
        match self.place_of(owner, blob).await? {
            Some(place) => Ok(self.read_bodies(owner.1, blob, &place, 0).await?.pop()),
            None => Ok(None),
        }
    }

    /// Stores a body on a quorum again if it is offloaded, for a reference that its pack does not cover. Returns whether it is. A
    /// local copy proves nothing, because the other replicas may have swept theirs.
    ///
    /// # Errors
    /// If the bucket cannot be read, and those of an upload.
    pub async fn store_offloaded_again(
        &self,
        owner: (GroupId, AccountId),
        blob: BlobId,
    ) -> Result<bool, StoreError> {
        let Some(place) = self.place_of(owner, blob).await? else {
            return Ok(false);
        };
        let (content, group) = (self.content_store(), owner.0);
        if !content.has(group, blob) {
            self.recall(owner.1, blob, &place).await?;
        }
        match content.adopt(group, blob, group).await {
            Err(StoreError::ContentUnavailable) => Err(StoreError::OffloadUnavailable),
            stored => stored.map(|()| true),
        }
    }

    /// Returns how often a body was brought into the cache, and how often that has failed.
    #[must_use]
    pub fn offload_reads(&self) -> (u64, u64) {
        *self.recalls().reads.lock()
    }

    /// Brings a body into the cache.
    async fn recall(&self, account: AccountId, blob: BlobId, place: &Place) -> Result<(), StoreError> {
        let recalled = self.fill_cache(account, blob, place).await;
        let mut reads = self.recalls().reads.lock();
        *(if recalled.is_ok() {
            &mut reads.0
        } else {
            &mut reads.1
        }) += 1;
        recalled
    }

    async fn fill_cache(&self, account: AccountId, blob: BlobId, place: &Place) -> Result<(), StoreError> {
        let turn = Arc::clone(
            self.recalls()
                .turns
                .lock()
                .get_or_insert(place.pack.0, Arc::default),
        );
        let mut last_miss = timeout(REQUEST_TIME, turn.lock())
            .await
            .map_err(|_| StoreError::OffloadUnavailable)?;
        if self.content_store().is_cached(blob) {
            return Ok(());
        }
        let cache_bytes = self.cold_tier()?.cache_bytes;
        let ahead = match last_miss.replace(Instant::now()) {
            Some(last) if last.elapsed() < READ_AHEAD_WITHIN => READ_AHEAD_BYTES.min(cache_bytes / 16),
            Some(_) | None => 0,
        };
        let (bodies, store) = (self.read_bodies(account, blob, place, ahead).await?, self.clone());
        let cached = self
            .content_pool()
            .run(move || store.content_store().cache(&bodies, cache_bytes));
        cached.await?.map_err(|error| {
            tracing::warn!(%error, "failed to cache offloaded mail");
            StoreError::OffloadUnavailable
        })
    }

    /// Returns a verified body, followed by the intact ones whose frames fit into `bytes_max` with it. Together they unpack to at
    /// most four times that.
    async fn read_bodies(
        &self,
        account: AccountId,
        blob: BlobId,
        place: &Place,
        bytes_max: u64,
    ) -> Result<Vec<Bytes>, StoreError> {
        let (first, mut count, mut length) = (place.number as usize, 0, 0);
        for body in place.pack.1.bodies.iter().skip(first) {
            if count > 0 && length + u64::from(body.frame_bytes) > bytes_max {
                break;
            }
            (count, length) = (count + 1, length + u64::from(body.frame_bytes));
        }
        let share = u32::try_from(length / MIB + 1).map_or(RUNNING_MIB_MAX, |mib| mib.min(RUNNING_MIB_MAX));
        let running = timeout(REQUEST_TIME, self.recalls().running.acquire_many(share)).await;
        let _running = running.map_err(|_| StoreError::OffloadUnavailable)?;
        let frames = self
            .request((account, place.pack.0), place.offset, length)
            .await?;
        let (pack, number) = (Arc::clone(&place.pack), place.number);
        let open = move || {
            let rows = pack.1.bodies.get(first..first + count)?;
            let mut opened = packs::mail::open((pack.0, &pack.1.key), (number, rows), frames);
            let (_, wanted) = opened.next()?.filter(|(found, _)| *found == blob)?;
            let mut bytes = wanted.len() as u64;
            let ahead = opened.flatten().map(|(_, body)| body).take_while(|body| {
                bytes += body.len() as u64;
                bytes <= 4 * bytes_max
            });
            Some([wanted].into_iter().chain(ahead).collect())
        };
        self.content_pool().run(open).await?.ok_or_else(|| {
            tracing::error!(%account, pack = %place.pack.0, %blob, "an object of offloaded mail is damaged");
            self.suspect((account, place.pack.0));
            StoreError::OffloadUnavailable
        })
    }

    /// Makes one request, unless the last ones have failed.
    async fn request(
        &self,
        pack: (AccountId, PackId),
        offset: u64,
        length: u64,
    ) -> Result<Bytes, StoreError> {
        let failures = &self.recalls().failures;
        if let Some((FAILURES_MAX.., last)) = &mut *failures.lock() {
            if last.elapsed() < REQUEST_TIME {
                return Err(StoreError::OffloadUnavailable);
            }
            // Only this read waits to find out. Each one that waits holds a request permit of its proxy.
            *last = Instant::now();
        }
        let time = REQUEST_TIME + Duration::from_secs(length / BYTES_PER_SECOND_MIN);
        let read = timeout(
            time,
            self.cold_tier()?
                .bucket
                .get(ObjectName::Pack(pack.0, pack.1), offset..offset + length),
        )
        .await;
        let read = read.unwrap_or_else(|_| Err(BucketError::Failed("the request timed out".to_owned())));
        let mut failures = failures.lock();
        *failures = matches!(read, Err(BucketError::Failed(_))).then(|| {
            (
                failures.map_or(1, |(count, _)| count.saturating_add(1)),
                Instant::now(),
            )
        });
        read.map_err(|error| {
            tracing::warn!(account = %pack.0, pack = %pack.1, %error, "failed to read offloaded mail");
            if error == BucketError::Missing {
                self.suspect(pack);
            }
            StoreError::OffloadUnavailable
        })
    }

    fn suspect(&self, pack: (AccountId, PackId)) {
        let mut suspects = self.recalls().suspects.lock();
        if suspects.len() < RECENT_PACKS.get() {
            suspects.insert(pack);
        }
    }

    /// Returns the packs that readers have found missing or damaged since the last call.
    #[must_use]
    pub fn take_suspect_packs(&self) -> BTreeSet<(AccountId, PackId)> {
        std::mem::take(&mut self.recalls().suspects.lock())
    }

    fn cold_tier(&self) -> Result<&ColdTier, StoreError> {
        self.options()
            .cold_tier
            .as_ref()
            .ok_or(StoreError::OffloadUnavailable)
    }
}
