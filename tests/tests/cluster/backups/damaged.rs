//! `backup verify` and `restore` on a lost cluster's backup that is damaged, and on requests that cannot be met.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::imap::Fetched;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Scratch, Server, damage, mail};
use serde_json::Value;

use super::{ALICE, BOB, await_saved, expunge, json, numbers, saving_to, without_uids};

/// The exit code for damage.
const DAMAGED: Option<i32> = Some(70);

/// The backup of a lost cluster, and a new cluster without accounts.
struct Recovery {
    scratch: Scratch,
    lost: String,
    expected: Vec<Vec<Fetched>>,
    server: Server,
}

impl Recovery {
    /// Each account has one message in a backup run; two more, a flag, an annotation and a grant are only in the log.
    fn new() -> Self {
        let scratch = Scratch::new();
        let mut old = Server::start_with(saving_to(&scratch));
        let mut clients = ACCOUNTS.map(|account| Imap::login_as(old.access(), account));
        for client in &mut clients {
            client.append_to_inbox(&mail::message("First", "in a run"));
        }
        old.admin_ok(&["backup"]);
        for (client, account) in clients.iter_mut().zip(ACCOUNTS) {
            client.append_all("INBOX", &["Second", "Third"].map(|subject| mail::message(subject, account)));
            client.ok("SELECT INBOX");
            client.ok("UID STORE 1 +FLAGS.SILENT (\\Flagged)");
            client.ok("SETMETADATA INBOX (/private/comment \"later\")");
            client.ok("SETACL INBOX anyone l");
            await_saved(&old, account, client);
        }
        let expected = contents(&old);
        let lost = json(&old, &["backup", "list"])["cluster"].as_str().expect("an id").to_owned();
        old.kill();
        let server = Server::start_process(saving_to(&scratch).set("backup", "log_interval", "\"1d\""));
        Self { scratch, lost, expected, server }
    }

    fn groups(&self) -> PathBuf {
        self.scratch.join("backups").join("clusters").join(&self.lost).join("groups")
    }

    /// Runs a command on the lost cluster's backup. Returns its exit code and JSON output.
    fn run(&self, command: &[&str]) -> (Option<i32>, Value) {
        let arguments = [command, &["--from", &self.lost, "--output", "json"]].concat();
        let ended = self.server.administer(&arguments, "");
        (ended.status.code(), serde_json::from_slice(&ended.output).unwrap_or_default())
    }

    fn remove_accounts(&self) {
        for account in ACCOUNTS {
            self.server.admin_ok(&["account", "remove", account, "--yes"]);
        }
    }
}

/// Returns the messages of all accounts, ignoring UIDs and order.
fn contents(server: &Server) -> Vec<Vec<Fetched>> {
    let of_account = |account| {
        let mut client = Imap::login_as(server.access(), account);
        client.ok("EXAMINE Saved");
        for (query, expected) in [("GETMETADATA INBOX /private/comment", "later"), ("GETACL INBOX", "anyone")]
        {
            assert!(client.ok(query).lines().concat().contains(expected), "{account}: {query}");
        }
        let mut messages = without_uids(client.dump("INBOX"));
        messages.sort_by(|one, other| one.body.cmp(&other.body));
        messages
    };
    ACCOUNTS.map(of_account).into()
}

/// Returns the totals of found, stored, already present, skipped and failed messages.
fn balance(accounts: &Value) -> [u64; 5] {
    let accounts = accounts.as_array().expect("an array");
    ["found", "stored", "already_present", "skipped", "failed"]
        .map(|key| accounts.iter().map(|account| account[key].as_u64().expect("a count")).sum())
}

/// Returns the part of a file's path that a report must contain. For a missing log file, only the first index is known.
fn expected_name(file: &Path, groups: &Path) -> String {
    let name = file.strip_prefix(groups).expect("in the backup").display().to_string();
    name.find("/log/").map_or(&name[..], |at| &name[..at + "/log/".len() + 16]).to_owned()
}

#[test]
fn restore_completes_accounts_once_any_damaged_file_is_back() {
    let recovery = Recovery::new();
    let mut incomplete = 0;
    for (number, file) in damage::files(&recovery.groups()).iter().enumerate() {
        let (whole, name) = (fs::read(file).expect("a file"), expected_name(file, &recovery.groups()));
        // The backup crate's tests apply all three kinds of damage to every file.
        match number % 3 {
            0 => fs::remove_file(file).expect("removed"),
            1 => damage::truncate(file, whole.len() as u64 / 2),
            _ => damage::flip(file),
        }
        let (verified, faults) = recovery.run(&["backup", "verify"]);
        let (restored, report) = recovery.run(&["restore", "--all"]);
        let case = format!("{name} ({}): {faults} {report}", number % 3);
        if restored != Some(0) {
            assert_eq!((verified, restored), (DAMAGED, DAMAGED), "{case}");
            assert!(
                faults["faults"].to_string().contains(&name) && report.to_string().contains(&name),
                "{case}"
            );
            incomplete += 1;
        }
        fs::write(file, whole).expect("written");
        let (again, report) = recovery.run(&["restore", "--all"]);
        assert_eq!(again, Some(0), "{case} {report}");
        assert!(restored != Some(0) || balance(&report) == [0; 5], "{case} {report}");
        assert!(contents(&recovery.server) == recovery.expected, "{case} {report}");
        recovery.remove_accounts();
    }
    assert!(incomplete >= 3, "a run, a pack and a log file are needed");
    assert_eq!(recovery.run(&["backup", "verify"]).0, Some(0));
}

