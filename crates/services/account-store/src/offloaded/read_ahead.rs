//! Decides what to read ahead, and knows which bodies are on their way.
//!
//! A *run* is a stretch of a pack that a reader goes through, forwards or backwards. Each miss at its end reads ahead by half of
//! what the run has read, so that no order of reads takes more than 1.5 times its bytes from the bucket.

use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, stream};
use lru::LruCache;
use mailstore::AccountId;
use mailstore::offload::{PackContents, PackId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::pack_map::Place;

const MIB: u64 = 1024 * 1024;
/// The most that one miss reads ahead, and the size of its requests.
const WINDOW_BYTES_MAX: u64 = 16 * MIB;
const REQUEST_BYTES: u64 = MIB;
/// A run may skip this many bodies, since a pack keeps deleted ones.
const GAP_MAX: u32 = 4;
/// A run ends after this time without a miss.
const PAUSE_MAX: Duration = Duration::from_secs(60);
const RUNS_PER_ACCOUNT: usize = 4;
const ACCOUNTS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");
/// Further requests are dropped, which only costs time.
const QUEUE_MAX: usize = 128;

/// The runs and requests of a node.
pub(super) struct ReadAhead {
    accounts: Mutex<LruCache<AccountId, Reads>>,
    sender: mpsc::Sender<Flight>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<Flight>>,
}

/// A request for consecutive bodies of a pack. Readers wait for it until it is dropped.
pub(super) struct Flight {
    pub(super) account: AccountId,
    pub(super) pack: Arc<(PackId, PackContents)>,
    pub(super) numbers: Range<u32>,
    /// The place of the bodies in the object.
    pub(super) bytes: Range<u64>,
    _ended: watch::Sender<()>,
}

/// A [`Flight`] as a reader sees it.
#[derive(Clone)]
pub(super) struct Pending {
    pub(super) ended: watch::Receiver<()>,
    pub(super) is_ahead: bool,
}

#[derive(Default)]
struct Reads {
    /// The newest last.
    runs: Vec<Run>,
    flights: Vec<(PackId, Range<u32>, Pending)>,
}

struct Run {
    pack: PackId,
    numbers: Range<u32>,
    /// What the run has read or requested, also in earlier packs.
    bytes: u64,
    /// Set if the run has reached the end of its pack in that direction.
    left_by: Option<Direction>,
    last_miss: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forwards,
    Backwards,
}

impl Default for ReadAhead {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE_MAX);
        Self { accounts: Mutex::new(LruCache::new(ACCOUNTS_MAX)), sender, receiver: receiver.into() }
    }
}

impl ReadAhead {
    /// Returns the newest request that will bring a body.
    pub(super) fn pending(&self, account: AccountId, place: &Place) -> Option<Pending> {
        let mut accounts = self.accounts.lock();
        let found = accounts.get(&account)?.flights.iter().rfind(|(pack, numbers, pending)| {
            *pack == place.pack.0 && numbers.contains(&place.number) && pending.is_running()
        });
        found.map(|(.., pending)| pending.clone())
    }

    /// Records that a reader requests a body itself, and queues what is worth reading ahead.
    pub(super) fn begin(&self, account: AccountId, place: &Place, cache_bytes: u64) -> Flight {
        let mut accounts = self.accounts.lock();
        let reads = accounts.get_or_insert_mut(account, Reads::default);
        reads.flights.retain(|(.., pending)| pending.is_running());
        for numbers in reads.extend_run(place, WINDOW_BYTES_MAX.min(cache_bytes / 16)) {
            drop(self.sender.try_send(reads.flight(account, place, numbers, true)));
        }
        reads.flight(account, place, place.number..place.number + 1, false)
    }

    /// Returns the requests to make. Never ends.
    pub(super) fn queued(&self) -> impl Stream<Item = Flight> {
        stream::unfold(&self.receiver, async |receiver| {
            let flight = receiver.lock().await.recv().await?;
            Some((flight, receiver))
        })
    }
}

impl Pending {
    fn is_running(&self) -> bool {
        self.ended.has_changed().is_ok()
    }
}

