//! Script management and the session lifecycle.

use std::time::Duration;

use mailstore::StoreError;
use mailstore::ports::SessionNotice;
use managesieve::ManageSieveOptions;
use testkit::dialogue::Client;

use crate::harness::{Server, options};

/// Uploads a script as most clients do, and returns the reply.
async fn put(client: &mut Client, name: &str, script: &str) -> String {
    let length = script.len();
    client.ask(&format!("PUTSCRIPT \"{name}\" {{{length}+}}\r\n{script}")).await
}

/// Downloads a script.
async fn content(client: &mut Client, name: &str) -> String {
    let reply = client.ask(&format!("GETSCRIPT \"{name}\"")).await;
    let (length, rest) = reply.split_once("\r\n").expect("a literal");
    let length = length.trim_matches(['{', '}']).parse().expect("a length");
    let (script, end) = rest.split_at(length);
    assert_eq!(end, "\r\nOK \"Getscript completed\"\r\n");
    script.to_owned()
}

/// Clients store their own data in comments: Roundcube its rule names, and Nextcloud its form state. KMail ends lines
/// with LF, and Nextcloud's last comment has no line ending.
#[tokio::test(start_paused = true)]
async fn scripts_round_trip_byte_for_byte() {
    let server = Server::new(options());
    let mut client = server.logged_in().await;
    for script in [
        "require [\"fileinto\"];\r\n# rule:[Lists]\r\nif false # true\r\n{\r\n\tfileinto \"Lists\";\r\n}\r\n",
        "#VACATION SETTINGS\n\nkeep;\n",
        "### Nextcloud Mail: Out of office ### DON'T EDIT ###\r\n# DATA: {\"subject\":\"Grüße\"}\r\nkeep;\r\n### Nextcloud Mail",
    ] {
        assert_eq!(put(&mut client, "mine", script).await, "OK \"The script is stored\"\r\n");
        assert!(content(&mut client, "mine").await == script, "{script}");
    }
}

/// RFC 5804 §2.6. Roundcube highlights the lines that follow the script name.
#[tokio::test(start_paused = true)]
async fn invalid_script_keeps_the_old_one() {
    let server = Server::new(options());
    let mut client = server.logged_in().await;
    put(&mut client, "mine", "keep;").await;
    let refused = put(&mut client, "mine", "#comment\r\nInvalidSieveCommand").await;
    assert!(refused.starts_with("NO \"mine: line 2: column "), "{refused}");
    let wrong = "require \"nonsense\";\r\nrequire \"elbonia\";\r\n";
    let refused = put(&mut client, "mine", wrong).await;
    let (first, rest) = refused.split_once("\r\n").expect("a literal");
    assert!(first.starts_with("NO {"), "{refused}");
    let lines: Vec<&str> = rest.lines().collect();
    assert!(lines[0].starts_with("mine: line 1: column "), "{refused}");
    assert!(lines[1].starts_with("mine: line 2: column "), "{refused}");
    client
        .expect(&[
            ("CHECKSCRIPT \"nonsense;\"", "NO \"line 1: column "),
            ("CHECKSCRIPT \"keep;\"", "OK \"The script is valid\""),
            ("PUTSCRIPT \"mine\" \"\"", "NO \"The script is empty\""),
        ])
        .await;
    server.store.fail_next([StoreError::unavailable("leader lost")]);
    let refused = put(&mut client, "mine", "discard;").await;
    assert!(refused.starts_with("NO (TRYLATER) \""), "{refused}");
    assert_eq!(content(&mut client, "mine").await, "keep;");
}

