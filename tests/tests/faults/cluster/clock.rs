//! Clock skew (fault 12). Only the wall clock jumps; leases use the monotonic clock.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::imap::Status;
use cluster_tests::network::Party;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, lmtp, mail, wait};

use super::ScenarioRunner;

/// Returns the path of libfaketime.
fn library() -> PathBuf {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let found = libraries.into_iter().find(|path| path.exists());
    found.expect("libfaketime; run `bash .ci/install`")
}

/// Offsets a process's clock by the amount in `file`.
fn with_clock(options: ServerOptions, file: &Path) -> ServerOptions {
    options
        .variable("LD_PRELOAD", library())
        .variable("FAKETIME_TIMESTAMP_FILE", file)
        .variable("FAKETIME_NO_CACHE", "1")
        .variable("FAKETIME_DONT_FAKE_MONOTONIC", "1")
}

/// The storage rejects a change older than its deduplication window of two hours.
#[test]
fn clock_jump_of_hours_rejects_no_change() {
    let scratch = Scratch::new();
    let clock = scratch.file("clock", "+0");
    let server = Server::start_with(with_clock(ServerOptions::default(), &clock));
    let access = server.access();
    let mut session = Imap::login(access);
    for (number, jump) in (1..).zip(["-3h", "+5h", "-1d", "+0"]) {
        std::fs::write(&clock, jump).expect("another time");
        session.append_to_inbox(&mail::message(jump, "at what time?"));
        Imap::login(access).append_to_inbox(&mail::message(jump, "by who comes now"));
        let recipients = [access.user.clone()];
        let replies = lmtp::deliver(access.lmtp, &recipients, &mail::message(jump, "delivered"));
        let replies = replies.expect("replies");
        assert!(replies[0].starts_with("250"), "{jump}: {replies:?}");
        server.add_account(&format!("new-{number}@example.org"), "secret", &[]);
        assert_eq!(session.count("INBOX"), 3 * number, "{jump}");
        session.ok("SELECT INBOX");
        session.ok("STORE 1:* +FLAGS.SILENT (\\Seen)");
        session.ok("COPY 1:* Archive");
        session.ok(format!("CREATE Jump-{number}"));
    }
}

/// Its accounts have seen a later time, and would otherwise reject every change as too old.
#[test]
fn restart_with_clock_set_back_rejects_no_change() {
    let scratch = Scratch::new();
    let clock = scratch.file("clock", "+0");
    let mut server = Server::start_with(with_clock(ServerOptions::default(), &clock));
    for (number, jump) in (1..).zip(["+0", "+4h", "-1d", "+0"]) {
        std::fs::write(&clock, jump).expect("another time");
        server.restart();
        let mut session = Imap::login(server.access());
        session.append_to_inbox(&mail::message(jump, "after a start"));
        assert_eq!(session.count("INBOX"), number, "{jump}");
    }
}

/// A proxy and a storage node start with clocks hours ahead of the others'. Without correction, the leader would reject
/// the others' requests.
#[test]
fn processes_starting_with_skewed_clocks_follow_their_peers() {
    let scratch = Scratch::new();
    let clocks = [0, 1].map(|index| scratch.file(&format!("clock-{index}"), "+0"));
    let plan = Plan { nodes: 3, proxies: 2, namespaced: true, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |party, options| match party {
        Party::Node(0) => with_clock(options.slow_elections(), &clocks[0]),
        Party::Proxy(0) => with_clock(options.slow_elections(), &clocks[1]),
        _ => options.slow_elections(),
    });
    for clock in &clocks {
        std::fs::write(clock, "+5h").expect("another time");
    }
    cluster.proxies[0].restart();
    let mut number = 0;
    for node in 0..3 {
        // Restarting each node in turn makes the first one lead every group at some point.
        cluster.nodes[node].restart();
        cluster.settle();
        for proxy in &cluster.proxies {
            let mut session = Imap::login(proxy.access());
            session.append_to_inbox(&mail::message("Clocks", "at what time?"));
            number += 1;
            assert_eq!(session.count("INBOX"), number, "node {node}");
        }
    }
}

fn has_offset(server: &Server) -> bool {
    server.administer(&["doctor"], "").text().contains("the clock of")
}

