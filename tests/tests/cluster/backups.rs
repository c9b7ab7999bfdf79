//! Online backups, and restores of a message, a mailbox, an account and a cluster.

mod damaged;
mod repeated;
mod spread;

use std::time::{Duration, SystemTime};

use cluster_tests::cluster::Cluster;
use cluster_tests::imap::Fetched;
use cluster_tests::mbsync::{Mbsync, snapshot};
use cluster_tests::ports::free_address;
use cluster_tests::s3::S3;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{
    Access, Imap, Program, Scratch, Server, ServerOptions, binary, damage, lmtp, mail, managesieve, wait,
};
use serde_json::Value;

use super::administration::patient;

const ALICE: &str = ACCOUNTS[0];
const BOB: &str = ACCOUNTS[1];

fn saving_to(scratch: &Scratch) -> ServerOptions {
    ServerOptions::default()
        .set("storage", "groups", "2")
        .set("account", "removal_retention", "\"0\"")
        .set("backup", "destination", &format!("{:?}", scratch.join("backups")))
        .set("backup", "log_interval", "\"1s\"")
}

fn json(server: &Server, arguments: &[&str]) -> Value {
    serde_json::from_str(&server.admin_ok(&[arguments, &["--output", "json"]].concat())).expect("JSON")
}

/// Gives the restored copy a password, and logs in to it.
fn open_copy(server: &Server) -> Imap {
    let hash = format!("{{PLAIN}}{PASSWORD}");
    server.admin_ok(&["account", "passwd", "copy@example.org", "--hash", &hash]);
    Imap::login_as(server.access(), "copy@example.org")
}

/// Runs a restore, and returns the numbers of restored and already present messages.
fn restore(server: &Server, arguments: &[&str]) -> (u64, u64) {
    let accounts = json(server, &[&["restore"], arguments].concat());
    let sum =
        |field: &str| accounts.as_array().into_iter().flatten().filter_map(|one| one[field].as_u64()).sum();
    (sum("stored"), sum("already_present"))
}

/// Returns a timestamp, in whole seconds, after all previous changes and before all later ones.
fn mark_time() -> String {
    let now = || SystemTime::UNIX_EPOCH.elapsed().expect("a time");
    let second = now().as_secs() + 2;
    wait::until("that second", || {
        (now() > Duration::from_secs(second) + Duration::from_millis(500)).then_some(())
    });
    let date = ["--utc", "--iso-8601=seconds", "--date", &format!("@{second}")];
    Program::new("date").arguments(date).succeed().trim().to_owned()
}

/// Creates a marker mailbox and waits for it to reach the backup, which implies that the account's earlier changes have
/// too.
fn await_saved(server: &Server, account: &str, client: &mut Imap) {
    client.ok("CREATE Saved");
    wait::until("changes to be saved", || {
        server.administer(&["backup", "show", account], "").text().contains("Saved").then_some(())
    });
}

/// Fills INBOX and `Work`, leaving UID gaps. The last message of each is too large to be inlined in the log.
fn fill(client: &mut Imap) {
    client.ok("CREATE Work");
    for mailbox in ["INBOX", "Work"] {
        let small = (1..=4).map(|number| mail::message(&format!("{mailbox}-{number}"), "text"));
        let all: Vec<_> = small.chain([mail::large_message(mailbox, 300_000)]).collect();
        client.append_all(mailbox, &all);
        client.ok(format!("SELECT {mailbox}"));
        client.ok("UID STORE 1,3 +FLAGS.SILENT (\\Seen $Forwarded)");
        expunge(client, 2);
    }
}

