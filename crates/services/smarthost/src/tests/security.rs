//! TLS on the connection to the smarthost.

use std::time::Duration;

use testkit::TlsPair;
use tls::{MailServer, TlsStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::*;

const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// Runs the server's side of the session from the TLS handshake on.
async fn greet(server: &MailServer, stream: DuplexStream, begin: &str) {
    let accepted = server.accept(stream, HANDSHAKE_MAX).await;
    let mut stream: TlsStream<DuplexStream> = accepted.expect("TLS");
    stream.write_all(begin.as_bytes()).await.expect("a client");
    let mut received = [0; 23];
    stream.read_exact(&mut received).await.expect("a command");
    assert_eq!(&received, b"EHLO mail.example.org\r\n");
    stream.write_all(b"250 mx\r\n").await.expect("a client");
}

/// RFC 8314 §3.3.
#[tokio::test(start_paused = true)]
async fn implicit_tls_connects() {
    let TlsPair { server, client: trusting } = TlsPair::default();
    let client = SmtpClient { security: Security::Implicit(trusting), ..client() };
    let (near, far) = tokio::io::duplex(64 * 1024);
    let (opened, ()) = tokio::join!(client.open(Box::new(near)), greet(&server, far, "220 mx\r\n"));
    assert!(opened.is_ok());
}

/// RFC 3207 §4.
#[tokio::test(start_paused = true)]
async fn starttls_upgrades_the_connection() {
    let TlsPair { server, client: trusting } = TlsPair::default();
    let client = SmtpClient { security: Security::StartTls(trusting), ..client() };
    let (near, mut far) = tokio::io::duplex(64 * 1024);
    let serve = async {
        far.write_all(b"220 mx\r\n250-mx\r\n250 STARTTLS\r\n220 go on\r\n").await.expect("a client");
        let mut received = [0; 33];
        far.read_exact(&mut received).await.expect("commands");
        assert_eq!(&received, b"EHLO mail.example.org\r\nSTARTTLS\r\n");
        greet(&server, far, "").await;
    };
    let (opened, ()) = tokio::join!(client.open(Box::new(near)), serve);
    assert!(opened.is_ok());
}

/// RFC 3207 §4.2: plaintext injected after the STARTTLS reply must not be treated as protected.
#[tokio::test(start_paused = true)]
async fn nothing_is_sent_without_required_tls() {
    let client = SmtpClient { security: Security::StartTls(TlsPair::default().client), ..client() };
    let check = async |dialogue: &str, reason: &str| {
        let opened = with(&client, &format!("{GREETING}{dialogue}"), async |_| {}).await;
        let error = opened.expect_err("no connection");
        assert!(error.to_string().contains(reason), "{error}");
    };
    check("S: 250 mx", "does not offer STARTTLS").await;
    let injected = "S: 250-mx\nS: 250 STARTTLS\nS: 220 go on\nS: 250 injected\nC: STARTTLS";
    check(injected, "invalid SMTP reply").await;
    check("S: 250-mx\nS: 250 STARTTLS\nC: STARTTLS\nS: 454 not now", "454").await;
}
