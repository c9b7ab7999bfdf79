//! Protocol behaviour that transcripts cannot cover: timeouts, limits and byte-level edge cases.

use std::time::Duration;

use imap_server::ProxyOptions;
use listener::{ConnectionLimits, Security};
use mailstore::account::QuotaLimits;
use mailstore::ports::SessionNotice;
use testkit::transcript::{Peer, ServerEvent};

use crate::support::{PASSWORD, Server, USER, append, is_ok, local_options, tagged};

/// docs/internals/client-expectations.md, 2: a message is returned byte for byte, and RFC822.SIZE matches.
#[tokio::test(start_paused = true)]
async fn messages_round_trip_byte_for_byte() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let odd = "no header at all\rbare CR\nbare LF\r\n\r\n.\r\n{5}\r\n\u{e9}\u{0}end".replace('\0', "\t");
    for (number, text) in (1..).zip(["x", "\r\n", odd.as_str(), &"long line ".repeat(20_000)]) {
        assert!(is_ok(&append(&mut peer, text).await));
        let fetched = peer.command("f", &format!("FETCH {number} (RFC822.SIZE BODY.PEEK[])")).await;
        let expected = format!(
            "* {number} FETCH (RFC822.SIZE {length} BODY[] {{{length}}}\r\n{text})",
            length = text.len()
        );
        assert_eq!(fetched.first(), Some(&shown(&expected)));
    }
}

fn shown(text: &str) -> String {
    text.replace('\r', "\\r").replace('\n', "\\n").replace('\t', "\\t")
}

/// docs/internals/client-expectations.md, 4 and 5: responses do not depend on how the input is split into packets.
#[tokio::test(start_paused = true)]
async fn input_may_arrive_byte_by_byte() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let dialogue =
        "a APPEND INBOX {4+}\r\nabcd\r\nb STATUS {5+}\r\nINBOX (MESSAGES)\r\nc IDLE\r\nDONE\r\nd NOOP\r\n";
    for byte in dialogue.bytes() {
        peer.send(&[byte]).await;
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let responses = peer.until("d ").await;
    for expected in ["* 1 EXISTS", "a OK ", "* STATUS INBOX (MESSAGES 1)", "b OK ", "+ ", "c OK ", "d OK "] {
        assert!(responses.iter().any(|line| line.starts_with(expected)), "{expected}: {responses:?}");
    }
}

/// docs/internals/client-expectations.md, 5: imapsync and MailKit send long lines. An overlong line fails only its own command.
#[tokio::test(start_paused = true)]
async fn long_lines_are_accepted() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "x").await;
    let set = vec!["1"; 130_000].join(",");
    let fetched = peer.command("a", &format!("FETCH {set} UID")).await;
    assert_eq!(fetched.first().map(String::as_str), Some("* 1 FETCH (UID 1)"));
    let longer = format!("FETCH {} UID", vec!["1"; 400_000].join(","));
    assert_eq!(tagged(&peer.command("b", &longer).await), "b BAD The command line is too long");
    assert!(is_ok(&peer.command("c", "NOOP").await));
}

/// docs/internals/client-expectations.md, 5: some clients list every UID individually.
#[tokio::test(start_paused = true)]
async fn large_sets_of_single_uids_are_accepted() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "x").await;
    let uids: Vec<String> = (1..40_000).step_by(2).map(|uid| uid.to_string()).collect();
    let set = uids.join(",");
    assert!(set.len() > 114_000);
    let fetched = peer.command("a", &format!("UID FETCH {set} UID")).await;
    assert_eq!(fetched.first().map(String::as_str), Some("* 1 FETCH (UID 1)"));
    for command in [
        format!("UID SEARCH UID {set}"),
        format!("UID STORE {set} +FLAGS.SILENT (\\Seen)"),
        format!("UID COPY {set} Archive"),
        format!("UID MOVE {set} Archive"),
    ] {
        let reply = peer.command("b", &command).await;
        assert!(is_ok(&reply), "{}", tagged(&reply));
    }
}

