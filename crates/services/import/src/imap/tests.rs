//! Imports from scripted IMAP servers with known quirks.

use mailstore::import::ImportedMailbox;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::MessageWithContent;
use mailstore::time::InternalDate;
use mailstore::{ModSeq, Uid};
use sasl::Secret;
use tokio::sync::Semaphore;

use super::{ImapOptions, ImapSource, ImapTarget, Login, Uidls};
use crate::error::ImportError;
use crate::imap::pool::Pool;
use crate::mover::{MoveOptions, Mover, Progress};
use crate::report::Report;
use crate::state::State;
use crate::target::{Mode, Target};
use crate::testing::{MemoryTarget, Script};

/// The transcript up to the selection of INBOX.
const INBOX: &str = "S: * OK [CAPABILITY IMAP4rev1] ready
    C: f1 LOGIN \"anna\" \"secret\"
    S: f1 OK welcome
    C: f2 CAPABILITY
    S: * CAPABILITY IMAP4rev1
    S: f2 OK
    C: f3 LIST \"\" \"*\"
    S: * LIST () \"/\" INBOX
    S: f3 OK
    C: f4 LSUB \"\" \"*\"
    S: f4 OK
    C: f5 SELECT \"INBOX\"
    S: * FLAGS (\\Seen)\n";

struct Fixture {
    memory: MemoryTarget,
    folder: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        Self { memory: MemoryTarget::default(), folder: tempfile::tempdir().expect("a directory") }
    }

    /// Imports an account from a server that follows these transcripts.
    async fn run(
        &self,
        dialogues: &[&str],
        options: ImapOptions,
        only_new: bool,
    ) -> Result<Report, ImportError> {
        let (server, script) = Script::server(dialogues);
        let login = Login::Password { name: "anna".to_owned(), password: Secret::new("secret".to_owned()) };
        let source = ImapSource::new(server, login, options);
        let state = State::open(&self.folder.path().join("anna")).expect("a state");
        let mover = Mover {
            source: &source,
            target: &self.memory,
            state: &state,
            options: &MoveOptions { only_new, ..MoveOptions::default() },
            progress: &Progress::default(),
            permits: &Semaphore::new(1),
        };
        let report = mover.run().await;
        drop(source);
        script.check().await;
        report
    }
}

fn losses(report: &Report) -> Vec<String> {
    let losses = report.findings.iter().filter(|finding| finding.kind.is_loss());
    losses.map(|loss| format!("{}: {}", loss.subject, loss.reason)).collect()
}

async fn check(dialogue: &str, expected: &[&str], expected_losses: &[&str]) {
    let fixture = Fixture::new();
    let dialogue = format!("{INBOX}{dialogue}");
    let report = fixture.run(&[&dialogue], ImapOptions::default(), false).await.expect("a report");
    assert_eq!(fixture.memory.shown(), expected, "{dialogue}");
    assert_eq!(losses(&report), expected_losses, "{dialogue}");
    let balance = report.balance;
    assert!(dialogue.contains(&format!("* {} EXISTS", balance.found)), "{balance:?}");
    assert_eq!(balance.found, balance.stored + balance.skipped + balance.failed);
}

/// Nonstandard flags, 8-bit bytes in flag names and headers, and a wrong size.
#[tokio::test(start_paused = true)]
async fn odd_flags_and_headers_do_not_block_a_message() {
    let dialogue = "S: * 1 EXISTS
        S: * OK [UIDVALIDITY 7] valid
        S: * OK [UIDNEXT 9] next
        S: f5 OK [READ-WRITE] selected
        C: f6 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 8 FLAGS (\\Seen \\Forwarded gelöscht $MDNSent \\Recent))
        S: f6 OK
        C: f7 UID FETCH 8 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 1 FETCH (UID 8 FLAGS (\\Seen \\Forwarded $MDNSent) RFC822.SIZE 3 INTERNALDATE \"nonsense\" BODY[] {15}
        S: Subject: Grü
        S: )
        S: f7 OK";
    check(
        dialogue,
        &["INBOX: 8 (\\Seen $MDNSent) Subject: Grü"],
        &[
            "INBOX UID 8: dropped the flag \\Forwarded: not a valid IMAP keyword",
            "INBOX UID 8: invalid INTERNALDATE; replaced by the Date header, or by 1970 without one",
        ],
    )
    .await;
}

