//! Walks many messages with their summaries, at any state of the caches.
//!
//! A scan alternates between two kinds of work. It passes the summaries that are in memory to its caller's step, in time slices. At the
//! first that is not, it [loads](load) the next ones on the disk's share of the threads. So no thread that computes waits for a summary.

mod fill;
mod load;
mod placement;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::message::MessageRecord;
use mailstore::{AccountId, BlobId, MailboxId, StoreError, Uid};
use parking_lot::Mutex;
use replicas::{PAGE_MESSAGES, PageId, Purpose, SummaryForm, SummaryReader, independently};
use throttle::WaitLog;
use tokio::time::{Instant, timeout};

use crate::content::{Attempts, GroupContent, Missing};
use crate::fair_pool::TimeSlice;
use crate::owner::Owner;
use crate::store::AccountStore;

pub use fill::FillReport;

/// A listing of at most this many messages reads them at once, without waiting for a turn at the disk. From this many on, a page of
/// summaries is worth reading or writing.
pub const FEW_MESSAGES: usize = 8;
/// The most messages of one step, unless it reads bodies.
const STEP_MESSAGES: usize = 64;

/// A message that a scan visits. Those of a mailbox should ascend by UID, so that they share pages.
#[derive(Clone, Copy, Debug)]
pub struct Listed {
    /// The message's mailbox.
    pub mailbox: MailboxId,
    /// The message's UID in that mailbox.
    pub uid: Uid,
    /// The message's body.
    pub blob: BlobId,
}

impl Listed {
    /// Returns the message of a record.
    #[must_use]
    pub fn of(mailbox: MailboxId, record: &MessageRecord) -> Self {
        Self { mailbox, uid: record.uid, blob: record.blob }
    }

    fn page(&self, account: AccountId, level: u8) -> PageId {
        PageId::of(account, self.mailbox, self.uid, level)
    }
}

/// Splits records into batches of at most `count_max`, which is at least a page. No page is shared between two of them.
pub fn in_whole_pages(
    mut records: &[MessageRecord],
    count_max: usize,
) -> impl Iterator<Item = &[MessageRecord]> {
    assert!(count_max >= PAGE_MESSAGES, "invariant: a batch holds a page");
    std::iter::from_fn(move || {
        let end = records.get(count_max).map_or(records.len(), |next| {
            records.partition_point(|record| PageId::row_of(record.uid) < PageId::row_of(next.uid))
        });
        records.split_off(..end).filter(|batch| !batch.is_empty())
    })
}

/// What a scan is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScanKind {
    /// The steps only copy summaries, of which every field is current.
    Listing,
    /// The steps search or sort by summaries. For this and the following, a lost body reads as empty.
    Headers,
    /// The steps also read bodies.
    Bodies,
    /// As `Headers`, for an administrator. All such scans together get the turns of one account, and they write no pages.
    Background,
}

/// Computes something from the messages in a range.
type Step<T> = Arc<dyn Fn(Range<usize>, &GroupContent) -> Result<T, StoreError> + Send + Sync>;

/// A walk over messages.
pub struct Scan<T> {
    plan: Arc<Plan>,
    step: Step<T>,
    /// The first message that no step has covered.
    next: usize,
    loaded: Loaded,
    attempts: Attempts,
    /// The time that it has waited for threads and reads.
    waited: Duration,
    whole: JointWait,
}

/// The total time that the scans of one request wait for threads and reads. Once it is long, the request is counted as slow, only once.
#[derive(Clone)]
pub struct JointWait {
    /// How much more waiting makes the request a slow one; `None` once it has been counted.
    left: Arc<Mutex<Option<Duration>>>,
}

impl JointWait {
    /// Starts the count of a request that runs this many scans at a time.
    #[must_use]
    pub fn new(concurrency: usize) -> Self {
        let long = WaitLog::LONG.saturating_mul(concurrency.try_into().unwrap_or(u32::MAX));
        Self { left: Arc::new(Mutex::new(Some(long))) }
    }

    /// Adds a wait of a scan, and returns whether the request is to be counted now.
    fn add(&self, waited: Duration, is_scan_long: bool) -> bool {
        let mut left = self.left.lock();
        let was_uncounted = left.is_some();
        *left = if is_scan_long { None } else { left.and_then(|left| left.checked_sub(waited)) };
        was_uncounted && left.is_none()
    }
}

/// What does not change during a scan.
struct Plan {
    store: AccountStore,
    owner: Owner,
    kind: ScanKind,
    messages: Vec<Listed>,
    reader: SummaryReader,
}

/// The summaries of the next messages. If one has failed to load, it is `None`: the step then reads it itself, and gets the error.
type Loaded = VecDeque<Option<Bytes>>;

/// What one time slice has achieved.
struct Progress<T> {
    results: Vec<T>,
    next: usize,
    loaded: Loaded,
    /// A further step that has failed or missed content, with its end.
    doubtful: Option<(Result<T, StoreError>, usize, Missing)>,
}

