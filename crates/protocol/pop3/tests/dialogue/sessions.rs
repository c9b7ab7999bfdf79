//! Message handling and the session lifecycle.

use std::time::Duration;

use mailstore::StoreError;
use mailstore::ports::SessionNotice;
use pop3::Pop3Options;

use crate::harness::{Server, options};

fn with_mail(options: Pop3Options) -> Server {
    let server = Server::new(options);
    for id in 1..=3 {
        server.deliver(id, &format!("Subject: {id}\r\n\r\n{id}\r\n"));
    }
    server
}

/// RFC 1939 §6: the server removes nothing unless the client sends QUIT.
#[tokio::test(start_paused = true)]
async fn messages_are_removed_only_at_quit() {
    let server = with_mail(options());
    let mut client = server.logged_in().await;
    client.expect(&[("DELE 1", "+OK"), ("DELE 3", "+OK"), ("STAT", "+OK 1 ")]).await;
    // The maildrop is not locked, and a broken connection deletes nothing.
    let mut other = server.logged_in().await;
    other.expect(&[("STAT", "+OK 3 ")]).await;
    drop(client);
    let mut client = server.logged_in().await;
    client.expect(&[("STAT", "+OK 3 "), ("DELE 1", "+OK"), ("DELE 3", "+OK"), ("QUIT", "+OK")]).await;
    let mut client = server.logged_in().await;
    client.expect(&[("STAT", "+OK 1 "), ("UIDL 1", "+OK 1 M020202"), ("RETR 1", "+OK")]).await;
    // An older session keeps its numbering and can still read its messages.
    other.expect(&[("STAT", "+OK 3 "), ("RETR 3", "+OK")]).await;
}

/// RFC 1939 §6: a removal is acknowledged only once it is done.
#[tokio::test(start_paused = true)]
async fn failed_removal_is_reported() {
    let server = with_mail(options());
    let mut client = server.logged_in().await;
    client.expect(&[("DELE 1", "+OK")]).await;
    server.store.fail_next([StoreError::unavailable("leader lost")]);
    client.expect(&[("QUIT", "-ERR [SYS/TEMP] ")]).await;
    let mut client = server.logged_in().await;
    client.expect(&[("STAT", "+OK 3 ")]).await;
}

/// RFC 1460: LAST includes messages read in earlier sessions, which makes the `\Seen` flag observable here.
#[tokio::test(start_paused = true)]
async fn messages_that_were_read_are_marked() {
    let server = with_mail(Pop3Options { last: true, ..options() });
    let mut client = server.logged_in().await;
    client.expect(&[("LAST", "+OK 0"), ("TOP 3 0", "+OK"), ("LAST", "+OK 0")]).await;
    client.expect(&[("RETR 1", "+OK"), ("LAST", "+OK 1"), ("QUIT", "+OK")]).await;
    let mut client = server.logged_in().await;
    client.expect(&[("LAST", "+OK 1"), ("RETR 2", "+OK"), ("RSET", "+OK")]).await;
    client.expect(&[("LAST", "+OK 1"), ("RETR 2", "+OK")]).await;
    // The flag is set even without QUIT.
    drop(client);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut client = server.logged_in().await;
    client.expect(&[("LAST", "+OK 2")]).await;
}

#[tokio::test(start_paused = true)]
async fn messages_can_be_left_unread() {
    let server = with_mail(Pop3Options { last: true, mark_read: false, ..options() });
    let mut client = server.logged_in().await;
    client.expect(&[("RETR 2", "+OK"), ("DELE 1", "+OK"), ("QUIT", "+OK")]).await;
    let mut client = server.logged_in().await;
    client.expect(&[("STAT", "+OK 2 "), ("LAST", "+OK 0")]).await;
}

/// RFC 1939 §3: after at least 10 minutes, and without a reply.
#[tokio::test(start_paused = true)]
async fn idle_session_ends_and_removes_nothing() {
    let server = with_mail(options());
    let mut client = server.logged_in().await;
    client.expect(&[("DELE 1", "+OK")]).await;
    tokio::time::sleep(Duration::from_secs(595)).await;
    client.expect(&[("NOOP", "+OK")]).await;
    tokio::time::sleep(Duration::from_secs(601)).await;
    assert_eq!(client.receive().await, (String::new(), true));
    let mut client = server.logged_in().await;
    client.expect(&[("STAT", "+OK 3 ")]).await;
    assert_eq!(server.store.sessions(), 1, "the idle session was released");
}