/// Messages keep their UIDs only if they are stored in ascending order.
#[tokio::test(start_paused = true)]
async fn messages_are_stored_in_order_and_unlisted_ones_are_counted() {
    let dialogue = "S: * 4 EXISTS
        S: * OK [UIDVALIDITY 7] valid
        S: f5 OK
        C: f6 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 1 FLAGS ())
        S: * 2 FETCH (UID 2 FLAGS ())
        S: * 3 FETCH (UID 3 FLAGS ())
        S: f6 OK
        C: f7 UID FETCH 1:3 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 3 FETCH (UID 3 FLAGS () BODY[] \"c: d\")
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"b: c\")
        S: f7 OK
        C: f8 UID FETCH 1 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 1 FETCH (UID 1 FLAGS () BODY[] \"a: b\")
        S: f8 OK";
    let unlisted = ["INBOX: the server announces more messages than it lists"];
    check(dialogue, &["INBOX: 1 () a: b, 2 () b: c, 3 () c: d"], &unlisted).await;
}

/// Zimbra sometimes omits the header, other servers omit the content, and a refusal may be transient.
#[tokio::test(start_paused = true)]
async fn missing_content_is_refetched_and_never_stored_empty() {
    let dialogue = "S: * 5 EXISTS
        S: * OK [UIDVALIDITY 7] valid
        S: f5 OK [READ-WRITE] selected
        C: f6 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 1 FLAGS ())
        S: * 2 FETCH (UID 2 FLAGS ())
        S: * 3 FETCH (UID 3 FLAGS ())
        S: * 4 FETCH (FLAGS () UID 4)
        S: * 5 FETCH (FLAGS () UID 5)
        S: f6 OK
        C: f7 UID FETCH 1:5 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 1 FETCH (UID 1 FLAGS () BODY[] \"a: whole\")
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"headless\")
        S: * 3 FETCH (UID 3 FLAGS () BODY[] NIL)
        S: * 1 FETCH (FLAGS (\\Seen))
        S: f7 NO some messages could not be read
        C: f8 UID FETCH 2 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"b: whole\")
        S: f8 OK
        C: f9 UID FETCH 3 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 3 FETCH (UID 3 FLAGS () BODY[] \"\")
        S: f9 OK
        C: f10 UID FETCH 3 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 3 FETCH (UID 3 FLAGS () BODY[] {0}
        S: )
        S: f10 OK
        C: f11 UID FETCH 4 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: f11 NO damaged
        C: f12 UID FETCH 4 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: f12 NO damaged
        C: f13 UID FETCH 5 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: f13 OK it is gone";
    let lost = [
        "INBOX UID 3: invalid server response: expected the content of the message",
        "INBOX UID 4: UID FETCH was refused: damaged",
        "INBOX UID 5: disappeared from the source during the run",
    ];
    check(dialogue, &["INBOX: 1 () a: whole, 2 () b: whole"], &lost).await;
}

/// Gmail disconnects after a few gigabytes, and Exchange says how long to wait.
#[tokio::test(start_paused = true)]
async fn import_resumes_after_a_disconnect() {
    let begin = "S: * 2 EXISTS
        S: * OK [UIDVALIDITY 7] valid
        S: f5 OK [READ-WRITE] selected
        C: f6 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 1 FLAGS ())
        S: * 2 FETCH (UID 2 FLAGS ())
        S: f6 OK";
    let first = format!(
        "{INBOX}{begin}
        C: f7 UID FETCH 1:2 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 1 FETCH (UID 1 FLAGS () BODY[] \"a: b\")
        S: * BYE Account exceeded bandwidth limits"
    );
    let login = "S: * OK [CAPABILITY IMAP4rev1] ready
        C: f1 LOGIN \"anna\" \"secret\"
        S: f1 OK welcome
        C: f2 CAPABILITY
        S: * CAPABILITY IMAP4rev1
        S: f2 OK
        C: f3 SELECT \"INBOX\"\n";
    let second =
        format!("{login}S: f3 NO [UNAVAILABLE] Throttled. Suggested Backoff Time: 299923 milliseconds");
    let third = begin.replace("f5", "f3").replace("f6", "f4");
    let third = format!(
        "{login}{third}
        C: f5 UID FETCH 2 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"c: d\")
        S: f5 OK"
    );
    let fixture = Fixture::new();
    let begun = tokio::time::Instant::now();
    let report =
        fixture.run(&[&first, &second, &third], ImapOptions::default(), false).await.expect("a report");
    assert_eq!(fixture.memory.shown(), ["INBOX: 1 () a: b, 2 () c: d"]);
    assert_eq!((losses(&report), report.balance.stored), (vec![], 2));
    assert!(begun.elapsed().as_secs() >= 299, "{:?}", begun.elapsed());
}

/// Dovecot ends the connection at a message that it cannot read.
#[tokio::test(start_paused = true)]
async fn message_that_ends_the_connection_does_not_block_the_others() {
    let listing = |select: &str, list: &str| {
        format!(
            "S: * 2 EXISTS
            S: * OK [UIDVALIDITY 7] valid
            S: {select} OK [READ-WRITE] selected
            C: {list} UID FETCH 1:* (FLAGS)
            S: * 1 FETCH (UID 1 FLAGS ())
            S: * 2 FETCH (UID 2 FLAGS ())
            S: {list} OK\n"
        )
    };
    let fails = "UID FETCH 1:2 (UID FLAGS INTERNALDATE BODY.PEEK[])\nS: * BYE FETCH failed";
    let first = format!("{INBOX}{}C: f7 {fails}", listing("f5", "f6"));
    let reconnected = format!(
        "S: * OK [CAPABILITY IMAP4rev1] ready
        C: f1 LOGIN \"anna\" \"secret\"
        S: f1 OK welcome
        C: f2 CAPABILITY
        S: * CAPABILITY IMAP4rev1
        S: f2 OK
        C: f3 SELECT \"INBOX\"\n{}",
        listing("f3", "f4")
    );
    let again = format!("{reconnected}C: f5 {fails}");
    let last = format!(
        "{reconnected}C: f5 UID FETCH 2 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"c: d\")
        S: f5 OK"
    );
    let fixture = Fixture::new();
    let dialogues = [&*first, &again, &again, &last];
    let report = fixture.run(&dialogues, ImapOptions::default(), false).await;
    let losses = losses(&report.expect("a report"));
    assert_eq!(fixture.memory.shown(), ["INBOX: 2 () c: d"]);
    assert!(matches!(&losses[..], [one] if one.starts_with("INBOX UID 1:")), "{losses:?}");
}

/// RFC 7162: a second run fetches only changes, and nothing if the mailbox is unchanged.
#[tokio::test(start_paused = true)]
async fn qresync_fetches_only_changes() {
    let dialogue = |validity: u32, next: u32, modseq: u32, rest: &str| {
        format!(
            "S: * OK [CAPABILITY IMAP4rev1] ready
            C: f1 LOGIN \"anna\" \"secret\"
            S: f1 OK
            C: f2 CAPABILITY
            S: * CAPABILITY IMAP4rev1 ENABLE CONDSTORE QRESYNC
            S: f2 OK
            C: f3 ENABLE QRESYNC
            S: f3 OK
            C: f4 LIST \"\" \"*\"
            S: * LIST () \"/\" INBOX
            S: f4 OK
            C: f5 LSUB \"\" \"*\"
            S: f5 OK
            C: f6 SELECT \"INBOX\"
            S: * 2 EXISTS
            S: * OK [UIDVALIDITY {validity}]
            S: * OK [UIDNEXT {next}]
            S: * OK [HIGHESTMODSEQ {modseq}]
            S: f6 OK
            {rest}"
        )
    };
    let first = "C: f7 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 1 FLAGS () MODSEQ (9))
        S: * 2 FETCH (UID 2 FLAGS () MODSEQ (9))
        S: f7 OK
        C: f8 UID FETCH 1:2 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 1 FETCH (UID 1 FLAGS () BODY[] \"a: b\")
        S: * 2 FETCH (UID 2 FLAGS () BODY[] \"c: d\")
        S: f8 OK";
    let later = "C: f7 UID FETCH 1:* (FLAGS) (CHANGEDSINCE 50 VANISHED)
        S: * VANISHED (EARLIER) 2,9
        S: * 1 FETCH (UID 1 FLAGS (\\Seen) MODSEQ (55))
        S: * 2 FETCH (UID 3 FLAGS () MODSEQ (60))
        S: f7 OK
        C: f8 UID FETCH 3 (UID FLAGS INTERNALDATE BODY.PEEK[])
        S: * 2 FETCH (UID 3 FLAGS () BODY[] \"e: f\")
        S: f8 OK";
    let fixture = Fixture::new();
    let run = async |dialogue: String| {
        let report = fixture.run(&[&dialogue], ImapOptions::default(), false).await;
        let report = report.expect("a report");
        (fixture.memory.shown().join("; "), report.balance.stored, losses(&report).join("; "))
    };
    let begun = "INBOX: 1 () a: b, 2 () c: d".to_owned();
    assert_eq!(run(dialogue(7, 3, 50, first)).await, (begun.clone(), 2, String::new()));
    assert_eq!(run(dialogue(7, 3, 50, "")).await, (begun, 0, String::new()));
    let changed = "INBOX: 1 (\\Seen) a: b, 3 () e: f".to_owned();
    assert_eq!(run(dialogue(7, 4, 60, later)).await, (changed.clone(), 1, String::new()));
    let (shown, _, loss) = run(dialogue(8, 4, 60, "")).await;
    assert_eq!(shown, changed);
    assert!(loss.contains("from 7 to 8"), "{loss}");
}

/// Gmail has every message in "All Mail", and archived ones only there. Starred messages appear in one more mailbox.
#[tokio::test(start_paused = true)]
async fn archived_gmail_messages_are_imported_once() {
    let message =
        |uid: u32, id: u32| format!("S: * 1 FETCH (UID {uid} FLAGS () X-GM-MSGID {id} BODY[] \"a: {id}\")\n");
    let dialogue = format!(
        "S: * OK [CAPABILITY IMAP4rev1] ready
        C: f1 LOGIN \"anna\" \"secret\"
        S: f1 OK
        C: f2 CAPABILITY
        S: * CAPABILITY IMAP4rev1 X-GM-EXT-1
        S: f2 OK
        C: f3 LIST \"\" \"*\"
        S: * LIST () \"/\" INBOX
        S: * LIST (\\Noselect) \"/\" [Gmail]
        S: * LIST (\\All) \"/\" \"[Gmail]/All Mail\"
        S: * LIST (\\Flagged) \"/\" [Gmail]/Starred
        S: f3 OK
        C: f4 LSUB \"\" \"*\"
        S: f4 OK
        C: f5 SELECT \"INBOX\"
        S: * 1 EXISTS
        S: * OK [UIDVALIDITY 1]
        S: f5 OK
        C: f6 UID FETCH 1:* (FLAGS)
        S: * 1 FETCH (UID 3 FLAGS ())
        S: f6 OK
        C: f7 UID FETCH 3 (UID FLAGS INTERNALDATE X-GM-MSGID BODY.PEEK[])
        {}S: f7 OK
        C: f8 SELECT \"[Gmail]/All Mail\"
        S: * 3 EXISTS
        S: * OK [UIDVALIDITY 2]
        S: f8 OK
        C: f9 UID FETCH 1:* (FLAGS X-GM-LABELS)
        S: * 1 FETCH (UID 7 FLAGS () X-GM-LABELS (\"\\\\Inbox\"))
        S: * 2 FETCH (UID 8 FLAGS () X-GM-LABELS ())
        S: * 3 FETCH (UID 9 FLAGS () X-GM-LABELS (\"\\\\Starred\"))
        S: f9 OK
        C: f10 UID FETCH 8:9 (UID FLAGS INTERNALDATE BODY.PEEK[])
        {}{}S: f10 OK",
        message(3, 171),
        message(8, 172),
        message(9, 173)
    );
    let fixture = Fixture::new();
    let options = ImapOptions { uidls: Uidls::Gmail, ..ImapOptions::default() };
    let report = fixture.run(&[&dialogue], options, false).await.expect("a report");
    assert_eq!(losses(&report), [""; 0]);
    assert_eq!(fixture.memory.shown(), ["Archive: 8 () a: 172, 9 () a: 173", "INBOX: 3 () a: 171"]);
    let mailboxes = fixture.memory.mailboxes.lock();
    let uidl =
        mailboxes.iter().flat_map(|kept| kept.messages.values()).find_map(|message| message.uidl.clone());
    assert_eq!(uidl.map(|uidl| uidl.to_string()).as_deref(), Some("GmailIdab"));
}

/// With Dovecot's ACL plugin a master user sees no mailbox, and the account looks empty.
#[tokio::test(start_paused = true)]
async fn account_without_inbox_is_not_mistaken_for_empty() {
    let dialogue = INBOX.replace("S: * LIST () \"/\" INBOX\n", "");
    let dialogue = dialogue.split("C: f5").next().expect("a part");
    let report = Fixture::new().run(&[dialogue], ImapOptions::default(), false).await;
    assert!(matches!(report, Err(ImportError::NothingListed)), "{report:?}");
}

async fn check_login(login: Login, dialogue: &str, expected: Result<(), &str>) {
    let dialogue = format!("S: * OK [CAPABILITY IMAP4rev1 AUTH=PLAIN AUTH=XOAUTH2] ready\n{dialogue}");
    let (server, script) = Script::server(&[&dialogue]);
    let taken = Pool::new(server, login).take().await.map(drop);
    script.check().await;
    assert_eq!(taken.map_err(|error| error.to_string()), expected.map_err(str::to_owned));
}

#[tokio::test(start_paused = true)]
async fn master_and_token_logins_work() {
    let (user, master) = ("anna".to_owned(), "root".to_owned());
    let password = Secret::new("p\u{e4}ss".to_owned());
    let offers = "C: f2 CAPABILITY\nS: * CAPABILITY IMAP4rev1\nS: f2 OK";
    let plain = "C: f1 AUTHENTICATE PLAIN\nS: +\nC: YW5uYQByb290AHDDpHNz\n";
    let authorized =
        || Login::Master { user: user.clone(), master: master.clone(), password: password.clone() };
    check_login(authorized(), &format!("{plain}S: f1 OK\n{offers}"), Ok(())).await;
    check_login(authorized(), &format!("{plain}S: f1 NO no"), Err("login refused: no")).await;
    let proxied = Login::ProxyAuth { user: user.clone(), master, password: Secret::new("pass".to_owned()) };
    let dialogue = "C: f1 LOGIN \"root\" \"pass\"\nS: f1 OK\nC: f2 PROXYAUTH \"anna\"\nS: f2 OK\n";
    check_login(proxied, &format!("{dialogue}{}", offers.replace("f2", "f3")), Ok(())).await;
    let token = Login::Token { user, token: Secret::new("t".to_owned()) };
    // RFC 7628 §3.2.3: the server sends the error as a challenge, and waits for a response before it fails the command.
    let dialogue = "C: f1 AUTHENTICATE XOAUTH2\nS: +\nC: dXNlcj1hbm5hAWF1dGg9QmVhcmVyIHQBAQ==\nS: + eyJ9\nC: *\nS: f1 BAD over";
    check_login(token, dialogue, Err("login refused: over")).await;
}

mod export;
