//! Slot migration: accounts move between groups while clients read, write and idle, and mail is delivered.

use std::sync::atomic::{AtomicBool, Ordering};

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::imap::Fetched;
use cluster_tests::probe::{Probe, Report};
use cluster_tests::{Access, Imap, Program, Scratch, Server, log, mail, wait};
use serde_json::Value;

use super::administration::patient;

/// Returns one field of a group's entry in `group list`.
pub(super) fn group_field(node: &Server, group: u64, member: &str) -> Option<Value> {
    let groups = node.administer(&["group", "list", "--output", "json"], "").text();
    let groups: Value = serde_json::from_str(&groups).ok()?;
    let mut groups = groups.as_array()?.iter();
    let found = groups.find(|known| known.get("group").and_then(Value::as_u64) == Some(group))?;
    found.get(member).cloned()
}

/// Returns the number of changes in progress.
fn changes(node: &Server) -> Option<u64> {
    let status = node.administer(&["cluster", "status", "--output", "json"], "").text();
    let status: Value = serde_json::from_str(&status).ok()?;
    status.get("changes")?.as_u64()
}

/// Moves accounts to a group, repeating the command for moves that timed out.
pub(super) fn move_to_group(node: &Server, accounts: &[&str], group: u64) {
    let group = group.to_string();
    let mut command = vec!["group", "move-slots", &group, "--yes"];
    accounts.iter().for_each(|account| command.extend(["--account", account]));
    wait::until("the group to own the accounts", || {
        let moved = node.administer(&command, "");
        log::info(&moved.to_string());
        moved.text().contains("Nothing to move").then_some(())
    });
}

/// Runs `act` on another node, and kills the group's leader as soon as `due` returns true.
pub(super) fn without_leader<T: Send>(
    nodes: &mut Vec<Server>,
    group: u64,
    act: impl FnOnce(&Server) -> T + Send,
    mut due: impl FnMut(&Server) -> bool,
) -> T {
    let node = nodes.first().expect("a node");
    let name = wait::until("a leader", || {
        let leader = group_field(node, group, "leader")?;
        leader.as_str().map(str::to_owned)
    });
    let leader = name.strip_prefix("node-").and_then(|number| number.parse().ok());
    let leader: usize = leader.expect("a node name");
    let mut victim = nodes.remove(leader - 1);
    let node = nodes.first().expect("another node");
    let done = std::thread::scope(|scope| {
        let acting = scope.spawn(|| act(node));
        wait::until("the time to kill the leader", || (due(node) || acting.is_finished()).then_some(()));
        victim.kill();
        acting.join()
    });
    victim.restart();
    nodes.insert(leader - 1, victim);
    done.expect("the action succeeds despite the failover")
}

/// Delivers messages sequentially, all of which must be accepted, and returns their number.
fn deliver(access: &Access, over: &AtomicBool) -> usize {
    let scratch = Scratch::new();
    let mut delivered = 0;
    while !over.load(Ordering::SeqCst) {
        let message = scratch.file("message", mail::message(&format!("Delivered-{delivered}"), "by LMTP"));
        let ended = Program::new("swaks")
            .home(scratch.path())
            .arguments(["--protocol", "LMTP", "--server", &access.lmtp.to_string()])
            .arguments(["--helo", "mx.example.net", "--from", "ada@example.net"])
            .arguments(["--to", &access.user, "--data", &format!("@{}", message.display())])
            .run();
        assert!(ended.status.success(), "{ended}");
        delivered += 1;
    }
    delivered
}

/// Repeatedly changes one message's flags and verifies them.
fn flag(client: &mut Imap, over: &AtomicBool) {
    while !over.load(Ordering::SeqCst) {
        for flag in ["\\Answered", "\\Seen"] {
            client.ok(format!("STORE 1 FLAGS.SILENT ({flag})"));
            let found = client.ok("FETCH 1 (FLAGS)").fetched();
            assert!(found.iter().any(|message| message.flags == [flag]), "{found:?}");
        }
    }
}

/// Stops the background load on drop, even if the test fails.
pub(super) struct StopOnDrop<'a>(pub(super) &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

fn check_report(what: &str, report: &Report) {
    log::info(&format!("{what}: {} commands, the longest took {:.2?}", report.operations, report.longest));
    assert_eq!((report.unknown, report.lost), (0, 0), "{report:?}");
    assert_eq!(report.violations, [""; 0]);
}

fn subjects(stored: &[Fetched]) -> Vec<String> {
    let subjects = stored.iter().map(|stored| mail::header(&stored.body, "Subject"));
    subjects.flatten().collect()
}

#[test]
fn accounts_move_between_groups_transparently() {
    let plan = Plan { proxies: 2, ..Plan::default() };
    let cluster = &mut Cluster::build(plan, |_, options| patient(options));
    let (proxies, nodes) = (&cluster.proxies, &mut cluster.nodes);
    let [near, far] = [proxies.first(), proxies.last()].map(|proxy| proxy.expect("a proxy").access());
    let accounts = [near.user.as_str(), near.other_user.as_str()];
    let (mut watcher, mut editor) = (Imap::login(near), Imap::login(far));
    let validity = watcher.ok("SELECT INBOX").code_numbers("UIDVALIDITY");
    editor.ok("CREATE Flags");
    editor.append("Flags", "", &mail::message("Flags", "that change")).expect("appended");
    editor.ok("SELECT Flags");
    let mut idle = watcher.idle();
    let (probe, over) = (Probe::begin(near), AtomicBool::new(false));
    let delivered = std::thread::scope(|scope| {
        let deliveries = scope.spawn(|| deliver(far, &over));
        let flags = scope.spawn(|| flag(&mut editor, &over));
        let stop = StopOnDrop(&over);
        for group in [1, 2, 1] {
            probe.during(near, far, || move_to_group(nodes.first().expect("a node"), &accounts, group));
            check_report(&format!("to group {group}"), &probe.conclude(near));
        }
        probe.during(near, far, || {
            let move_to_group = |node: &Server| move_to_group(node, &accounts, 2);
            without_leader(nodes, 2, move_to_group, |node| changes(node).is_some_and(|changes| changes > 0));
        });
        check_report("to group 2, whose leader dies", &probe.conclude(near));
        drop(stop);
        flags.join().expect("flags match what was stored");
        deliveries.join().expect("all mail is accepted")
    });
    idle.wait_for(&format!(" {delivered} EXISTS"));
    idle.done();
    let stored = watcher.dump("INBOX");
    let expected: Vec<String> = (0..delivered).map(|number| format!("Delivered-{number}")).collect();
    assert_eq!(subjects(&stored), expected, "each message once");
    assert!(stored.iter().map(|stored| stored.uid).eq(1..=delivered as u64));
    assert_eq!(watcher.ok("SELECT INBOX").code_numbers("UIDVALIDITY"), validity);
}
