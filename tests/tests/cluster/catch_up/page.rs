//! Executes "Something is lost": one cluster meets the first three disasters in turn. The second site's runbook has the fourth.

use cluster_tests::cluster::Cluster;
use cluster_tests::{Scratch, Server, ServerOptions, wait};

use super::{
    ALICE, await_catch_up, back_up, deliver, id_of, restore, run, saving_to, subjects, take_snapshot,
};

const PAGE: &str = include_str!("../../../../docs/operate/something-is-lost.md");

/// Returns the arguments of the commands in a section.
pub(crate) fn commands(heading: &str) -> Vec<&'static str> {
    let section = PAGE.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let commands = Vec::from_iter(section.lines().filter_map(|line| line.trim().strip_prefix("$ facteur ")));
    assert!(!commands.is_empty(), "{heading}");
    commands
}

fn recover(server: &mut Server, heading: &str) {
    for command in commands(heading) {
        run(server, &format!("{command} --yes"));
    }
    server.restart();
    await_catch_up(server);
}

#[test]
fn each_section_leads_to_all_mail() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::build(
        cluster_tests::cluster::Plan { nodes: 3, proxies: 0, ..Default::default() },
        |_, options| saving_to(options, &scratch).set("server", "roles", r#"["storage", "proxy", "lmtp"]"#),
    );
    back_up(&cluster.nodes[0]);
    cluster.nodes[0].stop();
    assert_eq!(deliver(&cluster.nodes[1], ALICE, "1"), 250);
    back_up(&cluster.nodes[1]);
    cluster.nodes.iter_mut().for_each(Server::kill);
    let server = &mut cluster.nodes[0];
    recover(server, "Most storage nodes");
    assert_eq!(subjects(server, ALICE, "INBOX"), ["1"]);

    let snapshot = take_snapshot(server);
    assert_eq!(deliver(server, ALICE, "2"), 250);
    server.stop();
    restore(server, &snapshot);
    recover(server, "A server was reverted");
    wait::until("the second message", || (subjects(server, ALICE, "INBOX") == ["1", "2"]).then_some(()));

    let id = id_of(server);
    server.kill();
    let new = Server::start_process(saving_to(ServerOptions::default(), &scratch));
    for command in commands("Only the backup") {
        run(&new, &command.replace("de2766df5cfd0982103e8bff1f1fcd53", &id.to_string()));
    }
    assert_eq!(subjects(&new, ALICE, "INBOX"), ["1", "2"]);
}
