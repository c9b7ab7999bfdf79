//! The status page in headless Chromium.

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::{Program, Scratch, Server, wait, watch};

/// As markup, this would add an element and change the title.
const ZONE: &str = "<i>b</i><script>document.title=1</script>";

/// Returns the document as Chromium has parsed it.
fn rendered(server: &Server) -> String {
    let scratch = Scratch::new();
    Program::new("chromium-headless-shell")
        .home(scratch.path())
        .arguments(["--no-sandbox", "--disable-gpu", "--disable-background-networking"])
        // The browser can reach nothing but the server under test.
        .arguments(["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"])
        .arguments(["--dump-dom".to_owned(), format!("http://{}/status", watch::address(server))])
        .succeed()
}

fn await_page(server: &Server, name: &str, expected: &[&str]) -> String {
    let shows_all = |page: &String| expected.iter().all(|text| page.contains(text));
    wait::until(name, || Some(watch::get(server, "/status").body).filter(shows_all));
    wait::until(name, || Some(rendered(server)).filter(shows_all))
}

#[test]
fn page_shows_a_healthy_cluster_and_a_dead_node() {
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(index) => {
            let zone = format!("{:?}", ["a", ZONE, "c"][index]);
            options.slow_elections().set("storage", "groups", "2").set("cluster", "zone", &zone)
        }
        _ => options,
    });
    let page = await_page(&cluster.nodes[0], "healthy", &["<title>Facteur: All is well.</title>"]);
    for shown in [
        "Zone a",
        "Zone &lt;i&gt;b&lt;/i&gt;&lt;script&gt;",
        "node-3",
        "proxy-1",
        "Disk free",
        "Lag",
        "Backup",
    ] {
        assert!(page.contains(shown), "{shown}: {page}");
    }
    for absent in ["<i>", "<script", "example.org", "http"] {
        assert!(!page.contains(absent), "{absent}: {page}");
    }
    assert_eq!(watch::get(cluster.front(), "/status").status, 404);

    cluster.nodes[2].kill();
    let expected =
        ["Found 1 problem.", "node-3 has been unreachable", "<code>systemctl restart facteur</code>"];
    await_page(&cluster.nodes[0], "dead-node", &expected);
}
