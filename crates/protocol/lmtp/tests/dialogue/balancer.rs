//! LMTP behind a load balancer that uses the PROXY protocol.

use listener::Networks;
use lmtp::LmtpOptions;

use crate::fake::Fake;
use crate::harness::{Client, options, role};

/// The harness connects from 192.0.2.1.
fn behind_a_balancer() -> LmtpOptions {
    LmtpOptions {
        networks: Networks {
            balancers: vec!["192.0.2.0/24".parse().expect("a network")],
            ..Networks::default()
        },
        ..options()
    }
}

/// RFC 5321 §4.4: the trace fields name the sending client.
#[tokio::test(start_paused = true)]
async fn trace_names_the_mta_behind_the_balancer() {
    let fake = Fake::default();
    let mut client = Client::connect(&role(behind_a_balancer(), &fake));
    client.send(b"PROXY TCP4 198.51.100.7 192.0.2.1 50000 24\r\n").await;
    assert!(client.receive().await.0.starts_with("220 "));
    let dialogue = [
        ("LHLO mx.example.org", "250"),
        ("MAIL FROM:<a@example.org>", "250"),
        ("RCPT TO:<b@example.org>", "250"),
        ("DATA", "354"),
        ("x\r\n.", "250"),
    ];
    client.expect(&dialogue).await;
    let delivered = fake.log.delivered.lock().expect("not poisoned").clone();
    let message = String::from_utf8_lossy(&delivered[0].content).into_owned();
    assert!(message.contains("[198.51.100.7]"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn missing_or_unexpected_proxy_header_gets_421() {
    let fake = Fake::default();
    let mut silent = Client::connect(&role(behind_a_balancer(), &fake));
    silent.send(b"LHLO mx.example.org\r\n").await;
    let (received, over) = silent.receive().await;
    assert!(received.starts_with("421 4.3.2 No valid PROXY header"), "{received}");
    assert!(over);
    let mut stranger = Client::connect(&role(options(), &fake));
    stranger.send(b"PROXY TCP4 198.51.100.7 192.0.2.1 50000 24\r\n").await;
    let (received, over) = stranger.receive().await;
    let last = received.lines().last().unwrap_or_default();
    assert!(last.starts_with("421 4.3.2 The PROXY protocol"), "{received}");
    assert!(over);
}