#[test]
fn repeated_restore_does_not_nest_its_own_result() {
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch));
    let mut client = Imap::login(server.access());
    client.append_to_inbox(&mail::message("First", "text"));
    for _ in 0..2 {
        server.admin_ok(&["backup"]);
        server.admin_ok(&["restore", ALICE]);
    }
    assert_eq!(client.count("Restored/INBOX"), 1);
    let listed = client.ok("LIST \"\" *").lines().concat();
    assert!(!listed.contains("Restored/Restored"), "{listed}");
}

#[test]
fn restore_reports_what_is_missing_and_never_reuses_a_uid() {
    let recovery = Recovery::new();
    let (server, moved) = (&recovery.server, recovery.scratch.join("away"));
    let (code, planned) = recovery.run(&["restore", "--all", "--dry-run"]);
    assert_eq!((code, balance(&planned)), (Some(0), [6, 6, 0, 0, 0]));
    assert!(!server.admin_ok(&["account", "list"]).contains(ALICE));
    let (code, _) = recovery.run(&["restore", ALICE, "--mailbox", "INBOX", "--uid", "99"]);
    assert_eq!(code, Some(65));
    let (code, report) =
        recovery.run(&["restore", ALICE, "--mailbox", "INBOX", "--uid", "1", "--uid", "99", "--dry-run"]);
    assert!(code == DAMAGED && report.to_string().contains("UID 99"), "{report}");

    let last_group = recovery.groups().join("2");
    fs::rename(&last_group, &moved).expect("moved");
    for command in [&["backup", "verify"][..], &["restore", "--all", "--dry-run"]] {
        let (code, report) = recovery.run(command);
        assert!(code == DAMAGED && report.to_string().contains("group 2 is missing"), "{report}");
    }
    fs::rename(&moved, &last_group).expect("moved");

    // Bob's address is taken, and a body that only the log references is missing.
    server.add_account(BOB, PASSWORD, &[]);
    let body = &recovery.expected[0][1].body;
    let (pack, whole) = pack_needed_for(&recovery, ALICE);
    fs::remove_file(&pack).expect("removed");
    let planned = recovery.run(&["restore", "--all", "--dry-run"]);
    let (code, report) = recovery.run(&["restore", "--all"]);
    let [found, stored, _, skipped, failed] = balance(&report);
    assert!((code, found, skipped) == (DAMAGED, 6, 3) && failed > 0, "{report}");
    assert_eq!((planned.0, balance(&planned.1)), (code, balance(&report)));

    let mut client = Imap::login(server.access());
    assert_eq!(client.count("INBOX"), stored);
    let [validity, seen_next, _] = numbers(&mut client, "INBOX");
    client.ok("SELECT INBOX");
    expunge(&mut client, 1);
    fs::write(&pack, whole).expect("written");
    let (code, report) = recovery.run(&["restore", ALICE]);
    assert_eq!((code, balance(&report)), (Some(0), [3, failed, stored, 0, 0]));
    let inbox = client.dump("INBOX");
    assert!(
        inbox.len() == 2 && inbox.iter().any(|message| message.body == *body),
        "the deleted one stays deleted"
    );
    assert_eq!(inbox.iter().filter(|message| message.uid >= seen_next).count() as u64, failed);
    assert_eq!(numbers(&mut client, "INBOX")[0], validity);
}

/// Returns a pack without which an account loses some messages but not its first one, and the pack's content.
fn pack_needed_for(recovery: &Recovery, account: &str) -> (PathBuf, Vec<u8>) {
    let mut packs = damage::files(&recovery.groups());
    packs.retain(|file| file.to_string_lossy().contains("/packs/"));
    let needed = packs.into_iter().find_map(|pack| {
        let whole = fs::read(&pack).expect("a file");
        fs::remove_file(&pack).expect("removed");
        let (_, report) = recovery.run(&["restore", account, "--dry-run"]);
        fs::write(&pack, &whole).expect("written");
        let report = report.to_string();
        (report.contains("INBOX: UID 2") && !report.contains("INBOX: UID 1")).then_some((pack, whole))
    });
    needed.expect("a pack that only the log references")
}

#[test]
fn rejected_mailbox_does_not_stop_restore() {
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch));
    let mut client = Imap::login(server.access());
    // A name of maximum length leaves no space for the `Restored/` prefix.
    let longest = "A".repeat(mailstore::name::NAME_BYTES_MAX);
    for mailbox in [longest.as_str(), "Work"] {
        client.ok(format!("CREATE {mailbox}"));
        client.append_all(mailbox, &[mail::message("Kept", "text")]);
    }
    server.admin_ok(&["backup"]);
    let ended = server.administer(&["restore", ALICE, "--output", "json"], "");
    let report: Value = serde_json::from_slice(&ended.output).expect("JSON");
    assert_eq!((ended.status.code(), balance(&report)), (DAMAGED, [2, 1, 0, 0, 1]));
    assert!(report[0]["failures"].to_string().contains(&longest), "{report}");
    assert_eq!(client.count("Restored/Work"), 1);
}