#[test]
fn a_wrong_clock_at_one_boot_leaves_writes_and_the_backup_right() {
    for wrong in ["+9h", "-9h"] {
        let scratch = Scratch::new();
        let clock = scratch.file("clock", "+0");
        let options = with_clock(ServerOptions::default(), &clock).set("storage", "groups", "1");
        let options = options.set("backup", "destination", &format!("{:?}", scratch.join("backups")));
        let mut server = Server::start_with(options.set("backup", "log_interval", "\"1s\""));
        let append = |server: &Server| {
            Imap::login(server.access()).append_to_inbox(&mail::message(wrong, "at what time?"));
            server.admin_ok(&["backup"]);
        };
        append(&server);
        server.stop();
        std::fs::write(&clock, wrong).expect("another time");
        server.restart();
        append(&server);
        // The machine was off for two hours.
        std::fs::write(&clock, "+2h").expect("another time");
        wait::until("the correction", || (!has_offset(&server)).then_some(()));
        append(&server);
        wait::until("all three messages at the present time", || {
            let restore = ["restore", &server.access().user, "--at", "0s", "--dry-run"];
            server.administer(&restore, "").text().contains("found 3 ").then_some(())
        });
        server.restart();
        append(&server);
        assert!(!has_offset(&server));
        server.admin_ok(&["backup", "verify"]);
        let shown = |at: &[&str]| server.admin_ok(&[&["backup", "show", &server.access().user], at].concat());
        wait::until("no state in the future", || (shown(&["--at", "0s"]) == shown(&[])).then_some(()));
    }
}

fn grace_end(server: &Server, account: &str) -> String {
    let shown = server.admin_ok(&["account", "show", account]);
    shown.lines().find(|line| line.contains("Kept until")).expect("removed").to_owned()
}

#[test]
fn what_happens_under_a_wrong_clock_gets_its_true_time() {
    for (wrong, restarts) in [("+15d", false), ("-9h", false), ("-9h", true), ("+0", true)] {
        let scratch = Scratch::new();
        let clock = scratch.file("clock", "+0");
        let options = with_clock(ServerOptions::default(), &clock).set("storage", "groups", "1");
        let mut server = Server::start_with(options.set(
            "backup",
            "destination",
            &format!("{:?}", scratch.join("backups")),
        ));
        let append = |server: &Server, mailbox| {
            Imap::login(server.access()).append_all(mailbox, &[mail::message(mailbox, "at what time?")]);
            server.admin_ok(&["backup"]);
        };
        append(&server, "INBOX");
        server.stop();
        std::fs::write(&clock, wrong).expect("another time");
        server.restart();
        append(&server, "Trash");
        let removed = server.access().other_user.clone();
        server.admin_ok(&["account", "remove", &removed, "--yes"]);
        let wrong_end = grace_end(&server, &removed);
        if restarts {
            server.stop();
        }
        // The machine was off for ten days.
        std::fs::write(&clock, "+10d").expect("another time");
        if restarts {
            server.restart();
        }
        wait::until("the correction", || {
            (server.output().matches("corrected the dates").count() >= 2).then_some(())
        });
        assert_eq!(grace_end(&server, &removed) > wrong_end, wrong != "+15d");
        append(&server, "Trash");
        let mut session = Imap::login(server.access());
        session.ok("SELECT Trash");
        let dates = session.ok("FETCH 1:2 SAVEDATE").lines();
        let days = Vec::from_iter(
            dates.iter().filter_map(|line| line.split_once('"')?.1[..2].trim().parse::<u32>().ok()),
        );
        // Midnight may lie between the two.
        assert!(days[0] == days[1] || dates[0].contains(" 23:5"), "{dates:?}");
        for (at, found) in [("0s", "found 3 "), ("5d", "found 1 ")] {
            let restore = ["restore", &server.access().user, "--at", at, "--dry-run"];
            wait::until(found, || server.administer(&restore, "").text().contains(found).then_some(()));
        }
    }
}

