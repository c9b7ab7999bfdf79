//! Links between the proxy and the storage nodes that are long or broken.

use std::time::Duration;

use cluster_tests::network::Party;
use cluster_tests::{Imap, wait};

use super::super::older_copies::await_problem;
use super::site::Site;

pub fn delayed() -> Site {
    let mut site = Site::on_network();
    let bytes = site.cluster.network().separate(
        &[Party::Proxy(0)],
        &[0, 1, 2].map(Party::Node),
        Duration::from_millis(300),
    );
    site.cluster.proxies[0].restart();
    site.beside(bytes)
}

pub fn cut() -> Site {
    let mut site = Site::on_network();
    let leader = site.cluster.leader();
    site.cluster.network().partition(&[Party::Proxy(0)], &[Party::Node(leader)]);
    site
}

#[test]
fn a_cut_link_is_named_and_a_session_outlives_the_cut_and_the_repair() {
    let mut site = Site::on_network();
    let mut session = Imap::login(site.access());
    session.ok("SELECT INBOX");
    let leader = site.cluster.leader();
    site.cluster.network().partition(&[Party::Proxy(0)], &[Party::Node(leader)]);
    session.ok("CREATE During");
    await_problem(site.node(), &format!("proxy-1 cannot reach node-{}", leader + 1));
    site.cluster.network().heal();
    wait::until("the repair", || {
        (!site.node().administer(&["doctor"], "").text().contains("cannot reach")).then_some(())
    });
    session.ok("CREATE After");
}
