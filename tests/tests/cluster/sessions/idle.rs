//! Failover during IDLE.

use cluster_tests::cluster::timed;
use cluster_tests::{Imap, mail};

use super::{Failover, SHUTDOWNS, bodies, cluster, login_via_other_proxy};

#[test]
fn idling_client_is_notified_of_new_mail() {
    let mut cluster = cluster(|options| options);
    let mut watcher = Imap::login(cluster.access());
    let mut writer = login_via_other_proxy(&cluster);
    watcher.ok("SELECT INBOX");
    let mut sent = Vec::new();
    let mut idle = watcher.idle();
    for shutdown in SHUTDOWNS {
        let failover = Failover::prepare(&mut cluster, shutdown);
        failover.begin(&mut cluster);
        for number in 0..3 {
            let message = mail::message(&format!("{shutdown:?}-{number}"), "while nobody leads, and after");
            let (_, stored) = timed(|| writer.append_to_inbox(&message));
            sent.push(message);
            let (_, notified) = timed(|| idle.wait_for(&format!(" {} EXISTS", sent.len())));
            failover.log_duration("delivery", stored);
            failover.log_duration("IDLE notification after the delivery", notified);
        }
        failover.recover(&mut cluster);
    }
    idle.done();
    assert!(bodies(&mut watcher) == sent, "messages were lost, changed or duplicated");
}
