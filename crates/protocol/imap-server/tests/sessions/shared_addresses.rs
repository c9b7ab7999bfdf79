//! Many users behind one address, and how they are distinguished: shared networks, load balancers and webmails.

use std::sync::Arc;
use std::time::Duration;

use imap_server::ProxyOptions;
use listener::{ConnectionLimits, Networks, Security};
use testkit::TlsPair;
use testkit::transcript::{Peer, ServerEvent};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::security::line;
use crate::support::{PASSWORD, Server, USER, is_ok, local_options, tagged};

const BALANCER: &str = "10.0.0.1";
const WEBMAIL: &str = "192.0.2.80";

impl Server {
    /// Connects from an address.
    fn open_from(&self, address: &str, security: Security) -> DuplexStream {
        let (client, server) = tokio::io::duplex(64 * 1024);
        self.proxy.spawn(server, address.parse().unwrap(), security);
        client
    }

    /// Connects through a load balancer that sends this header, and returns the first response line.
    async fn connect_via_balancer(&self, header: &str) -> (Peer, String) {
        let mut stream = self.open_from(BALANCER, Security::Plain);
        stream.write_all(header.as_bytes()).await.unwrap();
        first_line(stream).await
    }
}

async fn first_line(stream: DuplexStream) -> (Peer, String) {
    let mut peer = Peer::new(Box::new(stream));
    match peer.receive().await {
        ServerEvent::Response(line) => (peer, line),
        other => (peer, format!("{other:?}")),
    }
}

fn server(limits: ConnectionLimits) -> Server {
    let networks = Networks {
        shared: vec!["192.0.2.0/24".parse().unwrap()],
        balancers: vec!["10.0.0.0/24".parse().unwrap()],
        ..Networks::default()
    };
    let options = ProxyOptions {
        connections: ConnectionLimits { networks, ..limits },
        webmails: vec!["192.0.2.80/32".parse().unwrap()],
        ..local_options()
    };
    Server::new(options, Default::default())
}

