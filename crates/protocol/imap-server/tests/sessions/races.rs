//! Races in which another session changes the mailbox between a command's read and its write.

use mailstore::account::QuotaUsage;
use mailstore::address::Address;
use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{NamedFlags, SystemFlag};
use mailstore::import::{ImportCommand, ImportedMailbox, ImportedMessage};
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::time::InternalDate;
use mailstore::{BlobId, MailboxId, ModSeq, Uid, UidSet, UidValidity};
use testkit::transcript::ServerEvent;

use crate::support::{Server, append, credentials, is_ok, tagged};

/// docs/internals/invariants.md, 22: a command that finds nothing left to change does not claim another session's change.
#[tokio::test(start_paused = true)]
async fn noop_store_does_not_hide_concurrent_changes() {
    for command in [
        "STORE 1 +FLAGS (\\Seen)",
        "STORE 1 +FLAGS.SILENT (\\Seen)",
        "STORE 1 (UNCHANGEDSINCE 1) +FLAGS.SILENT (\\Flagged)",
        "FETCH 1 BODY[]",
    ] {
        let server = Server::local();
        let mut peer = server.selected().await;
        for text in ["a", "b", "c"] {
            append(&mut peer, text).await;
        }
        server.store.race_next_store(SystemFlag::Seen);
        let done = peer.command("s", command).await;
        assert!(is_ok(&done), "{command}: {done:?}");
        let updates = [done, peer.command("n", "NOOP").await].concat();
        for number in [2, 3] {
            let start = format!("* {number} FETCH (");
            let reported = |line: &String| line.starts_with(&start) && line.contains("\\Seen");
            assert!(updates.iter().any(reported), "{command}: {updates:?}");
        }
    }
}

/// RFC 7162 §3.2: a client would resume from the MODSEQ of its own change.
#[tokio::test(start_paused = true)]
async fn own_change_hides_neither_a_held_expunge_nor_an_overtaken_change() {
    let server = Server::local();
    let (mut other, mut peer) = (server.selected().await, server.logged_in().await);
    for text in ["a", "b", "c"] {
        append(&mut other, text).await;
    }
    peer.command("e", "ENABLE QRESYNC").await;
    peer.command("e", "SELECT INBOX").await;
    // Changes in other mailboxes are no reason for another call.
    other.command("c", "COPY 1 Archive").await;
    let calls = server.store.calls();
    assert_eq!(
        peer.command("s", "UID STORE 1 +FLAGS ($A)").await.last().map(String::as_str),
        Some("s OK Stored")
    );
    let with_keyword = server.store.calls() - calls;
    peer.command("s", "UID STORE 2 +FLAGS (\\Draft)").await;
    assert_eq!(server.store.calls() - calls - with_keyword, 2);

    server.store.race_next_store(SystemFlag::Seen);
    let stored = peer.command("s", "UID STORE 1 +FLAGS (\\Flagged)").await;
    assert!(stored.iter().any(|line| line.starts_with("* 3 FETCH (UID 3 FLAGS (\\Seen)")), "{stored:?}");
    let before = peer.command("t", "STATUS INBOX (HIGHESTMODSEQ)").await;
    let before = before[0].trim_end_matches(')').rsplit(' ').next().expect("a number");

    other.command("m", "UID MOVE 2 Archive").await;
    let stored = peer.command("s", "STORE 1 -FLAGS (\\Flagged)").await;
    assert!(stored[stored.len() - 2].starts_with(&format!("* OK [HIGHESTMODSEQ {before}]")), "{stored:?}");
}

