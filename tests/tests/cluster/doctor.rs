//! `facteur doctor` on real processes: each fault is provoked, found, and gone after the repair.

mod first_backup;
mod fixes;
mod load;

use std::fs;
use std::net::{SocketAddr, TcpListener};

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::PASSWORD;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Program, Scratch, Server, ServerOptions, binary, wait};
use rustix::process::Signal;
use serde_json::Value;

use super::administration::patient;

const RESTART: &str = "systemctl restart facteur";

/// Returns the doctor's JSON, after checking that its exit code agrees.
fn doctor(server: &Server) -> Value {
    let ended = server.administer(&["doctor", "--output", "json"], "");
    let report: Value = serde_json::from_str(&ended.text()).expect("JSON");
    assert_eq!(ended.status.success(), report["healthy"] == true, "{ended}");
    report
}

fn await_health(server: &Server) -> Value {
    wait::until("a healthy cluster", || Some(doctor(server)).filter(|report| report["healthy"] == true))
}

/// Waits for a problem of this check that contains `text`, and returns it.
fn await_problem(server: &Server, check: &str, text: &str) -> Value {
    wait::until(text, || {
        let report = doctor(server);
        let is_wanted =
            |found: &&Value| found["check"] == check && found["problem"].to_string().contains(text);
        let found = report["problems"].as_array()?.iter().find(is_wanted)?.clone();
        assert_eq!(report["checks"][check], "problem");
        Some(found)
    })
}

#[track_caller]
fn assert_fix(problem: &Value, command: &str, on: Option<&str>) {
    let fix = (problem["command"].as_str(), problem["on"].as_str());
    assert_eq!(fix, (Some(command), on), "{problem}");
}

fn with_collector(options: ServerOptions, address: SocketAddr) -> ServerOptions {
    options.set("telemetry", "otlp_endpoint", &format!("\"http://{address}\""))
}

#[test]
fn stopped_nodes_and_proxies_are_found() {
    let plan = Plan { proxies: 2, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |_, options| patient(options));
    let ([one, two, three], [first, second]) = (&mut cluster.nodes[..], &mut cluster.proxies[..]) else {
        panic!("three nodes and two proxies");
    };
    await_health(one);
    // A proxy that was never heard is not missed.
    wait::until("both proxies to be heard", || {
        let page = cluster_tests::watch::get(one, "/status").body;
        (page.contains("proxy-1") && page.contains("proxy-2")).then_some(())
    });

    first.kill();
    three.kill();
    assert_fix(&await_problem(one, "nodes", "node-3 has been unreachable"), RESTART, Some("node-3"));
    assert_fix(&await_problem(one, "proxies", "proxy-1 has sent no heartbeat"), RESTART, Some("proxy-1"));
    let status = one.admin_ok(&["cluster", "status"]);
    assert!(status.contains("PROBLEM: proxy-1 has sent no heartbeat"), "{status}");

    second.stop();
    await_problem(one, "proxies", "no proxy is running");
    two.signal(Signal::STOP);
    assert_eq!(await_problem(one, "nodes", "no reachable leader")["command"], RESTART);
    two.signal(Signal::CONT);

    // The proxy that was stopped on purpose is not missed.
    three.restart();
    first.restart();
    await_health(three);
    // Leaders may still be changing.
    wait::until("the doctor of the resumed node", || {
        let verdict = two.administer(&["doctor"], "");
        (verdict.status.success() && verdict.text().ends_with("All is well.\n")).then_some(())
    });
}

#[test]
fn printed_command_spreads_voters_over_zones() {
    let in_zone = |options: ServerOptions, zone| {
        patient(options).set("cluster", "zone", zone).set("cluster", "rebalance", "false")
    };
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(_) => in_zone(options, "\"a\""),
        _ => options,
    });
    assert_eq!(await_health(&cluster.nodes[0])["checks"]["zones"], "ok");
    let fourth = Server::start_process(in_zone(cluster.joining_node_options(), "\"b\""));
    cluster.nodes.push(fourth);
    let node = &cluster.nodes[0];
    assert_fix(&await_problem(node, "zones", "share a zone"), "facteur layout apply", None);
    node.admin_ok(&["layout", "apply", "--yes"]);
    await_health(node);
}

