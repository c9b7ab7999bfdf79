//! A leader that is paused for some seconds, as in a VM migration (fault 2).

use std::time::Duration;

use cluster_tests::network::Party;
use cluster_tests::probe::{begin_next_uid, end_next_uid};
use cluster_tests::{Imap, wait};
use rustix::process::Signal;

use super::ScenarioRunner;

/// Number of reads queued at the paused leader.
const READS: usize = 20;

#[test]
fn paused_leader_serves_no_stale_reads() {
    let mut trial = ScenarioRunner::begin("SIGSTOP of the leader");
    let [_, other] = trial.accesses();
    for seconds in [1, 3, 5] {
        // These sessions can reach only the leader, so they wait for it.
        let mut readers: Vec<Imap> = (0..READS).map(|_| Imap::login_as(&other, &other.other_user)).collect();
        let mut old = Vec::new();
        trial.inject(|cluster, probe| {
            let leader = cluster.leader();
            let followers = (0..3).filter(|index| *index != leader).map(Party::Node);
            cluster.network().partition(&[Party::Proxy(1)], &followers.collect::<Vec<_>>());
            let node = cluster.nodes.get_mut(leader).expect("invariant: one of three");
            node.signal(Signal::STOP);
            wait::pass(Duration::from_secs(seconds));
            let acknowledged = probe.highest_uid();
            let started = readers.iter_mut().map(|client| begin_next_uid(client).expect("a connection"));
            let tags: Vec<String> = started.collect();
            node.signal(Signal::CONT);
            let network = cluster.network();
            std::thread::scope(|scope| {
                // Reads that the old leader refuses succeed once the other nodes are reachable.
                scope.spawn(|| {
                    wait::pass(Duration::from_secs(1));
                    network.heal();
                });
                for (client, tag) in readers.iter_mut().zip(&tags) {
                    let next = end_next_uid(client, tag).expect("the session survives");
                    old.extend(next.filter(|next| *next <= acknowledged));
                }
            });
            probe.wait_for_writes(3);
        });
        assert!(old.is_empty(), "stale UIDNEXT {old:?}");
    }
    trial.conclude(Duration::from_secs(20));
}
