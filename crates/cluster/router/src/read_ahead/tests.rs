//! Tests of reading in pieces, from a source of numbered items.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{FutureExt, TryStreamExt, future, stream};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::*;

const ITEM_BYTES: u64 = 64 * 1024;
const MEMORY_BYTES: u64 = 16 * 1024 * 1024;
/// Time that the source takes for an item.
const ITEM_TIME: Duration = Duration::from_millis(1);

#[derive(Default)]
struct Source {
    open_streams: AtomicU64,
    /// The number of items of each piece.
    pieces: Mutex<Vec<u64>>,
    fails_at: Option<u64>,
    /// Whether it sends everything, however little was requested.
    ignores_size: bool,
}

struct OpenStream(Arc<Source>);

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.open_streams.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Clone)]
struct Numbers(Arc<Source>, Range<u64>);

impl Pieces for Numbers {
    type Item = u64;

    fn size_of(_: &u64) -> u64 {
        ITEM_BYTES
    }

    fn remaining_bytes(&self) -> u64 {
        (self.1.end - self.1.start) * ITEM_BYTES
    }

    fn open_piece(&mut self, bytes: u64) -> BoxFuture<'static, Result<Items<u64>, StoreError>> {
        let Self(source, Range { start, end }) = self.clone();
        let end = if source.ignores_size { end } else { end.min(start + bytes / ITEM_BYTES) };
        source.pieces.lock().push(end - start);
        source.open_streams.fetch_add(1, Ordering::Relaxed);
        let open = OpenStream(source);
        let items = stream::iter(start..end).then(move |number| {
            let item = (open.0.fails_at != Some(number)).then_some(number);
            sleep(ITEM_TIME).map(move |()| item.ok_or(StoreError::ContentUnavailable))
        });
        future::ok(items.boxed()).boxed()
    }

    fn advance(&mut self, number: &u64) {
        self.1.start = number + 1;
    }
}

async fn read(shared: &ReadAhead, source: &Arc<Source>, count: u64) -> Items<u64> {
    shared.read(Numbers(Arc::clone(source), 0..count)).await.expect("opened")
}

fn lent_bytes(shared: &ReadAhead) -> u64 {
    MEMORY_BYTES - shared.memory.available_permits() as u64 * 1024
}

#[tokio::test(start_paused = true)]
async fn stalled_consumers_hold_no_stream_and_soon_no_memory() {
    for ignores_size in [false, true] {
        let shared = ReadAhead::new(MEMORY_BYTES);
        let source = Arc::new(Source { ignores_size, ..Source::default() });
        let mut stalled = Vec::new();
        for _ in 0..100 {
            let mut items = read(&shared, &source, 200).await;
            assert_eq!(items.next().await, Some(Ok(0)));
            stalled.push(items);
        }
        sleep(ITEM_TIME * 100).await;
        assert_eq!(source.open_streams.load(Ordering::Relaxed), 0);
        assert!(lent_bytes(&shared) > 0);
        sleep(LOAN_TIME_MAX).await;
        assert_eq!(lent_bytes(&shared), 0);
        sleep(HOLD_TIME_MAX).await;
        for items in stalled.into_iter().step_by(33) {
            assert_eq!(items.try_collect::<Vec<_>>().await, Ok(Vec::from_iter(1..200)));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pieces_grow_for_a_fast_consumer_and_stay_small_for_a_slow_one() {
    let (small, large) = (PIECE_BYTES_MIN / ITEM_BYTES, PIECE_BYTES_MAX / ITEM_BYTES);
    for (memory, pause, expected) in [(MEMORY_BYTES, 0, large), (MEMORY_BYTES, 1000, small), (0, 0, small)] {
        let source = Arc::<Source>::default();
        let mut items = read(&ReadAhead::new(memory), &source, 400).await;
        for number in 0..400 {
            assert_eq!(items.next().await, Some(Ok(number)));
            sleep(Duration::from_millis(pause)).await;
        }
        assert_eq!(items.next().await, None);
        let pieces = source.pieces.lock();
        assert_eq!(pieces[pieces.len() - 2], expected);
        assert!(pieces.iter().sum::<u64>() <= 400 + FIRST_PIECE_BYTES / ITEM_BYTES, "{pieces:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn error_follows_the_items_before_it_and_ends_the_stream() {
    for (count, fails_at, pause) in [(2, 1, 0), (100, 0, 0), (100, 40, 0), (100, 5, 60)] {
        let source = Arc::new(Source { fails_at: Some(fails_at), ..Source::default() });
        let items = read(&ReadAhead::new(MEMORY_BYTES), &source, count).await;
        let paced = items.then(|item| sleep(Duration::from_secs(pause)).map(|()| item));
        let expected = (0..fails_at).map(Ok).chain([Err(StoreError::ContentUnavailable)]);
        assert_eq!(paced.collect::<Vec<_>>().await, Vec::from_iter(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_the_response_ends_its_call() {
    let (shared, source) = (ReadAhead::new(MEMORY_BYTES), Arc::<Source>::default());
    drop(read(&shared, &source, 400).await);
    tokio::task::yield_now().await;
    assert_eq!((source.open_streams.load(Ordering::Relaxed), lent_bytes(&shared)), (0, 0));
}
