//! Rolling upgrade of every process of a cluster under load. No command fails, and a client loses its connection only
//! when its own proxy is replaced.

mod two_sites;

use std::path::Path;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::placement::is_done;
use cluster_tests::steady::SteadyLoad;
use cluster_tests::{Imap, Program, Server, ServerOptions, binary, bulk, mail, wait, watch};

use super::slots::group_field;

/// The marker that `tests/next` writes into log entries once the feature level is raised.
const MARK: &[u8] = b"written by facteur-next";
/// The snapshot format version that this binary writes.
const SNAPSHOT_VERSION: u8 = 1;
/// Number of large entries that triggers a snapshot.
const ENTRIES: u64 = 20;
/// Rounds of load between two replacements.
const ROUNDS: u64 = 5;

/// Starts three storage nodes and two proxies with frequent snapshots, and timeouts for a loaded machine.
fn cluster() -> Cluster {
    let plan = Plan { proxies: 2, ..Plan::default() };
    Cluster::build(plan, |_, options| patient(options))
}

fn patient(options: ServerOptions) -> ServerOptions {
    options
        .slow_elections()
        .set("storage", "groups", "2")
        .set("storage", "snapshot_log_bytes", "\"64KiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
}

/// Restarts a running process with the given binary.
fn replace(process: &mut Server, program: &Path) {
    let ended = process.stop();
    assert!(ended.is_some_and(|status| status.success()), "{ended:?}");
    process.reconfigure(|options| options.program(program));
    process.restart();
}

/// Replaces the binary on every storage node, as `docs/install/upgrade.md` describes.
fn replace_nodes(cluster: &mut Cluster, load: &SteadyLoad, program: &Path) {
    for index in 0..cluster.nodes.len() {
        let name = format!("node-{}", index + 1);
        administer(cluster, &["node", "drain", &name]);
        replace(cluster.nodes.get_mut(index).expect("a node"), program);
        administer(cluster, &["node", "uncordon", &name]);
        load.wait_for_rounds(ROUNDS);
    }
}

fn replace_proxies(cluster: &mut Cluster, load: &SteadyLoad, program: &Path) {
    for (index, proxy) in cluster.proxies.iter_mut().enumerate() {
        load.without(index, || replace(proxy, program));
        load.wait_for_rounds(ROUNDS);
    }
}

/// Runs an admin command on a storage node and returns its output.
fn administer(cluster: &Cluster, arguments: &[&str]) -> String {
    let ended = cluster.nodes.first().expect("a node").administer(arguments, "");
    assert!(ended.status.success(), "{ended}");
    ended.text()
}

/// Returns whether any file below a directory satisfies the predicate.
fn any_file(directory: &Path, is: &dyn Fn(&Path, &[u8]) -> bool) -> bool {
    let entries = std::fs::read_dir(directory).expect("a directory of a server");
    entries.map(|entry| entry.expect("an entry").path()).any(|path| {
        if path.is_dir() {
            any_file(&path, is)
        } else {
            // The file may have been deleted meanwhile.
            std::fs::read(&path).is_ok_and(|bytes| is(&path, &bytes))
        }
    })
}

/// Returns whether a node's log has an entry in the next version's format.
fn has_next_entry(node: &Server) -> bool {
    let marked = |_: &Path, bytes: &[u8]| bytes.windows(MARK.len()).any(|window| window == MARK);
    any_file(&node.data().join("log"), &marked)
}

/// Returns whether a node has a snapshot of the given format version.
fn has_snapshot(node: &Server, version: u8) -> bool {
    let written = |path: &Path, bytes: &[u8]| path.ends_with("manifest") && bytes.get(8) == Some(&version);
    any_file(&node.data().join("snapshots"), &written)
}

#[test]
fn no_command_fails_while_every_storage_node_is_restarted() {
    let mut cluster = cluster();
    let load = SteadyLoad::begin(&cluster.proxies);
    load.wait_for_rounds(ROUNDS);
    for node in &mut cluster.nodes {
        replace(node, binary::path());
        load.wait_for_rounds(ROUNDS);
    }
    load.end();
}

/// `cargo xtask upgrade` runs this test with released binaries.
#[test]
fn the_next_version_comes_and_goes_without_a_failed_command() {
    let mut cluster = cluster();
    let load = SteadyLoad::begin(&cluster.proxies);
    replace_nodes(&mut cluster, &load, binary::next());
    replace_proxies(&mut cluster, &load, binary::next());
    replace_nodes(&mut cluster, &load, binary::path());
    load.end();
}

/// `cargo xtask upgrade` runs this test with an earlier release.
#[test]
fn groups_of_the_earlier_version_split_after_the_upgrade() {
    let mut cluster = cluster();
    let users = Vec::from_iter((0..12).map(|number| format!("user{number}@example.org")));
    let sent = |user: &str| [mail::incompressible_message(user, 300_000)];
    for user in &users {
        cluster.nodes[0].add_account(user, &cluster.access().password, &[]);
        Imap::login_as(cluster.access(), user).append_all("INBOX", &sent(user));
    }
    let load = SteadyLoad::begin(&cluster.proxies);
    replace_nodes(&mut cluster, &load, binary::next());
    replace_proxies(&mut cluster, &load, binary::next());
    administer(&cluster, &["cluster", "finalize-upgrade"]);
    let new_slots = |cluster: &Cluster| group_field(&cluster.nodes[0], 3, "slots");
    assert_eq!(new_slots(&cluster), None);
    // The earlier version's commands read the settings file too, and may not know the limit.
    for node in &mut cluster.nodes {
        node.reconfigure(|options| {
            options.set("cluster", "rebalance", "true").variable("FACTEUR_CLUSTER__GROUP_BYTES_MAX", "1MiB")
        });
    }
    replace_nodes(&mut cluster, &load, binary::next());
    wait::until("a split", || new_slots(&cluster).filter(|slots| *slots != 0));
    load.end();
    wait::until("the end of the splits", || {
        let plan = Program::new(binary::next())
            .arguments(["--config".as_ref(), cluster.nodes[0].config_path().as_os_str()])
            .arguments(["layout", "plan", "--output", "json"]);
        is_done(&serde_json::from_str(&plan.run().text()).ok()?).then_some(())
    });
    for user in &users {
        let stored = Imap::login_as(cluster.access(), user).dump("INBOX").into_iter();
        assert!(stored.map(|message| message.body).eq(sent(user)), "the mail of {user} differs");
    }
}

/// Every disk is emptied in turn, so the mail survives only as copies that have passed between the versions in both
/// directions. `cargo xtask upgrade` runs this test with released binaries.
#[test]
fn each_version_refills_a_node_of_the_other() {
    let mut cluster = Cluster::start_with(3, patient);
    let sent = [
        mail::message("inline", "in the log"),
        mail::large_message("batched", 100_000),
        mail::incompressible_message("streamed", 1_200_000),
    ];
    Imap::login(cluster.access()).append_all("INBOX", &sent);
    bulk::fill_log(cluster.access(), ENTRIES);
    for program in [binary::next(), binary::path()] {
        for index in [2, 1, 0] {
            cluster.await_health();
            cluster.nodes[index].stop();
            let (name, other) = (format!("node-{}", index + 1), &cluster.nodes[(index + 1) % 3]);
            wait::until("the node to be replaced", || {
                let replaced = other.administer(&["node", "replace", &name, "--yes"], "");
                replaced.status.success().then_some(())
            });
            let node = &mut cluster.nodes[index];
            std::fs::remove_dir_all(node.data()).expect("removed");
            node.reconfigure(|options| options.program(program));
            node.restart();
            wait::until("the replacement to be ready", || {
                (watch::get(node, "/readyz").status == 200).then_some(())
            });
        }
    }
    let stored = Imap::login(cluster.access()).dump("INBOX").into_iter();
    assert!(stored.map(|message| message.body).eq(sent), "the messages differ from what was sent");
}

#[test]
fn new_formats_wait_for_feature_level() {
    let mut cluster = cluster();
    let load = SteadyLoad::begin(&cluster.proxies);
    replace_nodes(&mut cluster, &load, binary::next());
    bulk::fill_log(cluster.access(), ENTRIES);
    wait::until("snapshots", || {
        let written = |node: &Server| has_snapshot(node, SNAPSHOT_VERSION);
        cluster.nodes.iter().all(written).then_some(())
    });
    let early = |node: &Server| has_next_entry(node) || has_snapshot(node, SNAPSHOT_VERSION + 1);
    assert!(
        !cluster.nodes.iter().any(early),
        "a new format prevents downgrade before the feature level was raised"
    );
    let raised = administer(&cluster, &["cluster", "finalize-upgrade"]);
    assert!(raised.starts_with("Raised the feature level from "), "{raised}");
    bulk::fill_log(cluster.access(), ENTRIES);
    wait::until("entries and snapshots of the next version", || {
        let changed = |node: &Server| has_next_entry(node) && has_snapshot(node, SNAPSHOT_VERSION + 1);
        cluster.nodes.iter().all(changed).then_some(())
    });
    load.end();
    old_versions_are_refused(&mut cluster);
}

/// A version that cannot read the log may neither restart as a member nor join.
fn old_versions_are_refused(cluster: &mut Cluster) {
    let node = cluster.nodes.last_mut().expect("a node");
    node.stop();
    node.reconfigure(|options| options.program(binary::path()));
    let refused = node.try_restart().expect_err("an old version must not start");
    let is_refusal = |line: &&str| line.contains("feature level is higher than this version supports");
    assert_eq!(refused.lines().filter(is_refusal).count(), 1, "{refused}");
    let refused = Server::try_start_process(patient(cluster.joining_node_options()))
        .expect_err("an old version must not join");
    assert_eq!(refused.lines().filter(is_refusal).count(), 1, "{refused}");
}
