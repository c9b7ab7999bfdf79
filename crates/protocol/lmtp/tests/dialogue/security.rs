//! STARTTLS (RFC 3207).

use std::time::Duration;

use lmtp::Lmtp;
use testkit::TlsPair;
use tls::MailClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::fake::Fake;
use crate::harness::{Client, options, parts};

const DEADLINE: Duration = Duration::from_secs(5);

struct Fixture {
    role: Lmtp,
    client: MailClient,
    fake: Fake,
}

fn fixture() -> Fixture {
    let (tls, fake) = (TlsPair::default(), Fake::default());
    let mut parts = parts(&fake);
    parts.starttls = Some(tls.server);
    Fixture { role: Lmtp::new(options(), parts), client: tls.client, fake }
}

#[tokio::test(start_paused = true)]
async fn mail_is_delivered_over_tls() {
    let fixture = fixture();
    let mut plain = Client::connect(&fixture.role);
    let offered = plain.request("LHLO client.example.org").await;
    assert!(offered.ends_with("250 STARTTLS\r\n"), "{offered}");
    plain.expect(&[("STARTTLS", "220 2.0.0")]).await;
    let Client { stream, mut served } = plain;
    let connected = fixture.client.connect(stream, "localhost", DEADLINE).await;
    let mut secure = connected.expect("TLS");
    let dialogue = "MAIL FROM:<a@example.org>\r\nLHLO client.example.org\r\nSTARTTLS\r\n\
                    MAIL FROM:<a@example.org>\r\nRCPT TO:<b@example.org>\r\nDATA\r\nx\r\n.\r\nQUIT\r\n";
    secure.write_all(dialogue.as_bytes()).await.expect("a connection");
    let mut received = String::new();
    secure.read_to_string(&mut received).await.expect("a close_notify");
    let codes: Vec<&str> = received
        .lines()
        .filter(|line| line.as_bytes().get(3) == Some(&b' '))
        .filter_map(|line| line.get(..3))
        .collect();
    assert_eq!(codes, ["503", "250", "503", "250", "250", "354", "250", "221"], "{received}");
    assert!(!received.contains("250 STARTTLS"));
    served.join_next().await;
    let delivered = fixture.fake.log.delivered.lock().expect("not poisoned").clone();
    let content = String::from_utf8_lossy(&delivered[0].content).into_owned();
    assert!(content.contains("with LMTPS id"), "{content}");
}

/// CVE-2011-0411: input pipelined after STARTTLS is unprotected.
#[tokio::test(start_paused = true)]
async fn input_after_starttls_closes_the_connection() {
    let fixture = fixture();
    let mut client = Client::connect(&fixture.role);
    client.request("LHLO x").await;
    client.send(b"STARTTLS\r\nMAIL FROM:<evil@example.org>\r\n").await;
    let (received, closed) = client.receive().await;
    assert!(received.starts_with("503 5.5.1") && closed, "{received}");
}

#[tokio::test(start_paused = true)]
async fn a_failed_handshake_ends_the_connection() {
    let fixture = fixture();
    let mut client = Client::connect(&fixture.role);
    client.expect(&[("LHLO x", "250"), ("STARTTLS", "220")]).await;
    client.send(b"MAIL FROM:<a@example.org>\r\n").await;
    let (_, closed) = client.receive().await;
    assert!(closed);
}

#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_a_handshake() {
    let fixture = fixture();
    let mut client = Client::connect(&fixture.role);
    client.expect(&[("LHLO x", "250"), ("STARTTLS", "220")]).await;
    fixture.role.shut_down().await;
    let (_, closed) = client.receive().await;
    assert!(closed);
}
