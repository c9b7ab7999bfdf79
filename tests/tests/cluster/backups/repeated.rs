//! Repeated and concurrent restores, and restores of accounts in unusual states.

use std::fs;
use std::time::SystemTime;

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Program, Scratch, Server, damage, mail};
use serde_json::Value;

use super::{ALICE, BOB, await_saved, expunge, json, patient, restore, saving_to};

fn cluster_of(server: &Server) -> String {
    let list = json(server, &["backup", "list"]);
    list["cluster"].as_str().expect("an id").to_owned()
}

fn mailboxes(client: &mut Imap) -> Vec<String> {
    client.ok("LIST \"\" *").lines()
}

#[test]
fn repeated_and_concurrent_restores_store_each_message_once() {
    let scratch = Scratch::new();
    let mut old = Server::start_with(saving_to(&scratch));
    let mut client = Imap::login(old.access());
    for mailbox in ["Work", "Empty"] {
        client.ok(format!("CREATE {mailbox}"));
    }
    client.ok("SETACL Work anyone l");
    client.append_all("Work", &[mail::message("Early", "in a run")]);
    old.admin_ok(&["backup"]);
    await_saved(&old, ALICE, &mut client);
    let is_log = |file: &std::path::PathBuf| file.to_string_lossy().contains("/log/");
    let earlier = damage::files(&scratch.join("backups"));
    client.append_all("Work", &[mail::message("Late", "in the log")]);
    client.ok("SETMETADATA Work (/private/comment \"late\")");
    let from = cluster_of(&old);
    old.stop();
    let mut later = damage::files(&scratch.join("backups"));
    later.retain(|file| is_log(file) && !earlier.contains(file));
    let lost: Vec<_> = later.iter().map(|file| (file, fs::read(file).expect("a file"))).collect();
    later.iter().for_each(|file| fs::remove_file(file).expect("removed"));

    // The user renames mailboxes between a partial restore and its completion.
    let server = Server::start_process(saving_to(&scratch));
    let command = [ALICE, "--from", &from];
    let partial = server.administer(&[&["restore"], &command[..]].concat(), "");
    assert_eq!(partial.status.code(), Some(70), "{partial}");
    let mut client = Imap::login(server.access());
    client.ok("RENAME Work Projects");
    client.ok("RENAME Empty Void");
    let renamed = mailboxes(&mut client);
    for (file, content) in lost {
        fs::write(file, content).expect("written");
    }
    assert_eq!(restore(&server, &command), (1, 1));
    assert_eq!(client.count("Projects"), 2);
    let comment = client.ok("GETMETADATA Projects /private/comment").lines();
    assert!(comment.concat().contains("late"), "{comment:?}");

    assert_eq!(restore(&server, &command), (0, 2));
    assert_eq!(mailboxes(&mut client), renamed);
    assert_eq!(restore(&server, &[&command[..], &["--in-place"]].concat()), (0, 2));
    assert!(!mailboxes(&mut client).concat().contains("Work"));

    client.ok("SELECT Projects");
    expunge(&mut client, 1);
    let copy = [&command[..], &["--to", "copy@example.org"]].concat();
    for (command, expected) in [(&command[..], [(0, 2), (1, 1)]), (&copy, [(0, 2), (2, 0)])] {
        let mut balances = std::thread::scope(|scope| {
            let restores = [(); 2].map(|()| scope.spawn(|| restore(&server, command)));
            restores.map(|restore| restore.join().expect("no panic"))
        });
        balances.sort_unstable();
        assert_eq!(balances, expected);
    }
    assert_eq!(client.count("Restored/Work"), 1);
}

#[test]
fn restores_through_different_nodes_store_each_message_once() {
    let scratch = Scratch::new();
    let cluster = Cluster::start_with(3, |options| {
        patient(options).set("storage", "groups", "2").set(
            "backup",
            "destination",
            &format!("{:?}", scratch.join("backups")),
        )
    });
    let mut client = Imap::login(cluster.access());
    let messages: Vec<_> = (0..50).map(|number| mail::message(&format!("m{number}"), "text")).collect();
    client.append_all("INBOX", &messages);
    cluster.nodes[0].admin_ok(&["backup"]);
    for command in [&[ALICE, "--to", "copy@example.org"][..], &[ALICE, "--mailbox", "INBOX"]] {
        let mut balances = std::thread::scope(|scope| {
            let nodes = [0, 1, 2].map(|number| &cluster.nodes[number]);
            let restores = nodes.map(|node| scope.spawn(move || restore(node, command)));
            restores.map(|restore| restore.join().expect("no panic"))
        });
        balances.sort_unstable();
        assert_eq!(balances, [(0, 50), (0, 50), (50, 0)]);
    }
    assert_eq!(client.count("Restored/INBOX"), 50);
}

