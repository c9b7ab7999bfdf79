//! Failover during an mbsync run.

use cluster_tests::cluster::timed;
use cluster_tests::mbsync::{Mbsync, snapshot};
use cluster_tests::{Imap, mail, wait};

use super::{Failover, SHUTDOWNS, cluster, login_via_other_proxy};

/// Number of new messages per round on the far side and on the near side.
const FAR: usize = 200;
const NEAR: usize = 50;
/// Number of messages synced before the leader is stopped.
const SYNCED_BEFORE: usize = 20;

#[test]
fn both_sides_converge() {
    let mut cluster = cluster(|options| options);
    let mut client = Imap::login(cluster.access());
    let mbsync = Mbsync::new(cluster.access());
    let mut expected = Vec::new();
    for shutdown in SHUTDOWNS {
        let far: Vec<String> = (0..FAR).map(|number| format!("Far-{shutdown:?}-{number}")).collect();
        let near: Vec<String> = (0..NEAR).map(|number| format!("Near-{shutdown:?}-{number}")).collect();
        let messages = far.iter().map(|subject| mail::message(subject, "from the far side"));
        client.append_all("INBOX", &messages.collect::<Vec<_>>());
        for subject in &near {
            mbsync.add_local("INBOX", subject);
        }
        let there = expected.len() + near.len();
        expected.extend(far);
        expected.extend(near);
        expected.sort();
        let failover = Failover::prepare(&mut cluster, shutdown);
        let took = std::thread::scope(|scope| {
            let run = scope.spawn(|| timed(|| mbsync.run()));
            wait::until("mbsync to make progress", || {
                (mbsync.subjects("INBOX").len() >= there + SYNCED_BEFORE).then_some(())
            });
            failover.begin(&mut cluster);
            run.join().expect("mbsync").1
        });
        failover.log_duration("mbsync over 250 messages", took);
        assert_eq!(mbsync.subjects("INBOX"), expected, "the near side");
        let mut other = login_via_other_proxy(&cluster);
        let dump = other.dump("INBOX").into_iter();
        let mut far: Vec<String> = dump.filter_map(|stored| mail::header(&stored.body, "Subject")).collect();
        far.sort();
        assert_eq!(far, expected, "the far side");
        let near = snapshot(&mbsync.near());
        mbsync.run();
        assert!(near == snapshot(&mbsync.near()), "a second run changed the near side");
        failover.recover(&mut cluster);
    }
}
