//! A team address behind Postfix while leaders are killed (docs/operate/forwarding.md, "Delivery").

use std::collections::BTreeSet;

use cluster_tests::cluster::BalancedCluster;
use cluster_tests::network::Party;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Imap, Program, mail, wait};

const TEAM: &str = "info@example.org";
/// A target of the team.
const NESTED_TEAM: &str = "sales@example.org";
const MEMBER: &str = "member@example.org";
/// A target of both teams.
const TWICE: &str = "twice@example.org";
/// A target of the nested team only.
const NESTED: &str = "nested@example.org";
/// A member whose mailbox is full until the last leader has been killed.
const FULL: &str = "full@example.org";
const EXTERNAL: &str = "eve@example.com";

const MESSAGES_PER_ROUND: usize = 16;

fn id(message: &[u8]) -> String {
    mail::header(message, "Message-ID").expect("a Message-ID")
}

fn add_teams(server: &BalancedCluster) {
    let node = server.administrator();
    for user in [MEMBER, TWICE, NESTED] {
        node.add_account(user, PASSWORD, &[]);
    }
    node.add_account(FULL, PASSWORD, &["--messages", "0"]);
    node.admin_ok(&["team", "add", NESTED_TEAM, TWICE, NESTED]);
    node.admin_ok(&["team", "add", TEAM, MEMBER, TWICE, FULL, NESTED_TEAM, EXTERNAL]);
}

/// Returns whether a team has queued mail for this target.
fn is_queued(server: &BalancedCluster, target: &str) -> bool {
    [TEAM, NESTED_TEAM].iter().any(|team| {
        let listed = server.administrator().admin_ok(&["queue", "list", team, "--output", "json"]);
        listed.contains(target)
    })
}

/// Sends messages to the team, and kills a node once the first of them has reached a member.
///
/// The smarthost is down until then, because an SMTP transaction that a killed leader has begun is repeated only after 20 minutes.
fn deliver_and_kill(
    server: &mut BalancedCluster,
    (postfix, smarthost): (&Postfix, &Smarthost),
    node: usize,
    messages: &[Vec<u8>],
) {
    let mut member = Imap::login_as(&server.access, MEMBER);
    let before = member.count("INBOX");
    smarthost.set_down(true);
    std::thread::scope(|scope| {
        for share in messages.chunks(messages.len() / 2) {
            scope.spawn(move || {
                share.iter().for_each(|message| postfix.send("ada@example.net", &[TEAM], message))
            });
        }
        wait::until("the first copy", || (member.count("INBOX") > before).then_some(()));
        server.cluster.nodes[node].kill();
        smarthost.set_down(false);
    });
    wait::until("Postfix to hand over its mail", || postfix.is_idle().then_some(()));
    server.cluster.revive_nodes();
    server.cluster.settle();
    wait::until("the external copies", || (!is_queued(server, EXTERNAL)).then_some(()));
}

/// Returns the dialogue of a user who submits a message with the team as its sender.
fn send_as_team(postfix: &Postfix, user: &str) -> String {
    Program::new("swaks")
        .arguments(["--server", &postfix.submission.to_string(), "--tls"])
        .arguments(["--auth", "PLAIN", "--auth-user", user, "--auth-password", PASSWORD])
        .arguments(["--from", TEAM, "--to", ACCOUNTS[1]])
        .run()
        .text()
}

#[test]
fn each_member_gets_one_copy_while_leaders_are_killed() {
    let smarthost = Smarthost::start();
    let mut server = BalancedCluster::start(|party, options| {
        // Copies also cross groups.
        let options = options.set("storage", "groups", "3");
        // The full mailbox would also get a warning.
        let options = options.set("quota", "warnings", "[]");
        match party {
            Party::Node(_) => smarthost.configure(options).set("submission", "retry_max", "\"2s\"").set(
                "submission",
                "give_up_after",
                "\"1h\"",
            ),
            Party::Proxy(_) | Party::Clients => options,
        }
    });
    let postfix = Postfix::start(&server.access, server.services.mta_listeners);
    add_teams(&server);
    let [member, outsider] = [MEMBER, ACCOUNTS[0]].map(|user| send_as_team(&postfix, user));
    assert!(member.contains("250 2.0.0 Ok: queued"), "{member}");
    assert!(outsider.contains("<~* 553 5.7.1"), "{outsider}");

    // Every node is killed once, whichever groups it leads.
    let messages: Vec<_> = (0..MESSAGES_PER_ROUND * server.cluster.nodes.len())
        .map(|number| mail::message(&format!("Letter {number:02}"), "while leaders die"))
        .collect();
    for (node, round) in messages.chunks(MESSAGES_PER_ROUND).enumerate() {
        deliver_and_kill(&mut server, (&postfix, &smarthost), node, round);
    }

    let sent: Vec<_> = messages.iter().map(|message| id(message)).collect();
    let copies = |user| {
        let stored = Imap::login_as(&server.access, user).dump("INBOX");
        let mut ids: Vec<_> = stored.iter().map(|message| id(&message.body)).collect();
        ids.sort();
        ids
    };
    for user in [MEMBER, TWICE, NESTED] {
        wait::until(&format!("the copies of {user}, while another mailbox is full"), || {
            (copies(user).len() >= sent.len()).then_some(())
        });
    }
    assert!(copies(FULL).is_empty() && is_queued(&server, FULL));
    server.administrator().admin_ok(&["quota", "set", FULL, "--messages", "none"]);
    wait::until("empty queues", || (!is_queued(&server, "ada@example.net")).then_some(()));
    for user in [MEMBER, TWICE, NESTED, FULL] {
        assert_eq!(copies(user), sent, "{user}");
    }
    // A bounce would have another Message-ID.
    assert_eq!(BTreeSet::from_iter(smarthost.accepted()), BTreeSet::from_iter(sent));
}
