//! The guide's procedures for a disaster, on real processes.

use cluster_tests::ServerOptions;
use cluster_tests::cluster::Plan;
use cluster_tests::network::Party;

use super::super::catch_up::{ALICE, deliver, run, subjects};
use super::super::takeover::{back_up, saving_to};
use super::*;

/// Salvages the old nodes at the same time, imports the results, and returns their directories.
fn salvage_side_by_side(cluster: &Cluster, scratch: &Scratch) -> [String; 3] {
    let node = &cluster.nodes[3];
    let since = status(node)["salvage_since"].as_str().expect("a time").to_owned();
    assert!(since.starts_with('2'), "{since}");
    let directories = ["a", "b", "c"].map(|name| scratch.join(name).display().to_string());
    std::thread::scope(|scope| {
        for (old, to) in cluster.nodes.iter().zip(&directories) {
            let salvage = ["salvage", "--since", &since, "--to", to];
            scope.spawn(move || {
                let ended = old.administer(&salvage, "");
                // A follower may lack the last body, and queued mail counts as skipped.
                assert!(matches!(ended.status.code(), Some(0 | 65)), "{ended}");
            });
        }
    });
    let accounts = scratch.file("accounts.txt", ALICE);
    for from in &directories {
        run(
            node,
            &format!(
                "import --from maildir:{from}/%u --accounts {} --state {from}-state",
                accounts.display()
            ),
        );
    }
    directories
}

#[test]
fn the_primary_site_and_a_standby_node_die_during_a_switchover() {
    let mut cluster = Cluster::start_with(3, small);
    cluster.start_second_site(small);
    run(&cluster.nodes[0], "site add second");
    let (client, count) = (Imap::login(cluster.access()), &AtomicUsize::new(0));
    let acknowledged = std::thread::scope(|scope| {
        let load = scope.spawn(move || append_until_lost(client, count));
        wait::until("some mail", || (count.load(Ordering::Relaxed) > 4).then_some(()));
        run(&cluster.nodes[0], "site switchover second --yes --no-wait");
        wait::until("the first swap", || {
            cluster.nodes.iter().any(|node| node.output().contains("Promote")).then_some(())
        });
        [0, 1, 2, 5].into_iter().for_each(|index| cluster.nodes[index].kill());
        cluster.proxies[0].kill();
        load.join().expect("the client")
    });
    let has_taken_over = wait::until("the takeover", || {
        let ended = cluster.nodes[3].administer(&TAKEOVER, "");
        (ended.status.success() || ended.errors.contains("serves without a takeover"))
            .then_some(ended.status.success())
    });
    move_proxy(&mut cluster);
    if has_taken_over {
        salvage_side_by_side(&cluster, &Scratch::new());
        run(&cluster.nodes[3], "site finish main --yes");
    }
    let found = inbox(&cluster);
    assert!(found.len() <= acknowledged.len() + 1 && BTreeSet::from_iter(&found).len() == found.len());
    assert!(acknowledged.iter().all(|message| found.contains(message)));
}

#[test]
fn a_takeover_from_a_site_that_still_uses_the_backup_needs_force() {
    let scratch = Scratch::new();
    let plan = Plan { nodes: 1, proxies: 1, namespaced: true, spare_hosts: 1 };
    let mut cluster = Cluster::build(plan, |_, options| saving_to(options, &scratch));
    let elsewhere = Scratch::new();
    cluster.start_second_site(|options| saving_to(options, &elsewhere));
    run(&cluster.nodes[0], "site add second");
    await_problem(&cluster.nodes[0], "not shared with node-2");
    back_up(&cluster.nodes[0]);
    cluster.nodes[1].reconfigure(|options| saving_to(options, &scratch));
    cluster.nodes[1].restart();
    cluster.network().partition(&[Party::Node(0)], &[Party::Node(1)]);
    wait::until("the refusal", || {
        let ended = cluster.nodes[1].administer(&TAKEOVER, "");
        assert!(!ended.status.success(), "{ended}");
        ended.errors.contains("still uses the backup").then_some(())
    });
    for command in crate::catch_up::page::commands("A site is lost") {
        run(&cluster.nodes[1], &command.replace("south", "second --yes --force"));
    }
    wait::until("the old site to stop", || (!cluster.nodes[0].runs()).then_some(()));
}

#[test]
fn salvaged_outgoing_mail_is_queued_once() {
    let smarthost = format!("\"{}\"", cluster_tests::ports::free_address());
    let options = |options: ServerOptions| {
        small(options).set("submission", "smarthost", &smarthost).set("submission", "tls", "\"none\"")
    };
    let mut cluster = Cluster::start_with(3, options);
    let other = cluster.access().other_user.clone();
    for user in [ALICE, &other] {
        run(&cluster.nodes[0], &format!("forward set {user} ada@example.net"));
    }
    assert_eq!(deliver(cluster.front(), ALICE, "kept"), 250);
    cluster.start_second_site(options);
    run(&cluster.nodes[0], "site add second");
    await_recovery_points(&cluster);
    cluster.nodes[3..].iter_mut().for_each(Server::kill);
    assert_eq!([ALICE, &other].map(|to| deliver(cluster.front(), to, "lost")), [250; 2]);
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    cluster.proxies[0].kill();
    take_over(&mut cluster);
    move_proxy(&mut cluster);
    let (node, scratch) = (&cluster.nodes[3], Scratch::new());
    run(node, &format!("account suspend {other}"));
    let [a, b, c] = salvage_side_by_side(&cluster, &scratch);
    for expected in ["found 3 = queued 1 ", "found 3 = queued 0 "] {
        let ended = node.administer(&["queue", "import", &a, &b, &c], "");
        assert!(
            ended.status.code() == Some(65)
                && ended.text().contains(expected)
                && ended.errors.contains("is suspended"),
            "{ended}"
        );
    }
    let queue = run(node, "queue list");
    assert_eq!(queue.lines().filter(|line| line.contains("ada@example.net")).count(), 2, "{queue}");
    assert_eq!(subjects(cluster.front(), ALICE, "INBOX"), ["kept", "lost"]);
}

#[test]
fn mail_whose_bodies_are_only_in_the_backup_returns() {
    let scratch = Scratch::new();
    let options =
        |options| saving_to(options, &scratch).set("storage", "repair_bytes_per_second_max", "\"1MiB\"");
    let mut cluster = Cluster::start_with(1, options);
    cluster.start_second_site(options);
    run(&cluster.nodes[0], "site add second");
    await_recovery_points(&cluster);
    let messages = Vec::from_iter(
        (0..12).map(|number| mail::incompressible_message(&format!("Large {number}"), 3_000_000)),
    );
    Imap::login(cluster.access()).append_all("INBOX", &messages);
    back_up(&cluster.nodes[0]);
    cluster.nodes[0].kill();
    cluster.proxies[0].kill();
    wait::until("the takeover", || cluster.nodes[1].administer(&TAKEOVER, "").status.success().then_some(()));
    run(&cluster.nodes[1], "backup catch-up --yes");
    let seeds = format!("[\"{}\"]", cluster.addresses[1]);
    cluster.proxies[0]
        .reconfigure(|options| options.set("cluster", "nodes", "[]").set("cluster", "seeds", &seeds));
    cluster.proxies[0].restart();
    let found = inbox(&cluster);
    assert!(found.len() == messages.len() && messages.iter().all(|message| found.contains(message)));
    assert!(cluster.nodes[1].output().contains("discarding the newest messages"));
}
