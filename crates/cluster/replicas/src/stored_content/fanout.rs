//! Streams an upload to the followers. A quorum must keep up, and the others may lag by a bounded amount.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use mailstore::ids::ReplicaId;
use mailstore::ports::Piece;
use mailstore::{BlobId, GroupId, StoreError};
use tokio::time::Instant;

use super::peers::{AckRequirements, ContentPush, Followers};

/// Maximum lag of a follower in bytes.
const LAG_BYTES_MAX: usize = 1024 * 1024;
/// Total time that one upload waits for lagging followers before it drops them.
const LAG_TIME_MAX: Duration = Duration::from_secs(1);

/// An upload to the followers that have kept up.
pub(super) struct Fanout {
    group: GroupId,
    uploads: Vec<FollowerUpload>,
    needs: AckRequirements,
    lag_budget: Duration,
}

/// The upload to one follower.
struct FollowerUpload {
    replica: ReplicaId,
    follower: Follower,
    waiting: VecDeque<Piece>,
}

enum Follower {
    Ready(Box<dyn ContentPush>),
    Sending(BoxFuture<'static, Result<Box<dyn ContentPush>, StoreError>>),
    Failed,
}

impl Fanout {
    pub(super) fn begin(followers: &Followers, group: GroupId, size: u64) -> Self {
        let uploads = followers.peers.iter().map(|(replica, peer)| FollowerUpload {
            replica: *replica,
            follower: Follower::Ready(peer.push(group, size)),
            waiting: VecDeque::new(),
        });
        Self { group, uploads: uploads.collect(), needs: followers.needs.clone(), lag_budget: LAG_TIME_MAX }
    }

    /// Returns the acknowledgements required for the upload to count as stored.
    pub(super) fn needs(&self) -> &AckRequirements {
        &self.needs
    }

    /// Sends bytes, and waits until enough followers have accepted everything so far. A follower that lags too far is
    /// dropped and gets the blob through repair.
    pub(super) async fn push(&mut self, data: &Piece) -> Result<(), StoreError> {
        for upload in &mut self.uploads {
            upload.waiting.push_back(data.clone());
        }
        self.wait_for_quorum().await?;
        if self.uploads.iter().any(FollowerUpload::lags) {
            let began = Instant::now();
            let all = join_all(self.uploads.iter_mut().map(FollowerUpload::catch_up));
            // A timeout is no error: whoever still lags afterwards is dropped below.
            let _ = tokio::time::timeout(self.lag_budget, all).await;
            self.lag_budget = self.lag_budget.saturating_sub(began.elapsed());
        }
        let group = self.group.0;
        self.uploads.retain(|upload| {
            let keeps_up = !upload.lags() && !matches!(upload.follower, Follower::Failed);
            if !keeps_up {
                tracing::warn!(group, replica = %upload.replica, "dropping a slow or failed follower from an upload");
            }
            keeps_up
        });
        Ok(())
    }

    async fn wait_for_quorum(&mut self) -> Result<(), StoreError> {
        let uploads = self.uploads.iter_mut();
        let mut sending: FuturesUnordered<_> =
            uploads.map(|upload| async { upload.catch_up().await.map(|()| upload.replica) }).collect();
        let mut acked_by = BTreeSet::new();
        let mut failures = Vec::new();
        while !self.needs.are_met_by(&acked_by) {
            match sending.next().await {
                Some(Ok(replica)) => _ = acked_by.insert(replica),
                Some(Err(error)) => failures.push(error),
                None => return Err(no_quorum(&failures)),
            }
        }
        // Let the other followers make whatever progress they can without waiting.
        while sending.next().now_or_never().flatten().is_some() {}
        Ok(())
    }

    /// Finishes the upload. Each future yields its replica once the blob is durable there.
    pub(super) fn finish(
        self,
        blob: BlobId,
    ) -> FuturesUnordered<impl Future<Output = Result<ReplicaId, StoreError>>> {
        let uploads = self.uploads.into_iter();
        uploads.map(|upload| upload.finish(blob)).collect()
    }
}

/// Returns the error of an upload that too many followers have failed. If they all lack space, a retry would only delay the refusal.
pub(super) fn no_quorum(failures: &[StoreError]) -> StoreError {
    if !failures.is_empty() && failures.iter().all(|failure| *failure == StoreError::NoSpace) {
        StoreError::NoSpace
    } else {
        StoreError::unavailable("the upload did not reach a quorum")
    }
}

impl FollowerUpload {
    fn lags(&self) -> bool {
        self.waiting.iter().map(|piece| piece.raw().len()).sum::<usize>() > LAG_BYTES_MAX
    }

