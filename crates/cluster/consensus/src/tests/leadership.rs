//! Leadership moves to the preferred replica when possible, with little effect on writes.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::testing::{Cluster, GROUP};
use crate::{GroupOptions, ReplicaId};

/// Maximum write stall caused by a planned transfer.
const STALL_MAX: Duration = Duration::from_millis(100);

async fn started() -> (Cluster, u64, u64) {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    let preferred = (1..=3).find(|number| *number != leader).expect("a follower");
    (cluster, leader, preferred)
}

fn prefer(cluster: &Cluster, preferred: u64) {
    for number in 1..=3 {
        cluster.group(number).prefer_leader(Some(ReplicaId(preferred)));
    }
}

/// Writes through the current leader for a while, and returns the longest write latency.
async fn write_for(cluster: &Cluster, time: Duration) -> Duration {
    let (end, mut longest) = (tokio::time::Instant::now() + time, Duration::ZERO);
    while tokio::time::Instant::now() < end {
        let begun = tokio::time::Instant::now();
        'written: loop {
            for number in 1..=3 {
                if cluster.node(number).set("a", "k", "v").await.is_ok() {
                    break 'written;
                }
            }
            sleep(Duration::from_millis(1)).await;
        }
        longest = longest.max(begun.elapsed());
    }
    longest
}

#[tokio::test(start_paused = true)]
async fn transfer_to_preferred_replica_barely_stalls_writes() {
    let (cluster, leader, preferred) = started().await;
    prefer(&cluster, preferred);
    let longest = write_for(&cluster, Duration::from_secs(4)).await;
    assert_eq!(
        cluster.presumed_leader(),
        Some(leader),
        "the preferred replica has not been ready for long enough"
    );
    assert!(longest < STALL_MAX, "{longest:?}");
    let longest = write_for(&cluster, Duration::from_secs(4)).await;
    assert_eq!(cluster.presumed_leader(), Some(preferred));
    assert!(longest < STALL_MAX, "{longest:?}");
    let term = cluster.group(preferred).status().term;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(cluster.group(preferred).status().term, term, "leadership is stable");
}

#[tokio::test(start_paused = true)]
async fn quiesced_group_is_transferred_and_quiesces_again() {
    let (cluster, _, preferred) = started().await;
    cluster.quiesced().await;
    prefer(&cluster, preferred);
    sleep(Duration::from_secs(8)).await;
    cluster.quiesced().await;
    assert_eq!(cluster.presumed_leader(), Some(preferred));
}

#[tokio::test(start_paused = true)]
async fn no_transfer_to_unreachable_or_declining_node() {
    let (cluster, leader, preferred) = started().await;
    cluster.network.cut(preferred, true);
    prefer(&cluster, preferred);
    let longest = write_for(&cluster, Duration::from_secs(20)).await;
    assert!(longest < STALL_MAX, "{longest:?}");
    assert_eq!(cluster.presumed_leader(), Some(leader));
    cluster.node(preferred).groups.decline_leadership(true);
    cluster.network.cut(preferred, false);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.leader().await, leader);
    cluster.node(preferred).groups.decline_leadership(false);
    sleep(Duration::from_secs(8)).await;
    assert_eq!(cluster.leader().await, preferred);
}

#[tokio::test(start_paused = true)]
async fn stopping_node_transfers_to_healthy_replica() {
    for is_unreachable in [false, true] {
        let (cluster, leader, other) = started().await;
        let last = 6 - leader - other;
        // The first heartbeats have been answered.
        sleep(Duration::from_secs(2)).await;
        cluster.network.cut(other, is_unreachable);
        sleep(Duration::from_secs(1)).await;
        cluster.node(leader).groups.decline_leadership(true);
        let handed_over = cluster.node(leader).groups.transfer_leadership();
        timeout(STALL_MAX, handed_over).await.expect("it does not wait for an unreachable replica");
        let longest = write_for(&cluster, Duration::from_secs(1)).await;
        assert!(longest < STALL_MAX, "{longest:?}");
        let now = cluster.leader().await;
        assert!(now == last || (now == other && !is_unreachable), "{now} leads");
        assert!(cluster.node(now).groups.get(GROUP).is_ok());
    }
}

/// The blank entry that precedes a transfer would never be committed.
#[tokio::test(start_paused = true)]
async fn isolated_leader_gives_up_transfer() {
    let (cluster, leader, other) = started().await;
    cluster.network.cut(leader, true);
    let cut_off = cluster.group(leader);
    let handed_over = timeout(Duration::from_secs(10), cut_off.transfer_leader(ReplicaId(other)));
    assert!(handed_over.await.expect("the transfer returns").is_err());
}

/// A node that shuts down closes its listener after the transfer, and so never learns what its successor has committed.
#[tokio::test(start_paused = true)]
async fn proposal_ends_promptly_on_a_former_leader() {
    let options = GroupOptions {
        election_timeout_min: Duration::from_secs(9),
        election_timeout_max: Duration::from_secs(12),
        ..GroupOptions::default()
    };
    let cluster = Cluster::started(3, options).await;
    let leader = cluster.leader().await;
    let group = cluster.group(leader);
    cluster.network.cut(leader, true);
    let mut proposal = std::pin::pin!(cluster.node(leader).set("a", "k", "v"));
    assert!(timeout(Duration::from_secs(1), &mut proposal).await.is_err());
    let heartbeat = openraft::raft::AppendEntriesRequest {
        vote: crate::types::Vote::new_committed(group.status().term + 1, ReplicaId(leader % 3 + 1)),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    assert_eq!(group.raft.append_entries(heartbeat).await, Ok(Ok(None)));
    let outcome = timeout(Duration::from_secs(1), proposal).await;
    assert!(matches!(outcome, Ok(Err(crate::Error::OutcomeUnknown))), "{outcome:?}");
}
