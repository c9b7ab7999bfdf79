//! The printed remedy of a rolled-back cluster keeps every acknowledged message.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster_tests::cluster::Cluster;
use cluster_tests::{Scratch, Server, ServerOptions, lmtp, mail, wait};

use super::catch_up::{ALICE, deliver, run, subjects};
use super::older_copies::restore;
use super::takeover::{ROLLED_BACK, assert_refused, back_up, copy_of, saving_to};

/// Reverts all nodes after a delivery to Alice, and starts them while mail for the user of the other group waits. Returns the subjects of
/// that user's acknowledged messages.
fn roll_back(cluster: &mut Cluster) -> Vec<String> {
    cluster.proxies[0].reconfigure(|options| options.set("cluster", "leaderless_timeout", "\"5s\""));
    cluster.proxies[0].restart();
    let access = cluster.access().clone();
    for (group, user) in [("1", &access.user), ("2", &access.other_user)] {
        // It may be there already.
        let _ = cluster.nodes[0].administer(&["group", "move-slots", group, "--account", user, "--yes"], "");
    }
    back_up(&cluster.nodes[0]);
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    let snapshots = Vec::from_iter(cluster.nodes.iter().map(copy_of));
    cluster.revive_nodes();
    wait::until("a delivery", || (deliver(cluster.front(), ALICE, "lost") == 250).then_some(()));
    wait::until("its backup", || {
        cluster.nodes[0].administer(&["backup", ALICE], "").status.success().then_some(())
    });
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.nodes.iter_mut().zip(&snapshots).for_each(|(node, snapshot)| restore(node, snapshot));
    let has_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let mta = scope.spawn(|| {
            let subjects = (0..100)
                .take_while(|_| !has_stopped.load(Ordering::Relaxed))
                .map(|number| format!("meanwhile {number}"));
            Vec::from_iter(subjects.filter(|subject| {
                wait::pass(Duration::from_millis(50));
                let replies = lmtp::deliver(
                    access.lmtp,
                    std::slice::from_ref(&access.other_user),
                    &mail::message(subject, "text"),
                );
                replies.is_ok_and(|replies| replies[0].starts_with("250"))
            }))
        });
        assert_refused(&mut cluster.nodes, ROLLED_BACK);
        has_stopped.store(true, Ordering::Relaxed);
        mta.join().expect("no panic")
    })
}

fn assert_has_all(server: &Server, accepted: &[String]) {
    assert!(subjects(server, ALICE, "INBOX").contains(&"lost".to_owned()));
    let stored = subjects(server, &server.access().other_user, "INBOX");
    assert!(accepted.iter().all(|subject| stored.contains(subject)), "{accepted:?} {stored:?}");
}

#[test]
fn nodes_that_have_every_group_defer_mail_and_catch_up() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    assert_eq!(roll_back(&mut cluster), [""; 0]);
    assert!(cluster.nodes[0].output().contains("It merges any later changes from the backup"));
    run(&cluster.nodes[0], "recover --yes --force");
    cluster.nodes[0].restart();
    run(&cluster.nodes[0], "backup catch-up");
    super::older_copies::login(&cluster);
    assert_has_all(cluster.front(), &[]);
}

#[test]
fn nodes_that_each_lack_a_group_are_restored_and_salvaged() {
    let scratch = Scratch::new();
    let mut cluster =
        Cluster::start_with(4, |options| saving_to(options, &scratch).set("storage", "groups", "4"));
    let accepted = roll_back(&mut cluster);
    let output = cluster.nodes[0].output();
    let printed = |start: &str| {
        let command = output
            .split('`')
            .find_map(|text| text.strip_prefix("facteur ").filter(|command| command.starts_with(start)));
        let path = |name| scratch.join(name).display().to_string();
        command.expect(&output).replace("DIR", &path("mail")).replace("LIST", &path("list"))
    };
    let server = Server::start_process(saving_to(ServerOptions::default(), &scratch));
    run(&server, &printed("restore"));
    for node in &cluster.nodes {
        run(node, &printed("salvage"));
    }
    drop(scratch.file("list", format!("{ALICE}\n{}\n", server.access().other_user)));
    run(&server, &format!("{} --state {}", printed("import"), scratch.join("state").display()));
    assert_has_all(&server, &accepted);
}
