//! `facteur export --complete`, as an operator who has received an order uses it.

mod old_node;

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster_tests::damage::{files, flip};
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, lmtp, mail, wait};
use serde_json::{Value, json};

use super::offload::to_directory;
use super::slots::{StopOnDrop, move_to_group};

const PAGE: &str = include_str!("../../../docs/operate/orders.md");
const ALICE: &str = ACCOUNTS[0];
const BOB: &str = ACCOUNTS[1];

/// Exports an account, verifies the checksums, and returns the exit code and `account.json`.
fn export(server: &Server, account: &str, root: &Path) -> (Option<i32>, Value) {
    let to = format!("maildir:{}", root.display());
    let ended = server.administer(&["export", account, "--to", &to, "--complete"], "");
    let list = root.join("SHA256SUMS");
    assert!(list.exists(), "{ended}");
    let digest = Program::new("sha256sum").arguments([&list]).succeed();
    assert!(ended.text().ends_with(&digest), "{ended}");
    let checked = shell(root, "sha256sum --check --strict SHA256SUMS").succeed();
    assert_eq!(checked.lines().count() + 1, files(root).len());
    let description = fs::read(root.join("account.json")).expect("a file");
    (ended.status.code(), serde_json::from_slice(&description).expect("JSON"))
}

fn shell(directory: &Path, line: &str) -> Program {
    Program::new("bash")
        .variable("DIRECTORY", directory)
        .arguments(["-c", &format!("cd \"$DIRECTORY\" && {line}")])
}

fn content(root: &Path, entry: &Value) -> Vec<u8> {
    fs::read(root.join(entry["file"].as_str().expect("a name"))).expect("a file")
}

