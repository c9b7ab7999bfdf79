//! A simulated bucket for offloaded mail.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use mailstore::ClusterId;
use mailstore::time::Timestamp;
use packs::{Bucket, BucketError, ObjectName};
use parking_lot::Mutex;
use storage_node::{ColdTier, OffloadOptions, OffloadTimes};
use tokio::time::{Instant, sleep};

use crate::random::Random;

const LATENCY: Duration = Duration::from_millis(30);
/// Shorter than a reader waits.
const SLOW_LATENCY: Duration = Duration::from_millis(3900);
/// Longer than a reader waits.
const STALL: Duration = Duration::from_secs(8);
/// How often a flaky bucket mishandles a request.
const FAULT_PERCENT: u64 = 25;
/// How often a request begins or ends a fault of one object or one node.
const LASTING_FAULT_PERCENT: u64 = 3;

/// How a bucket answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BucketState {
    /// Correctly.
    Healthy,
    /// Correctly and without delay, for callers on other threads, which stop a paused clock.
    Instant,
    /// Correctly, but each request takes seconds.
    Slow,
    /// It fails some requests, stalls, loses replies, writes late, and damages what it stores or returns. Single objects
    /// always fail, and single nodes lose access.
    Flaky,
    /// With errors only.
    Down,
    /// Never.
    Stalled,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Error,
    Stall,
    /// A write takes effect, or a read finds nothing.
    WrongReply,
    LateWrite,
    Truncate,
    Alter,
}

/// Returns whether a node's rows permit the deletion of an object.
type Witness = Box<dyn Fn(ObjectName) -> bool + Send + Sync>;

/// A bucket in memory, and the node that uses it. Cheap to clone.
#[derive(Clone)]
pub struct SimBucket(Arc<Mutex<Inner>>, Option<String>);

impl std::fmt::Debug for SimBucket {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("SimBucket")
    }
}

struct Inner {
    state: BucketState,
    random: Random,
    objects: BTreeMap<ObjectName, Bytes>,
    /// Writes that take effect at a later time.
    late: Vec<(Instant, ObjectName, Bytes)>,
    /// Every attempt to write a pack, whatever became of it.
    writes: Vec<ObjectName>,
    /// Likewise for deletions, with whether a witness permitted the first.
    deletions: BTreeMap<ObjectName, bool>,
    witnesses: BTreeMap<String, Witness>,
    reads: u64,
    bytes_read: u64,
    /// Objects whose reads always fail, and the node whose requests do.
    failing: BTreeSet<ObjectName>,
    denied: Option<String>,
    /// See [`Mutation::SkipReadBack`](crate::Mutation::SkipReadBack).
    echoes: Option<BTreeMap<ObjectName, Bytes>>,
}

