//! Old mail in S3 and in a directory, as an operator sets it up, repairs it and leaves it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::damage::files;
use cluster_tests::network::Party;
use cluster_tests::s3::{Gateway, S3};
use cluster_tests::server::ACCOUNTS;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, mail, wait, watch};

fn assert_fails(server: &Server, command: &str, cause: &str) {
    let ended = server.administer(&command.split(' ').collect::<Vec<_>>(), "");
    assert!(!ended.status.success() && (ended.text() + &ended.errors).contains(cause), "{ended}");
}

/// Appends messages that are too large for the log.
fn add_mail(server: &Server) -> Vec<Vec<u8>> {
    let messages =
        Vec::from_iter((1..=3).map(|number| mail::incompressible_message("old", number * 100_000)));
    Imap::login(server.access()).append_all("INBOX", &messages);
    messages
}

fn assert_inbox(server: &Server, expected: &[Vec<u8>]) {
    let found = Imap::login(server.access()).dump("INBOX");
    assert!(found.iter().map(|message| &message.body).eq(expected));
}

fn offload(server: &Server) {
    server.admin_ok(&["backup"]);
    let done = wait::until("the bucket to be claimed", || {
        let ended = server.administer(&["offload", "run"], "");
        ended.status.success().then(|| ended.text())
    });
    assert!(done.starts_with("Offloaded 3 messages"), "{done}");
}

pub(super) fn to_directory(options: ServerOptions, scratch: &Scratch) -> ServerOptions {
    options
        .set("backup", "destination", &format!("{:?}", scratch.join("backup")))
        .set("offload", "destination", &format!("{:?}", scratch.join("old")))
        .set("offload", "after", "\"0\"")
        .set("offload", "pack_bytes_min", "\"1B\"")
}

fn packs(scratch: &Scratch) -> Vec<PathBuf> {
    Vec::from_iter(files(&scratch.join("old")).into_iter().filter(|file| !file.ends_with("claim")))
}

fn await_logged_deletion(server: &Server, pack: &Path, reason: &str) {
    let id = format!("pack={}", pack.file_name().expect("a name").display());
    wait::until("the pack's deletion to be logged", || {
        server.has_logged(&["deleted a pack", &id, reason]).then_some(())
    });
}

#[test]
fn a_replaced_node_serves_and_salvages_mail_from_s3_and_takes_it_back() {
    let (s3, scratch) = (S3::start(), Scratch::new());
    let gateway = Gateway::start(&s3);
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Proxy(_) => options,
        _ => S3::configure_offload(options.slow_elections(), &gateway.url(), &scratch)
            .set("storage", "groups", "1")
            .set("offload", "pack_bytes_min", "\"1B\""),
    });
    let messages = add_mail(cluster.front());
    offload(&cluster.nodes[0]);

    cluster.nodes[2].stop();
    wait::until("the node to be replaced", || {
        let replaced = cluster.nodes[0].administer(&["node", "replace", "node-3", "--yes"], "");
        replaced.status.success().then_some(())
    });
    fs::remove_dir_all(cluster.nodes[2].data()).expect("removed");
    cluster.nodes[2].restart();
    let lead = |cluster: &Cluster| {
        wait::until("the new node to lead", || {
            let moved = cluster.nodes[0].administer(&["group", "transfer-leader", "1", "--to", "node-3"], "");
            moved.status.success().then_some(())
        });
    };
    cluster.await_health();
    assert!(
        watch::metric(&cluster.nodes[2], "facteur_blob_size_bytes").is_some_and(|bytes| bytes < 100_000.0)
    );
    cluster.nodes[2].stop();
    let salvaged = scratch.join("salvaged");
    cluster.nodes[2].admin_ok(&["salvage", "--to", &salvaged.to_string_lossy()]);
    let sizes = files(&salvaged).into_iter().map(|file| fs::metadata(file).expect("a file").len());
    assert_eq!(sizes.filter(|bytes| *bytes > 90_000).count(), 3);
    cluster.nodes[2].restart();
    lead(&cluster);

    gateway.deny(Some("GET"));
    assert_fails(&cluster.nodes[0], "doctor", "AccessDenied");
    assert_fails(&cluster.nodes[0], "config check --connect", "AccessDenied");
    gateway.deny(None);
    assert_inbox(cluster.front(), &messages);
    let recalled = cluster.nodes[0].admin_ok(&["offload", "recall"]);
    assert!(recalled.starts_with("Recalled 3 messages"), "{recalled}");
    gateway.deny(Some("GET"));
    cluster.nodes.iter_mut().for_each(|node| {
        node.stop();
        node.reconfigure(|options| options.set("offload", "destination", "\"\""));
    });
    cluster.restart_nodes();
    assert_inbox(cluster.front(), &messages);
}