fn expunge(client: &mut Imap, uid: u64) {
    client.ok("SELECT INBOX");
    client.ok(format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"));
    client.ok("EXPUNGE");
}

fn deliver(server: &Server, recipient: &str, message: &[u8]) {
    let replies = lmtp::deliver(server.access().lmtp, &[recipient.to_owned()], message).expect("delivered");
    assert!(replies.concat().starts_with("250"), "{replies:?}");
}

/// Returns the options of a server whose smarthost never answers, so that mail stays in the queue.
fn queueing(smarthost: &TcpListener) -> ServerOptions {
    let address = smarthost.local_addr().expect("an address");
    ServerOptions::default().set("submission", "smarthost", &format!("\"{address}\"")).set(
        "submission",
        "tls",
        "\"none\"",
    )
}

/// Gives Alice an alias, a script, a forward, an app password, a shared mailbox and annotations. Returns the app password.
fn configure(server: &Server, client: &mut Imap) -> String {
    server.admin_ok(&["alias", "add", ALICE, "sales@example.org"]);
    let put = server.administer(&["sieve", "put", ALICE, "rules", "-"], "keep;");
    assert!(put.status.success(), "{put}");
    server.admin_ok(&["sieve", "activate", ALICE, "rules"]);
    server.admin_ok(&["forward", "set", ALICE, "elsewhere@example.net"]);
    client.ok("CREATE v1.2");
    client.ok(format!("SETACL v1.2 {BOB} lrsw"));
    client.ok("SETMETADATA v1.2 (/private/comment \"of Alice\")");
    client.ok("CREATE Unread");
    client.ok("SETMETADATA Unread (/private/vendor/facteur/search \"UNSEEN\")");
    let mut bob = Imap::login_as(server.access(), BOB);
    let shared = wait::until("the shared mailbox", || {
        let listed = bob.ok("LIST \"\" *").lines();
        let line = listed.iter().find(|line| line.contains("v1.2"))?;
        Some(line.split_once("\"/\" ")?.1.trim().to_owned())
    });
    bob.ok(format!("SETMETADATA {shared} (/private/comment \"of Bob\")"));
    let added = server.admin_json(&["account", "app-password", "add", ALICE, "phone"]);
    added["password"].as_str().expect("a password").to_owned()
}

#[test]
fn export_has_everything_and_changes_nothing() {
    let scratch = Scratch::new();
    let smarthost = TcpListener::bind("127.0.0.1:0").expect("a port");
    let key = Program::new(binary::path()).arguments(["encryption", "key"]).succeed();
    let keys = format!("{:?}", scratch.file("keys", key));
    drop(scratch.folder("old"));
    let options = to_directory(queueing(&smarthost), &scratch)
        .set("encryption", "keys_file", &keys)
        .set("backup", "key_file", &keys);
    let server = Server::start_with(options);
    let mut client = Imap::login(server.access());
    let messages = ["deleted", "old"].map(|subject| mail::incompressible_message(subject, 100_000));
    client.append_all("INBOX", &messages);
    server.admin_ok(&["backup"]);
    wait::until("the mail to be offloaded", || {
        let ended = server.administer(&["offload", "run"], "");
        ended.text().starts_with("Offloaded 2 messages").then_some(())
    });
    expunge(&mut client, 1);
    let app_password = configure(&server, &mut client);
    let forwarded = mail::large_message("forwarded", 2_500_000);
    deliver(&server, ALICE, &forwarded);
    client.ok("EXAMINE Sent");

    let mut observe = || {
        let status = client.ok("STATUS INBOX (MESSAGES UNSEEN RECENT HIGHESTMODSEQ)").lines();
        let history = server.admin_json(&["account", "history", ALICE])["items"].take();
        (status, history, server.admin_json(&["account", "show", ALICE]))
    };
    observe();
    let before = observe();
    let root = scratch.join("order");
    let (code, description) = export(&server, ALICE, &root);
    assert_eq!((code, &description["complete"]), (Some(0), &json!(true)), "{description}");
    assert_eq!(observe(), before);
    assert!(server.has_logged(&["audit", "export_items", ALICE]));

    assert_eq!(description["history"]["items"], before.1);
    assert_eq!(description["account"], before.2);
    assert_eq!(description["account"]["aliases"], json!(["sales@example.org"]));
    assert_eq!(description["forward"]["targets"], json!(["elsewhere@example.net"]));
    assert_eq!(description["app_passwords"][0]["name"], "phone");
    let deleted = &description["deleted"][0];
    let undeletable = server.admin_json(&["undelete", "list", ALICE])["last"][0].take();
    assert_eq!([&deleted["mailbox"], &deleted["deleted"]], [&json!("INBOX"), &undeletable["deleted"]]);
    assert!(content(&root, deleted) == messages[0]);
    assert!(content(&root, &description["queued"][0]).ends_with(&forwarded));
    let text = description.to_string();
    assert!(text.contains("of Alice") && text.contains("UNSEEN"), "{text}");
    for secret in ["of Bob", PASSWORD, &app_password] {
        assert!(!text.contains(secret), "{text}");
    }

    let carol = "carol@example.org";
    server.add_account(carol, PASSWORD, &[]);
    let from = format!("maildir:{}", root.join("Maildir").display());
    let state = scratch.join("state").display().to_string();
    server.admin_ok(&["import", carol, "--from", &from, "--state", &state, "--same-user"]);
    assert!(Imap::login_as(server.access(), carol).dump("INBOX") == client.dump("INBOX"));
    assert_eq!(server.admin_ok(&["sieve", "get", carol, "rules"]).trim(), "keep;");
}

#[test]
fn suspended_removed_and_team_accounts_are_exported() {
    let scratch = Scratch::new();
    let smarthost = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = Server::start_with(queueing(&smarthost));
    let message = mail::message("Kept", "text");
    let team = "team@example.org";
    server.admin_ok(&["team", "add", team, "elsewhere@example.net"]);
    deliver(&server, team, &message);
    let (code, description) = export(&server, team, &scratch.join("team"));
    assert_eq!((code, &description["team"]), (Some(0), &json!(true)), "{description}");
    assert!(content(&scratch.join("team"), &description["queued"][0]).ends_with(&message));

    deliver(&server, ALICE, &message);
    let shown = server.admin_json(&["account", "show", ALICE]);
    let id = shown["id"].as_str().expect("an ID");
    let check = |account: &str, state: &str| {
        let root = scratch.join(account).join(state);
        let (code, description) = export(&server, account, &root);
        assert_eq!((code, &description["account"]["state"]), (Some(0), &json!(state)));
        assert_eq!(files(&root.join("Maildir/cur")).len(), 1);
    };
    server.admin_ok(&["account", "suspend", ALICE]);
    check(ALICE, "suspended");
    server.admin_ok(&["account", "remove", ALICE, "--yes"]);
    check(ALICE, "removed");
    check(id, "removed");
}

#[test]
fn export_that_would_leave_something_out_fails() {
    let server = Server::start();
    let scratch = Scratch::new();
    let [maildir, mbox] = ["maildir", "mbox"].map(|kind| format!("{kind}:{}", scratch.path().display()));
    let code = |to: &str, options: &[&str]| {
        let command = [&["export", ALICE, "--complete", "--to", to], options].concat();
        server.administer(&command, "").status.code()
    };
    assert_eq!(code(&mbox, &[]), Some(64));
    for option in ["--exclude=Junk", "--skip=scripts", "--only-new", "--dry-run"] {
        assert_eq!(code(&maildir, &[option]), Some(64), "{option}");
    }
    drop(scratch.file("other", ""));
    assert_eq!((code(&maildir, &[]), files(scratch.path()).len()), (Some(65), 1));

    server.admin_ok(&["account", "proxy", ALICE, "--to", "127.0.0.1"]);
    let (code, description) = export(&server, ALICE, &scratch.join("order"));
    assert_eq!((code, &description["complete"]), (Some(65), &json!(false)));
    assert_eq!(description["findings"][0]["subject"], "mail at 127.0.0.1");
}

#[test]
fn alias_is_refused_with_the_address_of_its_account() {
    let server = Server::start();
    let scratch = Scratch::new();
    server.admin_ok(&["alias", "add", ALICE, "sales@example.org"]);
    let to = format!("maildir:{}", scratch.join("order").display());
    for (address, expected) in [
        ("sales@example.org", format!("it is an alias of {ALICE}")),
        ("nobody@example.org", "no such account".to_owned()),
    ] {
        let ended = server.administer(&["export", address, "--to", &to, "--complete"], "");
        assert_eq!(ended.status.code(), Some(65), "{ended}");
        assert!(ended.errors.contains(&expected), "{ended}");
    }
    assert!(!scratch.join("order").exists());
}

/// Exports Alice's account, and returns the command's peak resident memory in bytes.
fn peak_memory_of_export(server: &Server, root: &Path) -> usize {
    let measure = "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True, stdout=sys.stderr); \
                   print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";
    let kibibytes = Program::new("python3")
        .arguments(["-c", measure])
        .arguments([binary::path()])
        .arguments(["--config".as_ref(), server.config_path().as_os_str()])
        .arguments(["export", ALICE, "--complete", "--to"])
        .arguments([format!("maildir:{}", root.display())])
        .succeed();
    kibibytes.trim().parse::<usize>().expect("a number") * 1024
}

#[test]
fn memory_does_not_grow_with_stored_deleted_or_queued_messages() {
    const BYTES: usize = 32 << 20;
    let scratch = Scratch::new();
    let smarthost = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = Server::start_with(queueing(&smarthost));
    let mut client = Imap::login(server.access());
    client.append_to_inbox(&mail::large_message("small", 2 << 20));
    let small = peak_memory_of_export(&server, &scratch.join("small"));

    server.admin_ok(&["forward", "set", ALICE, "elsewhere@example.net"]);
    let message = mail::large_message("large", BYTES);
    deliver(&server, ALICE, &message);
    client.ok("SELECT INBOX");
    client.ok("UID MOVE 2 Archive");
    let uid = client.append_to_inbox(&message);
    expunge(&mut client, uid);
    let root = scratch.join("large");
    let large = peak_memory_of_export(&server, &root);
    assert!(large < small + BYTES / 2, "{small} bytes, then {large}");
    for directory in ["Maildir/.Archive/cur", "deleted", "queued"] {
        let found = files(&root.join(directory));
        let is_whole = |file| fs::read(file).expect("a file").ends_with(&message);
        assert!(!found.is_empty() && found.iter().all(is_whole), "{directory}");
    }
}

#[test]
fn unreadable_message_is_named_and_the_others_are_written() {
    let mut server = Server::start();
    let scratch = Scratch::new();
    let mut client = Imap::login(server.access());
    for bytes in [100, 1_000_000, 100] {
        client.append_to_inbox(&mail::incompressible_message("sized", bytes));
    }
    server.stop();
    let mut segments = files(&server.data());
    segments.retain(|file| file.extension().is_some_and(|extension| extension == "blobs"));
    segments.sort_by_key(|file| fs::metadata(file).expect("a file").len());
    flip(segments.last().expect("a segment"));
    server.restart();
    let root = scratch.join("order");
    let (code, description) = export(&server, ALICE, &root);
    assert_eq!((code, &description["findings"][0]["subject"]), (Some(65), &json!("INBOX UID 2")));
    assert_eq!(files(&root.join("Maildir/cur")).len(), 2);
    let names = shell(&root, "ls -A").variable("LC_ALL", "C").succeed();
    assert_eq!(names, "Maildir\nSHA256SUMS\naccount.json\n");
}

#[test]
fn plain_export_gives_a_notice_for_the_servers_own_annotations() {
    let server = Server::start();
    let scratch = Scratch::new();
    Imap::login(server.access()).ok("SETMETADATA INBOX (/private/vendor/facteur/time-zone \"Asia/Tokyo\")");
    let to = format!("maildir:{}", scratch.join("out").display());
    let ended = server.administer(&["export", ALICE, "--to", &to, "--dry-run"], "");
    assert!(ended.status.success() && ended.errors.contains("notice: INBOX: annotation"), "{ended}");
}

#[test]
fn no_message_escapes_a_busy_client_and_a_slot_move() {
    let server = Server::start_with(ServerOptions::default().set("storage", "groups", "2"));
    let scratch = Scratch::new();
    let mut client = Imap::login(server.access());
    let subjects: BTreeSet<_> = (0..200).map(|number| format!("m{number}")).collect();
    let messages: Vec<_> = subjects.iter().map(|subject| mail::large_message(subject, 20_000)).collect();
    client.append_all("INBOX", &messages);
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&over);
        // The export reads Archive before Trash, so mail also moves to where it has been.
        scope.spawn(|| {
            for [from, to] in [["INBOX", "Trash"], ["Trash", "Archive"], ["Archive", "INBOX"]].iter().cycle()
            {
                if over.load(Ordering::SeqCst) {
                    break;
                }
                client.ok(format!("SELECT {from}"));
                client.append(from, "", &mail::message("new", "text")).expect("appended");
                client.ok("STORE 1 +FLAGS.SILENT (\\Deleted)");
                client.ok("EXPUNGE");
                client.ok(format!("UID MOVE 1:* {to}"));
            }
        });
        let moves = scope.spawn(|| [1, 2].map(|group| move_to_group(&server, &[ALICE], group)));
        for round in 0.. {
            let root = scratch.join(&round.to_string());
            let (code, description) = export(&server, ALICE, &root);
            assert_eq!(code, Some(0), "{}", description["findings"]);
            let read = |file| mail::header(&fs::read(file).expect("a file"), "Subject");
            let found: BTreeSet<_> = files(&root).into_iter().filter_map(read).collect();
            assert!(found.is_superset(&subjects), "{:?}", subjects.difference(&found));
            if moves.is_finished() {
                break;
            }
        }
    });
}

