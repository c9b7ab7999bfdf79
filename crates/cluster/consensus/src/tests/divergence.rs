//! Histories that differ because a voter has run from an older copy of its disk.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{sleep, timeout};

use crate::testing::Cluster;
use crate::types::Vote;
use crate::{Divergence, Error, GroupOptions, ReplicaId};

const MINUTE: Duration = Duration::from_secs(60);

/// What the two histories look like when they meet.
#[derive(Clone, Copy, Debug)]
struct Fork {
    /// Entries that the lone node has committed with the restored one, before the restore.
    lost: usize,
    /// Entries that the majority commits afterwards.
    kept: usize,
    terms: Terms,
    /// Whether all logs are purged.
    is_purged: bool,
}

impl Fork {
    fn forgets_campaign(self) -> bool {
        matches!(self.terms, Terms::Campaigned | Terms::Led)
    }
}

/// What the restored node has forgotten of elections.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Terms {
    Unchanged,
    /// The lost entries have a term of their own, which the majority then uses again.
    Reused,
    /// The same, and it leads that term both times.
    Repeated,
    /// It has campaigned in a later term than the one that it leads now, and has the lone node's vote.
    Campaigned,
    /// It has also led that term.
    Led,
}

async fn write(cluster: &Cluster, value: &str, count: usize) {
    for key in 0..count {
        let leader = cluster.node(cluster.leader().await);
        leader.set("a", &key.to_string(), value).await.expect("committed");
    }
}

async fn purge(cluster: &Cluster, node: u64) {
    let group = cluster.group(node);
    let applied = group.status().applied;
    group.trigger_snapshot().await.expect("asked");
    let mut watch = group.watch();
    let purged = watch.wait_for(|status| status.snapshot >= applied);
    purged.await.expect("written");
}

async fn divergence(cluster: &Cluster, node: u64) -> Divergence {
    let failed = timeout(MINUTE, cluster.node(node).groups.next_failure()).await;
    let failure = failed.expect("the replica stops");
    match failure.error {
        Error::Diverged(divergence) => divergence,
        other => panic!("{other}"),
    }
}

/// Returns a cluster, and the node that alone has the lost entries. That node is cut off.
async fn forked(fork: Fork) -> (Cluster, u64) {
    let options =
        GroupOptions { kept_entries: if fork.is_purged { 0 } else { 1000 }, ..GroupOptions::default() };
    let mut cluster = Cluster::started(3, options).await;
    write(&cluster, "common", 1).await;
    sleep(Duration::from_millis(200)).await;
    let first = cluster.leader().await;
    let (second, absent) = (first % 3 + 1, (first + 1) % 3 + 1);
    let (lone, restored) = if fork.terms == Terms::Reused { (second, first) } else { (first, second) };
    cluster.network.cut(absent, true);
    cluster.crash(absent).await;
    if fork.terms == Terms::Repeated {
        // With a longer log than the absent node's, the restored one wins the next election.
        write(&cluster, "common", 1).await;
    }
    let copy = cluster.node(restored).disk.snapshot();
    if matches!(fork.terms, Terms::Reused | Terms::Repeated) {
        cluster.transfer_leader(first, second).await;
    }
    write(&cluster, "lost", fork.lost).await;
    if fork.forgets_campaign() {
        // More terms than the majority will use after the restore.
        for next in [restored, lone].repeat(3) {
            cluster.transfer_leader(cluster.leader().await, next).await;
        }
        let group = cluster.group(cluster.leader().await);
        group.transfer_leader(ReplicaId(restored)).await.expect("asked");
        let has_voted = |vote: Vote| {
            vote.leader_id.voted_for == ReplicaId(restored) && vote.committed == (fork.terms == Terms::Led)
        };
        let wait = group.raft.wait(Some(MINUTE));
        wait.metrics(|metrics| has_voted(metrics.vote), "the vote").await.expect("granted");
    }
    cluster.network.cut(lone, true);
    cluster.restore(restored, &copy).await;
    cluster.network.cut(absent, false);
    for node in [restored, absent] {
        cluster.node(node).start().await.expect("started");
    }
    write(&cluster, "kept", fork.kept).await;
    if fork.forgets_campaign() {
        if cluster.leader().await == absent {
            cluster.transfer_leader(absent, restored).await;
        }
        assert!(cluster.group(restored).status().term < cluster.group(lone).status().term, "{fork:?}");
    }
    if fork.terms == Terms::Repeated {
        let vote = |node| cluster.group(node).raft.metrics().borrow_watched().vote;
        assert_eq!(vote(restored), vote(lone), "{fork:?}");
    }
    for node in (1..=3).filter(|_| fork.is_purged) {
        purge(&cluster, node).await;
    }
    (cluster, lone)
}

fn forks() -> impl Iterator<Item = Fork> {
    [(5, 8), (8, 5), (5, 5)].into_iter().flat_map(|(lost, kept)| {
        [Terms::Unchanged, Terms::Reused, Terms::Repeated, Terms::Campaigned, Terms::Led]
            .into_iter()
            .flat_map(move |terms| [false, true].map(|is_purged| Fork { lost, kept, terms, is_purged }))
    })
}

