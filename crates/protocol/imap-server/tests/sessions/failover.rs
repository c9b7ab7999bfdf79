//! Leader failover at every storage call. The client gets exactly the same responses, with no duplicates, only later
//! (docs/internals/invariants.md, "Sessions" and 8).

use std::time::Duration;

use crate::replicas::Loss;
use crate::support::{Server, append, is_ok, tagged};

/// Setup commands, followed by pipelined commands.
struct Scenario {
    before: &'static [&'static str],
    pipelined: &'static [&'static str],
}

const SCENARIOS: &[Scenario] = &[
    Scenario {
        before: &["SELECT INBOX"],
        pipelined: &[
            "FETCH 1:* (UID FLAGS BODY[])",
            "STORE 2 +FLAGS (\\Flagged $Work)",
            "FETCH 1:* (FLAGS RFC822.SIZE ENVELOPE)",
            "STORE 1:3 -FLAGS.SILENT (\\Flagged)",
            "SEARCH UNDELETED",
            "NOOP",
        ],
    },
    Scenario {
        before: &["ENABLE QRESYNC", "SELECT INBOX"],
        pipelined: &[
            "UID STORE 2:3 +FLAGS (\\Deleted)",
            "UID EXPUNGE 2",
            "UID MOVE 4 Archive",
            "COPY 1 Archive",
            "UID COPY 1:* Trash",
            "STORE 1 (UNCHANGEDSINCE 1) +FLAGS (\\Seen)",
            "EXPUNGE",
            "UID FETCH 1:* (UID FLAGS MODSEQ)",
        ],
    },
    Scenario {
        before: &["SELECT INBOX", "STORE 1 +FLAGS.SILENT (\\Deleted)"],
        pipelined: &[
            "CLOSE",
            "STATUS INBOX (MESSAGES UIDNEXT UNSEEN HIGHESTMODSEQ)",
            "CREATE Work",
            "RENAME Work Works",
            "SUBSCRIBE Works",
            "LIST \"\" * RETURN (STATUS (MESSAGES))",
            "DELETE Works",
            "EXAMINE INBOX (CONDSTORE)",
            "SELECT Archive",
        ],
    },
    Scenario {
        before: &["ENABLE QRESYNC"],
        pipelined: &[
            "SELECT INBOX (QRESYNC (1 3 1:10))",
            "APPEND INBOX (\\Seen) {5+}\r\nhello",
            "APPEND Nowhere {5+}\r\nhello",
            "FETCH 5 (UID FLAGS BODY.PEEK[])",
            "GETQUOTAROOT INBOX",
            "UNSELECT",
        ],
    },
    Scenario {
        before: &["SELECT INBOX"],
        pipelined: &["APPEND INBOX {9+}\r\none\r\ntwo\r\n", "SEARCH BODY two", "LOGOUT"],
    },
    // These share their storage calls.
    Scenario {
        before: &["SELECT INBOX (CONDSTORE)"],
        pipelined: &[
            "STORE 1:2 +FLAGS (\\Flagged)",
            "STORE 2 -FLAGS.SILENT (\\Flagged)",
            "STORE 1 (UNCHANGEDSINCE 1) FLAGS (\\Seen)",
            "FETCH 1 (FLAGS BODY.PEEK[])",
            "FETCH 2 (FLAGS MODSEQ)",
        ],
    },
];

/// Runs a scenario and returns the client's responses, with the number of points at which the leader could have been
/// lost.
async fn play(scenario: &Scenario, lost: Option<(u64, Loss)>) -> (Vec<String>, u64, bool) {
    let server = Server::local();
    let mut other = server.selected().await;
    // A small message is fetched in one call, and a large one from a stream.
    let large = "x".repeat(mailstore::small_read::BYTES_MAX as usize);
    for (subject, body) in [("first", "1"), ("second", "2"), ("third", &large), ("fourth", "4")] {
        assert!(is_ok(&append(&mut other, &format!("Subject: {subject}\r\n\r\n{body}\r\n")).await));
    }
    let mut peer = server.logged_in().await;
    for command in scenario.before {
        assert!(is_ok(&peer.command("p", command).await), "{command}");
    }
    let begun = server.replicas.fault_points();
    if let Some((point, loss)) = lost {
        server.replicas.lose_leader_at(point, loss);
    }
    let numbered = scenario.pipelined.iter().enumerate();
    let sent: String = numbered.map(|(number, command)| format!("t{number} {command}\r\n")).collect();
    peer.send(sent.as_bytes()).await;
    let received = peer.until(&format!("t{} ", scenario.pipelined.len() - 1)).await;
    (received, server.replicas.fault_points() - begun, server.replicas.has_lost())
}