#[test]
fn commands_of_the_manual_work() {
    let scratch = Scratch::new();
    let destination = format!("{:?}", scratch.join("backups"));
    let server = Server::start_with(ServerOptions::default().set("backup", "destination", &destination));
    server.add_account("ada@example.org", PASSWORD, &[]);
    let mut client = Imap::login_as(server.access(), "ada@example.org");
    client.append_all("INBOX", &["a", "b", "c"].map(|subject| mail::message(subject, "text")));
    expunge(&mut client, 1);
    server.admin_ok(&["backup"]);

    let without_digests = |text: &str| -> Vec<String> {
        let words = text.split_whitespace().filter(|word| word.len() != 64);
        words.map(str::to_owned).collect()
    };
    let blocks = PAGE.split("```console").skip(1).filter_map(|rest| rest.split("```").next());
    let commands: Vec<_> = blocks.flat_map(|block| block.split("$ ").skip(1)).collect();
    assert!(!commands.is_empty());
    for command in commands {
        let (line, shown) = command.split_once('\n').expect("a line");
        let line = line.replace("\"2026-08-01 09:00\"", "0s");
        let line = line.replace("facteur ", "\"$BINARY\" --config \"$CONFIG\" ");
        let output = shell(scratch.path(), &line)
            .variable("BINARY", binary::path())
            .variable("CONFIG", server.config_path())
            .succeed();
        if shown.trim() != "..." {
            assert_eq!(without_digests(&output), without_digests(shown), "{line}");
        }
    }
}