/// The network is not configured as shared. 25 users mistype, which holds their connections for a while without
/// affecting the others.
#[tokio::test(start_paused = true)]
async fn office_behind_one_address_is_served() {
    let server = Server::local();
    let mut office = Vec::new();
    for _ in 0..60 {
        let (peer, greeting) = first_line(server.open_from("127.0.0.1", Security::Plain)).await;
        assert!(greeting.starts_with("* OK "), "{greeting}");
        office.push(peer);
    }
    for peer in office.iter_mut().take(25) {
        peer.send(b"a LOGIN demo@example.org mistyped\r\n").await;
    }
    let begun = tokio::time::Instant::now();
    let mut other = server.logged_in().await;
    assert!(is_ok(&other.command("a", "SELECT INBOX").await));
    assert!(begun.elapsed() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn shared_network_has_its_own_limits() {
    let server = server(ConnectionLimits {
        before_login_per_peer_max: 1,
        before_login_per_shared_peer_max: 3,
        ..ConnectionLimits::default()
    });
    for (address, served) in [("198.51.100.1", 1), ("192.0.2.7", 3)] {
        let mut greeted = Vec::new();
        for _ in 0..served {
            let (peer, greeting) = first_line(server.open_from(address, Security::Plain)).await;
            assert!(greeting.starts_with("* OK "), "{greeting}");
            greeted.push(peer);
        }
        let (_, refusal) = first_line(server.open_from(address, Security::Plain)).await;
        assert!(refusal.starts_with("* BYE [UNAVAILABLE] Too many connections"), "{refusal}");
    }
}

/// The rejection follows the client's handshake. Without one, neither the client nor its user would see the reason.
#[tokio::test(start_paused = true)]
async fn rejection_is_sent_over_tls() {
    let (server, tls) =
        (server(ConnectionLimits { total_max: 0, ..ConnectionLimits::default() }), TlsPair::default());
    let stream = server.open_from("198.51.100.1", Security::Implicit(Arc::clone(&tls.server)));
    let mut stream = tls.client.connect(stream, "localhost", Duration::from_secs(10)).await.unwrap();
    let mut received = String::new();
    stream.read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "* BYE [UNAVAILABLE] Too busy, come back later\r\n");
}

#[tokio::test(start_paused = true)]
async fn limits_use_the_proxy_header_address() {
    let server = server(ConnectionLimits { before_login_per_peer_max: 1, ..ConnectionLimits::default() });
    let header = |client: &str| format!("PROXY TCP4 {client} 10.0.0.9 50000 143\r\n");
    let (_one, greeting) = server.connect_via_balancer(&header("198.51.100.1")).await;
    assert!(greeting.starts_with("* OK "), "{greeting}");
    let (mut other, greeting) = server.connect_via_balancer(&header("198.51.100.2")).await;
    assert!(greeting.starts_with("* OK "), "{greeting}");
    let (_, refusal) = server.connect_via_balancer(&header("198.51.100.1")).await;
    assert!(refusal.starts_with("* BYE [UNAVAILABLE] Too many connections"), "{refusal}");
    // The load balancer's own health check.
    let (_, greeting) = server.connect_via_balancer("PROXY UNKNOWN\r\n").await;
    assert!(greeting.starts_with("* OK "), "{greeting}");
    let login = other.command("a", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(tagged(&login).starts_with("a NO [PRIVACYREQUIRED]"), "{login:?}");
    // A client on the load balancer's host is not local to this one: its password crosses the network.
    let (mut local, _) = server.connect_via_balancer(&header("127.0.0.1")).await;
    let login = local.command("a", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(tagged(&login).starts_with("a NO [PRIVACYREQUIRED]"), "{login:?}");
}

#[tokio::test(start_paused = true)]
async fn balancer_without_proxy_header_gets_an_explanation() {
    let (server, tls) = (server(ConnectionLimits::default()), TlsPair::default());
    for first in ["", "PROXY TCP4 198.51.100.1", "a CAPABILITY\r\n"] {
        let (_, refusal) = server.connect_via_balancer(first).await;
        assert!(refusal.starts_with("* BYE [UNAVAILABLE] No valid PROXY header"), "{first:?}: {refusal}");
    }
    // It passes a TLS handshake through, which is completed first.
    let stream = server.open_from(BALANCER, Security::Implicit(Arc::clone(&tls.server)));
    let mut stream = tls.client.connect(stream, "localhost", Duration::from_secs(10)).await.unwrap();
    let mut received = String::new();
    stream.read_to_string(&mut received).await.unwrap();
    assert!(received.starts_with("* BYE [UNAVAILABLE] No valid PROXY header"), "{received}");
}

#[tokio::test(start_paused = true)]
async fn proxy_header_from_untrusted_peer_is_rejected() {
    let server = server(ConnectionLimits::default());
    let mut stream = server.open_from("198.51.100.1", Security::Plain);
    stream.write_all(b"PROXY TCP4 192.0.2.7 10.0.0.9 50000 143\r\na CAPABILITY\r\n").await.unwrap();
    let mut received = String::new();
    stream.read_to_string(&mut received).await.unwrap();
    let lines: Vec<&str> = received.lines().collect();
    assert!(lines[0].starts_with("* OK "), "{received}");
    assert_eq!(lines[1..], ["* BYE The PROXY protocol is not expected from your address"]);
}

/// As Roundcube and others do with Dovecot.
#[tokio::test(start_paused = true)]
async fn webmail_supplies_originating_ip_in_id() {
    let server = server(ConnectionLimits { per_account_and_peer_max: 1, ..ConnectionLimits::default() });
    let tls = TlsPair::default();
    let log_in = async |from: &str, client: &str| {
        let stream = server.open_from(from, Security::Implicit(Arc::clone(&tls.server)));
        let stream = tls.client.connect(stream, "localhost", Duration::from_secs(10)).await;
        let mut peer = Peer::new(Box::new(stream.unwrap()));
        peer.receive().await;
        let id = format!("ID (\"name\" \"Roundcube\" \"x-originating-ip\" \"{client}\")");
        assert!(is_ok(&peer.command("a", &id).await));
        let login = peer.command("b", &format!("LOGIN {USER} {PASSWORD}")).await;
        (peer, is_ok(&login))
    };
    let (_one, served) = log_in(WEBMAIL, "198.51.100.1").await;
    assert!(served);
    let (mut other, served) = log_in(WEBMAIL, "198.51.100.2").await;
    assert!(served);
    let (_, served) = log_in(WEBMAIL, "198.51.100.1").await;
    assert!(!served, "one from each address");
    let (_elsewhere, served) = log_in("198.51.100.3", "203.0.113.1").await;
    assert!(served);
    let (_, served) = log_in("198.51.100.3", "203.0.113.2").await;
    assert!(!served, "other peers are not trusted");
    // RFC 8437: the connection's next user has a different address.
    assert!(is_ok(&other.command("c", "UNAUTHENTICATE").await));
    let id = "ID (\"name\" \"Roundcube\" \"x-originating-ip\" \"198.51.100.1\")";
    assert!(is_ok(&other.command("d", id).await));
    let login = other.command("e", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(tagged(&login).starts_with("e NO [LIMIT]"), "{login:?}");
    let (_another, served) = log_in(WEBMAIL, "198.51.100.2").await;
    assert!(served, "the first user has left");
}

/// RFC 3501 §6.2.1: anything sent in cleartext may be injected, including a webmail's originating address.
#[tokio::test(start_paused = true)]
async fn originating_ip_before_starttls_is_discarded() {
    let server = server(ConnectionLimits { per_account_and_peer_max: 1, ..ConnectionLimits::default() });
    let tls = TlsPair::default();
    let mut sessions = Vec::new();
    for _ in 0..2 {
        let mut stream = server.open_from(WEBMAIL, Security::StartTls(Arc::clone(&tls.server)));
        line(&mut stream).await;
        let commands = b"a ID (\"x-originating-ip\" \"198.51.100.1\")\r\nb STARTTLS\r\n";
        stream.write_all(commands).await.unwrap();
        while !line(&mut stream).await.starts_with("b OK") {}
        let stream = tls.client.connect(stream, "localhost", Duration::from_secs(10)).await;
        let mut peer = Peer::new(Box::new(stream.unwrap()));
        let login = peer.command("c", &format!("LOGIN {USER} {PASSWORD}")).await;
        assert!(is_ok(&login), "{login:?}");
        sessions.push(peer);
    }
}

/// Some clients try only SCRAM when it is advertised, which fails for imported password hashes.
#[tokio::test(start_paused = true)]
async fn scram_is_accepted_even_if_not_advertised() {
    for announce_scram in [true, false] {
        let mut options = local_options();
        options.logins.announce_scram = announce_scram;
        let server = Server::new(options, Default::default());
        let mut peer = server.greeted().await;
        let listed = peer.command("a", "CAPABILITY").await;
        let capabilities = listed.first().expect("a list");
        assert!(capabilities.contains(" AUTH=PLAIN"), "{capabilities}");
        assert_eq!(capabilities.contains("AUTH=SCRAM"), announce_scram, "{capabilities}");
        peer.send(b"b AUTHENTICATE SCRAM-SHA-256 biwsbj1kZW1vQGV4YW1wbGUub3JnLHI9bm9uY2U=\r\n").await;
        assert!(matches!(peer.receive().await, ServerEvent::Response(line) if line.starts_with("+ ")));
    }
}

/// RFC 3501 §6.2.2: a client may cancel an exchange, but not indefinitely.
#[tokio::test(start_paused = true)]
async fn cancelled_exchanges_count_as_failures() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    for number in 1..=3 {
        peer.send(b"a AUTHENTICATE SCRAM-SHA-256 biwsbj1kZW1vQGV4YW1wbGUub3JnLHI9bm9uY2U=\r\n").await;
        peer.until("+ ").await;
        peer.send(b"*\r\n").await;
        let received = peer.until("a ").await;
        assert_eq!(tagged(&received).starts_with("a BAD"), number < 3, "{received:?}");
    }
    assert!(tagged(&peer.until("* BYE").await).starts_with("* BYE [AUTHENTICATIONFAILED]"));
}
