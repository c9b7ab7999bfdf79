//! Concurrent upload of the messages of one APPEND (RFC 3502).

use std::time::Duration;

use testkit::transcript::{Peer, ServerEvent};

use crate::support::{Server, is_ok, tagged};

const KIB: usize = 1024;

/// Appends messages of these sizes as non-synchronizing literals.
async fn append_all(peer: &mut Peer, sizes: &[usize]) -> Vec<String> {
    let messages = sizes.iter().map(|size| format!(" {{{size}+}}\r\n{}", "x".repeat(*size)));
    let command = format!("APPEND INBOX{}", messages.collect::<String>());
    peer.command("a", &command).await
}

/// Announces the next message and returns the server's response.
async fn announce(peer: &mut Peer, size: usize) -> String {
    peer.send(format!(" {{{size}}}\r\n").as_bytes()).await;
    match peer.receive().await {
        ServerEvent::Response(response) => response,
        other => panic!("{other:?}"),
    }
}

async fn assert_empty(server: &Server) {
    let status = server.logged_in().await.command("s", "STATUS INBOX (MESSAGES)").await;
    assert_eq!(status.first().map(String::as_str), Some("* STATUS INBOX (MESSAGES 0)"));
    assert_eq!(server.store.blobs(), 0);
}

/// docs/internals/invariants.md, 6: UIDs follow the order of the command.
#[tokio::test(start_paused = true)]
async fn messages_keep_their_order_regardless_of_upload_order() {
    let server = Server::local();
    let mut peer = server.selected().await;
    // The first upload has to be retried.
    server.store.break_uploads(1);
    let sizes = [200 * KIB, 10, 100 * KIB, 20, 2000 * KIB, 30, 70 * KIB];
    let appended = append_all(&mut peer, &sizes).await;
    assert!(is_ok(&appended) && tagged(&appended).contains(" 1:7] "), "{appended:?}");
    let fetched = peer.command("f", "FETCH 1:* RFC822.SIZE").await;
    for (size, (number, line)) in sizes.iter().zip((1..).zip(&fetched)) {
        assert_eq!(*line, format!("* {number} FETCH (RFC822.SIZE {size})"));
    }
}

/// docs/internals/invariants.md, 9: all or none.
#[tokio::test(start_paused = true)]
async fn one_failed_upload_rejects_all_messages() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    server.store.break_uploads(u32::MAX);
    let refused = append_all(&mut peer, &[1, 100 * KIB, 1]).await;
    assert!(tagged(&refused).starts_with("a NO [UNAVAILABLE] "), "{refused:?}");
    assert!(is_ok(&peer.command("n", "NOOP").await));
    // With synchronizing literals, no further message is requested.
    peer.send(b"b APPEND INBOX").await;
    for size in [1, 100 * KIB] {
        assert!(announce(&mut peer, size).await.starts_with('+'));
        peer.send(&vec![b'x'; size]).await;
    }
    tokio::time::sleep(Duration::from_secs(40)).await;
    let refused = announce(&mut peer, 1).await;
    assert!(refused.starts_with("b NO [UNAVAILABLE] "), "{refused}");
    server.store.break_uploads(0);
    assert_empty(&server).await;
}

#[tokio::test(start_paused = true)]
async fn disconnect_between_messages_leaves_nothing() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    server.store.break_uploads(u32::MAX);
    peer.send(b"a APPEND INBOX").await;
    for size in [1, 100 * KIB, 100 * KIB] {
        assert!(announce(&mut peer, size).await.starts_with('+'));
        peer.send(&vec![b'x'; size]).await;
    }
    drop(peer);
    tokio::time::sleep(Duration::from_secs(1)).await;
    // Any upload still running would now succeed.
    server.store.break_uploads(0);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_empty(&server).await;
}

/// docs/internals/reliability.md, "Hostile clients": a storage that accepts nothing does not make messages pile up.
#[tokio::test(start_paused = true)]
async fn uploads_in_flight_are_bounded() {
    // Small messages go inline with the commit, up to 1 MiB. Uploads in flight are limited to another 1 MiB and to 16
    // messages.
    for (size, messages) in [(100 * KIB, 10), (8 * KIB, 128 + 16), (2000 * KIB, 1)] {
        let server = Server::local();
        let mut peer = server.logged_in().await;
        server.store.break_uploads(u32::MAX);
        peer.send(b"a APPEND INBOX").await;
        let mut invited = 0;
        let refused = loop {
            let reply = announce(&mut peer, size).await;
            if !reply.starts_with('+') {
                break reply;
            }
            invited += 1;
            peer.send(&vec![b'x'; size]).await;
        };
        assert!(refused.starts_with("a NO [UNAVAILABLE] "), "{refused}");
        assert_eq!(invited, messages, "of {size} bytes");
    }
}