impl SimBucket {
    /// Returns an empty, healthy bucket.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(
            Arc::new(Mutex::new(Inner {
                state: BucketState::Healthy,
                random: Random::new(seed),
                objects: BTreeMap::new(),
                late: Vec::new(),
                writes: Vec::new(),
                deletions: BTreeMap::new(),
                witnesses: BTreeMap::new(),
                reads: 0,
                bytes_read: 0,
                failing: BTreeSet::new(),
                denied: None,
                echoes: None,
            })),
            None,
        )
    }

    /// Returns the bucket as one node uses it.
    #[must_use]
    pub fn seen_by(&self, node: &str) -> Self {
        Self(Arc::clone(&self.0), Some(node.to_owned()))
    }

    /// Fails all requests of one node, or of none.
    pub fn deny(&self, node: Option<&str>) {
        self.0.lock().denied = node.map(str::to_owned);
    }

    /// Fails every read of an object, as a server does whose copy has rotted.
    pub fn fail_reads_of(&self, name: ObjectName) {
        self.0.lock().failing.insert(name);
    }

    /// Removes all objects, including the claim.
    pub fn lose_everything(&self) {
        self.settled().objects.clear();
    }

    /// Returns the bytes of packs that were requested so far.
    #[must_use]
    pub fn bytes_read(&self) -> u64 {
        self.0.lock().bytes_read
    }

    /// Returns the options of a node that offloads all mail to this bucket.
    #[must_use]
    pub fn options(&self, cache_bytes: u64) -> OffloadOptions {
        OffloadOptions {
            tier: ColdTier { bucket: Arc::new(self.clone()), cache_bytes },
            after: Duration::ZERO,
            needs_backup: false,
            pack_bytes_min: 1,
            pack_bytes_max: 1024 * 1024,
            bytes_per_second_max: NonZeroU64::MAX,
            times: OffloadTimes::default(),
        }
    }

    /// Changes how it answers, and ends the failures of single objects and nodes.
    pub fn set_state(&self, state: BucketState) {
        let inner = &mut *self.0.lock();
        (inner.state, inner.failing, inner.denied) = (state, BTreeSet::new(), None);
    }

    /// Returns the number of requests to read a pack so far.
    #[must_use]
    pub fn reads(&self) -> u64 {
        self.0.lock().reads
    }

    /// Returns the names in all requests to write a pack so far.
    #[must_use]
    pub fn writes(&self) -> Vec<ObjectName> {
        self.0.lock().writes.clone()
    }

    /// Returns all objects, without a request.
    #[must_use]
    pub fn objects(&self) -> BTreeMap<ObjectName, Bytes> {
        self.settled().objects.clone()
    }

    /// Returns an object, without a request.
    #[must_use]
    pub fn object(&self, name: ObjectName) -> Option<Bytes> {
        self.settled().objects.get(&name).cloned()
    }

    /// Replaces or removes an object, without a request.
    pub fn replace(&self, name: ObjectName, object: Option<Bytes>) {
        let objects = &mut self.settled().objects;
        objects.remove(&name);
        objects.extend(object.map(|object| (name, object)));
    }

    /// Returns the objects that a node has tried to delete, and whether a witness permitted that.
    pub(crate) fn deletions(&self) -> BTreeMap<ObjectName, bool> {
        self.0.lock().deletions.clone()
    }

    /// Replaces the witness of a machine.
    pub(crate) fn witness(&self, machine: &str, witness: Witness) {
        self.0.lock().witnesses.insert(machine.to_owned(), witness);
    }

    /// Lets the late writes take effect whose time has come.
    fn settled(&self) -> parking_lot::MutexGuard<'_, Inner> {
        let mut inner = self.0.lock();
        let due: Vec<_> = inner.late.extract_if(.., |(at, ..)| *at <= Instant::now()).collect();
        inner.objects.extend(due.into_iter().map(|(_, name, object)| (name, object)));
        inner
    }

    /// Answers the first read of each object with what was sent, whatever was stored.
    pub(crate) fn echo_writes(&self) {
        self.0.lock().echoes = Some(BTreeMap::new());
    }

    /// Takes the time of a request, and returns the fault that remains to be applied.
    async fn answer(&self) -> Result<Option<Fault>, BucketError> {
        use Fault::{Alter, Error, LateWrite, Stall, Truncate, WrongReply};
        let (state, fault) = {
            let inner = &mut *self.0.lock();
            if inner.state == BucketState::Flaky && inner.random.chance(LASTING_FAULT_PERCENT) {
                inner.begin_lasting_fault(self.1.clone());
            }
            if inner.denied.is_some() && inner.denied == self.1 {
                return Err(BucketError::Failed("403 Forbidden".to_owned()));
            }
            let is_faulty = inner.state == BucketState::Flaky && inner.random.chance(FAULT_PERCENT);
            let fault = inner.random.pick(&[Error, Stall, WrongReply, LateWrite, Truncate, Alter]);
            (inner.state, fault.copied().filter(|_| is_faulty))
        };
        match (state, fault) {
            (BucketState::Instant, _) => {}
            (BucketState::Slow, _) => sleep(SLOW_LATENCY).await,
            (BucketState::Stalled, _) => std::future::pending().await,
            (BucketState::Down, _) | (_, Some(Error)) => return Err(failure()),
            (_, Some(Stall)) => sleep(STALL).await,
            _ => sleep(LATENCY).await,
        }
        Ok(fault)
    }

    fn damaged(&self, bytes: Bytes, fault: Option<Fault>) -> Bytes {
        let at = self.0.lock().random.index(bytes.len());
        match fault {
            Some(Fault::Truncate) => bytes.slice(..at),
            Some(Fault::Alter) => {
                bytes.iter().enumerate().map(|(index, byte)| byte ^ u8::from(index == at)).collect()
            }
            _ => bytes,
        }
    }
}

