//! Requests of readers to the bucket: their limits, and whether a failure is the object's or the bucket's.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use mailstore::offload::PackId;
use mailstore::{AccountId, BlobId};
use packs::{BucketError, ObjectName};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::read_ahead::Flight;
use crate::pack_map::Place;
use crate::store::AccountStore;

const MIB: u64 = 1024 * 1024;
/// The time in which a small request ends, including the probe that follows a failure. Also the longest wait for a turn.
pub(super) const REQUEST_TIME: Duration = Duration::from_secs(5);
const PROBE_TIME: Duration = Duration::from_secs(1);
/// A request has another second for this many bytes.
const BYTES_PER_SECOND_MIN: u64 = 4 * MIB;
/// After this many failures of the bucket in a row, reads fail at once, except that one in every `REQUEST_TIME` probes it.
const FAILURES_MAX: u32 = 3;
/// Stored MiB in all running requests of readers. Each counts as at least one.
const RUNNING_MIB_MAX: u32 = 128;
/// What one request may read ahead once it is unpacked.
const UNPACKED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Number of packs, and of bodies, whose damage is remembered.
const DAMAGE_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");

/// Why a body could not be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadFailure {
    /// The bucket answers, but not with this body.
    Object,
    /// No other body would be read either.
    Bucket,
}

/// The state of a node's requests.
pub(super) struct Requests {
    running: Semaphore,
    /// The number of times that the bucket has failed in a row, and when it last did or a request was let through.
    failures: Mutex<Option<(u32, Instant)>>,
    /// Packs that readers could not use.
    suspects: Mutex<BTreeSet<(AccountId, PackId)>>,
    /// Bodies whose last read found no object, or wrong bytes.
    absent: Mutex<LruCache<BlobId, ()>>,
}

impl Default for Requests {
    fn default() -> Self {
        Self {
            running: Semaphore::new(RUNNING_MIB_MAX as usize),
            failures: Mutex::default(),
            suspects: Mutex::default(),
            absent: Mutex::new(LruCache::new(DAMAGE_MAX)),
        }
    }
}

/// The reply to a request, unless the whole bucket fails.
enum Answer {
    Frames(Bytes),
    Missing,
    Failed,
}

impl AccountStore {
    /// Returns the packs that readers could not use since the last call, although the bucket answered.
    #[must_use]
    pub fn take_suspect_packs(&self) -> BTreeSet<(AccountId, PackId)> {
        std::mem::take(&mut self.recalls().requests.suspects.lock())
    }

    /// Returns whether the bucket has answered the last read of a body with no object or with wrong bytes, and not with an error.
    #[must_use]
    pub fn is_absent_from_bucket(&self, blob: BlobId) -> bool {
        self.recalls().requests.absent.lock().contains(&blob)
    }

    /// Returns a verified body.
    pub(super) async fn read_body(
        &self,
        account: AccountId,
        blob: BlobId,
        place: &Place,
    ) -> Result<Bytes, ReadFailure> {
        let requests = &self.recalls().requests;
        let pack = Arc::clone(&place.pack);
        let number = place.number;
        requests.absent.lock().pop(&blob);
        let range = place.offset..place.offset + place.frame_bytes();
        let share = u32::try_from(place.frame_bytes() / MIB + 1)
            .map_or(RUNNING_MIB_MAX, |mib| mib.min(RUNNING_MIB_MAX));
        let running = timeout(REQUEST_TIME, requests.running.acquire_many(share)).await;
        let _running = running.map_err(|_| ReadFailure::Bucket)?;
        let is_absent = match self.request(account, pack.0, range).await? {
            Answer::Frames(frames) => {
                let open = move || {
                    let row = pack.1.bodies.get(number as usize..=number as usize)?;
                    packs::mail::open(pack.0, &pack.1.key, number, row, frames).next()?
                };
                match self.content_pool().run(open).await.map_err(|_| ReadFailure::Bucket)? {
                    Some((found, body)) if found == blob => return Ok(body),
                    Some(_) | None => {
                        tracing::error!(%account, pack = %place.pack.0, %blob, "an object of offloaded mail is damaged");
                    }
                }
                true
            }
            Answer::Missing => true,
            Answer::Failed => false,
        };
        if is_absent {
            requests.absent.lock().put(blob, ());
        }
        let mut suspects = requests.suspects.lock();
        if suspects.len() < DAMAGE_MAX.get() {
            suspects.insert((account, place.pack.0));
        }
        Err(ReadFailure::Object)
    }

    /// Returns the intact ones of some bodies that are read ahead.
    pub(super) async fn read_neighbours(&self, flight: &Flight) -> Result<Vec<Bytes>, ReadFailure> {
        let pack = Arc::clone(&flight.pack);
        let numbers = flight.numbers.clone();
        let Answer::Frames(frames) = self.request(flight.account, pack.0, flight.bytes.clone()).await? else {
            return Err(ReadFailure::Object);
        };
        let open = move || {
            let rows = pack.1.bodies.get(numbers.start as usize..numbers.end as usize);
            let opened =
                packs::mail::open(pack.0, &pack.1.key, numbers.start, rows.unwrap_or_default(), frames);
            let mut bytes = 0;
            let fitting = opened.flatten().map(|(_, body)| body).take_while(|body| {
                bytes += body.len();
                bytes <= UNPACKED_BYTES_MAX
            });
            fitting.collect()
        };
        self.content_pool().run(open).await.map_err(|_| ReadFailure::Bucket)
    }

    /// Makes one request, unless the bucket has failed the last ones.
    async fn request(
        &self,
        account: AccountId,
        pack: PackId,
        range: Range<u64>,
    ) -> Result<Answer, ReadFailure> {
        let failures = &self.recalls().requests.failures;
        let is_failing = match &mut *failures.lock() {
            Some((FAILURES_MAX.., last)) if last.elapsed() < REQUEST_TIME => return Err(ReadFailure::Bucket),
            // Only this read waits to find out. Each one that waits holds a request permit of its proxy.
            Some((FAILURES_MAX.., last)) => {
                *last = Instant::now();
                true
            }
            Some(_) | None => false,
        };
        let bucket = &self.cold_tier().map_err(|_| ReadFailure::Bucket)?.bucket;
        let get = async |time, name, range| {
            let read = timeout(time, bucket.get(name, range)).await;
            read.unwrap_or_else(|_| Err(BucketError::Failed("the request timed out".to_owned())))
        };
        let answers =
            async || !matches!(get(PROBE_TIME, ObjectName::Claim, 0..1).await, Err(BucketError::Failed(_)));
        if is_failing && !answers().await {
            return Err(ReadFailure::Bucket);
        }
        let time =
            REQUEST_TIME - PROBE_TIME + Duration::from_secs((range.end - range.start) / BYTES_PER_SECOND_MIN);
        let read = get(time, ObjectName::Pack(account, pack), range).await;
        let answer = match read
            .inspect_err(|error| tracing::warn!(%account, %pack, %error, "failed to read offloaded mail"))
        {
            Ok(frames) => Ok(Answer::Frames(frames)),
            Err(BucketError::Missing) => Ok(Answer::Missing),
            // The status does not tell: servers report a rotten object like an outage.
            Err(BucketError::Failed(_)) if answers().await => Ok(Answer::Failed),
            Err(BucketError::Failed(_)) => Err(ReadFailure::Bucket),
        };
        let mut failures = failures.lock();
        let count = failures.map_or(1, |(count, _)| count.saturating_add(1));
        *failures = answer.is_err().then(|| (count, Instant::now()));
        answer
    }
}
