//! STARTTLS (RFC 5804 §2.2), and the features that require it.

use std::time::Duration;

use listener::Security;
use managesieve::ManageSieveOptions;
use testkit::TlsPair;
use testkit::dialogue::Client;
use tokio::time::timeout;

use crate::harness::{LOGIN, Server, options};

const DEADLINE: Duration = Duration::from_secs(10);

/// RFC 5804 §1.7, §2.2: extensions are advertised from the start, mechanisms after TLS, and the owner after login.
/// Net_Sieve waits for the capabilities after the handshake; the Thunderbird add-on mistakes capabilities after
/// AUTHENTICATE for the response to its next command (thsmi/sieve#480).
#[tokio::test(start_paused = true)]
async fn capabilities_are_resent_after_tls_but_not_after_login() {
    let (server, tls) = (Server::new(ManageSieveOptions::default()), TlsPair::default());
    let mut client = server.connect_with(Security::StartTls(tls.server));
    let (greeting, _) = client.receive().await;
    for line in ["\"SASL\" \"\"\r\n", "\"STARTTLS\"\r\n"] {
        assert!(greeting.contains(line), "{greeting}");
    }
    let extensions = |capabilities: &str| {
        let line = capabilities.lines().find(|line| line.starts_with("\"SIEVE\" "));
        line.expect("extensions").to_owned()
    };
    assert!(extensions(&greeting).contains(" vacation "), "{greeting}");
    let login = "AUTHENTICATE \"PLAIN\" {32+}\r\nAGRlbW9AZXhhbXBsZS5vcmcAc2VjcmV0";
    client.expect(&[(login, "NO (ENCRYPT-NEEDED) \""), ("STARTTLS", "OK \"")]).await;
    let stream = tls.client.connect(client.stream, "localhost", DEADLINE).await;
    let mut client = Client { stream: stream.expect("TLS") };
    let (capabilities, _) = client.receive().await;
    assert!(capabilities.starts_with("\"IMPLEMENTATION\" "), "{capabilities}");
    assert!(capabilities.contains("\"SASL\" \"PLAIN LOGIN SCRAM-SHA-256 "), "{capabilities}");
    assert!(capabilities.ends_with("\r\nOK \"TLS negotiation successful\"\r\n"), "{capabilities}");
    assert!(!capabilities.contains("STARTTLS") && !capabilities.contains("OWNER"), "{capabilities}");
    assert_eq!(extensions(&capabilities), extensions(&greeting));
    assert_eq!(client.ask(login).await, "OK \"Logged in\"\r\n");
    let capabilities = client.ask("CAPABILITY").await;
    assert!(capabilities.contains("\"OWNER\" \"demo@example.org\"\r\n"), "{capabilities}");
    client.expect(&[("STARTTLS", "NO \"")]).await;
}

/// RFC 5804 §1.7: TLS cannot be started after login.
#[tokio::test(start_paused = true)]
async fn starttls_is_offered_before_login_only() {
    let (server, tls) = (Server::new(options()), TlsPair::default());
    let mut client = server.connect_with(Security::StartTls(tls.server));
    let (greeting, _) = client.receive().await;
    assert!(greeting.contains("\"STARTTLS\"\r\n"), "{greeting}");
    client.expect(&[(LOGIN, "OK \"")]).await;
    let capabilities = client.ask("CAPABILITY").await;
    assert!(!capabilities.contains("STARTTLS"), "{capabilities}");
}

/// Commands injected between STARTTLS and the handshake are not executed.
#[tokio::test(start_paused = true)]
async fn command_after_starttls_closes_the_connection() {
    let (server, tls) = (Server::new(ManageSieveOptions::default()), TlsPair::default());
    let mut client = server.connect_with(Security::StartTls(tls.server));
    client.receive().await;
    client.send(b"STARTTLS\r\nNOOP\r\n").await;
    let (received, is_over) = client.receive().await;
    assert!(received.starts_with("OK \"Begin TLS now\"\r\n") && is_over, "{received}");
    assert!(!received.contains("NOOP completed"), "{received}");
}

/// Unauthenticated connections have nothing to lose.
#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_a_handshake() {
    let (server, tls) = (Server::new(ManageSieveOptions::default()), TlsPair::default());
    let mut client = server.connect_with(Security::StartTls(tls.server));
    client.receive().await;
    client.expect(&[("STARTTLS", "OK \"")]).await;
    let ended = timeout(Duration::from_secs(1), server.shut_down()).await;
    assert!(ended.is_ok());
}