impl Inner {
    /// Lets an object fail from now on, or denies this node, or ends such a denial.
    fn begin_lasting_fault(&mut self, node: Option<String>) {
        let packs = Vec::from_iter(self.objects.keys().copied().filter(|name| is_pack(*name)));
        if self.denied.take().is_none() {
            if self.random.chance(70) {
                self.failing.extend(self.random.pick(&packs));
            } else {
                self.denied = node;
            }
        }
    }
}

fn is_pack(name: ObjectName) -> bool {
    matches!(name, ObjectName::Pack(..))
}

fn failure() -> BucketError {
    BucketError::Failed("503 Service Unavailable".to_owned())
}

#[async_trait]
impl Bucket for SimBucket {
    async fn put(&self, name: ObjectName, object: Bytes) -> Result<(), BucketError> {
        self.0.lock().writes.extend(is_pack(name).then_some(name));
        let fault = self.answer().await?;
        let stored = self.damaged(object.clone(), fault);
        let inner = &mut *self.settled();
        match fault {
            Some(Fault::LateWrite) => inner.late.push((Instant::now() + STALL, name, stored)),
            _ => drop(inner.objects.insert(name, stored)),
        }
        if let Some(echoes) = &mut inner.echoes {
            echoes.insert(name, object);
        }
        match fault {
            Some(Fault::WrongReply | Fault::LateWrite) => Err(failure()),
            _ => Ok(()),
        }
    }

    async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes, BucketError> {
        self.0.lock().reads += u64::from(is_pack(name));
        self.0.lock().bytes_read += u64::from(is_pack(name)) * (range.end - range.start);
        let fault = self.answer().await?;
        if self.0.lock().failing.contains(&name) {
            return Err(failure());
        }
        let echo = self.0.lock().echoes.as_mut().and_then(|echoes| echoes.remove(&name));
        let object = echo.or_else(|| self.object(name)).filter(|_| fault != Some(Fault::WrongReply));
        let object = object.ok_or(BucketError::Missing)?;
        let clip = |at| usize::try_from(at).map_or(object.len(), |at: usize| at.min(object.len()));
        Ok(self.damaged(object.slice(clip(range.start)..clip(range.end)), fault))
    }

    async fn delete(&self, name: ObjectName) -> Result<(), BucketError> {
        {
            let inner = &mut *self.0.lock();
            let is_permitted = || inner.witnesses.values().any(|witness| witness(name));
            inner.deletions.entry(name).or_insert_with(is_permitted);
        }
        let fault = self.answer().await?;
        self.replace(name, None);
        match fault {
            Some(Fault::WrongReply) => Err(failure()),
            _ => Ok(()),
        }
    }

    fn packs(&self) -> BoxStream<'_, Result<packs::ListedPack, BucketError>> {
        let packs = self.objects().into_keys().filter_map(|name| match name {
            // Every object looks old, so that only the rows protect it.
            ObjectName::Pack(account, id) => Some(((account, id), Timestamp(0))),
            ObjectName::Claim | ObjectName::Conflict | ObjectName::Probe(_) => None,
        });
        // The names are outdated by the time that they arrive.
        let names = stream::iter(packs.map(Ok));
        stream::once(self.answer().map_ok(|_| names)).try_flatten().boxed()
    }

    async fn other_cluster(&self) -> Result<Option<ClusterId>, BucketError> {
        self.answer().await.map(|_| None)
    }
}
