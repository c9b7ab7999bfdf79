//! A second site, from the operator's commands to the clients' sessions.

mod kept_caches;
mod lost_standby;
mod runbook;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use cluster_tests::cluster::{Cluster, SECOND_SITE};
use cluster_tests::steady::SteadyLoad;
use cluster_tests::{Access, Imap, Scratch, Server, mail, wait};
use serde_json::Value;

use super::administration::patient;
use super::disaster::small;
use super::older_copies::await_problem;

const TAKEOVER: [&str; 4] = ["site", "takeover", SECOND_SITE, "--yes"];

fn status(node: &Server) -> Value {
    let shown = node.administer(&["site", "status", "--output", "json"], "");
    serde_json::from_str(&shown.text()).unwrap_or_default()
}

#[track_caller]
fn assert_refused(node: &Server, arguments: &[&str], cause: &str) {
    let ended = node.administer(arguments, "");
    assert!(!ended.status.success() && ended.to_string().contains(cause), "{ended}");
}

#[test]
fn a_switchover_under_load_keeps_all_sessions() {
    let mut cluster = Cluster::start_with(3, patient);
    let load = SteadyLoad::begin(&cluster.proxies);
    let mut watcher = Imap::login_as(cluster.access(), &cluster.access().other_user);
    let mailbox = "Sites";
    watcher.ok(format!("CREATE {mailbox}"));
    let message = mail::incompressible_message("Before", 300_000);
    watcher.append_all(mailbox, std::slice::from_ref(&message));
    watcher.ok(format!("SELECT {mailbox}"));

    cluster.start_second_site(patient);
    let node = &cluster.nodes[0];
    await_problem(node, "facteur site add second");
    assert_refused(node, &["site", "add", "secnod"], "second (not added)");
    assert_refused(node, &["site", "switchover", SECOND_SITE, "--yes"], "no standby site");
    node.admin_ok(&["site", "add", SECOND_SITE]);
    assert!(
        node.admin_ok(&["site", "status"])
            .starts_with("A loss of site main would lose the changes of at most")
    );
    for name in ["facteur_site_groups_unfilled", "facteur_site_recovery_point_age_seconds"] {
        wait::until(name, || cluster.nodes.iter().find_map(|node| cluster_tests::watch::metric(node, name)));
    }
    load.wait_for_rounds(10);

    node.admin_ok(&["site", "switchover", SECOND_SITE, "--yes", "--no-wait"]);
    node.admin_ok(&["site", "switchover", "main", "--yes"]);
    node.admin_ok(&["site", "switchover", SECOND_SITE, "--yes"]);
    cluster.await_health();
    assert_eq!(status(&cluster.nodes[0])["primary"], SECOND_SITE);
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    load.wait_for_rounds(10);
    load.end();
    assert!(watcher.dump(mailbox)[0].body == message);
}

/// Appends to INBOX until the cluster is gone, and returns what was acknowledged.
fn append_until_lost(mut client: Imap, count: &AtomicUsize) -> Vec<Vec<u8>> {
    let messages = (0..)
        .map(|number| mail::incompressible_message(&format!("Load {number}"), 1000 + number % 4 * 40_000));
    let is_acknowledged = |message: &Vec<u8>| {
        client
            .append("INBOX", "", message)
            .is_ok_and(|response| response.status == cluster_tests::imap::Status::Ok)
    };
    messages.take_while(is_acknowledged).inspect(|_| _ = count.fetch_add(1, Ordering::Relaxed)).collect()
}

fn inbox(cluster: &Cluster) -> Vec<Vec<u8>> {
    let mut client =
        wait::until("a login", || Imap::try_login(cluster.access(), &cluster.access().user).ok());
    client.dump("INBOX").into_iter().map(|stored| stored.body).collect()
}

/// Kills the primary site under load, some time after the second. Returns the acknowledged messages.
fn lose_primary_site(cluster: &mut Cluster) -> Vec<Vec<u8>> {
    let (client, count) = (Imap::login(cluster.access()), &AtomicUsize::new(0));
    let await_more = |more: usize| {
        let wanted = count.load(Ordering::Relaxed) + more;
        wait::until("more mail", || (count.load(Ordering::Relaxed) >= wanted).then_some(()));
    };
    std::thread::scope(|scope| {
        let load = scope.spawn(move || append_until_lost(client, count));
        await_more(10);
        cluster.nodes[3..].iter_mut().for_each(Server::kill);
        await_more(5);
        cluster.nodes[..3].iter_mut().for_each(Server::kill);
        cluster.proxies[0].kill();
        load.join().expect("the client")
    })
}

/// Waits until the standbys can restart without the primary site.
fn await_recovery_points(cluster: &Cluster) {
    let groups = status(&cluster.nodes[0])["groups"].to_string();
    let hosts =
        cluster.nodes.iter().zip(1..).filter(|(_, number)| groups.contains(&format!("node-{number}")));
    for (node, _) in hosts {
        wait::until("saved recovery points", || {
            node.data().join("placement/recovery-points").exists().then_some(())
        });
    }
}

/// Starts the proxy in the second site, and returns its seeds.
fn move_proxy(cluster: &mut Cluster) -> String {
    let seeds = format!("[\"{}\"]", cluster.addresses[3]);
    cluster.proxies[0]
        .reconfigure(|options| options.set("cluster", "nodes", "[]").set("cluster", "seeds", &seeds));
    cluster.proxies[0].restart();
    seeds
}

