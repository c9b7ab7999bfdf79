//! A deposed leader's request that carries a later leader's commit index (databendlabs/openraft 2245).

use std::time::Duration;

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::time::timeout;

use crate::network::append_for_tests;
use crate::testing::Cluster;
use crate::types::{Entry, LogId, Vote, log_id};
use crate::{GroupOptions, NodeId, PeerCall, PeerCallKind, ReplicaId};

/// The term of the leader that sends the request.
const TERM: u64 = 3;

/// Sends a new replica two entries of [`TERM`] with this commit index, and returns whether it applies them.
async fn applies_entries(commit: LogId) -> bool {
    let cluster = Cluster::new(2, GroupOptions::default());
    let follower = cluster.node(2).start().await.expect("started");
    let entry = |index| Entry { log_id: log_id(TERM, index), payload: EntryPayload::Blank };
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(TERM, ReplicaId(1)),
        prev_log_id: None,
        entries: vec![entry(0), entry(1)],
        leader_commit: Some(commit),
    };
    let call = PeerCall {
        group: follower.id(),
        target: ReplicaId(2),
        node: NodeId(2),
        kind: PeerCallKind::AppendEntries,
        payload: append_for_tests(&request),
    };
    follower.serve(call).await.expect("appended");
    let mut status = follower.watch();
    let applied = status.wait_for(|status| status.applied.is_some());
    matches!(timeout(Duration::from_secs(1), applied).await, Ok(Ok(_)))
}

#[tokio::test(start_paused = true)]
async fn follower_accepts_only_a_commit_of_the_senders_term() {
    assert!(applies_entries(log_id(TERM, 1)).await);
    assert!(!applies_entries(log_id(TERM + 1, 5)).await);
    // A later leader may also have committed an older entry in the place of the sender's (Raft, figure 8).
    assert!(!applies_entries(log_id(TERM - 1, 1)).await);
}
