//! A group splits by itself while clients use it, beside a backup and offloaded mail.

use std::net::SocketAddr;
use std::ops::Range;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::jmap::Jmap;
use cluster_tests::leaders::Leaders;
use cluster_tests::ledger::{Ledger, Load, add_accounts, address};
use cluster_tests::network::Party;
use cluster_tests::placement::{is_done, restore_elsewhere, splitting};
use cluster_tests::ports::free_address;
use cluster_tests::server::ACCOUNTS;
use cluster_tests::sync_faults::SyncFaults;
use cluster_tests::{Access, Imap, Program, Scratch, Server, ServerOptions, mail, wait};
use serde_json::{Value, json};

use super::offload::to_directory;
use super::slots::{group_field, move_to_group};

const LOAD: Load =
    Load { accounts: 16, clients: 2, message: |subject, _| mail::message(subject, "during a split") };
/// The accounts that do not change. Their 1.4 MB exceed the limit, so a split moves some of them.
const READERS: Range<usize> = LOAD.accounts..LOAD.accounts + 20;
const FETCH: &str = "UID FETCH 1:* (EMAILID BODY.PEEK[])";

/// An open session, and what it saw before the split.
struct Reader {
    user: String,
    imap: Imap,
    fetched: Vec<Vec<u8>>,
}

impl Reader {
    fn begin(access: &Access, account: usize) -> Self {
        let user = address(account);
        let mut imap = Imap::login_as(access, &user);
        imap.append_to_inbox(&old_message(account));
        imap.ok("SELECT INBOX");
        let fetched = imap.ok(FETCH).untagged;
        Self { user, imap, fetched }
    }

    fn check(&mut self) {
        assert!(self.imap.ok(FETCH).untagged == self.fetched, "the mail of {} has changed", self.user);
    }
}

fn old_message(account: usize) -> Vec<u8> {
    mail::large_message(&account.to_string(), 70_000)
}

/// Returns the state and the Email IDs of each reader's account.
fn emails(jmap: SocketAddr) -> Vec<Value> {
    let arguments = json!({ "ids": null, "properties": ["id"] });
    let get = |account| Jmap::connect(jmap, &address(account))?.call("Email/get", arguments.clone());
    READERS.map(|account| get(account).expect("a state")).collect()
}

fn start(scratch: &Scratch, jmap: SocketAddr) -> Cluster {
    drop(scratch.folder("old"));
    Cluster::build(Plan::default(), |party, options| {
        let options = splitting(options, 1, scratch).set("storage", "groups", "1");
        match party {
            Party::Node(_) => to_directory(options, scratch),
            Party::Proxy(_) | Party::Clients => options.set("jmap", "http", &format!("[\"{jmap}\"]")),
        }
    })
}

#[test]
fn split_waits_for_resume_survives_its_controller_and_changes_nothing_for_clients() {
    let scratch = Scratch::new();
    let jmap = free_address();
    let mut cluster = start(&scratch, jmap);
    let node = &cluster.nodes[0];
    node.admin_ok(&["layout", "pause"]);
    add_accounts(&cluster, READERS.end);
    let mut readers = Vec::from_iter(READERS.map(|account| Reader::begin(cluster.access(), account)));
    let emails_before = emails(jmap);
    let paused = json!([1, null, "the layout is paused (layout resume)", true]);
    let splits = || {
        let plan = node.admin_json(&["layout", "plan"]);
        let split = &plan["splits"][0];
        let is_above_limit = split["counted_bytes"].as_u64() > plan["split_limit_bytes"].as_u64();
        json!([split["group"], split["new_group"], split["waits_because"], is_above_limit])
    };
    wait::until("the split to be due", || (splits() == paused).then_some(()));
    wait::until("the controller to log why it waits", || {
        let line = ["a split waits", "the layout is paused"];
        cluster.nodes.iter().find(|node| node.has_logged(&line))
    });
    node.admin_ok(&["backup"]);
    wait::until("mail to be offloaded", || {
        node.administer(&["offload", "run"], "").status.success().then_some(())
    });
    let ledger = Ledger::begin(&cluster.proxies, LOAD);
    wait::until("new mail", || (ledger.count() >= 20).then_some(()));
    assert_eq!(splits(), paused);

    node.admin_ok(&["layout", "resume"]);
    let controller = wait::until("the first batch", || {
        cluster.nodes.iter().position(|node| node.has_logged(&["moving a batch of a split"]))
    });
    cluster.nodes[controller].kill();
    readers.iter_mut().for_each(Reader::check);
    drop(Leaders::read(&cluster.nodes[(controller + 1) % 3]));
    cluster.nodes[controller].restart();
    // The output of the killed process is not searched.
    wait::until("another controller to complete the split", || {
        readers.iter_mut().for_each(Reader::check);
        cluster.nodes.iter().find(|node| node.has_logged(&["split completed"]))
    });
    let mut outcome = ledger.end();
    assert_eq!(outcome.failed, 0);
    let node = &cluster.nodes[0];
    wait::until("all splits", || is_done(&node.admin_json(&["layout", "plan"])).then_some(()));
    assert_ne!(group_field(node, 2, "slots").expect("a new group"), 0);
    readers.iter_mut().for_each(Reader::check);
    assert_eq!(emails(jmap), emails_before);

    outcome.acknowledged.extend(READERS.map(|account| (account, vec![old_message(account)])));
    let count = outcome.compare(cluster.access()).expect("all mail");
    let restored = restore_elsewhere(cluster, &scratch, count);
    outcome.compare(restored.access()).expect("all mail in the backup");
}

