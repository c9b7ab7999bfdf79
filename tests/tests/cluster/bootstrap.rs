//! Bootstrapping and joining a cluster from nothing but the nodes' addresses.

use std::path::Path;

use cluster_tests::cluster::plan;
use cluster_tests::ports::free_address;
use cluster_tests::program::ProgramOutput;
use cluster_tests::{Program, Scratch, Server, ServerOptions, binary, wait};

/// Runs an admin command against the node with this data directory.
fn administer(data: &Path, arguments: &[&str]) -> ProgramOutput {
    let socket = data.join("admin.sock");
    Program::new(binary::path())
        .arguments(arguments)
        .arguments(["--socket".as_ref(), socket.as_os_str()])
        .run()
}

/// Builds the options of numbered storage nodes that share a CA.
struct Deployment<'a> {
    scratch: &'a Scratch,
    ports: [u16; 3],
}

impl Deployment<'_> {
    fn node(&self, number: usize) -> ServerOptions {
        let (name, ca) = (format!("node-{number}"), self.scratch.join("authority"));
        plan::pki(&["issue", "storage", &name], &ca);
        ServerOptions::default()
            .data(&self.scratch.join(&name))
            .set("server", "roles", "[\"storage\"]")
            .set("storage", "groups", "2")
            .set("cluster", "node_id", &number.to_string())
            .set("listen", "rpc", &format!("[\"127.0.0.1:{}\"]", self.ports[number - 1]))
            .set("tls", "ca_dir", &format!("{:?}", ca.to_string_lossy()))
    }

    fn list(&self, numbers: &[usize]) -> String {
        let listed = numbers.iter().map(|number| format!("{number}=127.0.0.1:{}", self.ports[number - 1]));
        format!("{:?}", listed.collect::<Vec<_>>())
    }
}

/// `cluster.nodes` lists the bootstrap members and stays unchanged when more nodes join. A node may be killed before it
/// is admitted, leaving only its ID in its data directory.
#[test]
fn later_nodes_join_whether_listed_or_not() {
    let scratch = Scratch::new();
    plan::pki(&["init"], &scratch.join("authority"));
    let deployment = Deployment { scratch: &scratch, ports: [(); 3].map(|()| free_address().port()) };
    let first = Server::start_process(deployment.node(1).set("cluster", "nodes", &deployment.list(&[1])));
    let joined = |number: usize, listed: &[usize]| {
        let data = scratch.join(&format!("node-{number}"));
        std::fs::create_dir_all(&data).expect("a directory");
        std::fs::write(data.join("disk"), format!("{number:032x}\n")).expect("written");
        Server::start_process(deployment.node(number).set("cluster", "nodes", &deployment.list(listed)))
    };
    // The cluster assigns node IDs in join order.
    let others = [joined(3, &[1, 2, 3]), joined(2, &[1])];
    let members = administer(&scratch.join("node-1"), &["cluster", "members"]).text();
    for node in ["node-1", "node-2", "node-3"] {
        let line = members.lines().find(|line| line.starts_with(node));
        assert!(line.is_some_and(|line| line.contains("yes")), "{members}");
    }
    drop((first, others));
}

#[test]
fn nodes_with_only_seeds_wait_for_cluster_init() {
    let scratch = Scratch::new();
    let (ca, ports) = (scratch.join("authority"), [free_address().port(), free_address().port()]);
    plan::pki(&["init"], &ca);
    // A host name resolves to all its addresses.
    let seeds = format!("[\"localhost:{}\", \"localhost:{}\"]", ports[0], ports[1]);
    let options = |number: usize| {
        let name = format!("node-{number}");
        plan::pki(&["issue", "storage", &name], &ca);
        ServerOptions::default()
            .data(&scratch.join(&name))
            .set("server", "roles", "[\"storage\"]")
            .set("storage", "groups", "2")
            .set("cluster", "node_id", &number.to_string())
            .set("cluster", "seeds", &seeds)
            .set("listen", "rpc", &format!("[\"127.0.0.1:{}\"]", ports[number - 1]))
            .set("tls", "ca_dir", &format!("{:?}", ca.to_string_lossy()))
    };
    let (first, second) = (options(1), options(2));
    let [one, other] = ["node-1", "node-2"].map(|name| scratch.join(name));
    std::thread::scope(|scope| {
        let starts = [first, second].map(|options| scope.spawn(|| Server::start_process(options)));
        for data in [&one, &other] {
            wait::until("a waiting node", || data.join("admin.sock").exists().then_some(()));
            assert!(
                !administer(data, &["cluster", "status"]).status.success(),
                "a cluster bootstrapped without `cluster init`"
            );
        }
        wait::until("`cluster init` to succeed", || {
            administer(&one, &["cluster", "init"]).status.success().then_some(())
        });
        let nodes = starts.map(|start| start.join().expect("a running node"));
        let members = administer(&other, &["cluster", "members"]).text();
        assert!(members.contains("node-1") && members.contains("node-2"), "{members}");
        let again = administer(&other, &["cluster", "init"]);
        assert!(again.errors.contains("already bootstrapped"), "{again}");
        drop(nodes);
    });
}
