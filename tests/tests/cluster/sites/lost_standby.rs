//! A takeover that also loses a standby, and what mbsync makes of the changes that it loses.

use std::time::Duration;

use cluster_tests::cluster::{Cluster, SECOND_SITE, timed};
use cluster_tests::mbsync::Mbsync;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, lmtp, mail, wait};
use serde_json::Value;

use super::super::disaster::small;
use super::super::older_copies::await_problem;
use super::{TAKEOVER, assert_refused, status};

fn json(node: &Server, arguments: &[&str]) -> Value {
    serde_json::from_str(&node.admin_ok(&[arguments, &["--output", "json"]].concat())).expect("JSON")
}

fn add_second_site(cluster: &mut Cluster, options: impl Fn(ServerOptions) -> ServerOptions) {
    cluster.start_second_site(options);
    cluster.nodes[0].admin_ok(&["site", "add", SECOND_SITE, "--standbys", "1"]);
    let groups = status(&cluster.nodes[0])["groups"].to_string();
    let hosts =
        cluster.nodes.iter().zip(1..).filter(|(_, number)| groups.contains(&format!("node-{number}")));
    for (node, _) in hosts {
        let saved = node.data().join("placement/recovery-points");
        wait::until("saved recovery points", || saved.exists().then_some(()));
    }
}

/// Takes over with these further arguments, and points the proxy at the survivor.
fn take_over(cluster: &mut Cluster, survivor: usize, more: &[&str]) -> String {
    let shown = wait::until("the takeover", || {
        let ended = cluster.nodes[survivor].administer(&[&TAKEOVER[..], more].concat(), "");
        ended.status.success().then(|| ended.text())
    });
    let seeds = format!("[\"{}\"]", cluster.addresses[survivor]);
    cluster.proxies[0].kill();
    cluster.proxies[0]
        .reconfigure(|options| options.set("cluster", "nodes", "[]").set("cluster", "seeds", &seeds));
    cluster.proxies[0].restart();
    shown
}

#[test]
fn mbsync_cannot_overlook_the_messages_that_a_lost_move_and_expunge_revive() {
    let mut cluster = Cluster::start_with(3, small);
    let mut client = Imap::login(cluster.access());
    client.ok("CREATE Kept");
    let subjects = Vec::from_iter((10..40).map(|number| format!("m{number}")));
    // It recognises messages by their Message-ID.
    let message = |subject: &String| {
        [format!("Message-ID: <{subject}@example.org>\r\n").into_bytes(), mail::message(subject, "text")]
            .concat()
    };
    client.append_all("INBOX", &Vec::from_iter(subjects.iter().map(message)));
    add_second_site(&mut cluster, small);
    let mut mbsync = Mbsync::new(cluster.access());
    mbsync.run();

    cluster.nodes[3..].iter_mut().for_each(Server::kill);
    for command in ["SELECT INBOX", "MOVE 1 Kept", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE"] {
        client.ok(command);
    }
    mbsync.run();
    mbsync.run();
    assert_eq!((&*mbsync.subjects("Kept"), &*mbsync.subjects("INBOX")), (&subjects[..1], &subjects[2..]));
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    cluster.nodes[3..].iter_mut().for_each(Server::restart_without_waiting);
    take_over(&mut cluster, 3, &[]);

    let mut client =
        wait::until("a login", || Imap::try_login(cluster.access(), &cluster.access().user).ok());
    mbsync.switch_server(cluster.access());
    // It stops at the new numbers and deletes nothing, until its user sets the local copy aside.
    let before = mbsync.subjects("INBOX");
    let refused = mbsync.command().run();
    assert!(refused.to_string().contains("INBOX: Unable to recover from UIDVALIDITY"), "{refused}");
    assert_eq!(mbsync.subjects("INBOX"), before);
    let mbsync = Mbsync::new(cluster.access());
    mbsync.run();
    assert_eq!((mbsync.subjects("INBOX"), mbsync.subjects("Kept")), (subjects, Vec::new()));
    assert_eq!((client.count("INBOX"), client.count("Kept")), (30, 0));
}

fn add_users(cluster: &Cluster, message: &[u8]) -> Vec<String> {
    let users = Vec::from_iter((0..16).map(|number| format!("user-{number}@example.org")));
    for user in &users {
        let added = cluster.nodes[0]
            .administer(&["account", "add", user, "--password-stdin"], &cluster.access().password);
        assert!(added.status.success(), "{added}");
        Imap::login_as(cluster.access(), user).append_to_inbox(message);
    }
    users
}

fn ids(node: &Server, users: &[String]) -> Vec<serde_json::Value> {
    Vec::from_iter(users.iter().map(|user| json(node, &["account", "show", user])["id"].clone()))
}

fn backup_of(backups: &std::path::Path, group: usize) -> std::path::PathBuf {
    let mut clusters = std::fs::read_dir(backups.join("clusters")).expect("clusters");
    clusters.next().expect("one").expect("readable").path().join(format!("groups/{group}"))
}

fn assert_only_partly_served(cluster: &Cluster, node: &Server, closed: &str) {
    let tokens = node.admin_ok(&["token", "list"]);
    assert!(tokens.contains("portal") && !tokens.contains("stolen"), "{tokens}");
    let refusal = Imap::try_login(cluster.access(), closed).map(drop).expect_err("closed");
    assert!(refusal.to_string().contains("UNAVAILABLE"), "{refusal}");
    assert_refused(node, &["site", "finish", "main", "--yes"], "--give-up-groups");
    assert_refused(node, &[&TAKEOVER[..], &["--revoke-token", "portal"]].concat(), "facteur token revoke");
}

