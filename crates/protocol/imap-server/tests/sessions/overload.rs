//! Under overload, newcomers are refused and everyone else is served. Work for a client that has gone is dropped.

use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use listener::{ByteStream, Security};
use mailstore::account::QuotaLimits;
use testkit::transcript::Peer;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::replicas::Loss;
use crate::support::{PASSWORD, Server, USER, append, is_ok, tagged};

const USERS: u32 = 100;
const CALL_TIME: Duration = Duration::from_millis(10);

/// Connects from an address of its own, so that no limit per address applies.
async fn connect(server: &Server, number: u32, is_reset: &Arc<AtomicBool>) -> Peer {
    let (client, stream) = tokio::io::duplex(64 * 1024);
    let address = Ipv4Addr::from(u32::from(Ipv4Addr::LOCALHOST) + number);
    let stream = Resettable(stream, Arc::clone(is_reset));
    server.proxy.spawn(stream, address.into(), Security::Plain);
    let mut peer = Peer::new(Box::new(client));
    peer.until("* OK").await;
    peer
}

/// Returns the LOGIN of one of many users. The sessions of a single account would only take turns among themselves.
fn login_of(number: u32) -> String {
    format!("LOGIN user{}@example.org {PASSWORD}", number % USERS)
}

/// Returns a server on which each of them has a message.
async fn populated() -> Arc<Server> {
    let server = Server::local();
    for number in 0..USERS {
        let _ =
            server.store.add_account(&format!("user{number}@example.org"), PASSWORD, QuotaLimits::default());
        let mut peer = connect(&server, number, &Arc::default()).await;
        assert!(is_ok(&peer.command("a", &login_of(number)).await));
        append(&mut peer, "Subject: x\r\n\r\n").await;
    }
    Arc::new(server)
}

/// Checks for mail, and returns whether the login was admitted.
async fn check_mail(server: Arc<Server>, number: u32) -> bool {
    let (mut peer, began) = (connect(&server, number, &Arc::default()).await, tokio::time::Instant::now());
    let login = peer.command("a", &login_of(number)).await;
    if !is_ok(&login) {
        assert!(tagged(&login).starts_with("* BYE [UNAVAILABLE]"), "{login:?}");
        return false;
    }
    for command in ["LIST \"\" *", "SELECT INBOX", "FETCH 1 BODY.PEEK[HEADER]", "LOGOUT"] {
        assert!(is_ok(&peer.command("b", command).await), "{command}");
    }
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
    true
}

/// Starts so many checks at equal intervals, and returns how many were served.
async fn offer(server: &Arc<Server>, checks: u32, interval: Duration) -> usize {
    let mut running = JoinSet::new();
    for number in 0..checks {
        running.spawn(check_mail(Arc::clone(server), number));
        sleep(interval).await;
    }
    running.join_all().await.into_iter().filter(|is_served| *is_served).count()
}

#[tokio::test(start_paused = true)]
async fn threefold_load_is_shed_and_established_sessions_go_on() {
    let server = populated().await;
    let mut established = server.selected().await;
    server.replicas.set_call_time(CALL_TIME);
    // A user's first check fills the caches that most checks of the load find.
    assert!(check_mail(Arc::clone(&server), 0).await);
    let began = tokio::time::Instant::now();
    assert!(check_mail(Arc::clone(&server), 0).await);
    let check_time = began.elapsed();
    let working = async {
        loop {
            let began = tokio::time::Instant::now();
            assert!(is_ok(&established.command("n", "NOOP").await));
            assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
            sleep(Duration::from_secs(1)).await;
        }
    };
    let served = tokio::select! {
        served = offer(&server, 1200, check_time / 3) => served,
        () = working => unreachable!(),
    };
    assert!((320..600).contains(&served), "{served} served, of a capacity of 400");
    assert_eq!(offer(&server, 50, check_time * 2).await, 50);
}

#[tokio::test(start_paused = true)]
async fn failover_sheds_nobody() {
    for loss in Loss::ALL {
        let server = populated().await;
        server.replicas.lose_leader(loss);
        assert_eq!(offer(&server, 200, Duration::from_millis(5)).await, 200, "{loss:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reset_drops_logins_and_reads_but_no_change() {
    let login = format!("LOGIN {USER} {PASSWORD}");
    // Fetching it takes several calls.
    let body = "x".repeat(mailstore::small_read::BYTES_MAX as usize);
    let cases = [
        (login.as_str(), false),
        ("SEARCH TEXT x", false),
        ("FETCH 1 BODY.PEEK[]", false),
        ("APPEND INBOX {1+}\r\nx", true),
    ];
    for ((command, is_change), is_gone) in cases.into_iter().flat_map(|case| [(case, false), (case, true)]) {
        let (server, is_reset) = (Server::local(), Arc::<AtomicBool>::default());
        let mut other = server.logged_in().await;
        append(&mut other, &format!("Subject: x\r\n\r\n{body}")).await;
        let mut peer = connect(&server, 0, &is_reset).await;
        if command != login {
            peer.command("a", &login).await;
            peer.command("b", "SELECT INBOX").await;
        }
        sleep(CALL_TIME).await;
        server.replicas.set_call_time(Duration::from_secs(3));
        let calls = server.replicas.fault_points();
        peer.send(format!("c {command}\r\n").as_bytes()).await;
        is_reset.store(is_gone, Ordering::Relaxed);
        sleep(Duration::from_secs(60)).await;
        let is_read = command != login && !is_change;
        let has_worked = server.replicas.fault_points() > calls + u64::from(is_read);
        assert_eq!(has_worked, is_change || !is_gone, "{command}, gone: {is_gone}");
        server.replicas.set_call_time(Duration::ZERO);
        let messages = format!("* STATUS INBOX (MESSAGES {})", 1 + u8::from(is_change));
        assert_eq!(other.command("s", "STATUS INBOX (MESSAGES)").await[0], messages);
    }
}

/// A stream that reports a reset on request.
struct Resettable(DuplexStream, Arc<AtomicBool>);

impl ByteStream for Resettable {
    fn is_reset(&self) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

impl AsyncRead for Resettable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Resettable {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
