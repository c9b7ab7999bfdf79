//! Migration of an account with every kind of mail from Dovecot, preserving it so that no client downloads anything
//! again.

use std::path::Path;

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::imap::Fetched;
use cluster_tests::mbsync::{Mbsync, snapshot};
use cluster_tests::{Access, Imap, Scratch, Server, ServerOptions, binary, mail};

use crate::{corpus, mail::messages};

/// Mailboxes other than INBOX, in their wire encoding. The last is not subscribed.
const MAILBOXES: [&str; 4] = ["Archive", "Archive/2024", "Entw&APw-rfe", "Old"];

/// Fills an account, with UID gaps and all kinds of flags and keywords.
fn fill(client: &mut Imap) {
    let mut mail: Vec<Vec<u8>> = corpus(&binary::repository().join("crates/model/mail-message/corpus"))
        .into_iter()
        .chain(messages())
        .map(|message| message.bytes)
        .collect();
    let others = mail.split_off(mail.len() / 2);
    client.append_all("INBOX", &mail);
    for (mailbox, mail) in MAILBOXES.iter().zip(others.chunks(others.len() / 3 + 1)) {
        client.ok(format!("CREATE {mailbox}"));
        client.append_all(mailbox, mail);
    }
    client.ok("CREATE Old");
    for mailbox in MAILBOXES.iter().take(3).chain(&["INBOX"]) {
        client.ok(format!("SUBSCRIBE {mailbox}"));
        client.ok(format!("SELECT {mailbox}"));
        client.ok("UID STORE 2,5:9 +FLAGS.SILENT (\\Deleted)");
        client.ok("EXPUNGE");
        client.ok("UID STORE 3,10:20 +FLAGS.SILENT (\\Seen $Forwarded Later)");
        client.ok("UID STORE 15:25 +FLAGS.SILENT (\\Answered \\Flagged NonJunk)");
    }
}

/// An account's state as clients see it.
#[derive(PartialEq, Eq, Debug)]
struct Account {
    /// For each mailbox: its STATUS line, and its messages with UIDs and flags.
    mailboxes: Vec<(String, Vec<Fetched>)>,
    subscribed: Vec<String>,
}

impl Account {
    fn of(access: &Access) -> Self {
        let mut client = Imap::login(access);
        let mailboxes = MAILBOXES.iter().chain(&["INBOX"]).map(|mailbox| {
            let status = client.ok(format!("STATUS {mailbox} (MESSAGES UIDNEXT UIDVALIDITY UNSEEN)"));
            let status = status.lines().into_iter().find(|line| line.starts_with("STATUS"));
            (status.unwrap_or_default(), client.dump(mailbox))
        });
        let mailboxes = mailboxes.collect();
        let listed = client.ok("LSUB \"\" *").lines().into_iter();
        let names = listed.filter_map(|line| Some(line.rsplit_once(' ')?.1.trim_matches('"').to_owned()));
        let mut subscribed: Vec<String> = names.collect();
        subscribed.sort();
        Self { mailboxes, subscribed }
    }

    fn count(&self) -> usize {
        self.mailboxes.iter().map(|(_, messages)| messages.len()).sum()
    }
}

/// Returns HIGHESTMODSEQ of INBOX.
fn highest_modseq(access: &Access) -> u64 {
    let response = Imap::login(access).ok("STATUS INBOX (HIGHESTMODSEQ)");
    let lines = response.lines().into_iter();
    let numbers =
        lines.filter_map(|line| line.split_once("(HIGHESTMODSEQ ")?.1.trim_end_matches(')').parse().ok());
    numbers.max().unwrap_or_default()
}

/// Runs an import or export, and returns its output.
fn run(server: &Server, arguments: &[&str], state: &Path) -> String {
    let state = state.to_string_lossy();
    let ended = server.administer(&[arguments, &["--state", &state]].concat(), "");
    assert!(ended.status.success(), "{ended}");
    // The old server has neither POP3 nor ManageSieve, and a plain export has no deleted mail.
    let notices = [": notice: POP3 UIDLs: ", ": notice: Sieve scripts: ", ": notice: deleted mail: "];
    let is_expected = |line: &str| notices.iter().any(|notice| line.contains(notice));
    assert!(ended.errors.lines().all(is_expected), "unexpected warnings: {ended}");
    ended.text()
}

#[test]
fn migrated_account_needs_no_resync() {
    let dovecot = Dovecot::start(&DovecotOptions::default());
    let (old, scratch) = (dovecot.access(), Scratch::new());
    let mut client = Imap::login(old);
    fill(&mut client);
    let mut mbsync = Mbsync::new(old);
    mbsync.run();
    let (near, before, changed) = (snapshot(&mbsync.near()), Account::of(old), highest_modseq(old));

    let server = Server::start_with(ServerOptions::default().set("account", "mailboxes", "[]"));
    let from = format!("imaps://localhost:{}", old.imaps.port());
    let password = scratch.file("password", &old.password);
    let (password, trust) = (password.to_string_lossy(), old.certificates.ca.to_string_lossy());
    let import = ["import", &old.user, "--from", &from, "--password-file", &password, "--trust", &trust];
    let output = run(&server, &import, &scratch.join("state"));
    let expected = format!("{0} messages in 5 mailboxes, {0} of them new", before.count());
    assert!(output.contains(&expected), "{output}");
    let new = server.access();
    assert!(Account::of(new) == before, "the imported account differs");
    assert!(highest_modseq(new) >= changed);
    mbsync.switch_server(new);
    mbsync.run();
    assert!(near == snapshot(&mbsync.near()), "mbsync changed the Maildir");
    assert!(Account::of(new) == before, "mbsync changed the account");

    client.append_to_inbox(&mail::message("Later", "came to the old server"));
    client.ok("SELECT Archive");
    client.ok("UID STORE 1 +FLAGS.SILENT (\\Flagged)");
    client.ok("UID STORE 3 +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    let output = run(&server, &import, &scratch.join("state"));
    assert!(output.contains(", 1 of them new"), "{output}");
    let later = Account::of(old);
    assert!(Account::of(new) == later, "the second run has not caught up");

    // Export the account, and import the files into another.
    let files = format!("maildir:{}", scratch.join("mail").display());
    run(&server, &["export", &new.user, "--to", &files], &scratch.join("out"));
    run(&server, &["import", &new.other_user, "--from", &files], &scratch.join("in"));
    let other = Access { user: new.other_user.clone(), ..new.clone() };
    assert!(Account::of(&other) == later, "the round trip through files lost data");
}
