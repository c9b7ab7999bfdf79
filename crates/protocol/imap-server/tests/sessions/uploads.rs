//! One account's uploads leave spool space and connections for others.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use router::SpoolOptions;
use testkit::transcript::Peer;

use crate::support::{PASSWORD, Server, append, is_ok, local_options, tagged};

const OTHER: &str = "other@example.org";
const KIB: usize = 1024;

/// Starts an APPEND and sends only part of the message.
async fn begin(server: &Server, bytes: usize, come: usize) -> Peer {
    let mut peer = server.logged_in().await;
    peer.send(format!("ap APPEND INBOX {{{bytes}}}\r\n").as_bytes()).await;
    peer.until("+").await;
    peer.send(&vec![b'x'; come]).await;
    // Wait until the server has consumed it.
    tokio::time::sleep(Duration::from_secs(1)).await;
    peer
}

#[tokio::test(start_paused = true)]
async fn one_account_cannot_fill_the_spool() {
    let spool = SpoolOptions {
        total_bytes_max: 1024 * KIB as u64,
        account_bytes_max: 512 * KIB as u64,
        ..SpoolOptions::default()
    };
    let server = Server::with_spool(spool);
    let _ = server.store.add_account(OTHER, PASSWORD, QuotaLimits::default());
    let mut unfinished = begin(&server, 400 * KIB, 320 * KIB).await;
    let mut second = server.logged_in().await;
    let message = "x".repeat(300 * KIB);
    let refused = append(&mut second, &message).await;
    assert!(tagged(&refused).starts_with("ap NO [LIMIT] "), "{refused:?}");
    // The rejected upload has released its space, and the session continues.
    assert!(is_ok(&append(&mut second, &"x".repeat(100 * KIB)).await));

    let mut other = server.greeted().await;
    assert!(is_ok(&other.command("in", &format!("LOGIN {OTHER} {PASSWORD}")).await));
    assert!(is_ok(&append(&mut other, &message).await));

    unfinished.send(&vec![b'x'; 80 * KIB]).await;
    unfinished.send(b"\r\n").await;
    assert!(is_ok(&unfinished.until("ap ").await));
    assert!(is_ok(&append(&mut second, &message).await));
}

/// A short URL can name a large message (RFC 4469); content over the quota must not be stored.
#[tokio::test(start_paused = true)]
async fn catenate_checks_quota_before_storing() {
    let limits = QuotaLimits { storage_bytes: Some(1000 * KIB as u64), ..QuotaLimits::default() };
    let server = Server::new(local_options(), limits);
    let mut peer = server.selected().await;
    assert!(is_ok(&append(&mut peer, &"x".repeat(300 * KIB)).await));
    let before = server.store.blobs();
    let url = "URL \"/INBOX/;UID=1\"";
    let copies = ["a", "b", "c"].map(|text| format!("CATENATE ({url} TEXT {{1+}}\r\n{text})"));
    let refused = peer.command("c", &format!("APPEND INBOX {}", copies.join(" "))).await;
    assert!(tagged(&refused).starts_with("c NO [OVERQUOTA] "), "{refused:?}");
    // The first two may have been stored by then.
    assert!(server.store.blobs() <= before + 2);
    // RFC 8508 §3.2: the old message's quota counts toward the new one.
    let larger = format!("REPLACE 1 INBOX CATENATE ({url} {url} {url} TEXT {{1+}}\r\nx)");
    assert!(is_ok(&peer.command("r", &larger).await));
}

/// Three clients with a 150 MB attachment each take more than an hour over a slow link.
#[tokio::test(start_paused = true)]
async fn slow_upload_succeeds_and_endless_upload_times_out() {
    let server = Server::new(local_options(), QuotaLimits::default());
    let (pieces, pause) = (200, Duration::from_secs(50));
    let mut slow = begin(&server, (pieces + 1) * KIB, KIB).await;
    for _ in 0..pieces {
        tokio::time::sleep(pause).await;
        slow.send(&[b'x'; KIB]).await;
    }
    slow.send(b"\r\n").await;
    assert!(is_ok(&slow.until("ap ").await));

    let begun = tokio::time::Instant::now();
    let mut endless = begin(&server, 10_000 * KIB, KIB).await;
    let dripping = async {
        loop {
            tokio::time::sleep(pause).await;
            endless.send(b"x").await;
            if begun.elapsed() > Duration::from_secs(4 * 3600) {
                break;
            }
        }
    };
    dripping.await;
    let received = endless.until("* BYE").await;
    assert_eq!(tagged(&received), "* BYE [LIMIT] Message took too long");
}