fn succeeds_soon(node: &Server, command: &[&str]) {
    wait::until(&command.join(" "), || node.administer(command, "").status.success().then_some(()));
}

#[test]
fn open_batch_refuses_no_other_work_and_begins_again_when_its_new_nodes_are_lost() {
    let scratch = Scratch::new();
    let mut cluster = start(&scratch, free_address());
    cluster.nodes[0].admin_ok(&["layout", "pause"]);
    let faults = SyncFaults::build();
    for (index, name) in (3..).zip(["node-4", "node-5", "node-6"]) {
        let options = faults.configure(Party::Node(index), cluster.joining_node_options());
        let options = to_directory(splitting(options, 1, &scratch), &scratch).set("storage", "groups", "1");
        cluster.nodes.push(Server::start_process(options));
        cluster.nodes[0].admin_ok(&["node", "add", "--wait", name]);
    }
    add_accounts(&cluster, READERS.end);
    let mut readers = Vec::from_iter(READERS.map(|account| Reader::begin(cluster.access(), account)));
    let node = &cluster.nodes[0];
    node.admin_ok(&["domain", "add", "unrelated.example"]);
    let split = || node.admin_json(&["layout", "plan"])["splits"][0].clone();
    wait::until("the split to be due", || (!split().is_null()).then_some(()));
    // A majority of the new group cannot store the bodies, so the batch stays open.
    (3..5).for_each(|index| faults.stall(index, &["blobs"]));
    node.admin_ok(&["layout", "resume"]);
    let has_open_batch = || split()["batch_bytes"].as_u64() > Some(0);
    wait::until("a batch", || has_open_batch().then_some(()));
    node.admin_ok(&["domain", "remove", "unrelated.example", "--yes"]);
    node.admin_ok(&["offload", "verify"]);
    node.admin_ok(&["backup", "verify"]);
    assert!(has_open_batch());

    for lost in &mut cluster.nodes[3..5] {
        lost.kill();
    }
    let node = &cluster.nodes[0];
    let doctor = node.administer(&["doctor"], "").text();
    assert!(doctor.contains("node-4") && !doctor.contains("restore --all"), "{doctor}");
    succeeds_soon(node, &["node", "replace", "node-4", "--yes"]);
    succeeds_soon(node, &["node", "replace", "node-5", "--yes"]);
    wait::until("another group to get the slots", || {
        readers.iter_mut().for_each(Reader::check);
        (group_field(node, 3, "slots")?.as_u64() > Some(0)).then_some(())
    });
    assert_eq!(group_field(node, 2, "slots"), None);
    wait::until("the survivor to erase its replica", || {
        cluster.nodes[5].has_logged(&["removing replica", "group=2"]).then_some(())
    });
    readers.iter_mut().for_each(Reader::check);
    node.admin_ok(&["backup", "verify"]);
}

#[test]
fn backup_that_has_only_the_source_of_a_move_restores_all_accounts() {
    let scratch = Scratch::new();
    let options = || {
        ServerOptions::default().set("storage", "groups", "2").set(
            "backup",
            "destination",
            &format!("{:?}", scratch.join("backup")),
        )
    };
    let mut server = Server::start_with(options());
    move_to_group(&server, &ACCOUNTS, 1);
    server.admin_ok(&["backup"]);
    let cluster = server.admin_json(&["backup", "list"])["cluster"].take();
    let cluster = cluster.as_str().expect("an ID");
    server.stop();
    let (target, earlier) =
        (scratch.join(&format!("backup/clusters/{cluster}/groups/2")), scratch.join("earlier"));
    Program::new("cp").arguments(["-a".as_ref(), target.as_os_str(), earlier.as_os_str()]).succeed();
    server.restart();
    let message = old_message(0);
    Imap::login(server.access()).append_to_inbox(&message);
    move_to_group(&server, &ACCOUNTS, 2);
    server.admin_ok(&["backup"]);
    server.stop();
    std::fs::remove_dir_all(&target).expect("removed");
    std::fs::rename(&earlier, &target).expect("renamed");

    let restored = Server::start_process(options());
    restored.admin_ok(&["backup", "verify", "--from", cluster]);
    let ended = restored.administer(&["restore", "--all", "--from", cluster], "");
    assert!(ended.status.success() && ended.to_string().contains("at the move"), "{ended}");
    let found = Imap::login(restored.access()).dump("INBOX");
    assert!(found.iter().map(|found| &found.body).eq([&message]));
    Imap::login_as(restored.access(), ACCOUNTS[1]).ok("SELECT INBOX");
}
