//! Quorum loss: commands are retried until the leaderless timeout, then fail, and the session survives.

use std::time::Duration;

use cluster_tests::cluster::{Cluster, timed};
use cluster_tests::imap::Status;
use cluster_tests::{Imap, log, mail, wait};

use super::{bodies, cluster_with_default_timers, login_via_other_proxy};

const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(4);
/// A failure before the default timeout shows that the setting applies. The router's tests check the exact time.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs a command and checks that it fails at the leaderless timeout.
fn is_refused_in_time(client: &mut Imap, command: &[u8]) {
    let shown = command.escape_ascii().to_string();
    let (response, took) = timed(|| client.run(command));
    let response = response.expect("the session survives");
    assert_eq!(response.status, Status::No, "{shown}: {}", response.text);
    assert!(response.text.starts_with("[UNAVAILABLE]"), "{shown}: {}", response.text);
    log::info(&format!("{:.30} without a quorum: failed after {took:.2?}", shown));
    assert!(took < DEFAULT_TIMEOUT / 2, "{shown}: {took:?}");
    // The last retry is skipped if it cannot finish in time.
    assert!(took + Duration::from_millis(600) > LEADERLESS_TIMEOUT, "{shown}: {took:?}");
}

fn await_line(cluster: &Cluster, text: &str) {
    wait::until(text, || cluster.proxies[0].has_logged(&[text]).then_some(()));
}

/// Kills two of three nodes, lets a session's commands time out, and checks that it continues afterwards.
fn session_survives(lose: impl Fn(&mut Cluster, usize)) {
    let mut cluster =
        cluster_with_default_timers(|options| options.set("cluster", "leaderless_timeout", "\"4s\""));
    let mut client = Imap::login(cluster.access());
    let mut watcher = login_via_other_proxy(&cluster);
    let first = mail::message("First", "by all three");
    client.append_to_inbox(&first);
    client.ok("SELECT INBOX");
    watcher.ok("SELECT INBOX");
    let mut idle = watcher.idle();
    let leader = cluster.leader();
    lose(&mut cluster, leader);
    is_refused_in_time(&mut client, b"UID STORE 1 +FLAGS (\\Flagged)");
    let second = mail::message("Second", "by the one that is left");
    let head = format!("APPEND INBOX {{{}+}}\r\n", second.len());
    is_refused_in_time(&mut client, &[head.as_bytes(), &second].concat());
    is_refused_in_time(&mut client, b"STATUS INBOX (MESSAGES)");
    await_line(&cluster, "a group is unavailable");
    cluster.revive_nodes();
    cluster.settle();
    client.ok("UID STORE 1 +FLAGS (\\Flagged)");
    await_line(&cluster, "a group is available again");
    let third = mail::message("Third", "by all three again");
    client.append_to_inbox(&third);
    let found = bodies(&mut client);
    // The outcome of the failed commands is unknown, and was reported as such.
    let allowed = [vec![&first, &third], vec![&first, &second, &third]];
    assert!(allowed.iter().any(|allowed| allowed.iter().copied().eq(&found)), "{}", found.len());
    idle.wait_for(&format!(" {} EXISTS", found.len()));
    idle.done();
}

#[test]
fn commands_time_out_when_only_follower_survives() {
    session_survives(|cluster, leader| {
        let follower = (leader + 1) % cluster.nodes.len();
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            if index != follower {
                node.kill();
            }
        }
    });
}

#[test]
fn commands_time_out_when_only_leader_survives() {
    session_survives(|cluster, leader| {
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            if index != leader {
                node.kill();
            }
        }
    });
}
