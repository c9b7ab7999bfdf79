//! Disaster recovery after two of three storage nodes are lost permanently: salvaging the last node's data, and
//! recovering a cluster from it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cluster_tests::cluster::Cluster;
use cluster_tests::imap::Status;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, damage, mail, wait};

pub(super) fn small(options: ServerOptions) -> ServerOptions {
    options.set("storage", "groups", "2").set("storage", "wal_segment_bytes", "\"1MiB\"").set(
        "storage",
        "blob_segment_bytes",
        "\"1MiB\"",
    )
}

/// The first account's messages and UIDVALIDITY.
struct Before {
    messages: Vec<Vec<u8>>,
    validity: u64,
}

/// Fills a cluster and kills all nodes; only the last node's data is used afterwards.
fn lost_cluster() -> (Cluster, Before) {
    let mut cluster = Cluster::start_with(3, small);
    let mut client = Imap::login(cluster.access());
    let messages: Vec<Vec<u8>> =
        (0..3).map(|number| mail::message(&format!("kept-{number}"), "by each node")).collect();
    for message in &messages {
        client.append_to_inbox(message);
    }
    client.ok("CREATE Archive/2026");
    let validity = client.ok("SELECT INBOX").code_numbers("UIDVALIDITY").pop();
    client.ok("STORE 2 FLAGS (\\Seen \\Flagged $Work)");
    client.ok("COPY 1 Archive/2026");
    client.ok("CREATE All");
    wait::until("a virtual mailbox", || {
        let mut client = Imap::login(cluster.access());
        let shown = client.run("SETMETADATA All (/private/vendor/facteur/search \"ALL\")");
        shown.ok().filter(|response| response.status == Status::Ok)
    });
    assert_eq!(client.count("All"), 4);
    cluster.settle();
    // Until it receives a placement from the topology, a node knows its cluster only from its settings.
    let placed = last(&mut cluster).data().join("placement/current");
    wait::until("the node's placement", || placed.exists().then_some(()));
    cluster.nodes.iter_mut().for_each(Server::kill);
    let validity = validity.expect("UIDVALIDITY");
    (cluster, Before { messages, validity })
}

fn last(cluster: &mut Cluster) -> &mut Server {
    cluster.nodes.last_mut().expect("three nodes")
}

/// Returns every file below a directory with its content.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.extension().is_some_and(|extension| extension == "sock") {
        } else {
            drop(found.insert(path.clone(), std::fs::read(&path).expect("a file")));
        }
    }
    found
}

#[test]
fn salvage_reads_last_node_without_modifying_it() {
    let (mut cluster, before) = lost_cluster();
    let node = last(&mut cluster);
    let (scratch, data) = (Scratch::new(), files(&node.data()));
    let target = scratch.join("mail");
    let salvaged = node.administer(&["salvage", "--to", &target.to_string_lossy()], "");
    assert!(salvaged.status.success(), "{salvaged}");
    assert!(salvaged.text().contains("alice@example.org: 4 messages"), "{salvaged}");
    assert!(files(&node.data()) == data, "the data directory was changed");
    let account = target.join("alice@example.org");
    let inbox = files(&account.join("INBOX/cur"));
    assert!(inbox.values().eq(&before.messages), "the messages differ from what was sent");
    let marked: Vec<_> = inbox.keys().filter(|path| path.to_string_lossy().ends_with(":2,FSa")).collect();
    assert_eq!(marked.len(), 1, "{:?}", inbox.keys());
    assert!(files(&account.join("Archive/2026/cur")).values().eq(before.messages.first()));
    assert!(!account.join("All").exists(), "a virtual mailbox has no messages of its own");
    // Another server imports the result.
    let server = Server::start();
    let (from, state) = (format!("maildir:{}/%u", target.display()), scratch.join("state"));
    server.admin_ok(&["import", "alice@example.org", "--from", &from, "--state", &state.to_string_lossy()]);
    let imported = Imap::login(server.access()).dump("INBOX");
    assert!(imported.iter().map(|message| &message.body).eq(&before.messages));
}

/// Runs a salvage, and returns its exit code and its JSON output.
fn salvage(server: &Server, target: &Path, options: &[&str]) -> (Option<i32>, serde_json::Value) {
    let ended = server
        .administer(&[&["salvage", "-o", "json", "--to", &target.to_string_lossy()], options].concat(), "");
    assert!(ended.output.starts_with(b"{"), "{ended}");
    let json = serde_json::from_slice(&ended.output).expect("JSON");
    (ended.status.code(), json)
}

