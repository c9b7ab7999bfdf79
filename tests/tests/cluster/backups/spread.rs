//! A restore of all accounts on several nodes.

use std::path::Path;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Imap, Scratch, Server, mail};

use super::{json, restore, saving_to};

const USERS: usize = 24;
const FINISHED: &str = "finished a share of a restore of all accounts";

fn user(number: usize) -> String {
    format!("user{number}@example.net")
}

/// Backs up accounts with one message each, and one removed account. Returns the ID of their cluster.
fn lose_a_server(scratch: &Scratch) -> String {
    let lost = Server::start_process(saving_to(scratch));
    for number in 0..=USERS {
        lost.add_account(&user(number), PASSWORD, &[]);
        Imap::login_as(lost.access(), &user(number)).append_to_inbox(&mail::message(&user(number), "text"));
    }
    lost.admin_ok(&["account", "remove", &user(USERS), "--keep", "1d", "--yes"]);
    lost.admin_ok(&["backup"]);
    let listed = json(&lost, &["backup", "list"]);
    listed["cluster"].as_str().expect("an ID").to_owned()
}

fn copy_without_packs(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("a directory").map(|entry| entry.expect("an entry")) {
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if !path.is_dir() {
            std::fs::copy(path, copy).expect("a file");
        } else if entry.file_name() == "packs" {
        } else {
            copy_without_packs(&path, &copy);
        }
    }
}

#[test]
fn nodes_share_a_restore_and_one_with_an_incomplete_backup_loses_nothing() {
    let (scratch, elsewhere) = (Scratch::new(), Scratch::new());
    let from = lose_a_server(&scratch);
    copy_without_packs(&scratch.join("backups"), &elsewhere.join("backups"));
    let cluster = Cluster::build(Plan::default(), |party, options| {
        let directory = if party == Party::Node(2) { &elsewhere } else { &scratch };
        options.set("storage", "groups", "3").set(
            "backup",
            "destination",
            &format!("{:?}", directory.join("backups")),
        )
    });
    let arguments = ["--all", "--from", &from];
    let all = USERS as u64 + 1;
    assert_eq!(restore(&cluster.nodes[0], &[&arguments[..], &["--dry-run"]].concat()), (all, 0));
    assert!(Imap::try_login(cluster.access(), &user(0)).is_err());
    assert_eq!(restore(&cluster.nodes[0], &arguments), (all, 0));
    assert!(cluster.nodes[1].output().contains(FINISHED));
    assert!(!cluster.nodes[2].output().contains(FINISHED));
    for number in 0..USERS {
        let inbox = Imap::login_as(cluster.access(), &user(number)).dump("INBOX");
        let subjects = inbox.iter().map(|message| mail::header(&message.body, "Subject"));
        assert_eq!(Vec::from_iter(subjects), [Some(user(number))]);
    }
    let removed = cluster.nodes[0].admin_ok(&["account", "list", "--removed", "--domain", "example.net"]);
    assert!(removed.contains(&user(USERS)), "{removed}");
    assert_eq!(restore(&cluster.nodes[1], &arguments), (0, 0));
}
