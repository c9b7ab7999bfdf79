//! Failover in the middle of an APPEND literal.

use cluster_tests::cluster::timed;
use cluster_tests::imap::Status;
use cluster_tests::{Imap, mail};

use super::{Failover, SHUTDOWNS, bodies, cluster, login_via_other_proxy};

const MESSAGE_BYTES: usize = 1 << 20;
const SENT_BEFORE: usize = 64 << 10;

#[test]
fn in_flight_message_is_stored_once() {
    let mut cluster = cluster(|options| options);
    let mut client = Imap::login(cluster.access());
    let mut sent = Vec::new();
    for shutdown in SHUTDOWNS {
        let failover = Failover::prepare(&mut cluster, shutdown);
        let message = mail::incompressible_message(&format!("{shutdown:?}"), MESSAGE_BYTES);
        let head = format!("APPEND INBOX {{{}}}", message.len());
        let tag = client.begin(head).expect("a connection");
        client.read_continuation();
        let (first, rest) = message.split_at(SENT_BEFORE);
        client.send(first).expect("sent");
        failover.begin(&mut cluster);
        let (response, took) = timed(|| {
            client.send(rest).and_then(|()| client.send(b"\r\n"))?;
            client.end(&tag)
        });
        let response = response.expect("the session survives");
        assert_eq!(response.status, Status::Ok, "{}", response.text);
        failover.log_duration("APPEND of 1 MiB", took);
        sent.push(message);
        let uid = response.code_numbers("APPENDUID").last().copied();
        assert_eq!(uid, u64::try_from(sent.len()).ok(), "a UID was skipped");
        client.ok("NOOP");
        assert!(
            bodies(&mut login_via_other_proxy(&cluster)) == sent,
            "messages were lost, changed or duplicated"
        );
        failover.recover(&mut cluster);
    }
    assert!(bodies(&mut client) == sent, "messages were lost, changed or duplicated");
}