/// RFC 7162 §3.2.6, §3.1.3.
#[tokio::test(start_paused = true)]
async fn earlier_expunges_precede_updates_and_conditional_store_always_responds() {
    let server = Server::local();
    let (mut other, mut peer) = (server.selected().await, server.logged_in().await);
    for text in ["a", "b"] {
        append(&mut other, text).await;
    }
    other.command("m", "UID MOVE 2 Archive").await;
    peer.command("e", "ENABLE QRESYNC").await;
    peer.command("e", "SELECT INBOX").await;
    other.command("s", "STORE 1 +FLAGS (\\Seen)").await;
    let fetched = peer.command("f", "UID FETCH 1:* (FLAGS) (CHANGEDSINCE 1 VANISHED)").await;
    assert_eq!(fetched[0], "* VANISHED (EARLIER) 2");
    let stored = peer.command("s", "STORE 1 (UNCHANGEDSINCE 99) +FLAGS.SILENT (\\Seen)").await;
    assert!(stored[0].starts_with("* 1 FETCH (UID 1 MODSEQ ("), "{stored:?}");
}

/// SELECT responds before the messages are loaded. Changes in between are reported like any others.
#[tokio::test(start_paused = true)]
async fn changes_during_select_are_reported_afterwards() {
    let server = Server::local();
    let mut peer = server.selected().await;
    for text in ["a", "b", "c"] {
        append(&mut peer, text).await;
    }
    let deleted = peer.command("d", "STORE 2 +FLAGS (\\Deleted)").await;
    assert!(is_ok(&deleted), "{deleted:?}");

    let mut other = server.another().logged_in().await;
    let mailbox = MailboxId(1);
    server.store.race_next_poll(vec![
        MessageCommand::Copy {
            mailbox,
            uids: UidSet::range(Uid::MIN, Uid::MIN),
            target: MailboxName::inbox(),
            trash_allowance: QuotaUsage::default(),
            requires_all: false,
        },
        MessageCommand::Expunge { mailbox, uids: None },
    ]);
    let select = other.command("s", "SELECT INBOX").await;
    assert!(select.iter().any(|line| line == "* 3 EXISTS"), "{select:?}");
    let updates = other.command("n", "NOOP").await;
    let reported = |line: &str| updates.iter().position(|response| response == line);
    assert_eq!(reported("* 2 EXPUNGE"), Some(0), "{updates:?}");
    assert_eq!(reported("* 3 EXISTS"), Some(1), "{updates:?}");
}

/// An import preserves UIDs below those of mail that arrived meanwhile. A client cannot follow that: it would mistake
/// the last message for the new one.
#[tokio::test(start_paused = true)]
async fn session_ends_when_lower_uids_are_imported() {
    let server = Server::local();
    let user = Address::parse(&credentials().user).expect("an address");
    let account = server.store.account_of(&user).expect("an account");
    let import = |command| {
        let imported = server.store.apply(account, None, Command::Import(command));
        imported.expect("accepted");
    };
    import(ImportCommand::Mailbox(ImportedMailbox {
        name: MailboxName::inbox(),
        special_use: SpecialUse::NONE,
        subscribed: true,
        uid_validity: UidValidity::new(7),
        uid_next: Uid::new(10),
        highest_modseq: ModSeq::ZERO,
    }));
    let mut peer = server.selected().await;
    append(&mut peer, "a").await;
    let message = NewMessage {
        blob: BlobId([1; 32]),
        size: 1,
        flags: NamedFlags::default(),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        email_id: EmailId([1; 12]),
    };
    import(ImportCommand::Messages {
        mailbox: MailboxId(1),
        messages: vec![ImportedMessage {
            message,
            uid: Uid::new(5),
            saved: None,
            uidl: None,
            joined_thread: None,
        }],
    });
    let refused = peer.command("n", "SEARCH ALL").await;
    assert!(tagged(&refused).starts_with("n NO "), "{refused:?}");
    assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE")));
}

