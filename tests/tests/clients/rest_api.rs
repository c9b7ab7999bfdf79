//! The REST API, its roles and the audit log; the cases are in `tests/scripts/rest_api_*.py`.

use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::Access;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Program, Scratch, Server, ServerOptions, binary, wait};

use crate::script::python_script;

/// Where a site's API listens, where its processes write the audit log, and where they send mail.
struct Site {
    api: SocketAddr,
    home: Scratch,
    smarthost: Smarthost,
}

impl Site {
    fn new() -> Self {
        Self { api: free_address(), home: Scratch::new(), smarthost: Smarthost::start() }
    }

    fn common(&self, options: ServerOptions) -> ServerOptions {
        let quoted = |name| format!("{:?}", self.home.join(name).to_string_lossy());
        std::fs::create_dir_all(self.home.join("backups")).expect("a directory");
        self.smarthost
            .configure(options)
            .set("log", "audit_log_file", &quoted("audit.log"))
            .set("backup", "destination", &quoted("backups"))
            .set("auth", "master_users", "[\"master@staff.example\"]")
    }

    fn with_api(&self, options: ServerOptions, rate: &str) -> ServerOptions {
        self.common(options)
            .set("listen", "api", &format!("[\"{}\"]", self.api))
            .set("console", "enabled", "true")
            .set("limits", "api_requests_per_second_max", rate)
    }

    fn run(&self, script: &str, mail: &Access, node: &Server) {
        python_script(script, mail, &self.home)
            .variable("API_PORT", self.api.port().to_string())
            .variable("API_AUTHORITY", &node.certificates().ca)
            .variable("WEB_PORT", free_address().port().to_string())
            .variable("FACTEUR", binary::path())
            .variable("NODE_CONFIG", node.config_path())
            .variable("NODE_DATA", node.data())
            .within(Duration::from_secs(300))
            .succeed();
    }
}

fn run_standalone(script: &str, rate: &str) {
    let site = Site::new();
    let server = Server::start_with(site.with_api(ServerOptions::default(), rate));
    site.run(script, server.access(), &server);
}

#[test]
fn provisions_on_one_node() {
    run_standalone("rest_api_cases.py", "10000");
}

#[test]
fn serves_customers_on_one_node() {
    run_standalone("rest_api_customers.py", "10000");
}

#[test]
fn provisions_in_a_cluster() {
    let site = Site::new();
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(1) => site.with_api(options.slow_elections(), "10000"),
        _ => site.common(options.slow_elections()),
    });
    let token = cluster.nodes[1].admin_ok(&["token", "add", "old", "--role", "read-only"]);
    for script in ["rest_api_customers.py", "rest_api_cases.py"] {
        site.run(script, cluster.access(), &cluster.nodes[1]);
    }

    // A token that is revoked while the node is down fails from the first request after its restart.
    let request = Program::new("curl")
        .arguments(["--silent", "--retry", "60", "--retry-delay", "1", "--retry-connrefused", "--cacert"])
        .arguments([&cluster.nodes[1].certificates().ca])
        .arguments(["--oauth2-bearer", token.trim(), &format!("https://{}/v1/domains", site.api)]);
    cluster.nodes[1].stop();
    wait::until("the token to be revoked", || {
        let _ = cluster.nodes[0].administer(&["token", "revoke", "old"], "");
        let list = cluster.nodes[0].admin_ok(&["token", "list", "-o", "json"]);
        (!list.contains("\"old\"")).then_some(())
    });
    let response = std::thread::spawn(|| request.succeed());
    cluster.nodes[1].restart();
    let response = response.join().expect("a response");
    assert!(response.contains("invalid_token"), "{response}");
}

#[test]
fn throttles_each_token() {
    run_standalone("rest_api_throttle.py", "1");
}

#[test]
fn passes_schemathesis() {
    run_standalone("rest_api_schema.py", "10000");
}

#[test]
fn generated_client_takes_a_customer_from_order_to_termination() {
    run_standalone("rest_api_generated.py", "10000");
}

#[test]
fn roundcube_changes_password() {
    run_standalone("roundcube_password.py", "100");
}
