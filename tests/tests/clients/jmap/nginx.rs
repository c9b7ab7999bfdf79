//! JMAP behind nginx, configured with the manual's `location`, and behind a load balancer.

use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use cluster_tests::http::HttpMessage;
use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::{Scratch, Server, ServerOptions, wait};

const MANUAL: &str = include_str!("../../../../docs/operate/jmap.md");

/// A server with two JMAP listeners, between which nginx balances.
struct Site {
    server: Server,
    https: SocketAddr,
    http: SocketAddr,
    nginx: Process,
    _scratch: Scratch,
}

impl Site {
    fn start() -> Self {
        let [first, second, https, http] = [(); 4].map(|()| free_address());
        let server = Server::start_with(
            ServerOptions::default()
                .set("jmap", "http", &format!("[\"{first}\", \"{second}\"]"))
                .set("jmap", "url", &format!("\"https://localhost:{}\"", https.port()))
                .set("jmap", "trusted_proxies", "[\"127.0.0.0/8\"]"),
        );
        let block = MANUAL.split("```").find_map(|block| block.strip_prefix("nginx"));
        let location = block.expect("an example").replace("127.0.0.1:8080", "facteur");
        let certificates = &server.access().certificates;
        let (certificate, key) = (certificates.certificate.display(), certificates.key.display());
        let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {name};"))
            .concat();
        let scratch = Scratch::new();
        let configuration = format!(
            "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
            http {{
                access_log off; {folders}
                upstream facteur {{ server {first}; server {second}; }}
                server {{ listen {https} ssl; listen {http}; ssl_certificate {certificate}; ssl_certificate_key {key}; {location} }}
            }}"
        );
        let mut command = Command::new("/usr/sbin/nginx");
        command
            .args(["-e", "stderr", "-p"])
            .arg(scratch.path())
            .arg("-c")
            .arg(scratch.file("nginx.conf", configuration));
        let nginx = Process::start(&mut command, &scratch.join("nginx.log"));
        wait::until("nginx", || TcpStream::connect(http).ok());
        Self { server, https, http, nginx, _scratch: scratch }
    }
}

/// Sends a request on a new connection, and returns the response's status line.
fn status(address: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
    stream.write_all(request.as_bytes()).expect("a request");
    HttpMessage::read(&mut BufReader::new(stream)).expect("a response").start
}

#[test]
fn jmapc_completes_tour() {
    let site = Site::start();
    super::run("jmapc_tour.py", &site.server, site.https);
}

#[test]
fn refused_uploads_disturb_nobody() {
    let site = Site::start();
    let body = "x".repeat(12_000_000);
    let upload = format!(
        "POST /jmap/upload/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    for _ in 0..4 {
        assert_eq!(status(site.http, &upload), "HTTP/1.1 401 Unauthorized");
    }
    let mut client = Jmap::connect(site.http, &site.server.access().user).expect("a session");
    client.upload(&body).expect("a blob");
    assert_eq!(site.nginx.output(), "");
}

#[test]
fn a_forwarded_address_with_a_port_is_the_clients() {
    let site = Site::start();
    let user = &site.server.access().user;
    let head = Jmap::connect(site.http, user).expect("a session").head("GET /.well-known/jmap/", 0);
    site.server.admin_ok(&["account", "allow", user, "--networks", "127.0.0.0/8,198.51.100.0/24"]);
    for (forwarded, expected) in
        [("192.0.2.7:51234", "403"), ("198.51.100.7:51234", "200"), ("unknown", "403")]
    {
        let request = head.replace("Host:", &format!("X-Forwarded-For: {forwarded}\r\nHost:"));
        let line = status(site.http, &request);
        assert!(line.contains(expected), "{forwarded}: {line}");
    }
}

#[test]
fn the_address_of_the_proxy_protocol_is_the_clients() {
    let http = free_address();
    let mut server =
        Server::start_with(ServerOptions::default().set("jmap", "http", &format!("[\"{http}\"]")));
    let user = server.access().user.clone();
    let head = Jmap::connect(http, &user).expect("a session").head("GET /.well-known/jmap", 0);
    server.admin_ok(&["account", "allow", &user, "--networks", "127.0.0.7"]);
    server.stop();
    server.reconfigure(|options| options.set("listen", "http_proxy_protocol_from", "[\"127.0.0.1\"]"));
    server.restart();
    for (client, expected) in [("127.0.0.7", "HTTP/1.1 200 OK"), ("127.0.0.8", "HTTP/1.1 403 Forbidden")] {
        assert_eq!(status(http, &format!("PROXY TCP4 {client} 127.0.0.1 50000 80\r\n{head}")), expected);
    }
}
