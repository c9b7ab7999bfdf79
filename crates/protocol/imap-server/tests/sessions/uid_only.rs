//! UIDONLY (RFC 9586): no sequence number in either direction.

use crate::support::{Server, append, is_ok, tagged};

/// RFC 9586 §3: the client can no longer send sequence match data. `matrix` covers all commands.
#[tokio::test(start_paused = true)]
async fn select_rejects_sequence_match_data() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("e", "ENABLE QRESYNC UIDONLY").await));
    for command in ["SELECT", "EXAMINE"] {
        let known = format!("{command} INBOX (QRESYNC (1 1 1:2 (1:2 1:2)))");
        let reply = peer.command("a", &known).await;
        assert!(tagged(&reply).starts_with("a BAD [UIDREQUIRED] "), "{reply:?}");
        let without = peer.command("b", &format!("{command} INBOX (QRESYNC (1 1 1:2))")).await;
        assert!(is_ok(&without), "{without:?}");
    }
}

/// Search contexts that use sequence numbers can no longer be reported.
#[tokio::test(start_paused = true)]
async fn sequence_number_contexts_are_cancelled() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for (tag, command) in [("s", "SEARCH"), ("u", "UID SEARCH")] {
        let search = format!("{command} RETURN (UPDATE) ALL");
        assert!(is_ok(&peer.command(tag, &search).await));
    }
    let enabled = peer.command("e", "ENABLE UIDONLY").await;
    assert_eq!(enabled.len(), 3, "{enabled:?}");
    assert!(enabled[1].starts_with("* NO [NOUPDATE \"s\"] "), "{enabled:?}");
    let appended = append(&mut peer, "x").await;
    let reported = appended.iter().filter(|line| line.starts_with("* ESEARCH "));
    let expected = "* ESEARCH (TAG \"u\") UID ADDTO (0 1)";
    assert!(reported.eq([expected]), "{appended:?}");
}

/// Unsolicited responses have no sequence numbers either.
#[tokio::test(start_paused = true)]
async fn unsolicited_responses_use_uids() {
    let server = Server::local();
    let (mut other, mut peer) = (server.selected().await, server.selected().await);
    assert!(is_ok(&peer.command("e", "ENABLE UIDONLY").await));
    for text in ["a", "b"] {
        append(&mut other, text).await;
    }
    assert_eq!(peer.command("n", "NOOP").await[0], "* 2 EXISTS");
    assert!(is_ok(&other.command("o", "STORE 2 +FLAGS.SILENT (\\Flagged \\Deleted)").await));
    let received = peer.command("n", "NOOP").await;
    assert!(received[0].starts_with("* 2 UIDFETCH (FLAGS (\\Flagged \\Deleted"), "{received:?}");
    assert!(is_ok(&other.command("o", "EXPUNGE").await));
    assert_eq!(peer.command("n", "NOOP").await[0], "* VANISHED 2");
}

/// The service behind Outlook on phones enables UIDONLY but keeps using sequence numbers, so it is not offered UIDONLY.
#[tokio::test(start_paused = true)]
async fn uidonly_is_withheld_from_outlook() {
    let server = Server::local();
    for (name, offered) in [("Microsoft Office 365", false), ("Apple Mail", true)] {
        let mut peer = server.greeted().await;
        let id = format!("ID (\"name\" \"{name}\" \"vendor\" \"x\")");
        assert!(is_ok(&peer.command("i", &id).await));
        let login = peer.command("l", "LOGIN demo@example.org secret").await;
        assert_eq!(tagged(&login).contains(" UIDONLY "), offered, "{login:?}");
        let enabled = peer.command("e", "ENABLE UIDONLY").await;
        assert_eq!(enabled[0].contains("UIDONLY"), offered, "{enabled:?}");
        assert!(is_ok(&peer.command("s", "SELECT INBOX").await));
        assert_eq!(is_ok(&peer.command("f", "SEARCH ALL").await), !offered);
    }
}