impl Reads {
    fn flight(&mut self, account: AccountId, place: &Place, numbers: Range<u32>, is_ahead: bool) -> Flight {
        let (sender, ended) = watch::channel(());
        self.flights.push((place.pack.0, numbers.clone(), Pending { ended, is_ahead }));
        let start = packs::mail::FIRST_FRAME + frame_bytes(place, 0..numbers.start);
        Flight {
            account,
            pack: Arc::clone(&place.pack),
            bytes: start..start + frame_bytes(place, numbers.clone()),
            numbers,
            _ended: sender,
        }
    }

    /// Adds a miss to its run, and returns the bodies of each request that reads ahead, the nearest first.
    fn extend_run(&mut self, place: &Place, window_max: u64) -> Vec<Range<u32>> {
        let pack = place.pack.0;
        let number = place.number;
        self.runs.retain(|run| run.last_miss.elapsed() < PAUSE_MAX);
        if self.runs.iter().any(|run| run.pack == pack && run.numbers.contains(&number)) {
            return Vec::new();
        }
        let continued =
            self.runs.iter().enumerate().find_map(|(index, run)| Some((index, run.continued_by(place)?)));
        let before = continued.map(|(index, _)| self.runs.remove(index));
        let mut run = Run {
            pack,
            numbers: number..number + 1,
            bytes: place.frame_bytes() + before.as_ref().map_or(0, |before| before.bytes),
            left_by: None,
            last_miss: Instant::now(),
        };
        if let Some(before) = before.filter(|before| before.pack == pack) {
            run.numbers = number.min(before.numbers.start)..before.numbers.end.max(number + 1);
        }
        let requests = continued.map(|(_, direction)| run.advance(place, direction, window_max));
        if self.runs.len() == RUNS_PER_ACCOUNT {
            self.runs.remove(0);
        }
        self.runs.push(run);
        requests.unwrap_or_default()
    }
}

impl Run {
    /// Returns in which direction a miss continues this run, if it does.
    fn continued_by(&self, place: &Place) -> Option<Direction> {
        let is_near = |distance: Option<u32>| distance.is_some_and(|distance| distance <= GAP_MAX);
        let number = place.number;
        let is_same_pack = self.pack == place.pack.0;
        let after = is_same_pack.then_some(self.numbers.end);
        let after = after.or((self.left_by == Some(Direction::Forwards)).then_some(0));
        let before = is_same_pack.then_some(self.numbers.start);
        let before = before.or((self.left_by == Some(Direction::Backwards)).then(|| body_count(place)));
        if is_near(after.and_then(|after| number.checked_sub(after))) {
            return Some(Direction::Forwards);
        }
        is_near(before.and_then(|before| before.checked_sub(number + 1))).then_some(Direction::Backwards)
    }

    fn advance(&mut self, place: &Place, direction: Direction, window_max: u64) -> Vec<Range<u32>> {
        let mut left = window_max.min(self.bytes / 2);
        let mut filled = 0;
        let mut requests: Vec<Range<u32>> = Vec::new();
        loop {
            let next = match direction {
                Direction::Forwards => Some(self.numbers.end).filter(|next| *next < body_count(place)),
                Direction::Backwards => self.numbers.start.checked_sub(1),
            };
            let Some(next) = next else {
                self.left_by = Some(direction);
                return requests;
            };
            let bytes = frame_bytes(place, next..next + 1);
            if bytes > left {
                return requests;
            }
            left -= bytes;
            filled += bytes;
            self.bytes += bytes;
            let with_next = |numbers: &Range<u32>| numbers.start.min(next)..numbers.end.max(next + 1);
            self.numbers = with_next(&self.numbers);
            match requests.last_mut() {
                Some(last) if filled <= REQUEST_BYTES => *last = with_next(last),
                Some(_) | None => {
                    requests.push(next..next + 1);
                    filled = bytes;
                }
            }
        }
    }
}

fn body_count(place: &Place) -> u32 {
    u32::try_from(place.pack.1.bodies.len()).unwrap_or(u32::MAX)
}

fn frame_bytes(place: &Place, numbers: Range<u32>) -> u64 {
    let bodies = place.pack.1.bodies.get(numbers.start as usize..numbers.end as usize);
    bodies.into_iter().flatten().map(|body| u64::from(body.frame_bytes)).sum()
}