#[tokio::test(start_paused = true)]
async fn login_has_a_deadline() {
    let server = Server::local();
    let mut idle = server.greeted().await;
    let mut busy = server.greeted().await;
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_secs(35)).await;
        assert!(is_ok(&busy.command("a", "NOOP").await));
    }
    tokio::time::sleep(Duration::from_secs(6)).await;
    for peer in [&mut idle, &mut busy] {
        assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE")));
        assert_eq!(peer.receive().await, ServerEvent::Closed);
    }
}

/// Evolution and Balsa connect first and then prompt for the password, and prompt again after a wrong one.
#[tokio::test(start_paused = true)]
async fn login_deadline_allows_typing_a_password() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    let thinking = Duration::from_secs(170);
    tokio::time::sleep(thinking).await;
    let wrong = peer.command("a", &format!("LOGIN {USER} mistyped")).await;
    assert!(tagged(&wrong).starts_with("a NO [AUTHENTICATIONFAILED]"), "{wrong:?}");
    tokio::time::sleep(thinking).await;
    assert!(is_ok(&peer.command("b", &format!("LOGIN {USER} {PASSWORD}")).await));
}

/// RFC 2971 §3.3: 30 fields with values of 1024 bytes.
#[tokio::test(start_paused = true)]
async fn maximal_id_is_accepted_before_login() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    let fields = vec![format!("\"{}\" \"{}\"", "n".repeat(30), "v".repeat(1024)); 30].join(" ");
    assert!(is_ok(&peer.command("a", &format!("ID ({fields})")).await));
    peer.send(format!("b LOGIN ({fields})\r\n").as_bytes()).await;
    assert!(tagged(&peer.until("* BYE").await).starts_with("* BYE"));
}

/// A migration can bring more keywords than a mailbox allows. The messages are stored, with the keywords already known.
#[tokio::test(start_paused = true)]
async fn append_drops_keywords_over_the_limit() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for number in 0..120 {
        let appended = peer.command("a", &format!("APPEND INBOX (k{number}) {{1+}}\r\nx")).await;
        assert!(is_ok(&appended), "{appended:?}");
    }
    let appended = peer.command("b", "APPEND INBOX (\\Seen k7 more) {1+}\r\nx").await;
    assert!(is_ok(&appended), "{appended:?}");
    let fetched = peer.command("c", "FETCH 121 FLAGS").await;
    assert_eq!(fetched.first().unwrap(), "* 121 FETCH (FLAGS (\\Seen k7 \\Recent))");
    let stored = peer.command("d", "STORE 1 +FLAGS (more)").await;
    assert!(tagged(&stored).starts_with("d NO [LIMIT]"), "{stored:?}");
}

/// The number of silent connections is bounded, however long the login deadline is.
#[tokio::test(start_paused = true)]
async fn silent_connections_are_limited() {
    let server = Server::local();
    let mut silent = Vec::new();
    for _ in 0..100 {
        silent.push(server.greeted().await);
    }
    let mut another = Peer::new(Box::new(server.open()));
    assert!(matches!(another.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE")));
    tokio::time::sleep(Duration::from_secs(181)).await;
    server.greeted().await;
}

/// docs/internals/client-expectations.md, 8: a keepalive at least every 120 seconds, for as long as the client idles.
#[tokio::test(start_paused = true)]
async fn idle_sends_keepalives() {
    let server = Server::local();
    let mut peer = server.selected().await;
    peer.send(b"a IDLE\r\n").await;
    assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with('+')));
    for _ in 0..40 {
        let waited = tokio::time::Instant::now();
        assert_eq!(peer.receive().await, ServerEvent::Response("* OK Still here".to_owned()));
        assert!(waited.elapsed() <= Duration::from_secs(120));
    }
    peer.send(b"DONE\r\n").await;
    assert!(is_ok(&peer.until("a ").await));
}

/// RFC 3501 §5.4: at least 30 minutes.
#[tokio::test(start_paused = true)]
async fn idle_sessions_are_logged_out() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    tokio::time::sleep(Duration::from_secs(29 * 60)).await;
    assert!(is_ok(&peer.command("a", "NOOP").await));
    tokio::time::sleep(Duration::from_secs(31 * 60)).await;
    assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE")));
    assert_eq!(peer.receive().await, ServerEvent::Closed);
    settle().await;
    assert_eq!(server.store.sessions(), 0);
}

