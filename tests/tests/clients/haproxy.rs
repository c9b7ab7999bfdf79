//! HAProxy in front of the server, passing the client's address with the PROXY protocol.

use std::net::SocketAddr;
use std::process::Command;

use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::server::Access;
use cluster_tests::{Program, Scratch, Server, ServerOptions, wait};

/// A loopback address that no other test uses.
const CLIENT: &str = "127.0.0.77";

/// Starts HAProxy in front of the server with the given server option, and returns its IMAPS address.
fn balancer(scratch: &Scratch, access: &Access, option: &str) -> (Process, SocketAddr) {
    let address = free_address();
    let rules = format!(
        "global\n  log stdout format raw daemon\ndefaults\n  mode tcp\n  timeout connect 5s\n  \
         timeout client 1m\n  timeout server 1m\nlisten imaps\n  bind {address}\n  server one {} {option}\n",
        access.imaps
    );
    let rules = scratch.file(&format!("{option}.cfg"), rules);
    let mut command = Command::new("/usr/sbin/haproxy");
    command.arg("-db").arg("-f").arg(rules);
    let process = Process::start(&mut command, &scratch.join(&format!("{option}.log")));
    (process, address)
}

/// Lists the mailboxes through the load balancer, connecting from `CLIENT`.
fn list(access: &Access, balancer: SocketAddr) -> bool {
    let ended = Program::new("curl")
        .arguments(["--silent", "--show-error", "--interface", CLIENT])
        .arguments(["--user", &format!("{}:{}", access.user, access.password)])
        .arguments(["--cacert", &access.certificates.ca.to_string_lossy()])
        .arguments([format!("imaps://localhost:{}/", balancer.port())])
        .run();
    ended.status.success()
}

#[test]
fn log_has_client_address() {
    let options = ServerOptions::default().set("listen", "proxy_protocol_from", "[\"127.0.0.1\"]");
    let server = Server::start_with(options);
    let scratch = Scratch::new();
    for (count, option) in ["send-proxy", "send-proxy-v2"].into_iter().enumerate() {
        let (_process, address) = balancer(&scratch, server.access(), option);
        wait::until("a login through HAProxy", || list(server.access(), address).then_some(()));
        let logged = server.output();
        let logins = logged.lines().filter(|line| line.contains("result=ok protocol=imaps"));
        let of_client = logins.filter(|line| line.contains(&format!(" address={CLIENT} ")));
        assert!(of_client.count() > count, "{option}: {logged}");
    }
    // Without the PROXY header the client's address is unknown.
    let (_process, address) = balancer(&scratch, server.access(), "maxconn 10");
    let refusal = "result=refused protocol=imaps mechanism=- address=127.0.0.1 tls=false reason=limit \
                   limit=listen.proxy_protocol_from";
    wait::until("the refusal to be logged", || {
        assert!(!list(server.access(), address));
        server.output().contains(refusal).then_some(())
    });
}
