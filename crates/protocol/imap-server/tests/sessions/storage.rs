//! A session outlives a storage node: transient failures appear as slow commands (docs/internals/invariants.md, "Sessions").

use std::time::Duration;

use imap_server::ProxyOptions;
use mailstore::account::QuotaLimits;
use mailstore::ports::SessionNotice;
use mailstore::{Rejection, StoreError};

use crate::support::{Server, append, is_ok, local_options, tagged};

const LOST: StoreError = StoreError::unavailable("leader lost");

/// docs/internals/client-expectations.md, 7; docs/internals/invariants.md, 8: retried under one request id and applied once.
#[tokio::test(start_paused = true)]
async fn change_with_lost_reply_is_applied_once() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    server.store.lose_replies(2);
    let appended = append(&mut peer, "x").await;
    assert!(tagged(&appended).contains("OK [APPENDUID "), "{appended:?}");
    let status = peer.command("s", "STATUS INBOX (MESSAGES UIDNEXT)").await;
    assert_eq!(status.first().map(String::as_str), Some("* STATUS INBOX (MESSAGES 1 UIDNEXT 2)"));
}

#[tokio::test(start_paused = true)]
async fn transient_failures_are_retried() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "x").await;
    for command in ["FETCH 1 (FLAGS BODY[])", "STORE 1 +FLAGS (\\Seen)", "LIST \"\" *", "SEARCH ALL", "NOOP"]
    {
        server.store.fail_next(vec![LOST; 5]);
        let responses = peer.command("a", command).await;
        assert!(is_ok(&responses), "{command}: {responses:?}");
    }
}

/// RFC 5530 §3: eventually the client gets a retryable error.
#[tokio::test(start_paused = true)]
async fn retries_have_a_deadline() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "x").await;
    server.store.fail_next(vec![LOST; 10_000]);
    let begun = tokio::time::Instant::now();
    let responses = peer.command("a", "LIST \"\" *").await;
    assert!(tagged(&responses).starts_with("a NO [UNAVAILABLE]"), "{responses:?}");
    assert!(begun.elapsed() <= Duration::from_secs(31));
    // Post-command updates do not wait a second time, and an APPEND waits once for all its calls.
    for command in ["STATUS INBOX (MESSAGES)", "APPEND INBOX {1+}\r\nx", "FETCH 1 BODY[]"] {
        let begun = tokio::time::Instant::now();
        let responses = peer.command("b", command).await;
        let failure = if command.starts_with("FETCH") { "* BYE" } else { "b NO" };
        assert!(tagged(&responses).starts_with(&format!("{failure} [UNAVAILABLE]")), "{responses:?}");
        assert!(begun.elapsed() <= Duration::from_secs(31), "{command}: {:?}", begun.elapsed());
    }
    server.store.fail_next([]);
    assert!(is_ok(&server.logged_in().await.command("c", "LIST \"\" *").await));
}

/// RFC 9585 §3: a slow command sends progress reports with its tag.
#[tokio::test(start_paused = true)]
async fn slow_commands_report_progress() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "x").await;
    for command in [
        "SEARCH TEXT x",
        "FETCH 1 ENVELOPE",
        "STORE 1 +FLAGS (\\Seen)",
        "COPY 1 Archive",
        "THREAD REFERENCES UTF-8 TEXT x",
        "EXPUNGE",
        "APPEND INBOX {1+}\r\nx",
        "REPLACE 1 INBOX {1+}\r\nx",
    ] {
        server.store.fail_next(vec![LOST; 10_000]);
        let responses = peer.command("a", command).await;
        server.store.fail_next([]);
        let reported = responses.iter().filter(|line| line.starts_with("* OK [INPROGRESS (\"a\" NIL NIL)] "));
        assert!(reported.count() >= 2, "{command}: {responses:?}");
        assert!(tagged(&responses).starts_with("a NO [UNAVAILABLE]"), "{responses:?}");
    }
}

/// A site hides INPROGRESS because its clients do not understand it.
#[tokio::test(start_paused = true)]
async fn hidden_inprogress_is_not_sent() {
    let options = ProxyOptions { hidden_capabilities: vec!["INPROGRESS".into()], ..local_options() };
    let server = Server::new(options, QuotaLimits::default());
    let mut peer = server.selected().await;
    server.store.fail_next(vec![LOST; 10_000]);
    let responses = peer.command("a", "SEARCH TEXT x").await;
    assert_eq!(responses.len(), 1, "{responses:?}");
}

