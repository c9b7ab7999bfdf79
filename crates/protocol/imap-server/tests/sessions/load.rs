//! Client behaviour during shutdown and overload.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use imap_server::ProxyOptions;
use listener::Security;
use mailstore::account::QuotaLimits;
use testkit::transcript::{Peer, ServerEvent};
use testkit::{RecordedMetrics, TlsPair};
use tokio::io::AsyncWriteExt;

use crate::replicas::Loss;
use crate::security::line;
use crate::support::{Server, append, is_ok, local_options, tagged};

/// RFC 3501 §7.1.5: sessions get BYE gradually, and a running command completes.
#[tokio::test(start_paused = true)]
async fn shutdown_drains_sessions_and_completes_commands() {
    let server = Server::local();
    let mut appending = server.selected().await;
    appending.send(b"a APPEND INBOX {5}\r\n").await;
    appending.until("+").await;
    let mut waiting = Vec::new();
    for _ in 0..30 {
        waiting.push(server.selected().await);
    }
    let mut before_login = server.greeted().await;
    let begun = tokio::time::Instant::now();
    let ends = server.proxy.shut_down();
    let clients = async {
        assert_eq!(
            tagged(&before_login.until("* BYE").await),
            "* BYE [UNAVAILABLE] Server is stopping, connect again"
        );
        assert_eq!(begun.elapsed(), Duration::ZERO);
        let mut ended = Vec::new();
        for mut peer in waiting {
            assert!(tagged(&peer.until("* BYE").await).starts_with("* BYE [UNAVAILABLE]"));
            ended.push(begun.elapsed());
        }
        ended.dedup();
        assert!(ended.len() > 10, "{ended:?}");
        tokio::time::sleep(Duration::from_secs(20)).await;
        appending.send(b"hello\r\n").await;
        let received = appending.until("* BYE").await;
        assert!(received.iter().any(|line| line.starts_with("a OK [APPENDUID")), "{received:?}");
    };
    tokio::join!(ends, clients);
    assert!(begun.elapsed() < Duration::from_secs(30), "{:?}", begun.elapsed());
}

/// A command that does not finish is aborted at the deadline.
#[tokio::test(start_paused = true)]
async fn shutdown_has_a_deadline() {
    let server = Server::local();
    let mut appending = server.selected().await;
    appending.send(b"a APPEND INBOX {5}\r\n").await;
    appending.until("+").await;
    let begun = tokio::time::Instant::now();
    server.proxy.shut_down().await;
    assert!(begun.elapsed() <= Duration::from_secs(36), "{:?}", begun.elapsed());
    assert_eq!(appending.receive().await, ServerEvent::Closed);
}

/// A handshake can stall while the user is asked whether to trust the certificate.
#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_handshakes() {
    let (server, tls) = (Server::local(), TlsPair::default());
    let _silent = server.open_with(Security::Implicit(Arc::clone(&tls.server)));
    let mut upgrading = server.open_with(Security::StartTls(Arc::clone(&tls.server)));
    line(&mut upgrading).await;
    upgrading.write_all(b"a STARTTLS\r\n").await.unwrap();
    assert!(line(&mut upgrading).await.starts_with("a OK"));
    let begun = tokio::time::Instant::now();
    server.proxy.shut_down().await;
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

/// docs/internals/reliability.md, fault 16: while the storage is overloaded, new clients are rejected and existing sessions
/// continue.
#[tokio::test(start_paused = true)]
async fn overload_rejects_only_new_clients() {
    let mut server = Server::local();
    let overloaded = Arc::new(AtomicBool::new(false));
    let sign = Arc::clone(&overloaded);
    server = server.with_overload_sign(Arc::new(move || sign.load(Ordering::Relaxed)));
    let mut inside = server.selected().await;
    let mut before_login = server.greeted().await;
    overloaded.store(true, Ordering::Relaxed);
    let mut refused = Peer::new(Box::new(server.open()));
    assert!(
        matches!(refused.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE [UNAVAILABLE]"))
    );
    let calls = server.replicas.fault_points();
    // Some clients take any NO for a wrong password.
    before_login.send(b"a LOGIN demo@example.org secret\r\n").await;
    assert!(
        matches!(before_login.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE [UNAVAILABLE]"))
    );
    assert_eq!(server.replicas.fault_points(), calls, "the storage was called");
    assert!(is_ok(&append(&mut inside, "x").await));
    overloaded.store(false, Ordering::Relaxed);
    let mut again = server.greeted().await;
    assert!(is_ok(&again.command("b", "LOGIN demo@example.org secret").await));
}

/// Buffered memory is bounded across all clients.
#[tokio::test(start_paused = true)]
async fn full_buffers_reject_new_clients() {
    let options = ProxyOptions { buffered_bytes_max: 16 * 1024, ..local_options() };
    let server = Server::new(options, QuotaLimits::default());
    let mut peer = server.selected().await;
    append(&mut peer, &"x".repeat(200_000)).await;
    peer.send(b"f FETCH 1 BODY[]\r\n").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut refused = Peer::new(Box::new(server.open()));
    assert!(
        matches!(refused.receive().await, ServerEvent::Response(line) if line.starts_with("* BYE [UNAVAILABLE]"))
    );
    assert!(is_ok(&peer.until("f ").await));
    assert!(is_ok(&peer.command("n", "NOOP").await));
    server.greeted().await;
}

/// An unresponsive storage shows up as waiting commands. IDLE waits by choice and is not counted.
#[tokio::test(start_paused = true)]
async fn pending_commands_are_counted_until_completion() {
    let recorded = RecordedMetrics::default();
    let server = Server::local().with_meter(&recorded);
    let waiting = || recorded.sum("facteur_imap_commands_waiting");
    let (mut asking, mut idling) = (server.selected().await, server.selected().await);
    idling.send(b"a IDLE\r\n").await;
    idling.until("+").await;
    assert_eq!(waiting(), 0.0);
    server.replicas.lose_leader(Loss::KilledBefore);
    asking.send(b"b STATUS INBOX (MESSAGES)\r\n").await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(waiting(), 1.0);
    assert!(tagged(&asking.until("b ").await).starts_with("b OK"));
    assert_eq!(waiting(), 0.0);
    // A disconnect removes the client's command from the count.
    asking.send(b"c APPEND INBOX {5}\r\n").await;
    asking.until("+").await;
    assert_eq!(waiting(), 1.0);
    drop(asking);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(waiting(), 0.0);
}
