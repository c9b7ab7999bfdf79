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
use cluster_tests::{Access, Imap, Scratch, mail, wait};
use serde_json::{Value, json};

use super::offload::to_directory;
use super::slots::group_field;

const LOAD: Load = Load {
    accounts: 16,
    clients: 2,
    message: |subject, _| mail::message(subject, "during a split"),
};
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
        assert!(
            self.imap.ok(FETCH).untagged == self.fetched,
            "the mail of {} has changed",
            self.user
        );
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
    let paused = json!([{
        "group": 1,
        "new_group": null,
        "slots_left": null,
        "waits_because": "the layout is paused (layout resume)",
    }]);
    let splits = || node.admin_json(&["layout", "plan"])["splits"].take();
    wait::until("the split to be due", || (splits() == paused).then_some(()));
    wait::until("the controller to log why it waits", || {
        let line = ["a split waits", "the layout is paused"];
        cluster.nodes.iter().find(|node| node.has_logged(&line))
    });
    node.admin_ok(&["backup"]);
    wait::until("mail to be offloaded", || {
        node.administer(&["offload", "run"], "")
            .status
            .success()
            .then_some(())
    });
    let ledger = Ledger::begin(&cluster.proxies, LOAD);
    wait::until("new mail", || (ledger.count() >= 20).then_some(()));
    assert_eq!(splits(), paused);

    node.admin_ok(&["layout", "resume"]);
    let controller = wait::until("the first batch", || {
        cluster
            .nodes
            .iter()
            .position(|node| node.has_logged(&["moving a batch of a split"]))
    });
    cluster.nodes[controller].kill();
    readers.iter_mut().for_each(Reader::check);
    drop(Leaders::read(&cluster.nodes[(controller + 1) % 3]));
    cluster.nodes[controller].restart();
    // The output of the killed process is not searched.
    wait::until("another controller to complete the split", || {
        readers.iter_mut().for_each(Reader::check);
        cluster
            .nodes
            .iter()
            .find(|node| node.has_logged(&["split completed"]))
    });
    let mut outcome = ledger.end();
    assert_eq!(outcome.failed, 0);
    let node = &cluster.nodes[0];
    wait::until("all splits", || {
        is_done(&node.admin_json(&["layout", "plan"])).then_some(())
    });
    assert_ne!(group_field(node, 2, "slots").expect("a new group"), 0);
    readers.iter_mut().for_each(Reader::check);
    assert_eq!(emails(jmap), emails_before);

    outcome
        .acknowledged
        .extend(READERS.map(|account| (account, vec![old_message(account)])));
    let count = outcome.compare(cluster.access()).expect("all mail");
    let restored = restore_elsewhere(cluster, &scratch, count);
    outcome
        .compare(restored.access())
        .expect("all mail in the backup");
}