#[test]
fn salvage_writes_awkward_names_inside_its_destination() {
    let (scratch, mut server) = (Scratch::new(), Server::start());
    let (up, long) = ("/tmp/up@one.example", "x".repeat(256));
    server.add_account(up, &server.access().password, &[]);
    let mailboxes = ["INBOX", &long, "INBOX/dovecot-uidlist", "INBOX/cur", "sieve", "subscriptions"];
    let mut client = Imap::login_as(server.access(), up);
    for mailbox in mailboxes {
        client.run(format!("CREATE {mailbox}")).expect("an answer");
        client.append_all(mailbox, &[mail::message("kept", mailbox)]);
    }
    client.ok("SETMETADATA INBOX (/private/comment \"mine\")");
    let before = mailboxes.map(|mailbox| client.dump(mailbox));
    server.admin_ok(&["sieve", "put", up, "../main", &scratch.file("script", "keep;").to_string_lossy()]);
    server.stop();
    let outer = scratch.folder("outer");
    let target = outer.join("a/b");
    let (code, dry) = salvage(&server, &target, &["--dry-run"]);
    assert_eq!((code, std::fs::read_dir(&outer).expect("a directory").count()), (Some(0), 0), "{dry}");
    let (code, real) = salvage(&server, &target, &[]);
    assert_eq!((code, &real["stored"], &real["accounts"]), (Some(0), &6.into(), &dry["accounts"]), "{real}");
    assert!(files(&outer).keys().all(|path| path.starts_with(&target)));
    let (code, again) = salvage(&server, &target, &[]);
    assert_eq!((code, &again["already_present"], &again["stored"]), (Some(0), &6.into(), &0.into()));
    let other = Server::start();
    other.add_account(up, &other.access().password, &[]);
    let (from, state) = (format!("maildir:{}/%u", target.display()), scratch.join("state"));
    other.admin_ok(&["import", up, "--from", &from, "--state", &state.to_string_lossy()]);
    let mut client = Imap::login_as(other.access(), up);
    assert_eq!(mailboxes.map(|mailbox| client.dump(mailbox)), before);
    assert_eq!(other.admin_ok(&["sieve", "get", up, "../main"]).trim(), "keep;");
    assert!(client.ok("GETMETADATA INBOX /private/comment").lines().concat().contains("mine"));
}

#[test]
fn salvage_names_a_damaged_message_and_writes_the_others() {
    let (scratch, mut server) = (Scratch::new(), Server::start());
    let mut client = Imap::login(server.access());
    // They are too large to be stored in the log.
    for text in ["first\r\n", "damaged\r\n", "third\r\n"] {
        client.append_to_inbox(&mail::message("large", &text.repeat(50_000)));
    }
    server.stop();
    let (segment, at) = damage::files(&server.data().join("blobs"))
        .into_iter()
        .find_map(|path| {
            let at = std::fs::read(&path).ok()?.windows(7).position(|bytes| bytes == b"damaged")?;
            Some((path, at as u64))
        })
        .expect("the message in a segment");
    damage::overwrite(&segment, at, b"DAMAGED");
    for options in [&["--dry-run"][..], &[]] {
        let (code, json) = salvage(&server, &scratch.join("mail"), options);
        let counts = ["found", "stored", "failed"].map(|count| json[count].as_u64());
        assert_eq!((code, counts), (Some(65), [3, 2, 1].map(Some)), "{json}");
        assert!(json.to_string().contains("INBOX UID 2"), "{json}");
    }
}

#[test]
fn recover_bootstraps_cluster_from_last_node() {
    let (mut cluster, before) = lost_cluster();
    let refused = last(&mut cluster).administer(&["recover"], "");
    assert!(refused.errors.contains("cannot prompt"), "{refused}");
    let refused = last(&mut cluster).administer(&["recover", "--confirm", "node-1"], "");
    assert!(refused.errors.contains("not confirmed: this node is node-3"), "{refused}");
    let recovered = last(&mut cluster).administer(&["recover", "--confirm", "node-3"], "");
    assert!(recovered.status.success(), "{recovered}");
    last(&mut cluster).restart();
    let access = cluster.access();
    let mut client = wait::until("a login", || Imap::try_login(access, &access.user).ok());
    let stored = client.dump("INBOX").into_iter().map(|stored| stored.body);
    assert!(stored.eq(before.messages), "the messages differ from what was sent");
    let validity = client.ok("SELECT INBOX").code_numbers("UIDVALIDITY").pop();
    assert!(validity > Some(before.validity), "UIDVALIDITY must change to invalidate client caches");
    client.append_to_inbox(&mail::message("after", "with one of one"));
    // The lost nodes' state conflicts with what was committed without them.
    let mut lost = cluster.nodes.remove(0);
    let refused = lost.try_restart().map(|()| lost.ended());
    assert!(refused.map_or(true, |ended| ended.is_some_and(|status| !status.success())));
}