#[test]
fn a_node_that_boots_with_a_fast_clock_follows_its_only_peer() {
    let scratch = Scratch::new();
    let clock = scratch.file("clock", "+0");
    let plan = Plan { nodes: 3, proxies: 1, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |party, options| match party {
        Party::Node(0) => with_clock(options.slow_elections(), &clock),
        _ => options.slow_elections(),
    });
    cluster.nodes.iter_mut().for_each(Server::kill);
    std::fs::write(&clock, "+9h").expect("another time");
    cluster.nodes[..2].iter_mut().for_each(Server::restart_without_waiting);
    let access = cluster.access();
    for is_wrong in [true, false] {
        wait::until("the doctor to know", || (has_offset(&cluster.nodes[1]) == is_wrong).then_some(()));
        for user in [&access.user, &access.other_user] {
            wait::until("a login", || Imap::try_login(access, user).ok())
                .append_to_inbox(&mail::message("Clocks", "at what time?"));
        }
        std::fs::write(&clock, "+0").expect("another time");
    }
}

/// Returns how often a process has reloaded certificates since it started.
fn renewals(process: &Server) -> usize {
    process.output().matches("certificate reloaded").count()
}

/// Each process renews its own certificates, since the CA key is available. They are valid for a year.
#[test]
fn certificates_are_renewed_over_two_years() {
    let scratch = Scratch::new();
    let clock = scratch.file("clock", "+0");
    let plan = Plan { nodes: 1, proxies: 1, namespaced: false, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |_, options| {
        with_clock(options, &clock).set("tls", "reload_interval", "\"1s\"")
    });
    let access = cluster.access().clone();
    let months = 25;
    for month in 1..=months {
        let processes = || cluster.nodes.iter().chain(&cluster.proxies);
        let before: Vec<usize> = processes().map(renewals).collect();
        std::fs::write(&clock, format!("+{}d", 30 * month)).expect("another time");
        // 60 days before a certificate expires.
        if month % 11 == 0 {
            for (process, before) in processes().zip(before) {
                wait::until("a new certificate", || (renewals(process) > before).then_some(()));
            }
        }
        if month % 12 == 1 {
            // Force new connections from a proxy that has not restarted.
            let node = cluster.nodes.first_mut().expect("invariant: one node");
            node.kill();
            node.restart();
        }
        if month > 1 {
            // The node has restarted within the hour, so it follows its clock.
            wait::until("the node's step", || {
                let doctor = cluster.nodes[0].administer(&["doctor"], "");
                (!doctor.text().contains("the clock of node-1")).then_some(())
            });
        }
        let subject = format!("month {month}");
        // The proxy takes a moment to notice that the only storage node's clock has changed.
        let mut session = wait::until("both clocks to agree", || {
            // Skipping a month ends sessions, whose tokens must be renewed more often.
            let mut session = Imap::try_login(&access, &access.user).ok()?;
            let response = session.append("INBOX", "", &mail::message(&subject, "stored")).ok()?;
            (response.status == Status::Ok).then_some(session)
        });
        let recipients = [access.user.clone()];
        let replies = lmtp::deliver(access.lmtp, &recipients, &mail::message(&subject, "delivered"));
        let replies = replies.expect("replies");
        assert!(replies[0].starts_with("250"), "{subject}: {replies:?}");
        assert_eq!(session.dump("INBOX").len(), 2 * month, "{subject}");
    }
}

#[test]
fn leader_clock_jump_has_no_effect() {
    let scratch = Scratch::new();
    let clocks = [0, 1, 2].map(|index| scratch.file(&format!("clock-{index}"), "+0"));
    let mut trial =
        ScenarioRunner::begin_with("the leader's clock jumps an hour forward and back", |party, options| {
            let Party::Node(index) = party else {
                return options;
            };
            with_clock(options, &clocks[index])
        });
    // This session logs in beforehand and stays idle during the jumps.
    let access = trial.cluster.access();
    let mut idle_session = Imap::login_as(access, &access.other_user);
    idle_session.ok("CREATE Aside");
    for jump in ["+1h", "-1h", "+0"] {
        // Leadership may be rebalanced meanwhile, in which case the attempt tested nothing.
        wait::until("the leader to keep leading while its clock jumps", || {
            let leader = trial.cluster.leader();
            trial.inject(|_, probe| {
                std::fs::write(&clocks[leader], jump).expect("another time");
                probe.wait_for_writes(10);
            });
            (trial.cluster.leader() == leader).then_some(())
        });
        idle_session.ok("NOOP");
        idle_session.append_all("Aside", &[mail::message(jump, "at what time?")]);
    }
    trial.conclude(Duration::from_secs(20));
}
