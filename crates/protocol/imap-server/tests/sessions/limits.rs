//! Limits on the input and output that a client can make the server buffer.

use std::time::Duration;

use listener::Security;
use mailstore::account::QuotaLimits;
use testkit::transcript::{Peer, ServerEvent};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Server, append, is_ok, local_options, tagged};

/// Asserts that the command gets a response and the connection closes with BYE.
async fn assert_ended(peer: &mut Peer, tag: &str) {
    let begun = tokio::time::Instant::now();
    let received = peer.until("* BYE").await;
    assert!(begun.elapsed() < Duration::from_secs(1), "{received:?}");
    assert!(
        received
            .iter()
            .any(|line| line.starts_with(&format!("{tag} BAD")) || line.starts_with(&format!("{tag} NO"))),
        "{received:?}"
    );
    assert!(tagged(&received).starts_with("* BYE"), "{received:?}");
    assert_eq!(peer.receive().await, ServerEvent::Closed);
}

/// docs/internals/reliability.md, "Hostile clients": a SASL message longer than the line limit is not buffered.
#[tokio::test(start_paused = true)]
async fn overlong_sasl_message_closes_connection() {
    let server = Server::local();
    let mut peer = server.greeted().await;
    peer.send(b"a AUTHENTICATE PLAIN\r\n").await;
    peer.until("+").await;
    peer.send(&[b'x'; 17_000]).await;
    assert_ended(&mut peer, "a").await;
}

/// Asserts that the rest of the current line is discarded and the session continues.
async fn assert_continues(peer: &mut Peer) {
    peer.send(b" b LOGOUT\r\nn NOOP\r\n").await;
    let received = peer.until("n ").await;
    assert!(is_ok(&received), "{received:?}");
    assert!(received.iter().all(|line| !line.starts_with("* BYE")), "{received:?}");
}

#[tokio::test(start_paused = true)]
async fn overlong_line_ends_only_idle() {
    let server = Server::local();
    let mut peer = server.selected().await;
    peer.send(b"i IDLE\r\n").await;
    peer.until("+").await;
    peer.send(&[b'x'; 300_000]).await;
    assert!(is_ok(&peer.until("i ").await));
    assert_eq!(tagged(&peer.until("* BAD").await), "* BAD The command line is too long");
    assert_continues(&mut peer).await;
}

/// The message is rejected for its NUL; the line after it must not be buffered either.
#[tokio::test(start_paused = true)]
async fn overlong_line_after_rejected_message_is_discarded() {
    let server = Server::local();
    let mut peer = server.selected().await;
    peer.send(b"a APPEND INBOX {3}\r\n").await;
    peer.until("+").await;
    peer.send(b"a\0c").await;
    peer.send(&[b'x'; 300_000]).await;
    assert!(tagged(&peer.until("a ").await).starts_with("a NO [CANNOT]"));
    assert_continues(&mut peer).await;
}

/// RFC 7888 §4: a non-synchronizing literal arrives regardless. Exceeding the quota must not end the session.
#[tokio::test(start_paused = true)]
async fn rejected_message_is_discarded() {
    let limits = QuotaLimits { storage_bytes: Some(1024), ..QuotaLimits::default() };
    let server = Server::new(local_options(), limits);
    let mut peer = server.selected().await;
    let refused = append(&mut peer, &"b LOGOUT\r\n".repeat(100_000)).await;
    assert!(tagged(&refused).starts_with("ap NO [OVERQUOTA]"), "{refused:?}");
    assert!(is_ok(&peer.command("n", "NOOP").await));
}

/// docs/internals/reliability.md, "Hostile clients": before login a connection costs 64 KiB, even if the client pipelines many
/// commands and reads no response. The final read shows how much the server buffered.
#[tokio::test(start_paused = true)]
async fn unread_responses_are_bounded_before_login() {
    const WIRE_BYTES: usize = 17 * 1024;
    let server = Server::local();
    let (mut client, stream) = tokio::io::duplex(WIRE_BYTES);
    let peer = "127.0.0.1".parse().unwrap();
    server.proxy.spawn(stream, peer, Security::Plain);
    let commands = "a CAPABILITY\r\n".repeat(1_150);
    client.write_all(commands.as_bytes()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(181)).await;
    let mut held = Vec::new();
    client.read_to_end(&mut held).await.unwrap();
    assert!(held.len() < WIRE_BYTES + 32 * 1024, "{} bytes", held.len());
}

/// After login, the session's limit bounds the responses that a client does not read.
#[tokio::test(start_paused = true)]
async fn unread_responses_are_bounded_after_login() {
    let server = Server::local();
    let mut peer = server.selected().await;
    let calls = server.store.calls();
    let commands = "a CAPABILITY\r\n".repeat(999) + "b STATUS INBOX (MESSAGES)\r\n";
    peer.send(commands.as_bytes()).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(server.store.calls(), calls, "responses pile up although the client does not read");
    assert!(tagged(&peer.until("b ").await).starts_with("b OK"));
}
