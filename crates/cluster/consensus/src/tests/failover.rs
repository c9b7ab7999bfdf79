//! How long writes stall after a leader dies.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::GroupOptions;
use crate::testing::Cluster;

/// Maximum stall. The leader's lease accounts for 1.2 s of it.
const STALL_MAX: Duration = Duration::from_secs(2);

const HALF_A_MINUTE: Duration = Duration::from_secs(30);

/// Returns the time until any node acknowledges a write.
async fn stall(cluster: &Cluster, dead: u64, since: Instant) -> Duration {
    loop {
        for number in (1..=3).filter(|number| *number != dead) {
            let write = cluster.node(number).set("a", "k", "2");
            if let Ok(Ok(_)) = timeout(Duration::from_millis(50), write).await {
                return since.elapsed();
            }
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Kills the leader `used` after a write, and measures how long writes stall.
async fn kill_after(used: Duration) -> Duration {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    sleep(used).await;
    cluster.network.cut(leader, true);
    stall(&cluster, leader, tokio::time::Instant::now()).await
}

async fn check(used: impl Iterator<Item = u64>) {
    let mut stalls = Vec::new();
    for used in used {
        stalls.push(kill_after(Duration::from_millis(used)).await);
    }
    stalls.sort();
    let longest = stalls.last().copied().unwrap_or_default();
    assert!(longest < STALL_MAX, "{longest:?}");
}

/// Without node-level failure detection this takes up to 2.6 s.
#[tokio::test(start_paused = true)]
async fn active_group_fails_over_quickly() {
    check((0..40).map(|at| 500 + at * 37)).await;
}

#[tokio::test(start_paused = true)]
async fn quiesced_group_fails_over_quickly() {
    check((0..20).map(|at| 20_000 + at * 37)).await;
}

/// The leader dies during the transition from active to quiesced.
#[tokio::test(start_paused = true)]
async fn quiescing_group_fails_over_quickly() {
    check((0..40).map(|at| 4800 + at * 23)).await;
}

/// Kills the leader while another node restarts, and returns how long writes stall once that node votes again.
async fn kill_during_restart(seed: u64) -> Duration {
    crate::seed_elections_of_this_thread(seed);
    let mut cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    let used = [1000, 20_000][usize::from(seed.is_multiple_of(5))];
    sleep(Duration::from_millis(used + seed * 7)).await;
    cluster.network.cut(leader, true);
    let other = (1..=3).filter(|number| *number != leader).nth(usize::from(seed.is_multiple_of(2)));
    let other = other.expect("a follower");
    cluster.crash(other).await;
    let since = tokio::time::Instant::now();
    cluster.node(other).start().await.expect("started");
    let stall = stall(&cluster, leader, since).await;
    let withheld = cluster.options.vote_withholding();
    assert!(stall >= withheld, "{stall:?}, seed {seed}");
    stall - withheld
}

/// A restarted node withholds its votes, so there is no quorum until that ends. The two survivors must then not
/// campaign simultaneously: the vote would split, and another election takes another second.
#[tokio::test(start_paused = true)]
async fn failover_during_follower_restart_avoids_split_vote() {
    let mut stalls = Vec::new();
    for seed in 0..60 {
        stalls.push((kill_during_restart(seed).await, seed));
    }
    stalls.sort();
    let longest: Vec<_> = stalls.iter().rev().take(12).collect();
    assert!(longest[0].0 < Duration::from_millis(700), "{longest:?}");
}

/// Partitions five nodes so that the leader reaches only one bridge node, which two others also reach. Returns how long
/// writes stall, up to half a minute.
async fn bridged(pauses_heartbeats: bool) -> Duration {
    let options = GroupOptions { pauses_heartbeats, ..GroupOptions::default() };
    let cluster = Cluster::started(5, options).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    let others: Vec<u64> = (1..=5).filter(|number| *number != leader).collect();
    let [bridge, one, another, isolated] = others[..] else {
        panic!("four others");
    };
    cluster.network.cut(isolated, true);
    for far in [one, another] {
        cluster.network.sever(leader, far);
    }
    let since = tokio::time::Instant::now();
    let written = async {
        loop {
            for number in [bridge, one, another] {
                let write = cluster.node(number).set("a", "k", "2");
                if let Ok(Ok(_)) = timeout(Duration::from_millis(50), write).await {
                    return;
                }
            }
            // A client keeps querying the old leader too.
            let read = cluster.node(leader).get("a", "k");
            let _ = timeout(Duration::from_millis(50), read).await;
            sleep(Duration::from_millis(20)).await;
        }
    };
    let _ = timeout(HALF_A_MINUTE, written).await;
    since.elapsed()
}

/// The old leader's heartbeats renew the lease at the one voter that the others need for a quorum.
#[tokio::test(start_paused = true)]
async fn three_connected_voters_of_five_elect_a_leader() {
    assert!(bridged(false).await >= HALF_A_MINUTE, "the control case must stall");
    let stalled = bridged(true).await;
    assert!(stalled < Duration::from_secs(6), "{stalled:?}");
}

/// The old leader's entries arrive each time that it sends them again, which renews its lease at both followers.
#[tokio::test(start_paused = true)]
async fn leader_that_hears_no_acknowledgement_is_replaced() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let leader = cluster.leader().await;
    cluster.node(leader).set("a", "k", "1").await.expect("committed");
    cluster.network.deafen(leader);
    let since = tokio::time::Instant::now();
    let unacknowledged = cluster.node(leader).set("a", "k", "lost").await;
    assert!(unacknowledged.is_err());
    let stalled = timeout(HALF_A_MINUTE, stall(&cluster, leader, since)).await;
    assert!(stalled.is_ok_and(|stalled| stalled < Duration::from_secs(6)));
}