/// docs/internals/client-expectations.md, 4: with pipelining, completed responses are flushed before a slow command starts.
#[tokio::test(start_paused = true)]
async fn responses_are_flushed_before_slow_command() {
    let server = Server::local();
    for command in
        ["SEARCH TEXT x", "UID FETCH 1 BODY[]", "COPY 1 Archive", "MOVE 1 Archive", "APPEND INBOX {1+}\r\nx"]
    {
        let mut peer = server.selected().await;
        append(&mut peer, "x").await;
        server.store.fail_next(vec![LOST; 10_000]);
        let begun = tokio::time::Instant::now();
        peer.send(format!("a NAMESPACE\r\nb {command}\r\n").as_bytes()).await;
        assert!(is_ok(&peer.until("a ").await));
        assert!(begun.elapsed() < Duration::from_secs(1), "{command}: {:?}", begun.elapsed());
        peer.until("b ").await;
        server.store.fail_next([]);
    }
}

/// docs/internals/client-expectations.md, 10: an unavailable storage is never reported as a wrong password.
#[tokio::test(start_paused = true)]
async fn login_distinguishes_outage_from_rejection() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    server.store.fail_next(vec![LOST; 1000]);
    let begun = tokio::time::Instant::now();
    let responses = peer.command("a", "LOGIN demo@example.org secret").await;
    assert!(tagged(&responses).starts_with("a NO [UNAVAILABLE]"), "{responses:?}");
    assert!(begun.elapsed() <= Duration::from_secs(31));
    server.store.fail_next([LOST, LOST]);
    assert!(is_ok(&peer.command("b", "LOGIN demo@example.org secret").await));
}

#[tokio::test(start_paused = true)]
async fn full_disk_rejects_before_the_literal() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    server.store.fail_next([StoreError::NoSpace]);
    let responses = peer.command("a", "APPEND INBOX {5}").await;
    assert!(tagged(&responses).starts_with("a NO [UNAVAILABLE]"), "{responses:?}");
    assert!(is_ok(&append(&mut peer, "12345").await));
}

/// RFC 7888 §4: a small non-synchronizing literal arrives regardless, so there is no pre-check. Storage errors are
/// still reported, and the next command is framed correctly.
#[tokio::test(start_paused = true)]
async fn small_non_synchronizing_literal_skips_precheck() {
    let limits = QuotaLimits { messages: Some(2), ..QuotaLimits::default() };
    let server = Server::new(local_options(), limits);
    let mut peer = server.logged_in().await;
    let before = server.store.calls();
    let waiting = peer.command("a", "APPEND Nowhere {1}").await;
    assert!(tagged(&waiting).starts_with("a NO [TRYCREATE]"), "{waiting:?}");
    assert_eq!(server.store.calls(), before + 1);
    let coming = peer.command("b", "APPEND Nowhere {1+}\r\nx").await;
    assert!(tagged(&coming).starts_with("b NO [TRYCREATE]"), "{coming:?}");
    for _ in 0..2 {
        let before = server.store.calls();
        assert!(is_ok(&append(&mut peer, "x").await));
        // One to start the upload, and one for the commit.
        assert_eq!(server.store.calls(), before + 2);
    }
    let full = append(&mut peer, "x").await;
    assert!(tagged(&full).starts_with("ap NO [OVERQUOTA]"), "{full:?}");
    assert!(is_ok(&peer.command("c", "NOOP").await));
}

/// Mailbox sharing costs nothing for a user without shared mailboxes.
#[tokio::test(start_paused = true)]
async fn sharing_adds_no_calls_to_list_and_select() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    for (command, expected_calls) in [
        ("LIST \"\" *", 1),
        ("LIST \"\" % RETURN (MYRIGHTS STATUS (MESSAGES))", 1),
        ("LSUB \"\" *", 1),
        ("MYRIGHTS INBOX", 1),
        ("STATUS INBOX (MESSAGES)", 1),
        // One before the response, and one to load the messages afterwards.
        ("SELECT INBOX", 2),
    ] {
        let before = server.store.calls();
        assert!(is_ok(&peer.command("a", command).await), "{command}");
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(server.store.calls() - before, expected_calls, "{command}");
    }
}

/// The bytes are spooled, in memory or in a file, until they are stored.
#[tokio::test(start_paused = true)]
async fn interrupted_upload_is_retried() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for (number, size) in [(1, 200_000), (2, 400_000)] {
        server.store.break_uploads(3);
        assert!(is_ok(&append(&mut peer, &"x".repeat(size)).await));
        let sizes = peer.command("f", &format!("FETCH {number} RFC822.SIZE")).await;
        assert_eq!(
            sizes.first().map(String::as_str),
            Some(&*format!("* {number} FETCH (RFC822.SIZE {size})"))
        );
    }
}

