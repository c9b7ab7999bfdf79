//! NOTIFY (RFC 5465) behaviour that transcripts cannot cover: timing, failover and cost.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::command::{Command, MailboxCommand, MessageCommand};
use mailstore::flags::NamedFlags;
use mailstore::mailbox::SpecialUse;
use mailstore::message::{EmailId, NewMessage};
use mailstore::name::MailboxName;
use mailstore::time::InternalDate;
use mailstore::{AccountId, BlobId};

use crate::replicas::Loss;
use crate::support::{Server, USER, append, is_ok, local_options, tagged};

/// What Evolution sends.
const EVOLUTION: &str = "NOTIFY SET \
    (selected (MessageNew (UID RFC822.SIZE RFC822.HEADER FLAGS) MessageExpunge FlagChange)) \
    (personal (MessageNew MessageExpunge MailboxName SubscriptionChange))";

fn account(server: &Server) -> AccountId {
    let address = Address::parse(USER).unwrap();
    server.store.account_of(&address).unwrap()
}

/// Adds a message as a delivery does.
fn deliver(server: &Server, mailbox: &str) {
    let message = NewMessage {
        blob: BlobId::of(b"x"),
        size: 1,
        flags: NamedFlags::default(),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        email_id: EmailId([1; 12]),
    };
    let command = MessageCommand::Append {
        mailbox: MailboxName::parse(mailbox).unwrap(),
        messages: vec![message],
        create: false,
    };
    let delivered = server.store.apply(account(server), None, Command::Message(command));
    delivered.unwrap();
}

fn create(server: &Server, mailbox: &str) {
    let command =
        MailboxCommand::Create { name: MailboxName::parse(mailbox).unwrap(), special_use: SpecialUse::NONE };
    let made = server.store.apply(account(server), None, Command::Mailbox(command));
    made.unwrap();
}

/// RFC 5465 §4: IDLE reports exactly the same events.
#[tokio::test(start_paused = true)]
async fn events_are_sent_promptly_between_commands_and_in_idle() {
    for idles in [false, true] {
        let server = Server::local();
        let (mut other, mut peer) = (server.selected().await, server.selected().await);
        assert!(is_ok(&peer.command("n", EVOLUTION).await));
        if idles {
            peer.send(b"i IDLE\r\n").await;
            peer.until("+").await;
        }
        tokio::time::sleep(Duration::from_secs(60)).await;
        let reported = async {
            append(&mut other, "Subject: new\r\n\r\n").await;
            let received = peer.until("* 1 FETCH").await;
            assert_eq!(received.first().map(String::as_str), Some("* 1 EXISTS"));
            assert!(tagged(&received).starts_with("* 1 FETCH (UID 1 FLAGS ("), "{received:?}");
            assert!(tagged(&received).contains("Subject: new"), "{received:?}");
            let steps = [
                ("STORE 1 +FLAGS.SILENT (\\Deleted)", "* 1 FETCH (UID 1 FLAGS (\\Deleted"),
                ("EXPUNGE", "* 1 EXPUNGE"),
                ("APPEND Sent {1+}\r\nx", "* STATUS Sent (UIDNEXT 2 MESSAGES 1)"),
                ("CREATE Work", "* LIST (\\HasNoChildren) \"/\" Work"),
            ];
            for (command, expected) in steps {
                assert!(is_ok(&other.command("o", command).await), "{command}");
                let received = peer.until("* ").await;
                assert!(tagged(&received).starts_with(expected), "{command}: {received:?}");
            }
        };
        let reported = tokio::time::timeout(Duration::from_millis(100), reported).await;
        reported.expect("all events arrive promptly");
    }
}

/// RFC 5267 §4.3, RFC 5465 §7: result updates accompany the events that cause them, after the FETCH responses for new
/// messages.
#[tokio::test(start_paused = true)]
async fn results_are_kept_up_to_date_between_commands_and_in_idle() {
    for idles in [false, true] {
        let server = Server::local();
        let (mut other, mut peer) = (server.selected().await, server.selected().await);
        let notify = "NOTIFY SET (selected (MessageNew MessageExpunge FlagChange))";
        assert!(is_ok(&peer.command("n", notify).await));
        let search = "UID SEARCH RETURN (COUNT UPDATE (UID BODY[])) UNFLAGGED";
        assert!(is_ok(&peer.command("s", search).await));
        if idles {
            peer.send(b"i IDLE\r\n").await;
            peer.until("+").await;
        }
        append(&mut other, "x").await;
        let received = peer.until("* ESEARCH ").await;
        assert_eq!(received.first().map(String::as_str), Some("* 1 EXISTS"), "{received:?}");
        let expected = ["* 1 FETCH (UID 1 BODY[] {1}\\r\\nx)", "* ESEARCH (TAG \"s\") UID ADDTO (0 1)"];
        assert!(received.ends_with(&expected.map(str::to_owned)), "{received:?}");
        for (change, reported) in [("+FLAGS", "REMOVEFROM (0 1)"), ("-FLAGS", "ADDTO (0 1)")] {
            let store = format!("STORE 1 {change}.SILENT (\\Flagged)");
            assert!(is_ok(&other.command("o", &store).await));
            let received = peer.until("* ESEARCH ").await;
            assert!(tagged(&received).ends_with(reported), "{received:?}");
            assert!(received.iter().all(|line| !line.contains("BODY")), "{received:?}");
        }
    }
}