fn expunge(client: &mut Imap, uid: u32) {
    client.ok(format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"));
    client.ok("EXPUNGE");
}

fn without_uids(messages: Vec<Fetched>) -> Vec<Fetched> {
    messages.into_iter().map(|message| Fetched { uid: 0, ..message }).collect()
}

/// Returns UIDVALIDITY, UIDNEXT and HIGHESTMODSEQ of a mailbox.
fn numbers(client: &mut Imap, mailbox: &str) -> [u64; 3] {
    let response = client.ok(format!("EXAMINE {mailbox} (CONDSTORE)"));
    ["UIDVALIDITY", "UIDNEXT", "HIGHESTMODSEQ"].map(|name| response.code_numbers(name)[0])
}

fn deliver(access: &Access, recipient: &str, subject: &str) {
    let replies = lmtp::deliver(access.lmtp, &[recipient.to_owned()], &mail::message(subject, "text"))
        .expect("replies");
    assert!(replies[0].starts_with("250"), "{replies:?}");
}

#[test]
fn purged_account_returns_as_the_log_has_last_saved_it() {
    const SHARED: &str = "shared@example.org";
    let scratch = Scratch::new();
    let options =
        saving_to(&scratch).set("storage", "groups", "1").set("account", "removal_retention", "\"30d\"");
    let server = Server::start_with(options);
    server.admin_ok(&["account", "add", SHARED, "--member", ALICE, "--member", BOB]);
    deliver(server.access(), SHARED, "In the run");
    server.admin_ok(&["backup"]);
    (0..5).for_each(|number| deliver(server.access(), SHARED, &format!("In the log {number}")));
    server.admin_ok(&["member", "remove", SHARED, BOB]);
    server.admin_ok(&["account", "remove", SHARED, "--yes"]);
    wait::until("the purge", || {
        server.administer(&["account", "purge", SHARED, "--yes"], "").status.success().then_some(())
    });
    await_saved(&server, ALICE, &mut Imap::login(server.access()));

    let restored = server.administer(&["restore", SHARED, "--output", "json"], "");
    let accounts: Value = serde_json::from_str(&restored.text()).expect("JSON");
    assert!(restored.status.success() && accounts[0]["stored"] == 6, "{restored}");
    let printed = restored.to_string();
    assert!(printed.contains(&format!("{ALICE} has access again")) && !printed.contains(BOB), "{restored}");
    let members = server.admin_ok(&["member", "list", SHARED]);
    assert!(members.contains(ALICE) && !members.contains(BOB), "{members}");
}

#[test]
fn message_mailbox_and_account_are_restored_to_point_in_time() {
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch));
    let mut client = Imap::login(server.access());
    client.append_to_inbox(&mail::message("Early", "in the first run"));
    assert!(server.admin_ok(&["backup"]).starts_with("Backed up 2 accounts"));
    fill(&mut client);
    let (inbox, work) = (client.dump("INBOX"), client.dump("Work"));
    let then = mark_time();
    client.ok("SELECT INBOX");
    expunge(&mut client, 3);
    client.ok("DELETE Work");
    client.append_to_inbox(&mail::message("Late", "behind that time"));
    await_saved(&server, ALICE, &mut client);

    let shown = server.admin_ok(&["backup", "show", ALICE, "--at", &then, "--mailbox", "INBOX"]);
    assert!(shown.contains("INBOX-2") && !shown.contains("Late"), "{shown}");
    let message = [ALICE, "--at", &then, "--mailbox", "INBOX", "--uid", "3", "--in-place"];
    assert_eq!([restore(&server, &message), restore(&server, &message)], [(1, 0), (0, 1)]);
    let back = client.dump("INBOX").pop().expect("a message");
    assert_eq!(back, Fetched { uid: 8, ..inbox[1].clone() }, "the UID is above all that clients have seen");

    assert_eq!(restore(&server, &[ALICE, "--at", &then, "--mailbox", "Work"]), (4, 0));
    assert!(without_uids(client.dump("Restored/Work")) == without_uids(work.clone()));

    assert_eq!(restore(&server, &[ALICE, "--at", &then, "--to", "copy@example.org"]), (9, 0));
    let mut copy = open_copy(&server);
    assert!(copy.dump("INBOX") == inbox && copy.dump("Work") == work);
    assert_eq!(restore(&server, &["--all"]), (0, 0), "no account is missing");
    server.admin_ok(&["backup", "verify"]);
}

#[test]
fn restore_keeps_uidvalidity_unless_expunged_messages_return() {
    let scratch = Scratch::new();
    let mut server = Server::start_with(saving_to(&scratch));
    let mut client = Imap::login(server.access());
    server.admin_ok(&["backup"]);
    fill(&mut client);
    let (inbox, work) = (client.dump("INBOX"), client.dump("Work"));
    let then = mark_time();
    expunge(&mut client, 1);
    client.append_to_inbox(&mail::message("Late", "behind that time"));
    await_saved(&server, ALICE, &mut client);
    let seen = ["INBOX", "Work"].map(|mailbox| numbers(&mut client, mailbox));
    let lost = json(&server, &["backup", "list"])["cluster"].as_str().expect("an id").to_owned();
    server.kill();

    for wanted in [ALICE, "--all"] {
        let server = Server::start_process(saving_to(&scratch));
        server.admin_ok(&["backup"]);
        assert_eq!(restore(&server, &[wanted, "--from", &lost, "--at", &then]), (8, 0));
        let mut client = Imap::login(server.access());
        assert!(client.dump("INBOX") == inbox && client.dump("Work") == work);
        let [validity, next, modseq] = numbers(&mut client, "INBOX");
        assert!(validity == seen[0][0] && next > seen[0][1] && modseq > seen[0][2], "{wanted}");
        assert!(numbers(&mut client, "Work")[0] > seen[1][0], "{wanted}");
    }
}

