//! Every kind of credential, on every protocol, follows a user's state in their source.

use std::io::{BufRead, BufReader, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use tls::pki::{CertificateAuthority, Validity};
use tls::{Clock, MailClient, OfferedVersions};

use super::*;
use crate::issuer::Issuer;

const ANN: &str = "ann@example.org";

/// Sends a line, and returns whether the first reply that starts with `yes` or `no` starts with `yes`.
fn ask(stream: &mut (impl Read + Write), line: &str, [yes, no]: [&str; 2]) -> bool {
    stream.write_all(line.as_bytes()).expect("a connection");
    let mut replies = BufReader::with_capacity(1, stream).lines().map(|reply| reply.expect("a reply"));
    let verdict = replies.find(|reply| reply.starts_with(yes) || reply.starts_with(no));
    verdict.expect("a verdict").starts_with(yes)
}

fn authenticate(
    (protocol, address): (&str, SocketAddr),
    tls: &Arc<ClientConfig>,
    mechanism: &str,
    message: &str,
) -> bool {
    let (mut plain, message) = (TcpStream::connect(address).expect("a listener"), STANDARD.encode(message));
    let (line, replies) = match protocol {
        "imaps" => (format!("a AUTHENTICATE {mechanism} {message}\r\n"), ["a OK", "a NO"]),
        "pop3s" => (format!("AUTH {mechanism} {message}\r\n"), ["+OK", "-ERR"]),
        "managesieve" => {
            assert!(ask(&mut plain, "", ["OK", "NO"]) && ask(&mut plain, "STARTTLS\r\n", ["OK", "NO"]));
            (format!("AUTHENTICATE \"{mechanism}\" \"{message}\"\r\n"), ["OK", "NO"])
        }
        _ => {
            let line = format!(
                "VERSION\t1\t0\nCPID\t1\nAUTH\t1\t{mechanism}\tservice=smtp\trip=127.0.0.1\tsecured\tresp={message}\n"
            );
            return ask(&mut plain, &line, ["OK", "FAIL"]);
        }
    };
    let connection = ClientConnection::new(Arc::clone(tls), Certificates::server_name()).expect("a client");
    let mut stream = StreamOwned::new(connection, plain);
    assert!(ask(&mut stream, "", [&replies[0].replace('a', "*"), replies[1]]), "no greeting");
    ask(&mut stream, &line, replies)
}

fn with_issuer(options: ServerOptions, issuer: &Issuer) -> ServerOptions {
    options
        .set("oauth", "issuer", &format!("{:?}", issuer.url("")))
        .set("oauth", "keys_url", &format!("{:?}", issuer.url("/keys")))
        .set("oauth", "audiences", "[\"mail\"]")
}

fn start_on_all_protocols(mut options: ServerOptions) -> (Server, Vec<(&'static str, SocketAddr)>) {
    let listeners = ["pop3s", "managesieve", "sasl"].map(|name| (name, free_address()));
    for (name, address) in listeners {
        options = options.set("listen", name, &format!("[\"{address}\"]"));
    }
    let server = Server::start_with(options);
    let imaps = ("imaps", server.access().imaps);
    (server, [&listeners[..], &[imaps]].concat())
}

fn bearer(issuer: &Issuer, named: &str, user: &str) -> String {
    format!("user={named}\u{1}auth=Bearer {}\u{1}\u{1}", issuer.token(user, "mail", 3_000))
}

#[test]
fn every_credential_follows_the_source_on_every_protocol() {
    let (scratch, issuer) = (Scratch::new(), Issuer::start(ANN));
    let validity = Validity { issued: Clock::system().now(), lasts: Duration::from_secs(86_400) };
    let ca = CertificateAuthority::create("Clients", validity).expect("a CA");
    let store =
        |password: &str, fields: &str| scratch.file("users", format!("{ANN}:{password}::::::{fields}\n"));
    let options = with_issuer(with_source("passwd-file"), &issuer)
        .set("identity", "passwd_file", &quoted(&store(HASH, "")))
        .set("auth", "master_users", &format!("[{:?}]", ACCOUNTS[0]))
        .set("tls", "client_ca_file", &quoted(&scratch.file("clients.pem", ca.certificate_pem())));
    let (server, listeners) = start_on_all_protocols(options);
    let own = ca.issue_client(ANN, validity).unwrap();
    let trusted = std::fs::read(&server.access().certificates.ca).unwrap();
    // A resumed session would not present the certificate.
    let tls = || {
        MailClient::with_client_certificate(&own, &trusted, OfferedVersions::All, Clock::system())
            .unwrap()
            .config()
    };

    // The account is created by a token, without `accounts_by_token`.
    let token = bearer(&issuer, ANN, ANN);
    assert!(authenticate(listeners[0], &tls(), "XOAUTH2", &token));
    let credentials = [
        ("PLAIN", format!("\0{ANN}\0Hello world!")),
        ("PLAIN", format!("\0{ANN}\0{}", add_app_password(&server, ANN))),
        ("PLAIN", format!("{ANN}\0{}\0{PASSWORD}", ACCOUNTS[0])),
        ("XOAUTH2", bearer(&issuer, ANN, ANN)),
        ("XOAUTH2", bearer(&issuer, "", ANN)),
        ("EXTERNAL", ANN.to_owned()),
    ];
    let check = |state: &str, expected: bool| {
        std::thread::scope(|scope| {
            for (listener, (mechanism, message)) in
                listeners.iter().flat_map(|listener| credentials.iter().map(move |one| (*listener, one)))
            {
                // The MTA ends the TLS connection of a submission.
                if (listener.0, *mechanism) != ("sasl", "EXTERNAL") {
                    scope.spawn(move || {
                        assert_eq!(
                            authenticate(listener, &tls(), mechanism, message),
                            expected,
                            "{state} {listener:?} {message:?}"
                        )
                    });
                }
            }
        });
    };
    for (password, fields, expected) in [
        (HASH, "nologin", false),
        (HASH, "allow_nets=192.0.2.0/24,127.0.0.1 colour=red", true),
        (HASH, "allow_nets=192.0.2.0/24", false),
        (HASH, "allow_nets=nonsense", false),
        (HASH, "check_client_fp=00", false),
        (&format!("!{HASH}"), "", false),
        (HASH, "", true),
    ] {
        store(password, fields);
        check(fields, expected);
        assert!(deliver(&server, ANN).starts_with("250"), "{fields}");
    }
    assert_eq!(server.output().matches("colour").count(), 1);
    let _empty = scratch.file("users", "# Nobody.");
    check("removed", false);
}

#[test]
fn further_issuer_speaks_only_for_its_domains() {
    let (main, other, stranger) = (Issuer::start(ANN), Issuer::start(ANN), Issuer::start(ANN));
    let server = Server::start_with(
        with_issuer(ServerOptions::default(), &main)
            .set("identity", "accounts_by_token", "true")
            .set("oauth", "other_issuers", &format!("[\"{}={}\"]", other.url(""), other.url("/keys")))
            .set("oauth", "issuer_domains", &format!("[\"Example.net={}\"]", other.url(""))),
    );
    for (issuer, user, expected) in [
        (&main, ANN, "a OK"),
        (&other, "bob@example.net", "a OK"),
        (&other, ANN, "+ "),
        (&stranger, "bob@example.net", "+ "),
    ] {
        let mut client = Imap::connect(server.access()).expect("a greeting");
        let line = format!("a AUTHENTICATE XOAUTH2 {}\r\n", STANDARD.encode(bearer(issuer, user, user)));
        client.send(line.as_bytes()).expect("a connection");
        let response = client.read_response(Duration::from_secs(60)).expect("a response");
        assert!(response.starts_with(expected.as_bytes()), "{user}: {}", response.escape_ascii());
    }
}
