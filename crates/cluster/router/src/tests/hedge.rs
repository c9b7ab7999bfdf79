//! Tests of hedged content reads.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::StoreError;
use mailstore::ids::{MailboxId, Uid};
use mailstore::ports::Mail;
use mailstore::query::{ContentChunk, ContentRange, ReadPermit};
use testkit::RecordedMetrics;

use super::durations::durations;
use super::fake::FakeNode;
use super::{ID, caller_in, router};
use crate::Router;

const CONTENT: &[u8] = b"abcdef";

/// Returns the content as the response to one range, in chunks of `size` bytes.
fn chunks(size: usize) -> Vec<ContentChunk> {
    let pieces = CONTENT.chunks(size).enumerate();
    let count = CONTENT.len().div_ceil(size);
    let chunk = |(index, piece): (usize, &[u8])| ContentChunk {
        range: 0,
        bytes: Bytes::copy_from_slice(piece),
        last: index + 1 == count,
        missing: false,
        unpacked_size: None,
    };
    pieces.map(chunk).collect()
}

fn node(delay: u64, content: Option<Vec<ContentChunk>>) -> Arc<FakeNode> {
    let node = FakeNode::following(Vec::new());
    *node.content.lock() = (Duration::from_millis(delay), content);
    Arc::new(node)
}

/// Returns a router for which the first node is the nearest.
fn near(nodes: &[&Arc<FakeNode>]) -> Router {
    let near = (0..nodes.len()).map(|number| format!("node-{number}"));
    router(nodes).with_near(near.collect())
}

async fn read(nodes: &[&Arc<FakeNode>]) -> (Result<Vec<u8>, StoreError>, Duration) {
    read_by(&near(nodes)).await
}

/// Reads by permit, and returns the result and the elapsed time.
async fn read_by(router: &Router) -> (Result<Vec<u8>, StoreError>, Duration) {
    let caller = caller_in(ID);
    let permit =
        ReadPermit { signed: Bytes::new(), messages: Vec::new(), accepts_packed: false, reads_bucket: false };
    let range = ContentRange { uid: Uid::MIN, offset: 10, length: 6 };
    let begun = tokio::time::Instant::now();
    let read = async {
        let chunks = router.content_by_permit(&caller, MailboxId(1), permit, vec![range]);
        let chunks: Vec<_> = chunks.await?.try_collect().await?;
        Ok(chunks.iter().flat_map(|chunk| chunk.bytes.to_vec()).collect())
    };
    (read.await, begun.elapsed())
}

fn asked(nodes: &[&Arc<FakeNode>]) -> Vec<usize> {
    nodes.iter().map(|node| node.asked.lock().0).collect()
}

#[tokio::test(start_paused = true)]
async fn fast_nearest_replica_is_not_hedged() {
    let nodes = [&node(40, Some(chunks(2))), &node(0, Some(chunks(2)))];
    let (read, took) = read(&nodes).await;
    assert_eq!(read.as_deref(), Ok(CONTENT));
    assert_eq!((took, asked(&nodes)), (Duration::from_millis(40), vec![1, 0]));
}

#[tokio::test(start_paused = true)]
async fn slow_replica_is_hedged_and_first_response_wins() {
    let nodes = [&node(60_000, Some(chunks(2))), &node(10, Some(chunks(3))), &node(0, Some(chunks(2)))];
    let (read, took) = read(&nodes).await;
    assert_eq!(read.as_deref(), Ok(CONTENT));
    assert_eq!((took, asked(&nodes)), (Duration::from_millis(60), vec![1, 1, 0]));
}

#[tokio::test(start_paused = true)]
async fn hedged_latency_is_recorded_per_replica() {
    let nodes = [&node(60_000, Some(chunks(6))), &node(10, Some(chunks(6)))];
    let recorded = RecordedMetrics::default();
    let (read, _) = read_by(&near(&nodes).with_meter(&recorded.meter())).await;
    assert_eq!(read.as_deref(), Ok(CONTENT));
    // The slow request was cancelled when the other one responded.
    assert_eq!(durations(&recorded, "node-0"), [0.06]);
    assert_eq!(durations(&recorded, "node-1"), [0.01]);
}

#[tokio::test(start_paused = true)]
async fn failed_replica_is_skipped_without_delay() {
    let nodes = [&node(0, None), &Arc::new(FakeNode::down()), &node(5, Some(chunks(6)))];
    let (read, took) = read(&nodes).await;
    assert_eq!(read.as_deref(), Ok(CONTENT));
    assert_eq!(took, Duration::from_millis(5));
}

#[tokio::test(start_paused = true)]
async fn next_replica_resumes_at_the_same_offset() {
    let mut broken = chunks(2);
    broken.truncate(2);
    let rest = chunks(6).into_iter().map(|chunk| ContentChunk { bytes: chunk.bytes.slice(4..), ..chunk });
    let nodes = [&node(0, Some(broken)), &node(0, Some(rest.collect()))];
    let (read, _) = read(&nodes).await;
    assert_eq!(read.as_deref(), Ok(CONTENT));
    let rest = ContentRange { uid: Uid::MIN, offset: 14, length: 2 };
    assert_eq!(*nodes[1].asked.lock(), (1, vec![rest]));
}

/// The leader's result is final, and it gets the full retry deadline.
#[tokio::test(start_paused = true)]
async fn falls_back_to_leader_when_all_replicas_fail() {
    let nodes = [&node(0, None), &node(0, None)];
    let (read, took) = read(&nodes).await;
    assert!(matches!(read, Err(StoreError::Unavailable(_))), "{read:?}");
    assert!(took >= Duration::from_secs(29) && took <= Duration::from_secs(31), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn falls_back_to_leader_when_only_holder_stalls() {
    let nodes = [&node(600_000, Some(chunks(2))), &node(0, None)];
    let (read, took) = read(&nodes).await;
    assert!(matches!(read, Err(StoreError::Unavailable(_))), "{read:?}");
    assert!(took <= Duration::from_secs(41), "{took:?}");
}