#[test]
fn account_created_and_removed_between_runs_is_restored() {
    const CAROL: &str = "carol@example.org";
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch));
    server.admin_ok(&["backup"]);
    server.add_account(CAROL, PASSWORD, &[]);
    let mut client = Imap::login_as(server.access(), CAROL);
    fill(&mut client);
    let work = client.dump("Work");
    await_saved(&server, CAROL, &mut client);
    let then = mark_time();
    server.admin_ok(&["account", "remove", CAROL, "--yes"]);
    assert_eq!(restore(&server, &[CAROL, "--at", &then]), (8, 0));
    assert!(Imap::login_as(server.access(), CAROL).dump("Work") == work);
}

#[test]
fn damage_is_reported_and_rest_is_restored() {
    let scratch = Scratch::new();
    let server = Server::start_with(saving_to(&scratch).set("backup", "log_interval", "\"1d\""));
    let mut client = Imap::login(server.access());
    client.append_all(
        "INBOX",
        &[mail::message("Small", "text"), mail::incompressible_message("Large", 500_000)],
    );
    server.admin_ok(&["backup"]);
    let size = |file: &std::path::PathBuf| file.metadata().expect("a file").len();
    let pack = damage::files(&scratch.join("backups")).into_iter().max_by_key(size).expect("a pack");
    damage::overwrite(&pack, size(&pack) / 2, b"damage");
    let verified = server.administer(&["backup", "verify"], "");
    let name = pack.strip_prefix(scratch.join("backups")).expect("a path in the destination");
    for expected in [format!("{}: 1 of", name.display()), format!("{ALICE}: 1 message is lost")] {
        assert!(!verified.status.success() && verified.text().contains(&expected), "{verified}");
    }
    let restored = server.administer(&["restore", ALICE, "--to", "copy@example.org"], "");
    assert!(restored.errors.contains("only partially restored"), "{restored}");
    assert_eq!(open_copy(&server).count("INBOX"), 1);
}

/// Gives Alice a script, an alias, an ACL, metadata, a virtual mailbox and a subscription.
fn add_metadata(cluster: &Cluster, client: &mut Imap, sieve: std::net::SocketAddr) {
    let script = r#"require ["duplicate", "fileinto"]; if duplicate { fileinto "Trash"; }"#;
    managesieve::activate(sieve, ALICE, script).expect("a script");
    cluster.nodes[0].admin_ok(&["alias", "add", ALICE, "sales@example.org"]);
    deliver(cluster.access(), "sales@example.org", "Twice");
    client.ok(format!("SETACL Work {BOB} lr"));
    client.ok("SETMETADATA Work (/private/comment \"mine\")");
    client.ok("CREATE Unread");
    client.ok("SETMETADATA Unread (/private/vendor/facteur/search \"UNSEEN\")");
    client.ok("SUBSCRIBE Unread");
}

/// Checks that the alias, script and ACL take effect.
fn check_metadata_works(access: &Access, client: &mut Imap) {
    deliver(access, "sales@example.org", "Twice");
    assert_eq!(client.count("Trash"), 1, "the script runs and its duplicate tracking was restored");
    let mut bob = Imap::login_as(access, BOB);
    wait::until("the shared mailbox", || {
        bob.ok("LIST \"\" *").lines().iter().any(|line| line.contains("Work")).then_some(())
    });
}

/// Returns the account's metadata as a client sees it.
fn metadata(client: &mut Imap) -> Vec<String> {
    let commands = [
        "LIST \"\" * RETURN (SUBSCRIBED SPECIAL-USE)",
        "GETACL Work",
        "GETMETADATA Work /private/comment",
        "STATUS Unread (MESSAGES)",
        "STATUS Work (UIDVALIDITY)",
    ];
    client.ok("SELECT Sent");
    commands.iter().flat_map(|command| client.ok(command).lines()).collect()
}

