//! A copy of a server harms neither the original nor its backup.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Scratch, Server, ServerOptions};

use super::catch_up::{ALICE, deliver, run, subjects};
use super::disaster::small;
use super::older_copies::{await_problem, restore, take_snapshot};
use super::takeover::{assert_refused, back_up, copy_of, id_of, restored, saving_to};

const CLAIM: &str = "facteur backup claim";

fn saved(server: &Server, scratch: &Scratch) -> Vec<String> {
    run(server, "backup verify");
    subjects(&restored(&id_of(server), scratch).0, ALICE, "INBOX")
}

#[test]
fn a_clone_serves_without_writing_until_it_is_chosen() {
    let scratch = Scratch::new();
    let options = || saving_to(ServerOptions::default(), &scratch);
    let mut original = Server::start_with(options());
    back_up(&original);
    let snapshot = take_snapshot(&mut original);
    let mut clone = Server::start_process(options().data(&snapshot.join("data")));
    assert_eq!([&clone; 3].map(|server| deliver(server, ALICE, "clone")), [250; 3]);
    assert_eq!(deliver(&original, ALICE, "original"), 250);
    await_problem(&clone, CLAIM);
    original.stop();
    clone.restart();
    assert!(clone.administer(&["backup"], "").errors.contains("a copy of this cluster also uses the backup"));
    original.restart();
    assert_eq!(saved(&original, &scratch), ["original"]);

    run(&clone, "backup claim --yes");
    assert_eq!(deliver(&original, ALICE, "original"), 250);
    await_problem(&original, CLAIM);
    original.restart();
    assert_eq!(saved(&clone, &scratch), ["clone"; 3]);

    run(&original, "backup claim --yes");
    await_problem(&clone, CLAIM);
    original.restart();
    assert_eq!(saved(&original, &scratch), ["original"; 2]);
}

#[test]
fn a_copy_that_was_recovered_in_isolation_publishes_nothing() {
    let scratch = Scratch::new();
    let mut original = Server::start_with(saving_to(ServerOptions::default(), &scratch));
    back_up(&original);
    let snapshot = take_snapshot(&mut original);
    let mut drill = Server::start_process(small(ServerOptions::default()).data(&snapshot.join("data")));
    drill.stop();
    run(&drill, "recover --yes");
    drill.reconfigure(|options| saving_to(options, &scratch));
    drill.restart();
    await_problem(&drill, CLAIM);
    assert_eq!([deliver(&drill, ALICE, "drill"), deliver(&original, ALICE, "original")], [250; 2]);
    original.stop();
    original.restart();
    assert_eq!(saved(&original, &scratch), ["original"]);
}

#[test]
fn a_cluster_that_was_stopped_while_its_copy_wrote_claims_the_backup_and_keeps_its_uids() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| saving_to(options, &scratch));
    let status = |cluster: &Cluster| {
        Imap::login(cluster.access()).ok("STATUS INBOX (UIDVALIDITY MESSAGES)").lines()[0].clone()
    };
    back_up(&cluster.nodes[0]);
    let before = status(&cluster);
    cluster.settle();
    cluster.nodes.iter_mut().for_each(Server::kill);
    let originals = Vec::from_iter(cluster.nodes.iter().map(copy_of));
    cluster.revive_nodes();
    // From here, the running nodes play the copy.
    assert_eq!([ALICE; 9].map(|to| deliver(&cluster.proxies[0], to, "copy")), [250; 9]);
    back_up(&cluster.nodes[0]);
    cluster.proxies[0].stop();
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.nodes.iter_mut().zip(&originals).for_each(|(node, original)| restore(node, original));
    assert_refused(&mut cluster.nodes, "facteur recover --claim-backup");
    cluster.nodes.iter().for_each(|node| drop(run(node, "recover --claim-backup --yes")));
    cluster.nodes.iter_mut().for_each(Server::restart_without_waiting);
    back_up(&cluster.nodes[0]);
    cluster.proxies[0].restart();
    assert_eq!(status(&cluster), before);
    assert_eq!(deliver(&cluster.proxies[0], ALICE, "original"), 250);
    cluster.nodes.iter_mut().for_each(Server::restart);
    back_up(&cluster.nodes[0]);
    assert_eq!(saved(&cluster.nodes[0], &scratch), ["original"]);
}