#[test]
fn failing_services_are_found_by_doctor_and_config_check() {
    let (scratch, smarthost) = (Scratch::new(), Smarthost::start());
    let (users, share, away) = (scratch.file("users", ""), scratch.join("share"), scratch.join("away"));
    let options = smarthost
        .configure(ServerOptions::default())
        .set("identity", "sources", "[\"passwd-file\"]")
        .set("identity", "passwd_file", &format!("{users:?}"))
        .set("backup", "destination", &format!("{share:?}"));
    let mut server = Server::start_process(options);
    let connect = format!("facteur config check --connect --config {}", server.config_path().display());
    let checks = await_health(&server)["checks"].clone();
    let states = ["backups", "user_sources", "smarthost", "collector"].map(|check| checks[check].as_str());
    assert_eq!(states, ["ok", "ok", "ok", "unused"].map(Some));

    smarthost.set_down(true);
    fs::rename(&share, &away).expect("unmounted");
    let causes = [("smarthost", "smarthost 127.0.0.1"), ("backups", "mount the share")];
    assert_eq!(doctor(&server)["checks"]["smarthost"], "problem", "no earlier result is reused");
    let checked = server.administer(&["config", "check", "--connect"], "");
    for (check, cause) in causes {
        assert_fix(&await_problem(&server, check, cause), &connect, Some("node-1"));
        assert!(!checked.status.success() && checked.errors.contains(cause), "{checked}");
    }
    fs::remove_file(&users).expect("removed");
    assert_fix(&await_problem(&server, "user_sources", "passwd-file"), &connect, Some("node-1"));

    smarthost.set_down(false);
    fs::write(&users, "").expect("written");
    fs::rename(&away, &share).expect("mounted");
    await_health(&server);
    assert!(smarthost.accepted().is_empty());

    server.stop();
    assert_eq!(doctor(&server)["checks"]["smarthost"], "unknown");
    server.reconfigure(|options| with_collector(options, free_address()));
    server.restart();
    assert_fix(&await_problem(&server, "collector", "failed to export"), &connect, Some("node-1"));
}

/// The services' own timeouts are far longer than the doctor's, so one run can name them all only if it waits for none.
#[test]
fn hung_services_and_a_hung_node_do_not_hang_the_doctor() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let hung = listener.local_addr().expect("its address");
    let options = with_collector(ServerOptions::default(), hung)
        .set("submission", "smarthost", &format!("\"{hung}\""))
        .set("submission", "tls", "\"none\"")
        .set("identity", "sources", "[\"ldap\"]")
        .set("ldap", "urls", &format!("[\"ldaps://{hung}\"]"))
        .set("ldap", "base", "\"dc=example,dc=org\"")
        .set("oauth", "issuer", &format!("\"https://{hung}\""))
        .set("oauth", "audiences", "[\"mail\"]")
        .set("oauth", "keys_url", &format!("\"https://{hung}/keys\""))
        .set("rspamd", "url", &format!("\"http://{hung}\""))
        .set("passthrough", "servers", &format!("[\"{}\"]", hung.ip()))
        .set("passthrough", "imap_port", &hung.port().to_string())
        .set("passthrough", "mail_port", &hung.port().to_string());
    let mut server = Server::start_process(options);
    wait::until("all problems in one run", || {
        let checks = doctor(&server)["checks"].clone();
        let states = ["user_sources", "smarthost", "collector", "token_issuer", "rspamd", "backends"]
            .map(|check| checks[check] == "problem");
        (states == [true; 6]).then_some(())
    });

    server.signal(Signal::STOP);
    let report = doctor(&server);
    server.signal(Signal::CONT);
    assert!(
        report["problems"][0]["problem"]
            .to_string()
            .contains("nothing could be checked: the connected node did not respond"),
        "{report}"
    );
    let advice = report["problems"][0]["advice"].to_string();
    assert!(advice.contains("CPU limit"), "{report}");
}

#[test]
fn bundle_has_the_figures_but_no_secret_address_or_mail() {
    let scratch = Scratch::new();
    let options = ServerOptions::default()
        .set("submission", "smarthost", &format!("\"{}\"", free_address()))
        .set("submission", "tls", "\"none\"")
        .set("auth", "master_users", "[\"boss@example.org\"]");
    let server = Server::start_with(options);
    let token = server.admin_ok(&["token", "add", "portal", "--role", "site-admin", "--output", "json"]);
    let archive = scratch.join("bundle.tar.gz").display().to_string();
    for exit in [75, 73] {
        assert_eq!(server.administer(&["doctor", "--bundle", &archive], "").status.code(), Some(exit));
    }
    let piped =
        format!("{:?} doctor --bundle - --config {:?} | tar -tz", binary::path(), server.config_path());
    assert!(
        Program::new("sh").arguments(["-c", &piped]).succeed().contains("facteur-bundle/metrics/node-1.txt")
    );
    let all = Program::new("tar").arguments(["-xOzf", &archive]).succeed();
    for wanted in [
        "node-1 cannot use the smarthost",
        "applied_index",
        "storage.groups = 2",
        "submission.smarthost = [withheld]",
        "facteur_groups{",
    ] {
        assert!(all.contains(wanted), "{wanted}");
    }
    assert!(token.contains("portal"));
    for private in ["example.org", "127.0.0.1", "portal", PASSWORD, &*server.data().to_string_lossy()] {
        assert!(!all.contains(private), "{private}");
    }
}