/// docs/internals/invariants.md, 30, for NOTIFY: lost hints are followed by a refresh.
#[tokio::test(start_paused = true)]
async fn failover_neither_loses_nor_duplicates_events() {
    for loss in Loss::ALL {
        let server = Server::local();
        let (mut other, mut peer) = (server.selected().await, server.selected().await);
        assert!(is_ok(&peer.command("n", EVOLUTION).await));
        tokio::time::sleep(Duration::from_secs(60)).await;
        server.replicas.lose_leader(loss);
        append(&mut other, "x").await;
        for command in ["APPEND Sent {1+}\r\nx", "CREATE Work"] {
            assert!(is_ok(&other.command("o", command).await), "{command}");
        }
        tokio::time::sleep(Duration::from_secs(70)).await;
        let received = peer.command("e", "NOOP").await;
        for expected in [
            "* 1 EXISTS",
            "* 1 FETCH (UID 1 ",
            "* STATUS Sent (UIDNEXT 2 MESSAGES 1)",
            "* LIST (\\HasNoChildren) \"/\" Work",
        ] {
            let reported = received.iter().filter(|line| line.starts_with(expected)).count();
            assert_eq!(reported, 1, "{loss:?}: {expected}: {received:?}");
        }
    }
}

/// Changes made while a mailbox is being deselected are reported as for any other mailbox.
#[tokio::test(start_paused = true)]
async fn deselected_mailbox_is_reported_like_others() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let notify = "NOTIFY SET (selected NONE) (personal (MessageNew MessageExpunge))";
    assert!(is_ok(&peer.command("n", notify).await));
    deliver(&server, "INBOX");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(peer.command("a", "NOOP").await.len(), 1);
    assert!(is_ok(&peer.command("u", "UNSELECT").await));
    assert_eq!(tagged(&peer.until("* ").await), "* STATUS INBOX (UIDNEXT 2 MESSAGES 1)");
    deliver(&server, "INBOX");
    assert_eq!(tagged(&peer.until("* ").await), "* STATUS INBOX (UIDNEXT 3 MESSAGES 2)");
}

/// A burst costs one refresh, however many sessions watch, and an idle account costs none.
#[tokio::test(start_paused = true)]
async fn burst_costs_one_refresh() {
    for (sessions, messages) in [(1, 1), (20, 100)] {
        let mut options = local_options();
        options.connections.per_account_and_peer_max = 200;
        let server = Server::new(options, QuotaLimits::default());
        let mut peers = Vec::new();
        for _ in 0..sessions {
            let mut peer = server.logged_in().await;
            let notify = "NOTIFY SET (personal (MessageNew MessageExpunge))";
            assert!(is_ok(&peer.command("n", notify).await));
            peers.push(peer);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = server.store.calls();
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert_eq!(server.store.calls(), before);
        (0..messages).for_each(|_| deliver(&server, "Sent"));
        for peer in &mut peers {
            let expected = format!("* STATUS Sent (UIDNEXT {} MESSAGES {messages})", messages + 1);
            assert_eq!(tagged(&peer.until("* ").await), expected);
        }
        assert_eq!(server.store.calls() - before, 1, "{sessions} sessions");
    }
}

/// RFC 5465 §5.8: as if the client had sent NOTIFY NONE.
#[tokio::test(start_paused = true)]
async fn overflow_turns_notifications_off() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("n", "NOTIFY SET (personal (MailboxName))").await));
    (0..=1000).for_each(|number| create(&server, &format!("m{number}")));
    let received = peer.until("* ").await;
    assert!(tagged(&received).starts_with("* OK [NOTIFICATIONOVERFLOW] "), "{received:?}");
    create(&server, "one more");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(peer.command("a", "NOOP").await.len(), 1);
    let names: Vec<String> = (0..=10_000).map(|number| format!("m{number}")).collect();
    let notify = format!("NOTIFY SET (mailboxes ({}) (MailboxName))", names.join(" "));
    let refused = peer.command("b", &notify).await;
    assert!(tagged(&refused).starts_with("b NO [NOTIFICATIONOVERFLOW] "), "{refused:?}");
}
