//! UNAUTHENTICATE (RFC 8437): successive users on one connection.

use std::time::Duration;

use imap_server::ProxyOptions;
use listener::ConnectionLimits;
use mailstore::account::QuotaLimits;
use mailstore::ports::SessionNotice;
use testkit::transcript::ServerEvent;

use crate::support::{PASSWORD, Server, USER, append, is_ok, local_options, tagged};

const OTHER: &str = "other@example.org";

/// §4.1, §8: whatever the first user enabled, the second gets none of their events and sees only their own mail.
#[tokio::test(start_paused = true)]
async fn next_user_sees_nothing_of_previous_one() {
    let server = Server::local();
    let _ = server.store.add_account(OTHER, PASSWORD, QuotaLimits::default());
    let mut peer = server.selected().await;
    assert!(is_ok(&append(&mut peer, "Subject: one\r\n\r\n").await));
    for command in [
        "ENABLE QRESYNC UTF8=ACCEPT",
        "COMPARATOR i;ascii-casemap",
        "CREATE Private",
        "SEARCH RETURN (SAVE UPDATE) ALL",
        "NOTIFY SET (selected (MessageNew (UID) MessageExpunge)) (personal (MessageNew MessageExpunge MailboxName))",
        "UNAUTHENTICATE",
    ] {
        let reply = peer.command("a", command).await;
        assert!(is_ok(&reply), "{reply:?}");
    }
    let login = peer.command("b", &format!("LOGIN {OTHER} {PASSWORD}")).await;
    assert!(is_ok(&login), "{login:?}");
    let mut first = server.selected().await;
    assert!(is_ok(&append(&mut first, "Subject: two\r\n\r\n").await));
    assert!(is_ok(&first.command("c", "CREATE Public").await));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(server.store.sessions(), 2, "the previous session was released");
    assert_eq!(peer.command("d", "NOOP").await.len(), 1, "no updates are sent");
    let listed = peer.command("e", "LIST \"\" *").await;
    let is_foreign = |line: &String| line.contains("Private") || line.contains("Public");
    assert!(is_ok(&listed) && !listed.iter().any(is_foreign), "{listed:?}");
    let selected = peer.command("f", "SELECT INBOX").await;
    assert!(selected.iter().any(|line| line == "* 0 EXISTS"), "{selected:?}");
    let compared = peer.command("g", "COMPARATOR").await;
    assert_eq!(compared[0], "* COMPARATOR i;unicode-casemap");
    peer.send(b"h IDLE\r\n").await;
    peer.until("+ ").await;
    assert!(is_ok(&append(&mut first, "Subject: three\r\n\r\n").await));
    assert_eq!(peer.receive().await, ServerEvent::Response("* OK Still here".to_owned()));
}

/// The registry has ended the session, so its notices no longer affect the connection.
#[tokio::test(start_paused = true)]
async fn connection_outlives_session() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("a", "UNAUTHENTICATE").await));
    tokio::time::sleep(Duration::from_secs(170)).await;
    assert_eq!(server.store.sessions(), 0);
    server.store.notify_sessions(&SessionNotice::Ended("Kicked"));
    let login = peer.command("b", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(is_ok(&login), "{login:?}");
    tokio::time::sleep(Duration::from_secs(1)).await;
    server.store.notify_sessions(&SessionNotice::Ended("Kicked"));
    assert_eq!(peer.receive().await, ServerEvent::Response("* BYE Kicked".to_owned()));
}

/// After UNAUTHENTICATE, the deadline and the line limit are those that follow the greeting.
#[tokio::test(start_paused = true)]
async fn pre_login_limits_apply_again() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    let long = format!("ID (\"name\" \"{}\")", "x".repeat(100_000));
    assert!(is_ok(&peer.command("a", &long).await));
    assert!(is_ok(&peer.command("b", "UNAUTHENTICATE").await));
    tokio::time::sleep(Duration::from_secs(181)).await;
    let end = peer.until("* BYE").await;
    assert!(tagged(&end).starts_with("* BYE No login in time"), "{end:?}");
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("b", "UNAUTHENTICATE").await));
    peer.send(format!("c {long}\r\n").as_bytes()).await;
    assert!(tagged(&peer.until("* BYE").await).starts_with("* BYE"));
}

/// §3 does not allow NO: a connection over the pre-auth limit gets OK, then BYE.
#[tokio::test(start_paused = true)]
async fn connection_counts_as_pre_auth_again() {
    let options = ProxyOptions {
        connections: ConnectionLimits {
            before_login_per_peer_max: 1,
            per_account_and_peer_max: 2,
            ..ConnectionLimits::default()
        },
        ..local_options()
    };
    let server = Server::new(options, QuotaLimits::default());
    let (mut one, mut other) = (server.logged_in().await, server.logged_in().await);
    assert!(is_ok(&one.command("a", "UNAUTHENTICATE").await));
    assert!(is_ok(&other.command("a", "UNAUTHENTICATE").await));
    let end = other.until("* BYE").await;
    assert!(tagged(&end).starts_with("* BYE [UNAVAILABLE] Too many connections"), "{end:?}");
    let login = one.command("b", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(is_ok(&login), "{login:?}");
    server.logged_in().await;
}

/// Owning one account gives no extra password guesses for another.
#[tokio::test(start_paused = true)]
async fn successful_login_does_not_reset_failures() {
    let mut options = local_options();
    options.logins.failures_max = 2;
    let server = Server::new(options, QuotaLimits::default());
    let mut peer = server.greeted().await;
    let wrong = peer.command("a", &format!("LOGIN {USER} wrong")).await;
    assert!(tagged(&wrong).starts_with("a NO"), "{wrong:?}");
    assert!(is_ok(&peer.command("b", &format!("LOGIN {USER} {PASSWORD}")).await));
    assert!(is_ok(&peer.command("c", "UNAUTHENTICATE").await));
    peer.send(format!("d LOGIN {USER} wrong\r\n").as_bytes()).await;
    let end = peer.until("* BYE").await;
    assert!(tagged(&end).starts_with("* BYE [AUTHENTICATIONFAILED]"), "{end:?}");
}

/// §8: it must be possible to disable the command.
#[tokio::test(start_paused = true)]
async fn unauthenticate_can_be_disabled() {
    let options = ProxyOptions { unauthenticate: false, ..local_options() };
    let server = Server::new(options, QuotaLimits::default());
    let mut peer = server.logged_in().await;
    let listed = peer.command("a", "CAPABILITY").await;
    assert!(!listed.iter().any(|line| line.contains("UNAUTHENTICATE")), "{listed:?}");
    let refused = peer.command("b", "UNAUTHENTICATE").await;
    assert!(tagged(&refused).starts_with("b BAD"), "{refused:?}");
    assert!(is_ok(&peer.command("c", "LIST \"\" *").await), "still logged in");
}