/// docs/internals/reliability.md, "Hostile clients": repeated invalid commands close the connection.
#[tokio::test(start_paused = true)]
async fn too_many_bad_commands_end_the_connection() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    for _ in 0..7 {
        assert!(tagged(&peer.command("a", "FROB").await).starts_with("a BAD"));
    }
    assert!(tagged(&peer.command("a", "FROB").await).starts_with("a BAD"));
    assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE")));
    assert_eq!(peer.receive().await, ServerEvent::Closed);
}

#[tokio::test(start_paused = true)]
async fn session_can_be_kicked() {
    let server = Server::local();
    let mut waiting = server.logged_in().await;
    let mut idling = server.selected().await;
    idling.send(b"i IDLE\r\n").await;
    assert!(matches!(idling.receive().await, ServerEvent::Response(line) if line.starts_with('+')));
    settle().await;
    server.store.notify_sessions(&SessionNotice::Ended("Kicked"));
    assert_eq!(waiting.receive().await, ServerEvent::Response("* BYE Kicked".to_owned()));
    assert_eq!(idling.until("* BYE").await.last().map(String::as_str), Some("* BYE Kicked"));
}

/// Every session gets a BYE with the reason, and the process does not wait for clients that do not read.
#[tokio::test(start_paused = true)]
async fn shutdown_sends_bye() {
    let server = Server::local();
    let mut before = server.greeted().await;
    let mut after = server.selected().await;
    let mut idling = server.selected().await;
    idling.send(b"i IDLE\r\n").await;
    idling.receive().await;
    server.proxy.shut_down().await;
    for peer in [&mut before, &mut after, &mut idling] {
        let last = peer.until("* BYE").await;
        assert!(tagged(&last).starts_with("* BYE [UNAVAILABLE]"), "{last:?}");
        assert_eq!(peer.receive().await, ServerEvent::Closed);
    }
}

/// docs/internals/client-expectations.md, 14: bounded by account and address, never by address alone.
#[tokio::test(start_paused = true)]
async fn connections_are_bounded() {
    let options = ProxyOptions {
        connections: ConnectionLimits {
            total_max: 4,
            before_login_per_peer_max: 2,
            per_account_and_peer_max: 1,
            ..ConnectionLimits::default()
        },
        ..local_options()
    };
    let server = Server::new(options, QuotaLimits::default());
    let _logged_in = server.logged_in().await;
    let mut second = server.greeted().await;
    let login = second.command("a", "LOGIN demo@example.org secret").await;
    assert!(tagged(&login).starts_with("a NO [LIMIT]"), "{login:?}");
    let _third = server.greeted().await;
    let mut refused = Peer::new(Box::new(server.open()));
    assert!(
        matches!(refused.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE [UNAVAILABLE]"))
    );
}

/// RFC 5530 §3: a full session registry is reported as such. The password was correct, so retries are not penalized.
#[tokio::test(start_paused = true)]
async fn full_session_registry_is_not_a_failed_login() {
    let server = Server::local();
    server.store.limit_sessions(0);
    let mut peer = server.greeted().await;
    let begun = tokio::time::Instant::now();
    for _ in 0..5 {
        let login = peer.command("a", "LOGIN demo@example.org secret").await;
        assert!(tagged(&login).starts_with("a NO [LIMIT] Too many sessions"), "{login:?}");
    }
    assert!(begun.elapsed() < Duration::from_secs(1), "no delay is applied");
    server.store.limit_sessions(1);
    let sasl = "AUTHENTICATE PLAIN AGRlbW9AZXhhbXBsZS5vcmcAc2VjcmV0";
    assert!(is_ok(&peer.command("b", sasl).await));
}

/// docs/internals/client-expectations.md, 16: IMAP4rev2's extra SELECT responses (RFC 9051 §6.3.2) cost no additional storage call.
#[tokio::test(start_paused = true)]
async fn select_costs_the_same_for_every_client() {
    let mut costs = Vec::new();
    for enabled in ["X-NOTHING", "IMAP4rev2"] {
        let server = Server::local();
        let mut peer = server.logged_in().await;
        assert!(is_ok(&peer.command("e", &format!("ENABLE {enabled}")).await));
        let before = server.store.calls();
        assert!(is_ok(&peer.command("s", "SELECT INBOX").await));
        settle().await;
        costs.push(server.store.calls() - before);
    }
    assert_eq!(costs.first(), costs.last());
}

/// docs/internals/reliability.md, "Hostile clients": a client that never reads costs only its output buffer, and is eventually
/// disconnected.
#[tokio::test(start_paused = true)]
async fn client_that_does_not_read_is_disconnected() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, &"x".repeat(300_000)).await;
    let calls = server.store.calls();
    peer.send("a FETCH 1 BODY.PEEK[]\r\n".repeat(50).as_bytes()).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(server.store.calls() < calls + 10, "commands keep running although the client does not read");
    tokio::time::sleep(Duration::from_secs(6 * 60)).await;
    settle().await;
    assert_eq!(server.store.sessions(), 0);
}

