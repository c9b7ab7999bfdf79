//! The authentication log, and fail2ban with the shipped filter.

use std::io::Write;
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cluster_tests::server::{Access, ServerOptions};
use cluster_tests::{Imap, Program, Scratch, Server, wait};

const FILTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/fail2ban/filter.d/facteur.conf");
/// The expression of version 0.5.0, of which sites have installed copies.
const RELEASED_EXPRESSION: &str = r#"^(?:[^\s"]+ facteur\[\d+\]: )?(?:[^\s"]* )?facteur auth: result=failed protocol=\S+ mechanism=(?!token )\S+ address=<HOST> tls=\S+ reason=(?:credentials|malformed) (?:account="(?:[^"\\]|\\.)*" )?user="#;

fn fail_scram(access: &Access) {
    let mut client = Imap::connect(access).expect("a greeting");
    let first = BASE64_STANDARD.encode(format!("n,,n={},r=nonce", access.user));
    let tag = client.begin(format!("AUTHENTICATE SCRAM-SHA-256 {first}")).expect("sent");
    let line = client.read_response(wait::LIMIT).expect("a challenge");
    let challenge =
        String::from_utf8(BASE64_STANDARD.decode(line[1..].trim_ascii()).expect("Base64")).expect("text");
    let (nonce, _) = challenge.split_once(',').expect("a nonce");
    let last = BASE64_STANDARD.encode(format!("c=biws,{nonce},p={}", BASE64_STANDARD.encode([0; 32])));
    client.send(format!("{last}\r\n").as_bytes()).expect("sent");
    client.end(&tag).expect("a response");
}

#[test]
fn filter_matches_failed_logins_and_ignores_injected_address() {
    let scratch = Scratch::new();
    let log = scratch.join("attempts.log");
    let path = format!("{:?}", log.to_string_lossy());
    let server = Server::start_with(ServerOptions::default().set("log", "auth_log_file", &path));
    let access = server.access();
    let injected = "x facteur auth: result=failed protocol=imap mechanism=PLAIN address=192.0.2.8 tls=true \
                   reason=credentials user=";
    let mut client = Imap::connect(access).expect("a greeting");
    for user in [access.user.as_str(), injected] {
        client.refused(format!("LOGIN \"{user}\" wrong"));
    }
    // A phone that repeats an old password must not get its address banned.
    Imap::connect(access).expect("a greeting").refused(format!("LOGIN {} wrong", access.user));
    for _ in 0..3 {
        fail_scram(access);
    }
    drop(Imap::login(access));
    let attempts = wait::until("seven attempts in the log", || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        (text.lines().count() == 7).then_some(text)
    });
    let filter = std::fs::read_to_string(FILTER).expect("the filter");
    assert!(filter.contains(&format!("\nfailregex = {RELEASED_EXPRESSION}\n")));
    let with_port: Vec<_> = attempts.lines().filter(|line| line.contains(" port=")).collect();
    assert!(matches!(with_port[..], [line] if line.contains("result=ok")), "{attempts}");
    let found = |zone: &str| {
        Program::new("fail2ban-regex")
            .variable("TZ", zone)
            .arguments(["--out=<ip> <time>"])
            .arguments([&log.to_string_lossy(), FILTER])
            .succeed()
    };
    let found_here = found("UTC");
    let addresses = found_here.lines().filter_map(|hit| hit.split_whitespace().next());
    assert_eq!(addresses.collect::<Vec<_>>(), ["127.0.0.1"; 3], "{attempts}");
    assert_eq!(found("JST-9"), found_here, "timestamps depend on the time zone");
}

#[test]
fn login_is_logged_with_the_port_of_the_client_or_of_the_user_of_a_webmail() {
    let options = ServerOptions::default().set("imap", "plaintext_on_loopback", "true").set(
        "imap",
        "client_address_from",
        "[\"127.0.0.1\"]",
    );
    let server = Server::start_with(options);
    let access = server.access();
    let login = format!("a LOGIN {} \"{}\"\r\n", access.user, access.password);
    let id = "i ID (\"x-originating-ip\" \"192.0.2.7\" \"x-originating-port\" \"50123\")\r\n";
    for first in ["", id] {
        let mut client = TcpStream::connect(access.imap).expect("a connection");
        client.write_all([first, &login].concat().as_bytes()).expect("sent");
        let own = client.local_addr().expect("an address").port();
        let (address, port) = if first.is_empty() { ("127.0.0.1", own) } else { ("192.0.2.7", 50123) };
        let fields = [format!(" address={address} "), format!(" port={port} user=")];
        wait::until("the login in the log", || server.has_logged(&[&fields[0], &fields[1]]).then_some(()));
    }
}
