//! Pipelined commands share their storage calls, and get the responses that they would get one by one.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::command::{Command, MessageCommand};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::{MailboxId, Rejection, StoreError, Uid, UidSet};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use testkit::transcript::Peer;

use crate::support::{Server, append, is_ok, local_options};

const MODES: &[&str] = &[
    "NOOP",
    "ENABLE CONDSTORE",
    "ENABLE QRESYNC",
    "ENABLE IMAP4rev2",
    "NOTIFY NONE",
    "NOTIFY SET (selected (MessageNew MessageExpunge))",
];
const SETS: &[&str] = &["1", "2", "3", "4", "5", "7", "*", "2:4", "1,5", "1:*"];
const ITEMS: &[&str] = &[
    "FLAGS",
    "(UID MODSEQ)",
    "BODY.PEEK[]",
    "BODY.PEEK[]",
    "(FLAGS BODY.PEEK[])",
    "BODY.PEEK[]<3.9>",
    "BODY.PEEK[TEXT]",
    "(RFC822.SIZE BODY.PEEK[HEADER])",
    "BODY[]",
    "FLAGS (CHANGEDSINCE 9)",
];
const ACTIONS: &[&str] = &[
    "+FLAGS",
    "+FLAGS.SILENT",
    "-FLAGS",
    "-FLAGS.SILENT",
    "FLAGS.SILENT",
    "(UNCHANGEDSINCE 12) +FLAGS.SILENT",
];
const FLAGS: &[&str] = &["\\Seen", "\\Deleted", "\\Flagged \\Deleted", "$Work", "$Late \\Seen"];
const OTHERS: &[&str] = &["NOOP", "EXPUNGE", "UID SEARCH DELETED", "FETCH 1 WRONG"];
/// What another session does between two pipelines.
const FOREIGN: &[&str] = &[
    "NOOP",
    "STORE 1:2 +FLAGS (\\Answered $Theirs)",
    "UID MOVE 2 Archive",
    "EXPUNGE",
    "APPEND INBOX {5+}\r\nlater",
    "APPEND Archive {5+}\r\naside",
];

/// Returns a few commands of one kind, which either all use UIDs or none does.
fn run() -> impl Strategy<Value = Vec<String>> {
    let fetch = (select(SETS), select(ITEMS)).prop_map(|(set, items)| format!("FETCH {set} {items}"));
    let store = (select(SETS), select(ACTIONS), select(FLAGS))
        .prop_map(|(set, action, flags)| format!("STORE {set} {action} ({flags})"));
    let alike =
        (prop_oneof![vec(fetch, 1..6), vec(store, 1..6)], any::<bool>()).prop_map(|(commands, by_uid)| {
            let prefix = if by_uid { "UID " } else { "" };
            commands.iter().map(|command| format!("{prefix}{command}")).collect::<Vec<String>>()
        });
    prop_oneof![5 => alike, 1 => select(OTHERS).prop_map(|command| vec![command.to_owned()])]
}

/// Sends the commands at once, and returns all responses.
async fn pipeline(peer: &mut Peer, commands: &[String]) -> Vec<String> {
    let lines: Vec<String> =
        commands.iter().enumerate().map(|(tag, command)| format!("t{tag} {command}\r\n")).collect();
    peer.send(lines.concat().as_bytes()).await;
    peer.until(&format!("t{} ", commands.len() - 1)).await
}

/// Returns a session that has selected messages with bodies of these sizes.
async fn with_mail(server: &Server, sizes: &[usize]) -> Peer {
    server.store.serve_full_small_reads();
    let mut peer = server.selected().await;
    for (number, size) in sizes.iter().enumerate() {
        assert!(is_ok(&append(&mut peer, &format!("Subject: {number}\r\n\r\n{}", "x".repeat(*size))).await));
    }
    peer
}

/// Returns the responses to rounds of pipelines, each after a foreign change.
async fn transcript(
    mode: &str,
    views: bool,
    rounds: &[(&str, Vec<Vec<String>>)],
    at_once: bool,
) -> Vec<String> {
    let mut options = local_options();
    if !views {
        options.view_messages_max = 0;
    }
    let server = Server::new(options, QuotaLimits::default());
    // A FETCH of parts reads at most 32 KiB ahead.
    let mut other = with_mail(&server, &[1, 20, 33_000, 0, 5, 9]).await;
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("m", mode).await), "{mode}");
    assert!(is_ok(&peer.command("s", "SELECT INBOX").await));
    let mut responses = Vec::new();
    for (foreign, runs) in rounds {
        other.command("o", foreign).await;
        // The paused clock advances once NOTIFY has sent what it has.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let mut commands = runs.concat();
        commands.extend(["NOOP".to_owned(), "UID FETCH 1:* FLAGS".to_owned()]);
        if at_once {
            responses.extend(pipeline(&mut peer, &commands).await);
            continue;
        }
        for (tag, command) in commands.iter().enumerate() {
            responses.extend(peer.command(&format!("t{tag}"), command).await);
        }
    }
    responses
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 40, rng_seed: RngSeed::Fixed(9051), failure_persistence: None, max_shrink_iters: 200, ..ProptestConfig::default()
    })]

    #[test]
    fn pipelining_changes_no_response(
        mode in select(MODES),
        views in proptest::bool::weighted(0.8),
        rounds in vec((select(FOREIGN), vec(run(), 1..5)), 1..4),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let together = runtime.block_on(transcript(mode, views, &rounds, true));
        let apart = runtime.block_on(transcript(mode, views, &rounds, false));
        let difference = together.iter().zip(&apart).find(|(one, other)| one != other);
        prop_assert!(together == apart, "{:?}", difference);
    }
}