/// docs/internals/invariants.md, 8: a connection lost in the middle of a message leaves nothing behind.
#[tokio::test(start_paused = true)]
async fn interrupted_append_leaves_nothing() {
    let server = Server::local();
    let mut lost = server.logged_in().await;
    lost.send(b"a APPEND INBOX {1000000+}\r\nhalf of it").await;
    settle().await;
    drop(lost);
    let mut slow = server.logged_in().await;
    slow.send(b"a APPEND INBOX {10}\r\n").await;
    assert!(matches!(slow.receive().await, ServerEvent::Response(line) if line.starts_with('+')));
    slow.send(b"12345").await;
    tokio::time::sleep(Duration::from_secs(70)).await;
    let end = slow.until("* BYE").await;
    assert!(end.first().is_some_and(|line| line.starts_with("a NO")), "{end:?}");
    let mut peer = server.logged_in().await;
    let status = peer.command("s", "STATUS INBOX (MESSAGES UIDNEXT)").await;
    assert_eq!(status.first().map(String::as_str), Some("* STATUS INBOX (MESSAGES 0 UIDNEXT 1)"));
    assert_eq!(server.store.blobs(), 0);
}

/// Lets runnable tasks run.
async fn settle() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

/// docs/internals/invariants.md, "Sessions": an idle session is cheap, because command futures are boxed.
#[tokio::test(start_paused = true)]
async fn connection_future_is_small() {
    let server = Server::local();
    let (_client, stream) = tokio::io::duplex(64);
    let peer = "127.0.0.1".parse().unwrap();
    let task = server.proxy.serve(stream, peer, Security::Plain);
    assert!(size_of_val(&task) <= 3 * 1024, "{}", size_of_val(&task));
}

/// RFC 2971 §3.3, RFC 3501 §6.1.1: the configured capabilities and ID fields apply before and after login.
#[tokio::test(start_paused = true)]
async fn capabilities_and_id_are_configurable() {
    let options = ProxyOptions {
        hidden_capabilities: vec!["QRESYNC".into(), "ESEARCH".into()],
        id_fields: vec![("name".into(), "mail".into())],
        compress: false,
        ..local_options()
    };
    let server = Server::new(options, QuotaLimits::default());
    let mut peer = server.logged_in().await;
    let listed = peer.command("a", "CAPABILITY").await;
    let capabilities = listed.first().expect("a list");
    assert!(capabilities.contains(" CONDSTORE "), "{capabilities}");
    for hidden in ["QRESYNC", "ESEARCH", "COMPRESS"] {
        assert!(!capabilities.contains(hidden), "{capabilities}");
    }
    let reply = peer.command("b", "ID NIL").await;
    assert_eq!(reply.first().map(String::as_str), Some("* ID (\"name\" \"mail\")"));
    assert!(is_ok(&peer.command("c", "ENABLE QRESYNC").await), "a hidden capability is still usable");
    let compress = peer.command("d", "COMPRESS DEFLATE").await;
    assert!(!is_ok(&compress), "{compress:?}");
    assert!(is_ok(&peer.command("e", "NOOP").await), "still uncompressed");
}