#[test]
fn a_lost_bucket_is_refilled_and_a_removed_account_leaves_it() {
    let scratch = Scratch::new();
    let old = scratch.folder("old");
    let mut server = Server::start_with(to_directory(ServerOptions::default(), &scratch));
    server.admin_ok(&["backup"]);
    add_mail(&server);
    assert!(server.admin_ok(&["offload", "run"]).starts_with("Offloaded 3 messages"));
    let saved = files(&scratch.join("backup"))
        .into_iter()
        .map(|file| fs::metadata(file).map_or(0, |file| file.len()));
    assert!(saved.sum::<u64>() > 400_000, "the backup has the mail first");
    assert!(server.admin_ok(&["doctor"]).contains("0 B waiting for it"));
    assert!(watch::get(&server, "/status").body.contains("In bucket"));
    assert!(watch::metric(&server, "facteur_offload_size_bytes").is_some_and(|bytes| bytes > 100_000.0));

    // The node still has its own copies.
    fs::write(&packs(&scratch)[0], "").expect("emptied");
    fs::rename(scratch.join("backup"), scratch.join("away")).expect("unmounted");
    assert_eq!(server.admin_ok(&["offload", "verify"]), "Verified 1 object, and repaired 1.\n");
    drop(fs::remove_dir_all(scratch.join("backup")));
    fs::rename(scratch.join("away"), scratch.join("backup")).expect("mounted");
    fs::remove_dir_all(old.join("clusters")).expect("lost");
    for command in [
        "doctor",
        "offload status",
        "offload verify",
        "offload run",
        "offload resume",
        "config check --connect",
    ] {
        assert_fails(&server, command, "offload resume --force");
    }
    assert_fails(&server, "offload resume --force", "--yes");
    assert_eq!(
        server.admin_ok(&["offload", "resume", "--force", "--yes"]),
        "Verified 1 object, and repaired 1.\n"
    );
    wait::until("a healthy cluster", || server.administer(&["doctor"], "").status.success().then_some(()));

    server.stop();
    server.reconfigure(|options| options.set("offload", "destination", "\"\""));
    assert!(server.try_restart().is_err_and(|output| output.contains("facteur offload recall")));
    assert_eq!(server.administer(&["serve"], "").status.code(), Some(78));
    server.reconfigure(|options| to_directory(options, &scratch));
    server.restart();

    server.admin_ok(&["account", "remove", ACCOUNTS[0], "--keep", "0s", "--yes"]);
    server.admin_ok(&["offload", "run"]);
    let retired = packs(&scratch);
    assert_eq!(retired.len(), 1);
    server.stop();
    server.set_clock_ahead(Duration::from_hours(25));
    server.restart();
    server.admin_ok(&["offload", "run"]);
    assert_eq!(packs(&scratch), [] as [PathBuf; 0]);
    await_logged_deletion(&server, &retired[0], "it is retired");
}

#[test]
fn only_an_old_object_without_a_record_is_an_orphan() {
    let scratch = Scratch::new();
    fs::create_dir(scratch.join("old")).expect("created");
    let server = Server::start_with(to_directory(ServerOptions::default(), &scratch));
    add_mail(&server);
    offload(&server);
    let young = packs(&scratch)[0].with_file_name("f".repeat(32));
    fs::write(&young, "of a copy of the cluster").expect("written");
    for (age, deleted) in [(23, "Deleted 0 orphans"), (25, "Deleted 1 orphan")] {
        let written = UNIX_EPOCH + UNIX_EPOCH.elapsed().expect("a time") - Duration::from_hours(age);
        fs::File::open(&young).and_then(|file| file.set_modified(written)).expect("aged");
        assert!(server.admin_ok(&["offload", "verify", "--delete-orphans"]).contains(deleted));
    }
    await_logged_deletion(&server, &young, "it is an orphan");
}

#[test]
fn a_wrong_destination_is_named_and_mail_goes_on() {
    let (s3, scratch) = (S3::start(), Scratch::new());
    let gateway = Gateway::start(&s3);
    let old = scratch.folder("old");
    let other = Server::start_with(to_directory(ServerOptions::default(), &scratch));
    add_mail(&other);
    offload(&other);
    let objects = packs(&scratch);

    let own = Scratch::new();
    let in_s3 = |options| {
        S3::configure_offload(options, &gateway.url(), &own).set("offload", "pack_bytes_min", "\"1B\"")
    };
    let mut server = Server::start();
    let messages = add_mail(&server);
    assert_fails(&server, "offload run", "`offload.destination` is not set");
    for (section, value, denied, cause) in [
        ("offload", "\"s3://mail/denied\"".to_owned(), Some(""), "AccessDenied"),
        ("offload", "\"s3://absent\"".to_owned(), None, "the bucket does not exist"),
        ("offload", format!("{:?}", own.join("absent")), None, "there is no directory"),
        ("offload", format!("{old:?}"), None, "the offloaded mail of cluster"),
        ("backup", "\"\"".to_owned(), None, "set `backup.destination`"),
    ] {
        server.stop();
        gateway.deny(denied);
        server.reconfigure(|options| in_s3(options).set(section, "destination", &value));
        server.restart();
        assert_fails(&server, "config check --connect", cause);
        wait::until(cause, || {
            server.administer(&["offload", "run"], "").errors.contains(cause).then_some(())
        });
        assert_fails(&server, "doctor", cause);
        assert_eq!(watch::metric(&server, "facteur_offload_healthy"), Some(0.0));
        assert_eq!(watch::metric(&server, "facteur_offload_size_bytes"), Some(0.0));
        assert_inbox(&server, &messages);
    }
    assert_eq!(packs(&scratch), objects);
}