#[tokio::test(start_paused = true)]
async fn session_with_deletions_can_quit_during_shutdown() {
    let server = with_mail(options());
    let (mut client, mut other) = (server.logged_in().await, server.logged_in().await);
    client.expect(&[("DELE 1", "+OK")]).await;
    let dialogue = async {
        let (received, is_over) = other.receive().await;
        assert!(received.starts_with("-ERR [SYS/TEMP] ") && is_over, "{received}");
        client.expect(&[("DELE 2", "+OK"), ("QUIT", "+OK")]).await;
    };
    tokio::join!(server.shut_down(), dialogue);
}

#[tokio::test(start_paused = true)]
async fn kicked_session_gets_the_reason() {
    let server = with_mail(options());
    let mut client = server.logged_in().await;
    server.store.notify_sessions(&SessionNotice::Ended("Kicked"));
    assert_eq!(client.receive().await, ("-ERR Kicked\r\n".to_owned(), true));
}

#[tokio::test(start_paused = true)]
async fn failed_logins_and_login_time_are_limited() {
    let server = Server::new(options());
    let mut client = server.connect();
    client.receive().await;
    let guess = "USER demo@example.org\r\nPASS wrong";
    for _ in 0..2 {
        let reply = client.ask(guess).await;
        assert!(reply.ends_with("-ERR [AUTH] Wrong name or password\r\n"), "{reply}");
    }
    client.send(format!("{guess}\r\n").as_bytes()).await;
    let (received, is_over) = client.receive().await;
    assert!(received.ends_with("-ERR Too many failed logins\r\n") && is_over, "{received}");
    let mut client = server.connect();
    client.receive().await;
    tokio::time::sleep(Duration::from_secs(181)).await;
    let (received, is_over) = client.receive().await;
    assert!(received.starts_with("-ERR No login in time") && is_over, "{received}");
}

/// RFC 8314 §4.1, RFC 2595 §4: neither name nor password before TLS.
#[tokio::test(start_paused = true)]
async fn login_requires_tls() {
    let server = Server::new(Pop3Options::default());
    let mut client = server.connect();
    client.receive().await;
    let refused = "-ERR Start TLS first";
    client.expect(&[("USER demo@example.org", refused), ("AUTH PLAIN", refused)]).await;
    let capabilities = client.ask("CAPA").await;
    assert!(capabilities.contains("\r\nUIDL\r\n") && !capabilities.contains("SASL"));
}

/// The storage returns chunks that may end anywhere.
#[tokio::test(start_paused = true)]
async fn long_message_is_sent_intact() {
    let server = Server::new(options());
    let body = ".dots\r\n".repeat(100_000);
    server.deliver(1, &format!("a: b\r\n\r\n{body}"));
    let mut client = server.logged_in().await;
    let received = client.ask("RETR 1").await;
    let (first, message) = received.split_once("\r\n").expect("lines");
    assert_eq!(first, "+OK 700008 octets");
    assert!(message == format!("a: b\r\n\r\n{}.\r\n", body.replace(".dots", "..dots")));
}

/// RFC 1939 §7: a client that knows a message from the old server must not download it again.
#[tokio::test(start_paused = true)]
async fn imported_messages_keep_uidl_and_order() {
    let server = Server::new(options());
    server.import(5, "00000005000000a7", 2);
    server.import(7, "00000007000000a7", 1);
    server.deliver(1, "a: b\r\n\r\n");
    let mut client = server.logged_in().await;
    let listed = client.ask("UIDL").await;
    let expected = [
        "+OK Listing follows",
        "1 00000007000000a7",
        "2 00000005000000a7",
        "3 M010101010101010101010101",
        ".\r\n",
    ];
    assert_eq!(listed, expected.join("\r\n"));
}

/// RFC 1939 §7.
#[tokio::test(start_paused = true)]
async fn copy_keeps_its_uidl_when_the_original_is_removed() {
    let server = Server::new(options());
    for _ in 0..3 {
        server.deliver(1, "Subject: The same\r\n\r\n");
    }
    let listed = |number, uid| format!("+OK {number} M{}-{uid}", "01".repeat(12));
    let mut client = server.logged_in().await;
    client.expect(&[("UIDL 2", &listed(2, 2)), ("DELE 1", "+OK"), ("QUIT", "+OK")]).await;
    let mut client = server.logged_in().await;
    client.expect(&[("UIDL 1", &listed(1, 2)), ("UIDL 2", &listed(2, 3))]).await;
}