/// docs/internals/invariants.md, 30: IDLE stays open when its storage node is lost, and misses nothing.
#[tokio::test(start_paused = true)]
async fn idle_survives_lost_watch() {
    let server = Server::local();
    let mut other = server.selected().await;
    append(&mut other, "x").await;
    let mut idling = server.selected().await;
    idling.send(b"i IDLE\r\n").await;
    idling.until("+").await;
    for flag in ["\\Seen", "\\Flagged"] {
        server.store.break_watches();
        tokio::task::yield_now().await;
        assert!(is_ok(&other.command("s", &format!("STORE 1 +FLAGS.SILENT ({flag})")).await));
        let changed = tokio::time::Instant::now();
        let received = idling.until("* 1 FETCH").await;
        assert!(tagged(&received).contains(flag), "{received:?}");
        assert!(changed.elapsed() <= Duration::from_secs(2));
    }
}

/// docs/internals/client-expectations.md, 19.
#[tokio::test(start_paused = true)]
async fn pending_updates_arrive_together_with_the_start_of_idle() {
    let server = Server::local();
    let mut idling = server.selected().await;
    append(&mut server.logged_in().await, "x").await;
    // The retries make the storage take a moment.
    server.store.fail_next(vec![LOST; 3]);
    let sent = tokio::time::Instant::now();
    idling.send(b"i IDLE\r\n").await;
    idling.until("+").await;
    let begun = tokio::time::Instant::now();
    idling.until("* 1 EXISTS").await;
    assert!(sent < begun && begun.elapsed().is_zero());
}

/// RFC 4314 §5.1.1: a user who loses the read right does not stay in IDLE forever.
#[tokio::test(start_paused = true)]
async fn idle_ends_when_read_right_is_revoked() {
    let server = Server::local();
    let mut idling = server.selected().await;
    idling.send(b"i IDLE\r\n").await;
    idling.until("+").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    // Once for restarting the watch, and once for the sync.
    let refused = StoreError::Rejected(Rejection::NotPermitted);
    server.store.fail_next(vec![refused; 2]);
    server.store.break_watches();
    let received = idling.until("* BYE").await;
    assert!(tagged(&received).starts_with("* BYE [NOPERM] "), "{received:?}");
}

/// Calls use the newest token, even if it was renewed while the session was idle.
#[tokio::test(start_paused = true)]
async fn renewed_tokens_are_used() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(server.store.last_token(), "");
    server.store.notify_sessions(&SessionNotice::TokenRenewed("new".into()));
    tokio::time::sleep(Duration::from_millis(10)).await;
    peer.command("a", "LIST \"\" *").await;
    assert_eq!(server.store.last_token(), "new");
}

/// docs/internals/invariants.md, "Sessions": IDLE starts and continues during a storage outage, and input pipelined after DONE is
/// executed.
#[tokio::test(start_paused = true)]
async fn idle_survives_storage_outage() {
    let server = Server::local();
    let mut other = server.selected().await;
    let mut idling = server.selected().await;
    server.store.fail_next(vec![LOST; 10_000]);
    let begun = tokio::time::Instant::now();
    idling.send(b"i IDLE\r\n").await;
    assert!(tagged(&idling.until("+").await).starts_with('+'));
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
    tokio::time::sleep(Duration::from_secs(45)).await;
    server.store.fail_next([]);
    assert!(is_ok(&append(&mut other, "x").await));
    let received = idling.until("* 1 EXISTS").await;
    assert_eq!(tagged(&received), "* 1 EXISTS");
    idling.send(b"DONE\r\nn NOOP\r\n").await;
    let received = idling.until("n ").await;
    assert!(is_ok(&received), "{received:?}");
    assert!(received.iter().any(|line| line.starts_with("i OK")), "{received:?}");
}

/// docs/internals/client-expectations.md, 8: keepalives do not wait for an unavailable storage.
#[tokio::test(start_paused = true)]
async fn idle_sends_keepalives_during_storage_outage() {
    let server = Server::local();
    let mut idling = server.selected().await;
    server.store.fail_next(vec![LOST; 100_000]);
    idling.send(b"i IDLE\r\n").await;
    idling.until("+").await;
    for _ in 0..3 {
        let waited = tokio::time::Instant::now();
        assert_eq!(tagged(&idling.until("* OK").await), "* OK Still here");
        assert!(waited.elapsed() <= Duration::from_secs(120), "{:?}", waited.elapsed());
    }
}