impl AccountStore {
    /// Starts a scan, which calls `step` for consecutive ranges of the messages. If a step misses content, that is fetched from other
    /// replicas or the bucket, and the step is repeated.
    ///
    /// The steps may get slim summaries, and then have to read any other header field from the message.
    pub fn scan<T>(
        &self,
        owner: Owner,
        kind: ScanKind,
        messages: Vec<Listed>,
        step: impl Fn(Range<usize>, &GroupContent) -> Result<T, StoreError> + Send + Sync + 'static,
    ) -> Scan<T> {
        self.scan_in_form(owner, kind, SummaryForm::Slim, messages, step)
    }

    /// As [`scan`](Self::scan), with summaries of a given form. A whole one that is not in memory costs a read of its own.
    pub fn scan_in_form<T>(
        &self,
        owner: Owner,
        kind: ScanKind,
        form: SummaryForm,
        messages: Vec<Listed>,
        step: impl Fn(Range<usize>, &GroupContent) -> Result<T, StoreError> + Send + Sync + 'static,
    ) -> Scan<T> {
        let purpose = if kind == ScanKind::Listing { Purpose::Any } else { Purpose::Search };
        let plan = Plan {
            store: self.clone(),
            owner,
            kind,
            messages,
            reader: self.content_store().summaries(owner.group, purpose).in_form(form),
        };
        Scan {
            plan: Arc::new(plan),
            step: Arc::new(step),
            next: 0,
            loaded: Loaded::new(),
            attempts: Attempts::default(),
            waited: Duration::ZERO,
            whole: JointWait::new(1),
        }
    }
}

impl<T: Send + 'static> Scan<T> {
    /// Makes this scan share the count of its waits with the other scans of its request.
    #[must_use]
    pub fn part_of(self, whole: &JointWait) -> Self {
        Self { whole: whole.clone(), ..self }
    }

    /// Returns the results of all steps.
    ///
    /// # Errors
    /// Those of a step, [`StoreError::OffloadUnavailable`] and [`StoreError::Overloaded`].
    pub fn all(mut self) -> BoxFuture<'static, Result<Vec<T>, StoreError>> {
        Box::pin(async move {
            let mut results = Vec::new();
            while self.next < self.plan.messages.len() {
                results.append(&mut self.advance().await?);
            }
            Ok(results)
        })
    }

    /// Returns the results of the first steps, as soon as there are any.
    ///
    /// # Errors
    /// As [`all`](Self::all).
    pub fn first(mut self) -> BoxFuture<'static, Result<Vec<T>, StoreError>> {
        Box::pin(async move {
            let mut results = Vec::new();
            while results.is_empty() && self.next < self.plan.messages.len() {
                results = self.advance().await?;
            }
            Ok(results)
        })
    }

    /// Runs steps for one time slice, after loading summaries if necessary.
    async fn advance(&mut self) -> Result<Vec<T>, StoreError> {
        let plan = Arc::clone(&self.plan);
        if self.loaded.is_empty() {
            (self.loaded, self.waited) = plan.prepare(self.next, self.waited).await?;
        }
        let content = GroupContent::after(&plan.store, plan.owner, &self.attempts);
        let step = Arc::clone(&self.step);
        let next = self.next;
        let loaded = std::mem::take(&mut self.loaded);
        let planned = Arc::clone(&plan);
        let cpu_clock = plan.store.environment().cpu_clock();
        let queued = Instant::now();
        let work = move || {
            let began = cpu_clock();
            let progress = planned.run_steps(&step, content, next, loaded);
            let computed = cpu_clock().saturating_sub(began);
            (progress, queued.elapsed().saturating_sub(computed))
        };
        let mut progress = self.run_slice(work).await?;
        self.next = progress.next;
        self.loaded = progress.loaded;
        if let Some((result, end, missing)) = progress.doubtful {
            let is_search = plan.kind != ScanKind::Listing;
            if !plan.store.fetch_all(is_search, plan.owner, missing, &mut self.attempts).await? {
                progress.results.push(result?);
                self.loaded.drain(..end - self.next);
                self.next = end;
            }
        }
        Ok(progress.results)
    }

    /// Runs a time slice, which also returns how long it has waited. Its own computing is no wait.
    async fn run_slice(
        &mut self,
        work: impl FnOnce() -> (Progress<T>, Duration) + Send + 'static,
    ) -> Result<Progress<T>, StoreError> {
        let plan = Arc::clone(&self.plan);
        let mut slice = std::pin::pin!(async {
            match plan.kind {
                ScanKind::Listing => plan.store.content_pool().run(work).await,
                ScanKind::Headers | ScanKind::Background => {
                    plan.store.search_pool().run(plan.payer(), work).await
                }
                ScanKind::Bodies => plan.store.body_pool().run(plan.payer(), work).await,
            }
        });
        if let Ok(ended) = timeout(WaitLog::LONG, &mut slice).await {
            let (progress, waited) = ended?;
            self.add_wait(waited);
            return Ok(progress);
        }
        // A read that hangs must be seen before it returns.
        self.add_wait(WaitLog::LONG);
        Ok(slice.await?.0)
    }

    /// Counts the request once, as soon as all its waits together have become long.
    fn add_wait(&mut self, waited: Duration) {
        let was_long = self.waited >= WaitLog::LONG;
        self.waited += waited;
        if !was_long
            && self.whole.add(waited, self.waited >= WaitLog::LONG)
            && self.plan.kind != ScanKind::Background
        {
            self.plan.store.read_waits().record_long();
        }
    }
}