/// Returns the plan.
fn take_over(cluster: &mut Cluster) -> String {
    cluster.nodes[3..].iter_mut().for_each(Server::restart_without_waiting);
    await_problem(&cluster.nodes[3], "facteur site takeover second --dry-run");
    let plan = wait::until("a plan", || {
        let shown = cluster.nodes[3].administer(&["site", "takeover", SECOND_SITE, "--dry-run"], "");
        shown.status.success().then(|| shown.text())
    });
    assert!(plan.contains("without node-1, node-2, node-3") && plan.contains("Changes since 2"), "{plan}");
    assert_refused(
        &cluster.nodes[3],
        &["site", "switchover", SECOND_SITE, "--yes"],
        "site main does not respond",
    );
    for _ in 0..2 {
        assert!(cluster.nodes[4].admin_ok(&TAKEOVER).contains("Site second serves all accounts"));
    }
    plan
}

/// Brings back the last mail of the old site, which must not serve again.
fn salvage(cluster: &mut Cluster) {
    let scratch = Scratch::new();
    super::takeover::assert_refused(&mut cluster.nodes[..3], "this data directory is superseded");
    await_problem(&cluster.nodes[3], "has not been salvaged");
    let (since, to) = (status(&cluster.nodes[3])["salvage_since"].clone(), scratch.join("mail"));
    for node in &cluster.nodes[..3] {
        node.admin_ok(&[
            "salvage",
            "--since",
            since.as_str().expect("a time"),
            "--to",
            &to.to_string_lossy(),
        ]);
    }
    let (node, Access { user, other_user, .. }) = (&cluster.nodes[3], cluster.access());
    assert!(!to.join(other_user).exists());
    let (from, state) = (format!("maildir:{}", to.join(user).display()), scratch.join("state"));
    let import = |user| ["import", user, "--from", &from, "--state", state.to_str().expect("UTF-8")];
    assert_refused(node, &import(other_user), "belongs to account");
    node.admin_ok(&import(user));
    // Neither a second source nor a move since then stores a message twice.
    let mut client = Imap::login(cluster.access());
    for command in ["CREATE Moved", "SELECT INBOX", "MOVE 1 Moved"] {
        client.ok(command);
    }
    let copy = scratch.join("copy");
    std::fs::rename(to.join(user), &copy).expect("renamed");
    let (from, state) = (format!("maildir:{}", copy.display()), scratch.join("second state"));
    let again = node.admin_ok(&["import", user, "--from", &from, "--state", &state.to_string_lossy()]);
    assert!(again.contains("= stored 0 +"), "{again}");
    client.ok("SELECT Moved");
    client.ok("MOVE 1 INBOX");
    node.admin_ok(&["site", "finish", "main", "--yes"]);
}

#[test]
fn a_takeover_and_a_failback_account_for_every_message() {
    let mut cluster = Cluster::start_with(3, small);
    cluster.start_second_site(small);
    cluster.nodes[0].admin_ok(&["site", "add", SECOND_SITE]);
    assert_refused(&cluster.nodes[3], &TAKEOVER, "node-1 still answers");
    await_recovery_points(&cluster);
    let acknowledged = lose_primary_site(&mut cluster);
    take_over(&mut cluster);
    let seeds = move_proxy(&mut cluster);
    let mut expected = inbox(&cluster);
    assert!(
        expected.len() < acknowledged.len() && expected.iter().all(|message| acknowledged.contains(message))
    );
    expected = [acknowledged, vec![mail::message("After", "the takeover")]].concat();
    Imap::login(cluster.access()).append_to_inbox(&expected[expected.len() - 1]);

    salvage(&mut cluster);
    for node in &mut cluster.nodes[..3] {
        std::fs::remove_dir_all(node.data()).expect("removed");
        node.reconfigure(|options| options.set("cluster", "nodes", "[]").set("cluster", "seeds", &seeds));
        node.restart();
    }
    let node = &cluster.nodes[3];
    wait::until("the old site", || {
        node.administer(&["site", "add", "main"], "").status.success().then_some(())
    });
    node.admin_ok(&["site", "switchover", "main", "--yes"]);
    cluster.await_health();
    let found = inbox(&cluster);
    // The last APPEND may have been committed without a reply.
    assert!(found.len() <= expected.len() + 1 && BTreeSet::from_iter(&found).len() == found.len());
    assert!(expected.iter().all(|message| found.contains(message)));
}

#[test]
fn a_takeover_catches_up_with_a_backup_that_is_ahead_of_the_standbys() {
    use super::catch_up::{ALICE, deliver, subjects};
    use super::takeover::{back_up, saving_to};

    let scratch = Scratch::new();
    let options = |options| saving_to(options, &scratch);
    let mut cluster = Cluster::start_with(3, options);
    back_up(&cluster.nodes[0]);
    cluster.start_second_site(options);
    cluster.nodes[0].admin_ok(&["site", "add", SECOND_SITE]);
    await_recovery_points(&cluster);
    cluster.nodes[3..].iter_mut().for_each(Server::kill);
    let new = "new@example.org";
    cluster.nodes[0].add_account(new, &cluster.access().password, &[]);
    assert_eq!([ALICE, new].map(|to| deliver(cluster.front(), to, "lost")), [250; 2]);
    back_up(&cluster.nodes[0]);
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    cluster.proxies[0].kill();
    assert!(take_over(&mut cluster).contains("The backup is ahead of the standbys"));
    move_proxy(&mut cluster);
    let proxy = cluster.front();
    wait::until("a login", || Imap::try_login(proxy.access(), ALICE).ok());
    assert_eq!([ALICE, new].map(|user| subjects(proxy, user, "INBOX")), [["lost"]; 2]);
}