    /// Waits until the follower has accepted all queued chunks. Cancel-safe: the next call resumes.
    async fn catch_up(&mut self) -> Result<(), StoreError> {
        loop {
            if let Follower::Sending(sending) = &mut self.follower {
                let sent = sending.await;
                self.follower = Follower::Failed;
                self.follower = Follower::Ready(sent?);
            }
            let Some(data) = self.waiting.pop_front() else {
                return Ok(());
            };
            self.follower = match std::mem::replace(&mut self.follower, Follower::Failed) {
                Follower::Ready(mut follower) => {
                    let sending = async move { follower.push(data).await.map(|()| follower) };
                    Follower::Sending(sending.boxed())
                }
                Follower::Sending(_) | Follower::Failed => return Err(StoreError::OutcomeUnknown),
            };
        }
    }

    async fn finish(mut self, blob: BlobId) -> Result<ReplicaId, StoreError> {
        self.catch_up().await?;
        match self.follower {
            Follower::Ready(follower) => follower.finish(blob).await.map(|()| self.replica),
            Follower::Sending(_) | Follower::Failed => Err(StoreError::OutcomeUnknown),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use bytes::Bytes;
    use mailstore::ports::BoxStream;
    use parking_lot::Mutex;

    use super::super::peers::ContentPeer;
    use super::*;

    const PIECE: usize = 64 * 1024;
    const PIECES: usize = 100;

    /// A follower that accepts a chunk after this delay, or never, and counts the bytes.
    #[derive(Clone)]
    struct Fake {
        piece_time: Option<Duration>,
        sent: Arc<Mutex<usize>>,
    }

    #[async_trait]
    impl ContentPeer for Fake {
        fn push(&self, _: GroupId, _: u64) -> Box<dyn ContentPush> {
            Box::new(self.clone())
        }

        async fn fetch(
            &self,
            _: rpc::ContentRequest,
        ) -> Result<BoxStream<Result<rpc::ContentPiece, StoreError>>, StoreError> {
            Err(StoreError::ContentUnavailable)
        }

        async fn fetch_batch(&self, _: GroupId, _: Vec<BlobId>) -> Result<Vec<Bytes>, StoreError> {
            Ok(Vec::new())
        }
    }

    #[async_trait]
    impl ContentPush for Fake {
        async fn push(&mut self, data: Piece) -> Result<(), StoreError> {
            match self.piece_time {
                Some(time) if time.is_zero() => {}
                Some(time) => tokio::time::sleep(time).await,
                None => std::future::pending().await,
            }
            *self.sent.lock() += data.raw().len();
            Ok(())
        }

        async fn finish(self: Box<Self>, _: BlobId) -> Result<(), StoreError> {
            Ok(())
        }
    }

    /// Uploads to two followers, one of which is required. Returns the time spent sending, and the followers that
    /// received everything.
    async fn send(piece_times: [Option<u64>; 2]) -> (Duration, Vec<u64>) {
        let mut followers = Followers::default();
        let fakes = piece_times
            .map(|time| Fake { piece_time: time.map(Duration::from_millis), sent: Arc::default() });
        for (number, fake) in (0..).zip(&fakes) {
            followers.add(ReplicaId(number), Arc::new(fake.clone()));
        }
        followers.require([0, 1].map(ReplicaId).into(), 1);
        let began = tokio::time::Instant::now();
        let mut sending = Fanout::begin(&followers, GroupId(1), 0);
        for _ in 0..PIECES {
            let data = Bytes::from_static(&[0; PIECE]).into();
            sending.push(&data).await.expect("one follower is enough");
        }
        let took = began.elapsed();
        let finished: Vec<_> = sending.finish(BlobId([0; 32])).collect().await;
        let mut acked_by: Vec<u64> = finished.into_iter().flatten().map(|replica| replica.0).collect();
        acked_by.sort_unstable();
        for (number, fake) in (0..).zip(&fakes) {
            assert_eq!(*fake.sent.lock() == PIECE * PIECES, acked_by.contains(&number));
        }
        (took, acked_by)
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_follower_is_dropped() {
        for piece_times in [[Some(0), None], [Some(1), None]] {
            let (took, acked_by) = send(piece_times).await;
            assert!(took < LAG_TIME_MAX * 2, "{took:?}");
            assert_eq!(acked_by, [0]);
        }
        assert_eq!(send([None, Some(1)]).await.1, [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn slightly_slower_followers_get_everything() {
        for piece_times in [[Some(0), Some(0)], [Some(10), Some(11)], [Some(5), Some(1)]] {
            assert_eq!(send(piece_times).await.1, [0, 1], "{piece_times:?}");
        }
    }
}
