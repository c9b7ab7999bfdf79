//! Coalesces commit index updates: a follower gets them periodically and after the last entry.
//!
//! openraft sends each new commit index immediately, in its own message if there is nothing else to send. When clients
//! store mail sequentially, that is every second message between replicas. Nothing waits for it: the leader has already
//! applied the entries and replied, and a follower that becomes leader commits them itself. A follower that is updated
//! periodically also applies several entries at once, which is cheaper.

use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use crate::types::{LogId, TypeConfig};

type Request = AppendEntriesRequest<TypeConfig>;

/// The commit index last sent to a follower, and when.
#[derive(Clone, Copy)]
struct SentCommit {
    commit: Option<LogId>,
    at: Instant,
}

/// Sends the commit index every `commit_delay` while entries flow, and that long after the last entry. Requests without
/// entries are delayed until then, and dropped if a later request supersedes them. The first request is sent
/// immediately, because it may probe the follower's log.
pub(super) fn coalesced<S>(requests: S, commit_delay: Duration) -> impl Stream<Item = Request> + Unpin + Send
where
    S: Stream<Item = Request> + Unpin + Send,
{
    let coalesced = stream::unfold((requests.fuse(), None), move |(mut requests, last_sent)| async move {
        let mut request = requests.next().await?;
        let until = Instant::now() + commit_delay;
        while last_sent.is_some()
            && request.entries.is_empty()
            && let Ok(Some(later)) = timeout_at(until, requests.next()).await
        {
            request = later;
        }
        let last_sent = defer_commit(&mut request, last_sent, commit_delay);
        Some((request, (requests, Some(last_sent))))
    });
    Box::pin(coalesced)
}

/// Holds back the new commit index if it can wait: uncommitted entries are always followed by a request that reports
/// their commit.
fn defer_commit(request: &mut Request, last_sent: Option<SentCommit>, commit_delay: Duration) -> SentCommit {
    let now = Instant::now();
    let committed = request.leader_commit.map(|id| id.index());
    let last = request.entries.last().map(|entry| entry.log_id.index());
    match last_sent {
        Some(last_sent) if last > committed && now < last_sent.at + commit_delay => {
            request.leader_commit = last_sent.commit;
            last_sent
        }
        _ => SentCommit { commit: request.leader_commit, at: now },
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use openraft::EntryPayload;
    use tokio::time::sleep;

    use super::*;
    use crate::ids::ReplicaId;
    use crate::types::{Entry, Vote, log_id};

    /// Returns a request with these entries and commit index.
    fn request(entries: Range<u64>, commit: u64) -> Request {
        let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
        Request {
            vote: Vote::new_committed(1, ReplicaId(1)),
            prev_log_id: None,
            entries: entries.map(entry).collect(),
            leader_commit: Some(log_id(1, commit)),
        }
    }

    /// Feeds in requests, each after a delay in milliseconds, and returns the time, entry count and commit index of
    /// those that are sent.
    async fn sent(requests: Vec<(u64, Request)>) -> Vec<(u128, usize, u64)> {
        let start = tokio::time::Instant::now();
        let requests = stream::iter(requests).then(|(pause, request)| async move {
            sleep(Duration::from_millis(pause)).await;
            request
        });
        coalesced(Box::pin(requests), Duration::from_millis(25))
            .map(|request| {
                let commit = request.leader_commit.map_or(0, |id| id.index());
                (start.elapsed().as_millis(), request.entries.len(), commit)
            })
            .collect()
            .await
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_sent_periodically_and_after_last_entry() {
        let requests = vec![
            (0, request(0..0, 1)),
            (10, request(2..3, 1)),
            (1, request(0..0, 2)),
            (1, request(3..5, 2)),
            (20, request(5..6, 4)),
            (1, request(0..0, 5)),
            (99, request(0..0, 5)),
        ];
        assert_eq!(
            sent(requests).await,
            [(0, 0, 1), (10, 1, 1), (12, 2, 1), (32, 1, 4), (58, 0, 5), (132, 0, 5)]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_not_delayed_for_committed_entries() {
        let requests = vec![(0, request(0..0, 9)), (1, request(5..10, 9))];
        assert_eq!(sent(requests).await, [(0, 0, 9), (1, 5, 9)]);
    }
}