#[tokio::test(start_paused = true)]
async fn replica_that_differs_stops_with_its_data_and_the_quorum_continues() {
    let mut kinds = BTreeSet::new();
    for (fork, restarts) in forks().flat_map(|fork| [(fork, false), (fork, true)]) {
        let (mut cluster, lone) = forked(fork).await;
        if restarts {
            cluster.crash(lone).await;
            cluster.node(lone).start().await.expect("started");
        }
        let lone_term = cluster.group(lone).status().term;
        cluster.network.cut(lone, false);
        kinds.insert(matches!(divergence(&cluster, lone).await, Divergence::TwoLeaders { .. }));
        assert!(cluster.node(lone).get("a", "0").await.is_err(), "{fork:?}");
        let leader = cluster.node(cluster.leader().await);
        let old = leader.set("a", "0", "later").await.expect("committed");
        assert_eq!(old.as_deref(), Some("kept"), "{fork:?}");
        if fork.forgets_campaign() {
            let term = cluster.group(leader.number).status().term;
            assert!(term > lone_term, "a forgotten vote makes no leader: {fork:?}");
        }

        cluster.network.cut(lone, true);
        cluster.crash(lone).await;
        let node = cluster.node(lone);
        node.groups.force_single_voter(ReplicaId(lone), 0).await.expect("durable");
        node.start().await.expect("started");
        for key in 0..fork.lost {
            let value = node.get("a", &key.to_string()).await.expect("read");
            assert_eq!(value.as_deref(), Some("lost"), "{fork:?}");
        }
    }
    assert_eq!(kinds.len(), 2, "both kinds of divergence occur");
}

/// The lone node's answer reaches the candidate before the vote that would elect it.
#[tokio::test(start_paused = true)]
async fn candidate_that_learns_of_a_forgotten_campaign_gives_up_its_term() {
    let (mut cluster, lone) = forked(Fork { lost: 5, kept: 8, terms: Terms::Led, is_purged: false }).await;
    let restored = cluster.leader().await;
    for node in (1..=3).filter(|node| *node != lone) {
        cluster.network.cut(node, true);
        cluster.crash(node).await;
        cluster.node(node).start().await.expect("started");
    }
    // All leases expire.
    sleep(MINUTE).await;
    (1..=3).for_each(|node| cluster.network.cut(node, false));
    let forgotten = cluster.group(lone).status().term;
    cluster.group(restored).raft.trigger().elect(false).await.expect("asked");
    divergence(&cluster, lone).await;
    let leader = cluster.leader().await;
    assert!(cluster.group(leader).status().term > forgotten);
    assert_eq!(cluster.node(leader).get("a", "0").await.expect("read").as_deref(), Some("kept"));
}

/// With one of the majority down, the other history may win an election, but it must not be served beside the first.
#[tokio::test(start_paused = true)]
async fn histories_that_differ_never_form_a_quorum() {
    for fork in forks() {
        let (cluster, lone) = forked(fork).await;
        let down = cluster.leader().await;
        cluster.network.cut(down, true);
        cluster.network.cut(lone, false);
        sleep(MINUTE).await;
        for node in (1..=3).filter(|node| *node != down) {
            assert!(cluster.node(node).set("a", "0", "mixed").await.is_err(), "{fork:?}");
        }
        cluster.network.cut(down, false);
        divergence(&cluster, lone).await;
        let leader = cluster.node(cluster.leader().await);
        let value = leader.get("a", "1").await.expect("read");
        assert_eq!(value.as_deref(), Some("kept"), "{fork:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn follower_that_forgets_acknowledged_entries_stops() {
    let mut cluster = Cluster::started(3, GroupOptions::default()).await;
    write(&cluster, "common", 1).await;
    let follower = cluster.leader().await % 3 + 1;
    let copy = cluster.node(follower).disk.snapshot();
    write(&cluster, "kept", 5).await;
    cluster.restore(follower, &copy).await;
    cluster.node(follower).start().await.expect("started");
    write(&cluster, "later", 1).await;
    assert!(matches!(divergence(&cluster, follower).await, Divergence::Forgot { .. }));
    write(&cluster, "last", 1).await;
}

#[tokio::test(start_paused = true)]
async fn uncommitted_entries_are_no_divergence() {
    let cluster = Cluster::started(3, GroupOptions::default()).await;
    let old = cluster.leader().await;
    cluster.network.cut(old, true);
    assert!(cluster.node(old).set("a", "0", "unknown").await.is_err());
    write(&cluster, "kept", 3).await;
    cluster.network.cut(old, false);
    assert!(timeout(MINUTE, cluster.node(old).groups.next_failure()).await.is_err());
    let value = cluster.node(old).peek("a", "0").await.expect("read");
    assert_eq!(value.as_deref(), Some("kept"));
}
