//! Full-text indexes: a discarded index is rebuilt, and replicas that were never searched build the same one.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Imap, Server, mail, wait};
use serde_json::Value;

use super::administration::patient;
use super::slots::{group_field, move_to_group};

/// Above the threshold at which searches use the index.
const MESSAGES: u64 = 600;

/// Waits until a node's index has every message of the first group.
fn await_index(node: &Server, name: &str) {
    let messages = || {
        let command = ["group", "show-text-index", "1", "--output", "json"];
        let shown = node.administer(&command, "").text();
        let shown: Value = serde_json::from_str(&shown).ok()?;
        let mut indexes = shown.as_array()?.iter();
        let index = indexes.find(|index| index.get("node").and_then(Value::as_str) == Some(name))?;
        index.get("messages")?.as_u64()
    };
    wait::until("an index of all messages", || (messages()? >= MESSAGES).then_some(()));
}

#[test]
fn indexes_are_rebuilt_for_accounts_searched_on_any_replica() {
    let cluster = Cluster::start_with(3, patient);
    let (access, node) = (cluster.access(), cluster.nodes.first().expect("a node"));
    move_to_group(node, &[access.user.as_str()], 1);
    let mut client = Imap::login(access);
    let message = |number| mail::message(&format!("Mail-{number}"), &format!("the {number}th of many"));
    let messages: Vec<Vec<u8>> = (0..MESSAGES).map(message).collect();
    messages.chunks(300).for_each(|some| client.append_all("INBOX", some));
    client.ok("SELECT INBOX");
    let mut search = || client.ok("SEARCH BODY \"the 77th\"").found();
    assert_eq!(search(), [78]);
    let leader = wait::until("a leader", || {
        let leader = group_field(node, 1, "leader")?;
        leader.as_str().map(str::to_owned)
    });
    await_index(node, &leader);
    let others = ["node-1", "node-2", "node-3"].into_iter();
    let others = others.filter(|name| *name != leader);
    for name in std::iter::once(leader.as_str()).chain(others) {
        let ordered = node.administer(&["group", "rebuild-text-index", "1", "--on", name], "");
        assert!(ordered.text().contains("Rebuilding the full-text index"), "{ordered}");
        await_index(node, name);
        assert_eq!(search(), [78]);
    }
}
