//! Failover during pipelined commands.

use std::time::Duration;

use cluster_tests::cluster::timed;
use cluster_tests::imap::Status;
use cluster_tests::{Imap, mail, wait};

use super::{Failover, SHUTDOWNS, cluster, login_via_other_proxy};

/// Number of rounds of four commands. Each change must happen exactly once.
const ROUNDS: u64 = 5;

/// Returns four commands: two add messages, one sets a flag and one searches.
fn round(number: u64) -> [Vec<u8>; 4] {
    let message = mail::message(&format!("Piped-{number}"), "among others");
    let head = format!("APPEND INBOX {{{}+}}\r\n", message.len());
    [
        [head.as_bytes(), &message].concat(),
        format!("UID COPY 1 Aside{number}").into_bytes(),
        format!("UID STORE 1 +FLAGS.SILENT (Round{number})").into_bytes(),
        b"UID SEARCH ALL".to_vec(),
    ]
}

#[test]
fn each_command_completes_exactly_once() {
    let mut cluster = cluster(|options| options);
    let mut client = Imap::login(cluster.access());
    client.append_to_inbox(&mail::message("First", "the one that is copied"));
    for number in 0..ROUNDS {
        client.ok(format!("CREATE Aside{number}"));
    }
    client.ok("SELECT INBOX");
    let mut other = login_via_other_proxy(&cluster);
    for (shutdown, earlier) in SHUTDOWNS.into_iter().zip([0, 1]) {
        let failover = Failover::prepare(&mut cluster, shutdown);
        let commands: Vec<Vec<u8>> = (0..ROUNDS).flat_map(round).collect();
        let tags: Vec<String> = (0..commands.len()).map(|at| format!("{shutdown:?}{at}")).collect();
        let lines = tags.iter().zip(&commands);
        let lines = lines.map(|(tag, command)| [tag.as_bytes(), b" ", command, b"\r\n"].concat());
        client.send(&lines.collect::<Vec<_>>().concat()).expect("sent");
        // Responses to pipelined commands may be batched, so another session monitors progress.
        wait::until("the first round", || (other.count("Aside0") > earlier).then_some(()));
        failover.begin(&mut cluster);
        let mut longest = Duration::ZERO;
        for tag in &tags {
            let (response, took) = timed(|| client.end(tag));
            let response = response.expect("the session survives, and responses arrive in order");
            assert_eq!(response.status, Status::Ok, "{tag}: {}", response.text);
            longest = longest.max(took);
        }
        client.ok("NOOP");
        failover.log_duration("longest of 20 commands", longest);
        assert_eq!(other.count("INBOX"), 1 + (earlier + 1) * ROUNDS);
        for number in 0..ROUNDS {
            assert_eq!(other.count(&format!("Aside{number}")), earlier + 1, "Aside{number}");
        }
        failover.recover(&mut cluster);
    }
}