/// RFC 5804 §1.5.
#[tokio::test(start_paused = true)]
async fn oversized_script_is_refused_before_and_after_upload() {
    let mut options = options();
    options.scripts.script_bytes_max = 100_000;
    let server = Server::new(options);
    let mut client = server.logged_in().await;
    client
        .expect(&[
            ("HAVESPACE \"mine\" 100000", "OK \""),
            ("HAVESPACE \"mine\" 100001", "NO (QUOTA/MAXSIZE) \""),
        ])
        .await;
    let longest = "#".repeat(100_000);
    assert_eq!(put(&mut client, "mine", &longest).await, "OK \"The script is stored\"\r\n");
    assert!(content(&mut client, "mine").await == longest);
    for length in [100_001, 1_000_000] {
        let refused = put(&mut client, "mine", &"\r\nLOGOUT\r\n".repeat(length / 10 + 1)).await;
        assert!(refused.starts_with("NO (QUOTA/MAXSIZE) \"") && refused.lines().count() == 1, "{refused}");
    }
    assert_eq!(client.ask("NOOP").await, "OK \"NOOP completed\"\r\n");
}

/// RFC 5804 §1.2: after at least 30 minutes.
#[tokio::test(start_paused = true)]
async fn idle_session_ends_with_bye() {
    let server = Server::new(options());
    let mut client = server.logged_in().await;
    tokio::time::sleep(Duration::from_secs(1795)).await;
    client.expect(&[("NOOP", "OK")]).await;
    tokio::time::sleep(Duration::from_secs(1801)).await;
    let (received, is_over) = client.receive().await;
    assert!(received.starts_with("BYE \"") && is_over, "{received}");
    assert_eq!(server.store.sessions(), 0);
}

#[tokio::test(start_paused = true)]
async fn kicked_session_gets_the_reason() {
    let server = Server::new(options());
    let mut client = server.logged_in().await;
    server.store.notify_sessions(&SessionNotice::Ended("Kicked"));
    assert_eq!(client.receive().await, ("BYE \"Kicked\"\r\n".to_owned(), true));
}

/// RFC 5804 §2.14.1: after UNAUTHENTICATE the login timeout applies again, and the former session no longer affects the
/// connection.
#[tokio::test(start_paused = true)]
async fn a_connection_outlives_its_session() {
    let server = Server::new(options());
    let mut client = server.logged_in().await;
    client.expect(&[("UNAUTHENTICATE", "OK"), ("LISTSCRIPTS", "NO \"Log in first\"")]).await;
    assert_eq!(server.store.sessions(), 0);
    tokio::time::sleep(Duration::from_secs(181)).await;
    let (received, is_over) = client.receive().await;
    assert!(received.starts_with("BYE \"No login in time") && is_over, "{received}");
}

/// A proxy in front may decide who logs in, and then relay everything else.
#[tokio::test(start_paused = true)]
async fn unauthenticate_can_be_disabled() {
    let server = Server::new(ManageSieveOptions { unauthenticate: false, ..options() });
    let mut client = server.logged_in().await;
    client.expect(&[("UNAUTHENTICATE", "NO \""), ("LISTSCRIPTS", "OK \"")]).await;
    let capabilities = client.ask("CAPABILITY").await;
    assert!(!capabilities.contains("UNAUTHENTICATE"), "{capabilities}");
}

#[tokio::test(start_paused = true)]
async fn failed_logins_are_limited() {
    let server = Server::new(options());
    let mut client = server.connect();
    client.receive().await;
    let guess = "AUTHENTICATE \"PLAIN\" \"AGRlbW9AZXhhbXBsZS5vcmcAd3Jvbmc=\"";
    let wrong = "NO \"Wrong name or password\"";
    client.expect(&[(guess, wrong), (guess, wrong)]).await;
    client.send(format!("{guess}\r\n").as_bytes()).await;
    assert_eq!(client.receive().await, ("BYE \"Too many failed logins\"\r\n".to_owned(), true));
}

/// Scripts cannot be sent before login.
#[tokio::test(start_paused = true)]
async fn input_before_login_is_bounded() {
    let server = Server::new(ManageSieveOptions::default());
    let mut client = server.connect();
    client.receive().await;
    assert!(put(&mut client, "mine", &"#".repeat(50_000)).await.starts_with("NO (QUOTA/MAXSIZE) \""));
    client.send("#".repeat(50_000).as_bytes()).await;
    assert_eq!(client.receive().await, ("BYE \"Line is too long\"\r\n".to_owned(), true));
}
