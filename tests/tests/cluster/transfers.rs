//! An administrator transfers mail between accounts while a leader involved is killed.

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::{Imap, Server, log, mail};

use super::administration::patient;
use super::slots::{move_to_group, without_leader};

/// More than fit in one transfer.
const MESSAGES: usize = 1_500;

#[test]
fn each_message_ends_in_one_account_despite_failover() {
    let cluster = &mut Cluster::build(Plan::default(), |_, options| patient(options));
    let (access, nodes) = (&cluster.proxies.first().expect("a proxy").access(), &mut cluster.nodes);
    let accounts = [access.user.as_str(), access.other_user.as_str()];
    let node = nodes.first().expect("a node");
    move_to_group(node, &accounts[..1], 1);
    move_to_group(node, &accounts[1..], 2);
    let messages: Vec<Vec<u8>> =
        (0..MESSAGES).map(|number| mail::message(&format!("Mail-{number}"), "handed over")).collect();
    let [mut one, mut other] = accounts.map(|account| Imap::login_as(access, account));
    one.ok("CREATE Round-0");
    messages.chunks(300).for_each(|some| one.append_all("Round-0", some));
    // There and back. Group 1's leader is killed each time: first as the source's leader, then as the target's.
    for round in 0..2 {
        let [from, to] = if round % 2 == 0 { accounts } else { [accounts[1], accounts[0]] };
        let (old, new) = (format!("Round-{round}"), format!("Round-{}", round + 1));
        let (source, target) = if round % 2 == 0 { (&mut one, &mut other) } else { (&mut other, &mut one) };
        let transfer = |node: &Server| {
            let command = ["mailbox", "transfer", from, &old, to, "--to-mailbox", &new];
            node.administer(&command, "")
        };
        let begun = |_: &Server| {
            let status = target.run(format!("STATUS {new} (MESSAGES)")).expect("a response");
            // The mailbox is created by the first batch, while others are still pending.
            !status.untagged.is_empty()
        };
        let ended = without_leader(nodes, 1, transfer, begun);
        log::info(&ended.to_string());
        assert!(ended.text().contains(&format!("Moved {MESSAGES} messages")), "{ended}");
        assert_eq!(source.count(&old), 0, "messages remain in the source");
        let found = target.dump(&new).into_iter().map(|stored| stored.body);
        assert!(found.eq(messages.iter().cloned()), "messages were lost, duplicated or reordered");
    }
}