#[test]
fn needed_node_is_replaced_only_by_force_and_can_then_be_recovered() {
    let mut cluster = Cluster::start_with(3, |options| small(options.slow_elections()));
    Imap::login(cluster.access()).append_to_inbox(&mail::message("kept", "by each node"));
    cluster.settle();
    cluster.nodes[1].kill();
    let replace = ["node", "replace", "node-3", "--yes", "--force"];
    let refused = cluster.nodes[0].administer(&replace[..4], "");
    assert_eq!(refused.status.code(), Some(75), "{refused}");
    assert!(refused.errors.contains("node-2 does not respond"), "{refused}");
    Imap::login(cluster.access()).append_to_inbox(&mail::message("kept", "by two nodes"));
    wait::until("the node to be declared lost", || {
        let forced = cluster.nodes[2].administer(&replace, "");
        // The node may learn of it, and exit, before it has replied.
        let output = cluster.nodes[2].output();
        let notices = ["no longer a cluster member", "was removed from the cluster"];
        (forced.status.success() || notices.iter().any(|notice| output.contains(notice))).then_some(())
    });
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for _ in 0..2 {
        cluster.nodes[2].admin_ok(&["recover", "--yes"]);
    }
    cluster.nodes[2].restart();
    let access = cluster.access().clone();
    let mut client = wait::until("a login", || Imap::try_login(&access, &access.user).ok());
    assert_eq!(client.count("INBOX"), 2);
    for node in &mut cluster.nodes[..2] {
        std::fs::remove_dir_all(node.data()).expect("removed");
        node.restart();
    }
    wait::until("three voters", || {
        let status = cluster.nodes[0].administer(&["cluster", "status"], "");
        status.text().starts_with("All is well.\n").then_some(())
    });
}

/// A node serves before its topology group has started, and has no persisted placement then.
#[test]
fn node_stopped_right_after_start_is_salvaged() {
    let (scratch, mut server) = (Scratch::new(), Server::start());
    Imap::login(server.access()).append_to_inbox(&mail::message("Early", "text"));
    server.stop();
    // Usually it has none yet anyway.
    drop(std::fs::remove_dir_all(server.data().join("placement")));
    let salvaged = server.admin_ok(&["salvage", "--to", &scratch.join("mail").to_string_lossy()]);
    assert!(salvaged.contains("alice@example.org: 1 message in"), "{salvaged}");
}

#[test]
fn salvage_writes_queued_mail_and_does_not_call_itself_complete() {
    let (scratch, smarthost) = (Scratch::new(), cluster_tests::ports::free_address());
    let options =
        cluster_tests::ServerOptions::default().set("submission", "smarthost", &format!("\"{smarthost}\""));
    let mut server = cluster_tests::Server::start_with(options.set("submission", "tls", "\"none\""));
    let (user, message) = (server.access().user.clone(), mail::incompressible_message("Queued", 100_000));
    server.admin_ok(&["forward", "set", &user, "ada@example.net"]);
    let replies = cluster_tests::lmtp::deliver(server.access().lmtp, &[user], &message).expect("a reply");
    assert!(replies[0].starts_with("250"), "{replies:?}");
    server.stop();

    let salvaged = server.administer(&["salvage", "--to", &scratch.join("mail").to_string_lossy()], "");
    assert!(
        salvaged.status.code() == Some(65) && salvaged.to_string().contains("ada@example.net"),
        "{salvaged}"
    );
    let mut files = std::fs::read_dir(scratch.join("mail/.queued")).expect("the directory");
    let file = files.next().expect("a file").expect("readable").path().with_extension("eml");
    assert!(std::fs::read(file).expect("read").ends_with(&message));
}