/// RFC 5530 §3: the expunge commits after the session has synced and before the search runs.
#[tokio::test(start_paused = true)]
async fn search_reports_concurrent_expunge() {
    for (command, is_reported) in [
        ("SEARCH ALL", true),
        ("UID SEARCH RETURN (COUNT) ALL", true),
        ("SORT (DATE) UTF-8 ALL", true),
        ("THREAD REFERENCES UTF-8 ALL", true),
        ("ESEARCH IN (personal) ALL", true),
        ("SEARCH 1 SEEN", false),
    ] {
        let server = Server::local();
        let mut peer = server.selected().await;
        for text in ["a", "b"] {
            append(&mut peer, text).await;
        }
        assert!(is_ok(&peer.command("d", "STORE 2 +FLAGS (\\Deleted)").await));
        server.store.race_next_search(Command::Message(MessageCommand::Expunge {
            mailbox: MailboxId(1),
            uids: None,
        }));
        let done = peer.command("s", command).await;
        let has_code = tagged(&done).starts_with("s OK [EXPUNGEISSUED]");
        assert!(is_ok(&done) && has_code == is_reported, "{command}: {done:?}");
        let updates = peer.command("n", "NOOP").await;
        assert!(updates.iter().any(|line| line == "* 2 EXPUNGE"), "{command}: {updates:?}");
    }
}

/// The expunge commits with the next search in the storage, so it also shows which commands need none.
#[tokio::test(start_paused = true)]
async fn search_from_known_uids_omits_expunged_messages() {
    let server = Server::local();
    let mut peer = server.selected().await;
    append(&mut peer, "a").await;
    for _ in 0..11 {
        assert!(is_ok(&peer.command("c", "COPY 1:* INBOX").await));
    }
    assert!(is_ok(&peer.command("d", "STORE 2048 +FLAGS (\\Deleted)").await));
    for (key, count) in [("UNDELETED", 2047), ("2:* UNDELETED", 2046), ("UNDELETED DRAFT", 0)] {
        let done = peer.command("s", &format!("SEARCH RETURN (COUNT) {key}")).await;
        assert!(done.iter().any(|line| line.ends_with(&format!(" COUNT {count}"))), "{key}: {done:?}");
    }
    server
        .store
        .race_next_search(Command::Message(MessageCommand::Expunge { mailbox: MailboxId(1), uids: None }));
    for (key, count, has_code) in [("ALL", 2048, false), ("UNDELETED", 2047, true), ("ALL", 2047, true)] {
        let done = peer.command("s", &format!("SEARCH RETURN (COUNT) {key}")).await;
        assert!(done.iter().any(|line| line.ends_with(&format!(" COUNT {count}"))), "{key}: {done:?}");
        assert_eq!(tagged(&done).starts_with("s OK [EXPUNGEISSUED]"), has_code, "{key}: {done:?}");
    }
}

/// RFC 2180 §4.4: the expunge commits after the command has checked its messages and before its own entry.
#[tokio::test(start_paused = true)]
async fn copy_and_move_by_sequence_number_fail_on_concurrent_expunge() {
    for (command, expected, arrived) in [
        ("COPY 2 Archive", "s NO [EXPUNGEISSUED]", 0),
        ("MOVE 2 Archive", "s NO [EXPUNGEISSUED]", 0),
        ("COPY 1:2 Archive", "s NO [EXPUNGEISSUED]", 0),
        ("MOVE 1:2 Archive", "s NO [EXPUNGEISSUED]", 1),
        ("UID COPY 1:2 Archive", "s OK [COPYUID", 1),
        ("UID MOVE 1:2 Archive", "s OK", 1),
    ] {
        let server = Server::local();
        let mut peer = server.selected().await;
        for text in ["a", "b"] {
            append(&mut peer, text).await;
        }
        assert!(is_ok(&peer.command("d", "STORE 2 +FLAGS (\\Deleted)").await));
        server.store.race_next_change(Command::Message(MessageCommand::Expunge {
            mailbox: MailboxId(1),
            uids: None,
        }));
        let done = peer.command("s", command).await;
        assert!(tagged(&done).starts_with(expected), "{command}: {done:?}");
        assert!(done.iter().any(|line| line == "* 2 EXPUNGE"), "{command}: {done:?}");
        let is_partial = expected.contains("NO") && arrived > 0;
        assert_eq!(tagged(&done).contains("the others"), is_partial, "{command}");
        let status = peer.command("t", "STATUS Archive (MESSAGES)").await;
        assert_eq!(status[0], format!("* STATUS Archive (MESSAGES {arrived})"), "{command}");
    }
}