impl Plan {
    /// Returns whether the messages are so few that the steps read their summaries themselves.
    fn is_direct(&self) -> bool {
        self.kind == ScanKind::Listing && self.messages.len() <= FEW_MESSAGES
    }

    /// Returns the account in whose turns the scan runs.
    fn payer(&self) -> AccountId {
        if self.kind == ScanKind::Background { AccountId([0; 16]) } else { self.owner.account }
    }

    /// Returns summaries from the message at `next` on, at least one, and the time that the scan has then waited.
    fn prepare(
        self: &Arc<Self>,
        next: usize,
        waited: Duration,
    ) -> BoxFuture<'static, Result<(Loaded, Duration), StoreError>> {
        let plan = Arc::clone(self);
        // The time for which a slow client does not poll the scan is no wait.
        independently(Box::pin(async move {
            let rest = plan.messages.get(next..).unwrap_or_default();
            if plan.is_direct() {
                let cached = rest.iter().map(|message| Some(plan.reader.cached(message.blob)?.bytes));
                return Ok((cached.collect(), waited));
            }
            if let Some(summary) = rest.first().and_then(|first| plan.reader.cached(first.blob)) {
                return Ok(([Some(summary.bytes)].into(), waited));
            }
            let began = Instant::now();
            let mut load = std::pin::pin!(plan.load(rest));
            // A scan counts once, as soon as all its waits together have become long.
            if plan.kind != ScanKind::Background && waited < WaitLog::LONG {
                match timeout(WaitLog::LONG.saturating_sub(waited), &mut load).await {
                    Ok(loaded) => return Ok((loaded?, waited + began.elapsed())),
                    Err(_) => plan.store.read_waits().record_long(),
                }
            }
            Ok((load.await?, waited + began.elapsed()))
        }))
    }

    /// Runs steps until the time slice is over, a summary is not in memory, or a step is doubtful. Blocks.
    fn run_steps<T>(
        &self,
        step: &Step<T>,
        mut content: GroupContent,
        next: usize,
        loaded: Loaded,
    ) -> Progress<T> {
        let slice = TimeSlice::begin();
        let mut progress = Progress { results: Vec::new(), next, loaded, doubtful: None };
        loop {
            let count = self.hand_over(progress.next, &mut progress.loaded, &mut content.at_hand);
            if count == 0 {
                return progress;
            }
            let end = progress.next + count;
            match (step(progress.next..end, &content), content.take_missing()) {
                (Ok(result), missing) if missing.is_empty() => progress.results.push(result),
                (result, missing) => {
                    progress.doubtful = Some((result, end, missing));
                    return progress;
                }
            }
            progress.loaded.drain(..count);
            progress.next = end;
            if slice.is_over() {
                return progress;
            }
        }
    }

    /// Extends the loaded summaries from memory, and puts those of one step at hand. Returns the number of its messages.
    fn hand_over(&self, next: usize, loaded: &mut Loaded, at_hand: &mut AtHand) -> usize {
        // A body can take a whole time slice, and a summary takes less than looking at the clock.
        let count_max = if self.kind == ScanKind::Bodies { 1 } else { STEP_MESSAGES };
        let messages = self.messages.get(next..).unwrap_or_default().iter().take(count_max);
        let others = messages.clone().skip(loaded.len());
        loaded.extend(others.map_while(|message| Some(Some(self.reader.cached(message.blob)?.bytes))));
        at_hand.summaries.clear();
        let summaries = messages.zip(&*loaded);
        at_hand
            .summaries
            .extend(summaries.filter_map(|(message, summary)| Some((message.blob, summary.clone()?))));
        at_hand.are_current = self.kind == ScanKind::Listing;
        loaded.len().min(count_max)
    }
}

/// The summaries of one step.
#[derive(Default)]
pub(crate) struct AtHand {
    summaries: Vec<(BlobId, Bytes)>,
    are_current: bool,
    /// The position of the last one that was asked for. Steps ask in order.
    cursor: AtomicUsize,
}

impl AtHand {
    /// Returns a summary in which everything but the preview is current.
    pub(crate) fn any(&self, blob: BlobId) -> Option<Bytes> {
        let cursor = self.cursor.load(Ordering::Relaxed);
        let count = self.summaries.len();
        let mut positions = (cursor..count).chain(0..cursor.min(count));
        let position = positions.find(|position| self.summaries[*position].0 == blob)?;
        self.cursor.store(position, Ordering::Relaxed);
        Some(self.summaries[position].1.clone())
    }

    /// Returns a summary in which every field is current.
    pub(crate) fn current(&self, blob: BlobId) -> Option<Bytes> {
        if self.are_current { self.any(blob) } else { None }
    }
}
