//! One node with one voter.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use mailstore::GroupId;
use sim_kv::{Effect, Fault, Operation};

use crate::testing::{Cluster, GROUP, Registers};
use crate::{Error, Group, GroupOptions, NodeId, RecoveryAction, ReplicaId, Role};

#[tokio::test(start_paused = true)]
async fn single_voter_leads_and_serves_immediately() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    let node = cluster.node(1);
    assert_eq!(node.set("a", "k", "1").await.expect("committed"), None);
    assert_eq!(node.set("a", "k", "2").await.expect("committed"), Some("1".to_owned()));
    assert_eq!(node.get("a", "k").await.expect("read"), Some("2".to_owned()));
    let status = cluster.group(1).status();
    assert_eq!((status.role, status.voters.len()), (Role::Leader, 1));
    assert_eq!(*cluster.group(1).machine().published.lock(), ["k", "k"]);
}

/// While the vote is being persisted, openraft's timers must not fill the queue that reports its completion.
#[tokio::test(start_paused = true)]
async fn stalled_disk_only_delays_election() {
    let options = GroupOptions { heartbeat_interval: Duration::from_millis(10), ..GroupOptions::default() };
    let started = Cluster::with_slow_disks(1, options, Duration::from_secs(15));
    let started = tokio::time::timeout(Duration::from_secs(600), started).await;
    assert!(started.is_ok(), "no leader was elected");
}

#[tokio::test(start_paused = true)]
async fn restart_preserves_state() {
    let mut cluster = Cluster::started(1, GroupOptions::default()).await;
    cluster.node(1).set("a", "k", "1").await.expect("committed");
    for round in 2..5 {
        cluster.restart(1).await;
        cluster.node(1).start().await.expect("started");
        let old = cluster.node(1).set("a", "k", &round.to_string()).await.expect("committed");
        assert_eq!(old, Some((round - 1).to_string()));
    }
}

/// Starts replicas of eight more groups concurrently.
async fn start_eight_more(cluster: &Cluster) -> Vec<Arc<Group<Registers>>> {
    let groups = &cluster.node(1).groups;
    let starts = (11..19_u32).map(|id| groups.start(GroupId(id), ReplicaId(id.into()), Arc::default()));
    let started = join_all(starts).await.into_iter();
    started.map(|started| started.expect("started")).collect()
}

/// A node has hundreds of replicas, and a slow one must not delay the others.
#[tokio::test(start_paused = true)]
async fn replicas_start_concurrently() {
    let disk_time = Duration::from_secs(1);
    let mut cluster = Cluster::with_slow_disks(1, GroupOptions::default(), disk_time).await;
    for group in start_eight_more(&cluster).await {
        let voters = [(group.replica(), NodeId(1))].into();
        group.initialize(voters).await.expect("the group is initialized");
    }
    cluster.restart(1).await;
    let begun = tokio::time::Instant::now();
    start_eight_more(&cluster).await;
    // Each has to persist its vote for itself.
    let took = begun.elapsed();
    assert!((disk_time..disk_time * 8).contains(&took), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn concurrent_entries_are_applied_in_order() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    let group = cluster.group(1);
    let proposals = (0..2000).map(|at| group.propose(Registers::set("a", "k", &at.to_string())));
    let committed = join_all(proposals).await;
    let mut committed: Vec<_> = committed.into_iter().map(|outcome| outcome.expect("committed")).collect();
    committed.sort_by_key(|committed| committed.at);
    let last = cluster.node(1).get("a", "k").await.expect("read");
    assert_eq!(committed.len(), 2000);
    // Each saw the value of the one before it, so none was lost and none was applied twice.
    let seen: std::collections::BTreeSet<_> = committed.iter().map(|committed| &committed.reply).collect();
    assert_eq!(seen.len(), 2000);
    assert!(!seen.contains(&last));
}

/// An open view blocks entries and other queries, so no view may span a scan of all subjects.
#[tokio::test(start_paused = true)]
async fn subjects_per_view_are_bounded() {
    for times in [1, 10, 100] {
        let cluster = Cluster::started(1, GroupOptions::default()).await;
        let (group, count) = (cluster.group(1), 64 * times);
        let proposals = (0..count).map(|at| group.propose(Registers::set(&format!("s{at}"), "k", "1")));
        for committed in join_all(proposals).await {
            committed.expect("committed");
        }
        let ask = || group.subjects_where(|_| true, |rows| rows.get(b"k").is_ok_and(|row| row.is_some()));
        let answers = ask().await.expect("answers");
        let subjects: BTreeSet<_> = answers.iter().map(|(subject, ..)| subject).collect();
        assert_eq!((answers.len(), subjects.len()), (count, count));
        assert!(answers.iter().all(|(.., has_row)| *has_row));
        // Fail the last view, given that each earlier one covers 256 subjects.
        let faults = &cluster.node(1).tables.faults;
        faults.push(Fault {
            skip: count.div_ceil(256) as u64 - 1,
            operation: Some(Operation::View),
            shard: None,
            effect: Effect::Fail,
        });
        ask().await.expect_err("one view more");
        assert_eq!(faults.remaining(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_proposal_is_rejected() {
    let options = GroupOptions { entry_bytes_max: 16, ..GroupOptions::default() };
    let cluster = Cluster::started(1, options).await;
    let refused = cluster.node(1).set("a", "k", "much too long a value").await;
    assert!(matches!(refused, Err(Error::EntryTooLarge { bytes_max: 16, .. })));
    let unknown = cluster.node(1).groups.get(GroupId(99)).map(|_| ());
    assert!(matches!(unknown, Err(Error::NoSuchGroup { .. })));
}

/// An entry that cannot be decoded stops the replica instead of being skipped.
#[tokio::test(start_paused = true)]
async fn an_unknown_entry_stops_the_replica() {
    let cluster = Cluster::started(1, GroupOptions::default()).await;
    cluster.node(1).set("a", "k", "1").await.expect("committed");
    let outcome = cluster.group(1).propose("gibberish".into()).await;
    assert!(matches!(outcome, Err(Error::OutcomeUnknown)), "{outcome:?}");
    let failure = cluster.node(1).groups.next_failure().await;
    assert_eq!(failure.group, GROUP);
    assert!(matches!(failure.error, Error::Machine { .. }), "{failure:?}");
    assert_eq!(failure.recovery_action(), RecoveryAction::StopProcess);
    assert_eq!(cluster.node(1).peek("a", "k").await.expect("read"), Some("1".to_owned()));
}