/// A router would otherwise retry for 30 seconds.
fn assert_nobody_waits_for_the_restore(cluster: &Cluster, users: &[String], closed: &str) {
    let limit = Duration::from_secs(20);
    for user in users {
        let (_, took) = timed(|| Imap::try_login(cluster.access(), user).is_ok());
        assert!(took < limit, "{user}: {took:?}");
    }
    let large = mail::incompressible_message("Deferred", 100_000);
    let (replies, took) = timed(|| lmtp::deliver(cluster.access().lmtp, &[closed.to_owned()], &large));
    let replies = replies.expect("a dialogue");
    assert!(replies[0].starts_with('4') && took < limit, "{replies:?}, {took:?}");
}

#[test]
fn a_group_without_a_standby_is_restored_while_the_others_serve() {
    let scratch = Scratch::new();
    let backups = scratch.join("backups");
    let options = |options| small(options).set("backup", "destination", &format!("{backups:?}"));
    let mut cluster = Cluster::start_with(3, options);
    let message = mail::incompressible_message("Saved", 100_000);
    let users = add_users(&cluster, &message);
    let before = ids(&cluster.nodes[0], &users);
    for name in ["portal", "stolen"] {
        cluster.nodes[0].admin_ok(&["token", "add", name, "--role", "site-admin"]);
    }
    cluster.nodes[0].admin_ok(&["backup"]);
    add_second_site(&mut cluster, options);
    let groups = status(&cluster.nodes[0])["groups"].clone();
    let host =
        |group: usize| (3..6).find(|index| groups[group]["standbys"][0] == format!("node-{}", index + 1));
    let lost = 1;
    let (survivor, victim) = (host(2).expect("a node"), host(lost).expect("a node"));
    for index in [0, 1, 2, victim] {
        cluster.nodes[index].kill();
    }

    let dry_run = ["site", "takeover", SECOND_SITE, "--from-backup", "--dry-run"];
    let plan = wait::until("a plan", || {
        let shown = cluster.nodes[survivor].administer(&dry_run, "");
        shown.status.success().then(|| shown.text())
    });
    let closed = Vec::from_iter(users.iter().filter(|user| plan.contains(*user)));
    assert!(!closed.is_empty() && plan.contains("portal") && plan.contains("stolen"), "{plan}");
    assert_refused(&cluster.nodes[survivor], &TAKEOVER, "add --from-backup");
    // Until this is back, the group has no backup to restore.
    let (saved, aside) = (backup_of(&backups, lost), scratch.join("aside"));
    std::fs::rename(&saved, &aside).expect("moved");
    let shown = take_over(&mut cluster, survivor, &["--from-backup", "--revoke-token", "stolen"]);
    assert!(shown.contains("are being restored from the backup"), "{shown}");
    let node = &cluster.nodes[survivor];
    await_problem(node, "closed until their restore");
    assert_only_partly_served(&cluster, node, closed[0]);
    assert_nobody_waits_for_the_restore(&cluster, &users, closed[0]);
    assert!(node.admin_ok(&["group", "show", &(3 - lost).to_string()]).contains("leader"));

    std::fs::rename(&aside, &saved).expect("moved back");
    for user in &users {
        let mut client = wait::until("a login", || Imap::try_login(cluster.access(), user).ok());
        assert!(client.dump("INBOX")[0].body == message);
        client.append_to_inbox(&mail::message("After", "the restore"));
    }
    await_problem(node, "has not been salvaged");
    assert_eq!(ids(node, &users), before);
    node.admin_ok(&["backup"]);
    let shown = json(node, &["backup", "show", closed[0], "--mailbox", "INBOX"]).to_string();
    assert!(shown.contains("After") && shown.contains("Saved"), "{shown}");
}

#[test]
fn an_emptied_backup_blocks_no_takeover_and_what_is_given_up_is_named() {
    let scratch = Scratch::new();
    let backups = scratch.join("backups");
    let options = |options| small(options).set("backup", "destination", &format!("{backups:?}"));
    let mut cluster = Cluster::start_with(3, options);
    // Some account survives without its domain.
    for number in 0..40 {
        cluster.nodes[0].add_account(&format!("user@customer-{number}.example"), "secret", &[]);
    }
    cluster.nodes[0].admin_ok(&["backup"]);
    add_second_site(&mut cluster, options);
    let groups = status(&cluster.nodes[0])["groups"].clone();
    let [victim, survivor] = [1, 2].map(|group| {
        (3..6).find(|index| groups[group]["standbys"][0] == format!("node-{}", index + 1)).expect("a node")
    });
    for index in [0, 1, 2, victim] {
        cluster.nodes[index].kill();
    }
    std::fs::remove_dir_all(backup_of(&backups, 1)).expect("removed");
    std::fs::rename(&backups, scratch.join("aside")).expect("moved");
    std::fs::create_dir_all(&backups).expect("empty");
    assert!(
        take_over(&mut cluster, survivor, &["--from-backup"]).contains("the accounts that have survived")
    );
    std::fs::remove_dir_all(&backups).expect("removed");
    std::fs::rename(scratch.join("aside"), &backups).expect("moved back");
    let node = &cluster.nodes[survivor];
    let shown = node.admin_ok(&["site", "finish", "main", "--yes", "--give-up-groups"]);
    assert!(shown.contains("customer-"), "{shown}");
    await_problem(node, "were given up");
    assert!(node.administer(&["doctor"], "").text().contains("customer-"));
    node.admin_ok(&["site", "finish", "main", "--yes"]);
    wait::until("the acknowledgement", || {
        (!node.administer(&["doctor"], "").text().contains("were given up")).then_some(())
    });
}