/// Returns how many calls reach the storage for these commands, all of which must succeed.
async fn calls_for(server: &Server, peer: &mut Peer, commands: &[String]) -> u64 {
    let before = server.replicas.fault_points();
    let responses = pipeline(peer, commands).await;
    let succeeded = responses.iter().filter(|line| line.starts_with('t') && line.contains(" OK "));
    assert_eq!(succeeded.count(), commands.len(), "{responses:?}");
    server.replicas.fault_points() - before
}

fn numbered(numbers: impl Iterator<Item = u32>, command: &str) -> Vec<String> {
    numbers.map(|number| command.replace('#', &number.to_string())).collect()
}

#[tokio::test(start_paused = true)]
async fn adjacent_commands_share_their_calls() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[10; 20]).await;
    for (command, expected) in [
        ("FETCH # FLAGS", 1),
        ("UID FETCH # BODY.PEEK[]", 1),
        ("FETCH # (FLAGS ENVELOPE)", 1),
        ("STORE # +FLAGS (\\Flagged)", 2),
        // The first adds the keyword by itself, and reads it back.
        ("UID STORE # +FLAGS.SILENT ($Work)", 5),
    ] {
        assert_eq!(calls_for(&server, &mut peer, &numbered(1..=20, command)).await, expected, "{command}");
    }
    let at_floor = server.at_floor();
    let mut old = at_floor.selected().await;
    let clearing = numbered(1..=20, "STORE # FLAGS ()");
    assert_eq!(calls_for(&server, &mut old, &clearing).await, 40);
}

#[tokio::test(start_paused = true)]
async fn larger_messages_are_read_a_few_at_a_time_in_either_order() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[30_000; 12]).await;
    let command = "FETCH # BODY.PEEK[]";
    assert_eq!(calls_for(&server, &mut peer, &numbered(1..=12, command)).await, 3);
    // The first response has the content of the last commands, so the first command reads its own. This store counts a
    // small read as three calls.
    let before = server.store.calls();
    calls_for(&server, &mut peer, &numbered((1..=12).rev(), command)).await;
    assert_eq!(server.store.calls() - before, 4 * 3 + 1);
}

#[tokio::test(start_paused = true)]
async fn failed_shared_read_fails_one_command() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[1; 3]).await;
    server.store.fail_next([StoreError::Internal("a fault".to_owned())]);
    let responses = pipeline(&mut peer, &numbered(1..=3, "FETCH # FLAGS")).await;
    assert!(responses[0].starts_with("t0 NO "), "{responses:?}");
    assert_eq!(responses.iter().filter(|line| line.contains(" FETCH (FLAGS")).count(), 2, "{responses:?}");
}

#[tokio::test(start_paused = true)]
async fn slow_client_loses_its_shared_reads_with_its_rights() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[100_000]).await;
    peer.send("a FETCH 1 BODY.PEEK[]\r\n".repeat(30).as_bytes()).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    server.store.fail_next([StoreError::from(Rejection::NotPermitted)]);
    let responses = peer.until("* BYE").await;
    assert!(responses.last().is_some_and(|line| line.starts_with("* BYE [NOPERM]")));
    assert!(responses.iter().filter(|line| line.starts_with("a OK")).count() < 10);
}

/// Were the later ones tried again, the entry of the batch could still arrive and undo what follows them.
#[tokio::test(start_paused = true)]
async fn unknown_outcome_is_that_of_each_store_of_a_batch() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[1; 3]).await;
    server.store.lose_replies(1_000_000);
    let before = tokio::time::Instant::now();
    peer.command("s", "STORE 1 +FLAGS (\\Draft)").await;
    let patience = before.elapsed();
    let responses = pipeline(&mut peer, &numbered(1..=3, "STORE # +FLAGS (\\Seen)")).await;
    assert_eq!(
        responses.iter().filter(|line| line.contains(" NO [UNAVAILABLE]")).count(),
        3,
        "{responses:?}"
    );
    assert!(before.elapsed() < patience * 3);
    server.store.lose_replies(0);
    let responses = peer.command("n", "NOOP").await;
    assert_eq!(responses.iter().filter(|line| line.contains("\\Seen")).count(), 3, "{responses:?}");
}

/// Another session commits between the batch's read and its entry.
#[tokio::test(start_paused = true)]
async fn overtaken_batch_reports_each_foreign_change_once() {
    let server = Server::local();
    let mut peer = with_mail(&server, &[1; 3]).await;
    peer.command("e", "FETCH 1 MODSEQ").await;
    server.store.race_next_change(Command::Message(MessageCommand::Store {
        mailbox: MailboxId(1),
        uids: UidSet::range(Uid::MIN, Uid::MAX),
        operation: FlagOperation::Add,
        flags: NamedFlags { system: FlagBits::system(SystemFlag::Answered), keywords: Vec::new() },
        unchanged_since: None,
    }));
    let responses = pipeline(&mut peer, &numbered(1..=2, "STORE # +FLAGS.SILENT (\\Seen)")).await;
    let answered: Vec<_> = responses
        .iter()
        .filter(|line| line.contains("\\Answered"))
        .map(|line| (&line[..3], line.contains("\\Seen")))
        .collect();
    assert_eq!(answered, [("* 1", true), ("* 2", true), ("* 3", false)], "{responses:?}");
}