#[tokio::test(start_paused = true)]
async fn failover_at_any_point_yields_same_responses() {
    for (number, scenario) in SCENARIOS.iter().enumerate() {
        let (expected, fault_points, _) = play(scenario, None).await;
        for command in 0..scenario.pipelined.len() {
            let tag = format!("t{command} ");
            let replies = expected.iter().filter(|line| line.starts_with(&tag)).count();
            assert_eq!(replies, 1, "{expected:?}");
        }
        for point in 0..fault_points {
            for loss in Loss::ALL {
                let begun = tokio::time::Instant::now();
                let (received, _, has_lost) = play(scenario, Some((point, loss))).await;
                assert!(has_lost, "scenario {number}, {loss:?} at {point}");
                assert_eq!(received, expected, "scenario {number}, {loss:?} at {point}");
                assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
            }
        }
    }
}

/// The leader fails at each point of a login.
#[tokio::test(start_paused = true)]
async fn login_survives_failover_at_any_point() {
    for loss in Loss::ALL {
        for point in 0..3 {
            let server = Server::local();
            server.replicas.lose_leader_at(point, loss);
            let mut peer = server.greeted().await;
            let login = peer.command("a", "LOGIN demo@example.org secret").await;
            assert!(is_ok(&login), "{loss:?} at {point}: {login:?}");
            assert!(server.replicas.has_lost());
            assert!(is_ok(&peer.command("b", "SELECT INBOX").await));
        }
    }
}

/// docs/internals/invariants.md, 30: however its storage node is lost, IDLE stays open and reports new mail.
#[tokio::test(start_paused = true)]
async fn idle_reports_new_mail_after_failover() {
    for loss in Loss::ALL {
        let server = Server::local();
        let mut other = server.selected().await;
        let mut idling = server.selected().await;
        idling.send(b"i IDLE\r\n").await;
        idling.until("+").await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        server.replicas.lose_leader(loss);
        assert!(is_ok(&append(&mut other, "x").await));
        let changed = tokio::time::Instant::now();
        let received = idling.until("* 1 EXISTS").await;
        assert_eq!(tagged(&received), "* 1 EXISTS");
        assert!(changed.elapsed() <= Duration::from_secs(65), "{loss:?}: {:?}", changed.elapsed());
    }
}

/// The outage outlasts the retry deadline. Every command gets a response, the connection and session state survive, and
/// changes whose replies were lost are reported later like any others.
#[tokio::test(start_paused = true)]
async fn session_survives_exhausted_retries() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for text in ["a", "b", "c"] {
        append(&mut peer, text).await;
    }
    server.store.lose_replies(1_000_000);
    let stored = peer.command("s", "STORE 2 +FLAGS (\\Deleted)").await;
    assert!(tagged(&stored).starts_with("s NO [UNAVAILABLE]"), "{stored:?}");
    let expunged = peer.command("e", "EXPUNGE").await;
    assert!(tagged(&expunged).starts_with("e NO [UNAVAILABLE]"), "{expunged:?}");
    server.store.lose_replies(0);
    // By sequence number, so that no expunge may be sent and message 3 keeps its number.
    let fetched = peer.command("f", "FETCH 3 BODY.PEEK[]").await;
    assert!(fetched.first().is_some_and(|line| line.ends_with("c)")), "{fetched:?}");
    let received = peer.command("n", "NOOP").await;
    assert_eq!(received.iter().filter(|line| line.ends_with("EXPUNGE")).count(), 1, "{received:?}");
}
