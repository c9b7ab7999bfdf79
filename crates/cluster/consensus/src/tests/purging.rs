//! Purging the log while entries are applied and snapshots arrive.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftStateMachine;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::state_machine::Snapshot;
use crate::testing::{Cluster, Registers};
use crate::types::{Entry, LogId, Vote, log_id};
use crate::{Group, GroupOptions, NodeId, ReplicaId, Role};

/// Few enough that every round purges.
const KEPT_ENTRIES: u64 = 8;

/// Long enough for a replica to finish all work that is not blocked.
const SHORT_WAIT: Duration = Duration::from_millis(10);

/// Returns options under which slightly lagging followers need a snapshot, and its transfer sometimes times out.
fn options(seed: u64) -> GroupOptions {
    GroupOptions {
        snapshot_log_bytes: 1500 + seed % 7 * 300,
        kept_entries: KEPT_ENTRIES,
        message_entries_max: KEPT_ENTRIES - seed % 5,
        snapshot_timeout: Duration::from_millis(200 + seed % 4 * 150),
        ..GroupOptions::default()
    }
}

/// Isolates a follower or the leader, heals the network, or transfers leadership.
async fn inject_fault(cluster: &Cluster, leader: u64, draw: u64) {
    let other = 1 + (leader + draw % 2) % 3;
    match draw {
        0..8 => cluster.network.cut(other, true),
        8..30 => (1..=3).for_each(|number| cluster.network.cut(number, false)),
        30..32 => {
            let asked = cluster.group(leader);
            let _ = timeout(Duration::from_millis(500), asked.transfer_leader(ReplicaId(other))).await;
        }
        32..34 => cluster.network.cut(leader, true),
        _ => {}
    }
}

async fn write(cluster: &Cluster, leader: u64) {
    let group = cluster.group(leader);
    let writes = (0..30).map(|number| {
        let entry = Registers::set(&format!("s{}", number % 3), &format!("k{}", number % 7), "some value");
        let proposed = group.propose(entry);
        async move { drop(timeout(Duration::from_millis(60), proposed).await) }
    });
    join_all(writes).await;
}

/// Under any faults, only applied entries are purged and no replica stops.
#[tokio::test(start_paused = true)]
async fn only_applied_entries_are_purged() {
    let mut purged_most = 0;
    for seed in 0..8 {
        crate::seed_elections_of_this_thread(seed);
        let disk_time = Duration::from_millis(1 + seed % 6 * 3);
        let cluster = Cluster::with_slow_disks(3, options(seed), disk_time).await;
        cluster.network.slow_down(Duration::from_millis(seed % 5 * 5));
        for round in 0..80_u64 {
            let draw = (seed * 131 + round) * 2_654_435_761 % 97;
            let leads = |number: &u64| cluster.group(*number).status().role == Role::Leader;
            let leader = (1..=3).find(leads).unwrap_or(1);
            inject_fault(&cluster, leader, draw).await;
            write(&cluster, leader).await;
            sleep(Duration::from_millis(draw % 9)).await;
            for number in 1..=3 {
                // A replica that has panicked still reports that it is running.
                let failure = cluster.node(number).groups.next_failure().now_or_never();
                assert!(failure.is_none(), "{failure:?}, seed {seed}, round {round}, node {number}");
                let status = cluster.group(number).status();
                let [purged, applied] = [status.purged, status.applied].map(|at| at.map_or(0, |at| at.index));
                assert!(purged <= applied, "{purged} of {applied}, seed {seed}");
                purged_most = purged_most.max(purged);
            }
        }
    }
    assert!(purged_most > 100, "too little was purged for a meaningful test: {purged_most}");
}

/// Writes on the first node and returns a snapshot that includes the writes.
async fn snapshot(cluster: &Cluster) -> Snapshot {
    write(cluster, 1).await;
    let group = cluster.group(1);
    let last = group.status().last_index;
    group.trigger_snapshot().await.expect("asked");
    let mut watch = group.watch();
    watch.wait_for(|status| status.snapshot.map(|at| at.index) >= last).await.expect("written");
    let newest = group.machine.clone().get_current_snapshot().await;
    newest.expect("readable").expect("a snapshot exists")
}

/// Sends a replica entries after `previous`, like a leader that waits only briefly for the response.
async fn append(group: &Group<Registers>, vote: Vote, previous: LogId, count: u64) {
    let entry =
        |index| Entry { log_id: log_id(previous.leader_id.term, index), payload: EntryPayload::Blank };
    let request = AppendEntriesRequest {
        vote,
        prev_log_id: Some(previous),
        entries: (1..=count).map(|nth| entry(previous.index + nth)).collect(),
        leader_commit: None,
    };
    let _ = timeout(SHORT_WAIT, group.raft.append_entries(request)).await;
}

/// Stalls a snapshot installation while the replica receives entries, two probes from a new leader and a newer
/// snapshot (databendlabs/openraft 2116).
#[tokio::test(start_paused = true)]
async fn second_snapshot_can_arrive_during_an_installation() {
    let cluster = Cluster::new(2, GroupOptions::default());
    let leader = cluster.node(1).start().await.expect("started");
    let alone = [(ReplicaId(1), NodeId(1))].into();
    leader.initialize(alone).await.expect("the group is initialized");
    cluster.leader().await;
    let (first, second) = (snapshot(&cluster).await, snapshot(&cluster).await);
    let [covered, newest] = [&first, &second].map(|snapshot| snapshot.meta.last_log_id.expect("not empty"));

    let follower = cluster.node(2).start().await.expect("started");
    let free = Arc::new(Notify::new());
    let awaited = Arc::clone(&free);
    let busy = follower
        .raft
        .external_state_machine_request(move |_| Box::pin(async move { awaited.notified().await }));
    busy.await.expect("it runs");
    let term = covered.leader_id.term;
    let (old, new) = (Vote::new_committed(term, ReplicaId(1)), Vote::new_committed(term + 1, ReplicaId(3)));
    let _ = timeout(SHORT_WAIT, follower.install(old, first.snapshot)).await;
    append(&follower, old, covered, 8).await;
    append(&follower, new, covered, 2).await;
    append(&follower, new, log_id(term, covered.index + 2), 2).await;
    let becomes_free = async {
        sleep(SHORT_WAIT).await;
        free.notify_one();
    };
    let (installed, ()) = tokio::join!(follower.install(new, second.snapshot), becomes_free);
    installed.expect("answered");
    let mut watch = follower.watch();
    let caught_up = watch.wait_for(|status| status.applied.map(|at| at.index) >= Some(newest.index));
    assert!(matches!(timeout(SHORT_WAIT, caught_up).await, Ok(Ok(_))));
}
