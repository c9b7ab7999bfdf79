//! Failover in the middle of a FETCH of a large body.

use cluster_tests::cluster::timed;
use cluster_tests::imap::Status;
use cluster_tests::{Imap, mail};

use super::{Failover, SHUTDOWNS, cluster};

const MESSAGE_BYTES: usize = 20 << 20;
const READ_BEFORE: usize = 1 << 20;

#[test]
fn body_resumes_after_failover() {
    let mut cluster = cluster(|options| options);
    let mut client = Imap::login(cluster.access());
    let message = mail::incompressible_message("Large", MESSAGE_BYTES);
    let uid = client.append_to_inbox(&message);
    client.ok("SELECT INBOX");
    for shutdown in SHUTDOWNS {
        let failover = Failover::prepare(&mut cluster, shutdown);
        let tag = client.begin(format!("UID FETCH {uid} (BODY.PEEK[])")).expect("a connection");
        client.collect(READ_BEFORE).expect("the beginning of the body");
        failover.begin(&mut cluster);
        let (response, took) = timed(|| client.end(&tag));
        let response = response.expect("the session survives");
        assert_eq!(response.status, Status::Ok, "{}", response.text);
        failover.log_duration("FETCH of 20 MiB", took);
        let fetched = response.fetched();
        assert_eq!(fetched.len(), 1, "expected a single FETCH response");
        assert!(
            fetched.iter().all(|fetched| fetched.body == message),
            "the body differs from what was stored"
        );
        client.ok("NOOP");
        failover.recover(&mut cluster);
    }
}