#[test]
fn new_cluster_replaces_lost_cluster() {
    let (scratch, s3, sieve) = (Scratch::new(), S3::start(), free_address());
    s3.create_folder();
    let key = Program::new(binary::path()).arguments(["encryption", "key"]).succeed();
    let (keys, backup_key) =
        (scratch.file("keys", key), scratch.file("backup.key", "0123456789abcdef".repeat(2)));
    let saving = |options: ServerOptions| {
        s3.configure_backups(patient(options))
            .set("storage", "groups", "2")
            .set("backup", "log_interval", "\"1s\"")
            .set("backup", "key_file", &format!("{backup_key:?}"))
            .set("encryption", "keys_file", &format!("{keys:?}"))
    };
    let mut lost = Cluster::start_with(3, |options| {
        saving(options).set("imap", "plaintext_on_loopback", "true").set(
            "listen",
            "managesieve",
            &format!("[\"{sieve}\"]"),
        )
    });
    lost.nodes[0].admin_ok(&["backup"]);
    let mut client = Imap::login(lost.access());
    fill(&mut client);
    // The next leader continues the backup log.
    lost.nodes[1].restart();
    add_metadata(&lost, &mut client, sieve);
    let mut mbsync = Mbsync::new(lost.access());
    await_saved(&lost.nodes[0], ALICE, &mut client);
    mbsync.run();
    let (near, inbox, expected_metadata) =
        (snapshot(&mbsync.near()), client.dump("INBOX"), metadata(&mut client));
    let id = json(&lost.nodes[0], &["account", "show", ALICE])["id"].clone();
    drop(lost);

    // The new cluster has different numbers of nodes and groups, and already has a backup of its own.
    let new = Server::start_process(saving(ServerOptions::default()).set("storage", "groups", "3"));
    new.admin_ok(&["backup"]);
    let refused = new.administer(&["restore", "--all"], "");
    let (_, advice) = refused.errors.split_once("add --from ").expect("advice");
    let from = advice.lines().next().expect("an id");
    assert!(new.admin_ok(&["backup", "list"]).contains(from));
    new.admin_ok(&["backup", "verify", "--from", from]);
    assert_eq!(restore(&new, &["--all", "--from", from]), (9, 0));
    assert_eq!(json(&new, &["account", "show", ALICE])["id"], id);
    assert_eq!(restore(&new, &["--all", "--from", from]), (0, 0), "a second run finds nothing to do");

    let mut client = Imap::login(new.access());
    assert!(client.dump("INBOX") == inbox);
    assert_eq!(metadata(&mut client), expected_metadata);
    mbsync.switch_server(new.access());
    mbsync.run();
    assert!(near == snapshot(&mbsync.near()), "mbsync has changed something");
    check_metadata_works(new.access(), &mut client);
    // Bodies are now encrypted with another key, but are still recognized as present.
    client.ok("SELECT Work");
    expunge(&mut client, 3);
    assert_eq!(restore(&new, &[ALICE, "--from", from, "--mailbox", "Work", "--in-place"]), (1, 3));
}

#[test]
fn destination_with_other_key_or_foreign_files_is_untouched() {
    let scratch = Scratch::new();
    let keyed = |key: &str| {
        saving_to(&scratch).set("backup", "key_file", &format!("{:?}", scratch.file(key, key.repeat(32))))
    };
    Server::start_with(keyed("a")).admin_ok(&["backup"]);
    let _photo = scratch.file("holiday.jpg", "a picture");
    let before = snapshot(scratch.path());
    let elsewhere = saving_to(&scratch).set("backup", "destination", &format!("{:?}", scratch.path()));
    for (options, cause) in [
        (keyed("b"), "does not match the key"),
        (saving_to(&scratch), "a key is required"),
        (elsewhere, "other files"),
    ] {
        let server = Server::start_with(options);
        for command in [&["backup"][..], &["restore", "--all"]] {
            let refused = server.administer(command, "");
            assert!(!refused.status.success() && refused.errors.contains(cause), "{refused}");
        }
    }
    let mut after = snapshot(scratch.path());
    after.retain(|file, _| !file.ends_with("b"));
    assert!(after == before);
}
