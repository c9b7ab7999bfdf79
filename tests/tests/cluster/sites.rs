//! A second site, from the operator's commands to the clients' sessions.

use cluster_tests::cluster::{Cluster, SECOND_SITE};
use cluster_tests::steady::SteadyLoad;
use cluster_tests::{Imap, Server, mail, wait};
use serde_json::{Value, json};

use super::administration::patient;
use super::older_copies::await_problem;

fn status(node: &Server) -> Value {
    let shown = node.administer(&["site", "status", "--output", "json"], "");
    serde_json::from_str(&shown.text()).unwrap_or_default()
}

#[track_caller]
fn assert_refused(node: &Server, arguments: &[&str], cause: &str) {
    let ended = node.administer(arguments, "");
    assert!(
        !ended.status.success() && ended.to_string().contains(cause),
        "{ended}"
    );
}

#[test]
fn a_site_is_added_under_load_and_takes_over_all_sessions() {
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
    assert_refused(
        node,
        &["site", "switchover", SECOND_SITE, "--yes"],
        "no standby site",
    );
    node.admin_ok(&["site", "add", SECOND_SITE]);
    assert!(
        node.admin_ok(&["site", "status"])
            .starts_with("A loss of site main would lose the changes of at most")
    );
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

    // The standby site answers without the primary one, even after a restart.
    cluster.nodes[3..].iter_mut().for_each(Server::kill);
    cluster.nodes[..3]
        .iter_mut()
        .for_each(Server::restart_without_waiting);
    let seen = wait::until("the recovery point", || {
        let seen = status(&cluster.nodes[0]);
        (seen["sites"][0]["responding"] == 3 && seen["unfilled_groups"] == json!([])).then_some(seen)
    });
    assert!(
        seen["recovery_point"].is_string() && seen["sites"][1]["responding"] == 0,
        "{seen}"
    );
}