/// docs/internals/invariants.md, 11: an unreadable message fails with an explicit reason and does not affect the others.
#[tokio::test(start_paused = true)]
async fn one_unreadable_message_does_not_hide_the_others() {
    // A whole message is found without its summary.
    let readable: [(_, &[_]); 3] = [
        ("BODY.PEEK[]", &["1", "3", "4", "5"]),
        ("(ENVELOPE BODY.PEEK[HEADER] BODY.PEEK[TEXT])", &["1", "3", "4"]),
        ("(FLAGS ENVELOPE)", &["1", "3", "4"]),
    ];
    for (items, expected) in readable {
        let server = Server::local();
        let mut peer = server.selected().await;
        let texts = ["a", "b", "c", "d", "e"].map(|name| format!("Subject: {name}\r\n\r\n{name}{name}\r\n"));
        for text in &texts {
            append(&mut peer, text).await;
        }
        server.store.damage_content(texts[1].as_bytes());
        if items.contains("FLAGS") {
            server.store.damage_summary(texts[1].as_bytes());
        }
        server.store.damage_summary(texts[4].as_bytes());
        let fetched = peer.command("f", &format!("FETCH 1:5 {items}")).await;
        let numbers: Vec<_> = fetched.iter().filter_map(|line| line.strip_suffix(')')?.get(2..3)).collect();
        assert_eq!(numbers, expected, "{items}: {fetched:?}");
        assert!(tagged(&fetched).starts_with("* BYE [UNAVAILABLE] "), "{fetched:?}");
        let mut peer = server.selected().await;
        assert!(is_ok(&peer.command("g", &format!("FETCH 1,3:4 {items}")).await));
    }
}

/// RFC 3501 §7.3.2: new messages are reported before `\Recent` is claimed.
#[tokio::test(start_paused = true)]
async fn new_mail_is_reported_before_recent_is_claimed() {
    let server = Server::local();
    let (mut other, mut peer) = (server.logged_in().await, server.selected().await);
    append(&mut other, "x").await;
    server.store.lose_replies(10_000);
    let begun = tokio::time::Instant::now();
    peer.send(b"n NOOP\r\n").await;
    assert_eq!(tagged(&peer.until("* ").await), "* 1 EXISTS");
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
    assert!(is_ok(&peer.until("n ").await));
}

/// A client that fetches unseen mail would never ask for the others again.
#[tokio::test(start_paused = true)]
async fn only_sent_messages_become_seen() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let (large, unreadable) = ("l".repeat(300_000), "u".repeat(300_000));
    for text in ["a", "b", "c", &large, &unreadable, "f"] {
        append(&mut peer, text).await;
    }
    server.store.damage_content(b"b");
    server.store.damage_content(unreadable.as_bytes());
    let fetched = peer.command("f", "FETCH 1:2,4:6 BODY[]").await;
    assert!(tagged(&fetched).starts_with("* BYE [UNAVAILABLE]"));
    assert!(fetched.iter().any(|line| line.starts_with("* 4 FETCH (FLAGS (\\Seen")));
    let mut peer = server.selected().await;
    assert_eq!(peer.command("s", "SEARCH UNSEEN").await[0], "* SEARCH 2 3 5");
    // Flags sent with the message are not reported again.
    assert!(is_ok(&peer.command("f", "FETCH 3 BODY[]").await));
    assert_eq!(peer.command("n", "NOOP").await.len(), 1);
}

/// docs/internals/invariants.md, "Sessions": the sessions of one mailbox share the watch, the fetch after a hint, and the
/// `\Recent` claim.
#[tokio::test(start_paused = true)]
async fn a_hundred_idle_sessions_cost_as_much_as_one() {
    let mut costs = Vec::new();
    for sessions in [1, 100] {
        let mut options = local_options();
        options.connections.per_account_and_peer_max = 200;
        let server = Server::new(options, QuotaLimits::default());
        let mut other = server.logged_in().await;
        let mut idling = Vec::new();
        for _ in 0..sessions {
            let mut peer = server.selected().await;
            peer.send(b"i IDLE\r\n").await;
            peer.until("+").await;
            idling.push(peer);
        }
        // The views cached by SELECT are evicted meanwhile.
        tokio::time::sleep(Duration::from_secs(30)).await;
        let before = server.replicas.fault_points();
        assert!(is_ok(&append(&mut other, "y").await));
        let mut recent = 0;
        for peer in &mut idling {
            peer.until("* 1 EXISTS").await;
            let received = peer.until("* ").await;
            recent += received.iter().filter(|line| line.as_str() == "* 1 RECENT").count();
        }
        costs.push(server.replicas.fault_points() - before);
        assert_eq!(recent, 1);
    }
    assert_eq!(costs[0], costs[1]);
}