#[test]
fn import_after_restore_brings_back_no_deleted_or_filed_mail() {
    let scratch = Scratch::new();
    for directory in ["cur", "new", "tmp"] {
        fs::create_dir_all(scratch.join("maildir").join(directory)).expect("created");
    }
    for number in 1..=3 {
        let file = scratch.join("maildir").join(format!("cur/{number}.host:2,"));
        fs::write(file, mail::message(&format!("m{number}"), "text")).expect("written");
    }
    let [source, state] = ["maildir", "state"].map(|name| scratch.join(name).display().to_string());
    let source = format!("maildir:{source}");
    let import = ["import", ALICE, "--from", &source, "--state", &state];
    let mut old = Server::start_with(saving_to(&scratch));
    old.admin_ok(&import);
    let mut client = Imap::login(old.access());
    client.ok("SELECT INBOX");
    expunge(&mut client, 1);
    client.ok("UID MOVE 2 Sent");
    old.admin_ok(&["backup"]);
    let from = cluster_of(&old);
    old.kill();

    let server = Server::start_process(saving_to(&scratch));
    assert_eq!(restore(&server, &["--all", "--from", &from]), (2, 0));
    server.admin_ok(&import);
    let mut client = Imap::login(server.access());
    assert_eq!(["INBOX", "Sent"].map(|mailbox| client.count(mailbox)), [1, 1]);
}

#[test]
fn new_site_has_the_same_ids_and_removed_accounts_and_names_the_tokens() {
    let scratch = Scratch::new();
    let options = || saving_to(&scratch).set("account", "removal_retention", "\"1d\"");
    let mut old = Server::start_with(options());
    Imap::login(old.access()).append_to_inbox(&mail::message("First", "text"));
    old.admin_ok(&["token", "add", "portal", "--role", "site-admin"]);
    old.admin_ok(&["account", "remove", ALICE, "--yes"]);
    old.admin_ok(&["backup"]);
    let shown = |server: &Server| {
        [ALICE, BOB].map(|address| {
            let account = json(server, &["account", "show", address]);
            ["id", "state", "purge_after"].map(|key| account[key].clone())
        })
    };
    let (from, expected) = (cluster_of(&old), shown(&old));
    assert!(expected[0].iter().all(Value::is_string), "{expected:?}");
    old.kill();

    let server = Server::start_process(options());
    let restored = server.administer(&["restore", "--all", "--from", &from], "");
    for note in ["restored as a removed account", "1 API token not restored", ": portal;"] {
        assert!(restored.status.success() && restored.errors.contains(note), "{restored}");
    }
    assert_eq!(shown(&server), expected);
    server.admin_ok(&["account", "restore", ALICE]);
    assert_eq!(Imap::login(server.access()).count("INBOX"), 1);
}

#[test]
fn dry_run_predicts_a_refused_address() {
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch).set("account", "removal_retention", "\"1d\""));
    Imap::login(server.access()).append_to_inbox(&mail::message("First", "text"));
    server.admin_ok(&["alias", "add", BOB, "sales@example.org"]);
    server.admin_ok(&["backup"]);
    server.admin_ok(&["account", "remove", ALICE, "--yes"]);
    for (to, code) in [(ALICE, 70), ("sales@example.org", 73)] {
        let [planned, real] = [&["--dry-run"][..], &[]].map(|option| {
            let command = [&["restore", ALICE, "--to", to, "--output", "json"], option].concat();
            let ended = server.administer(&command, "");
            let report: Value = serde_json::from_slice(&ended.output).unwrap_or_default();
            (ended.status.code(), report[0]["failed"].clone(), report[0]["failures"].clone())
        });
        assert_eq!((planned.0, &planned), (Some(code), &real));
    }
}

#[test]
fn account_saved_while_restoring_is_reported_as_incomplete() {
    let scratch = Scratch::new();
    let mut old = Server::start_with(saving_to(&scratch));
    Imap::login(old.access()).append_to_inbox(&mail::message("First", "text"));
    old.admin_ok(&["backup"]);
    let from = cluster_of(&old);
    old.kill();

    let server = Server::start_process(saving_to(&scratch));
    server.admin_ok(&["backup"]);
    let now = || SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_millis();
    let start = now() - 1_000;
    server.admin_ok(&["restore", ALICE, "--from", &from]);
    await_saved(&server, ALICE, &mut Imap::login(server.access()));
    // At the millisecond when INBOX got its message, the other mailboxes had not been restored yet.
    let times: Vec<u128> = (start..now() + 1_000).collect();
    let show = |at: &str| server.administer(&["backup", "show", ALICE, "--mailbox", "INBOX", "--at", at], "");
    let at = timestamp(times[times.partition_point(|at| !show(&timestamp(*at)).text().contains("First"))]);
    let copy = ["restore", ALICE, "--to", "copy@example.org"];
    for ended in [show(&at), server.administer(&[&copy[..], &["--at", &at]].concat(), "")] {
        assert!(
            ended.status.code() == Some(70) && ended.errors.contains("while it was being restored"),
            "{ended}"
        );
    }
    server.admin_ok(&copy);
    super::open_copy(&server).ok("EXAMINE Saved");
}

fn timestamp(millis: u128) -> String {
    let seconds = format!("@{}.{:03}", millis / 1_000, millis % 1_000);
    let date = ["--utc", "+%FT%T.%3NZ", "--date", &seconds];
    Program::new("date").arguments(date).succeed().trim().to_owned()
}
