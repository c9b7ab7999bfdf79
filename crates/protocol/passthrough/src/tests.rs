//! Login tests against a scripted backend.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use listener::ByteStream;
use logins::{BackendConnection, BackendConnector, BackendCredentials, BackendLoginError};
use mailstore::backend::BackendServer;
use sasl::Secret;
use testkit::TlsPair;
use tls::{MailClient, MailServer};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::error::BackendError;
use crate::options::{BackendMasterUser, BackendOptions, BackendTlsMode, Ports};
use crate::servers::TcpBackendConnector;

fn options(tls: MailClient, tls_mode: BackendTlsMode) -> BackendOptions {
    BackendOptions {
        servers: BTreeSet::new(),
        ports: Ports { imap: 993, pop3: 995, managesieve: 4190 },
        tls_mode,
        tls,
        master: None,
    }
}

fn master(separator: Option<&str>) -> BackendMasterUser {
    BackendMasterUser {
        user: "chief".to_owned(),
        password: "master".to_owned().into(),
        separator: separator.map(str::to_owned),
    }
}

fn anna(protocol: &'static str, password: Option<&str>) -> BackendCredentials<'static> {
    BackendCredentials {
        protocol,
        user: "anna",
        password: password.map(|password| Secret::new(password.as_bytes().to_vec())),
        address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    }
}

/// Sends the `S:` lines and expects the `C:` lines, then closes the connection.
async fn play(stream: DuplexStream, server: &MailServer, connection: &str) {
    let mut stream: BufReader<Box<dyn ByteStream>> = BufReader::new(Box::new(stream));
    for line in connection.lines() {
        if line == "TLS" {
            let accepted = server.accept(stream.into_inner(), Duration::from_secs(5)).await;
            stream = BufReader::new(Box::new(accepted.expect("TLS")));
            continue;
        }
        match line.split_at(3) {
            ("S: ", sent) => {
                let sent = format!("{sent}\r\n");
                stream.write_all(sent.as_bytes()).await.expect("a client");
                stream.flush().await.expect("a client");
            }
            (_, expected) => {
                let mut received = String::new();
                stream.read_line(&mut received).await.expect("text");
                assert_eq!(received.strip_suffix("\r\n"), Some(expected), "{connection}");
            }
        }
    }
}

/// Logs a user in at a backend that follows this script.
async fn log_in(
    tls_mode: BackendTlsMode,
    master: Option<BackendMasterUser>,
    visitor: BackendCredentials<'_>,
    connection: &str,
) -> Result<BackendConnection, BackendError> {
    let TlsPair { server, client } = TlsPair::default();
    let options = BackendOptions { master, ..options(client, tls_mode) };
    let servers = TcpBackendConnector::new(options, &opentelemetry::global::meter("test"));
    let backend = BackendServer::parse("localhost").expect("a name");
    let (near, far) = tokio::io::duplex(64 * 1024);
    let entering = servers.enter(Box::new(near), &backend, &visitor);
    let ((), session) = tokio::join!(play(far, &server, connection), entering);
    session
}

/// RFC 3501 §6.2.2. Data after the final response belongs to the user's session.
#[tokio::test(start_paused = true)]
async fn logs_in_over_imap() {
    let connection = "TLS\nS: * OK [CAPABILITY IMAP4rev1] ready\nC: a1 CAPABILITY\n\
                    S: * CAPABILITY IMAP4rev1 ID AUTH=PLAIN\nS: a1 OK done\n\
                    C: a2 ID (\"x-originating-ip\" \"192.0.2.1\")\nS: * ID NIL\nS: a2 OK done\n\
                    C: a3 AUTHENTICATE PLAIN\nS: + \nC: AGFubmEAc2VjcmV0\n\
                    S: a3 OK [CAPABILITY IMAP4rev1 IDLE] Logged in\n\
                    C: a4 LIST \"\" \"\"\nS: * LIST (\\Noselect) \"/\" \"\"\nS: a4 OK done\nS: * OK and more";
    let session = log_in(BackendTlsMode::Implicit, None, anna("imap", Some("secret")), connection).await;
    let mut session = session.expect("logged in");
    assert_eq!(session.capabilities, "IMAP4rev1 IDLE");
    let mut rest = [0; 15];
    session.stream.read_exact(&mut rest).await.expect("the rest");
    assert_eq!(&rest, b"* OK and more\r\n");
}

/// RFC 3501 §6.2.1 and §6.2.3.
#[tokio::test(start_paused = true)]
async fn falls_back_to_login_command() {
    let connection = "S: * OK ready\nC: a1 STARTTLS\nS: a1 OK go on\nTLS\nC: a2 CAPABILITY\n\
                    S: * CAPABILITY IMAP4rev1\nS: a2 OK done\n\
                    C: a3 LOGIN {4}\nS: + go on\nC: anna {7}\nS: + go on\nC: a \"key\"\nS: a3 OK done\n\
                    C: a4 CAPABILITY\nS: * CAPABILITY IMAP4rev1 CHILDREN\nS: a4 OK done\n\
                    C: a5 LIST \"\" \"\"\nS: a5 OK done";
    let session = log_in(BackendTlsMode::StartTls, None, anna("imap", Some("a \"key\"")), connection);
    let session = session.await.expect("logged in");
    assert_eq!(session.capabilities, "IMAP4rev1 CHILDREN");
}

/// RFC 1939 §7, with a backend that trusts us to report the client's address.
#[tokio::test(start_paused = true)]
async fn logs_in_over_pop3() {
    let connection = "TLS\nS: +OK [XCLIENT] ready\nC: XCLIENT ADDR=192.0.2.1\nS: +OK Updated\n\
                    C: USER anna\nS: +OK\nC: PASS secret\nS: +OK Logged in.";
    let session = log_in(BackendTlsMode::Implicit, None, anna("pop3", Some("secret")), connection).await;
    assert!(session.is_ok());
}

/// RFC 5804 §2.1 and §2.2.
#[tokio::test(start_paused = true)]
async fn logs_in_over_managesieve() {
    let connection = "S: \"SIEVE\" \"fileinto\"\nS: \"STARTTLS\"\nS: OK \"ready\"\nC: STARTTLS\nS: OK\nTLS\n\
                    S: \"SASL\" \"PLAIN\"\nS: OK\nC: AUTHENTICATE \"PLAIN\" {16+}\nC: AGFubmEAc2VjcmV0\nS: OK";
    let anna = anna("managesieve", Some("secret"));
    assert!(log_in(BackendTlsMode::Implicit, None, anna, connection).await.is_ok());
}

/// RFC 4616 §2, and the master user syntax of Dovecot and UW IMAP.
#[tokio::test(start_paused = true)]
async fn master_user_logs_in_for_others() {
    let identity = "TLS\nS: +OK ready\nC: AUTH PLAIN\nS: + \nC: YW5uYQBjaGllZgBtYXN0ZXI=\nS: +OK";
    let name = "TLS\nS: +OK ready\nC: USER anna*chief\nS: +OK\nC: PASS master\nS: +OK";
    for (separator, connection) in [(None, identity), (Some("*"), name)] {
        let master = master(separator);
        let session = log_in(BackendTlsMode::Implicit, Some(master), anna("pop3", None), connection);
        assert!(session.await.is_ok(), "{separator:?}");
    }
    let nobody = log_in(BackendTlsMode::Implicit, None, anna("pop3", None), "").await;
    assert!(matches!(nobody, Err(BackendError::NoMaster)));
}

#[tokio::test(start_paused = true)]
async fn wrong_password_is_distinguished_from_unavailable_backend() {
    let check = async |protocol: &'static str, connection: &str, expected: BackendLoginError| {
        let anna = anna(protocol, Some("secret"));
        let refused = log_in(BackendTlsMode::Implicit, None, anna, connection).await;
        let error = refused.err().expect("refused");
        assert_eq!(error.login_failure(), expected, "{connection}: {error}");
    };
    let imap = "TLS\nS: * OK ready\nC: a1 CAPABILITY\nS: * CAPABILITY AUTH=PLAIN\nS: a1 OK done\n\
                C: a2 AUTHENTICATE PLAIN\nS: +\nC: AGFubmEAc2VjcmV0\n";
    for (result, expected) in [
        ("S: a2 NO [AUTHENTICATIONFAILED] wrong", BackendLoginError::Refused),
        ("S: a2 NO [UNAVAILABLE] later", BackendLoginError::Unanswered),
        ("S: * BYE too busy", BackendLoginError::Unanswered),
        ("", BackendLoginError::Unanswered),
        // Exchange's behaviour.
        (
            "S: a2 OK [CAPABILITY IMAP4] done\nC: a3 LIST \"\" \"\"\nS: a3 BAD authenticated but not connected",
            BackendLoginError::Refused,
        ),
    ] {
        check("imap", &format!("{imap}{result}"), expected).await;
    }
    check("imap", "TLS\nS: * BYE full", BackendLoginError::Unanswered).await;
    let pop3 = "TLS\nS: +OK ready\nC: USER anna\nS: +OK\nC: PASS secret\n";
    check("pop3", &format!("{pop3}S: -ERR [AUTH] wrong"), BackendLoginError::Refused).await;
    check("pop3", &format!("{pop3}S: -ERR [SYS/TEMP] later"), BackendLoginError::Unanswered).await;
    check("pop3", "TLS\nS: -ERR full", BackendLoginError::Unanswered).await;
}

#[tokio::test(start_paused = true)]
async fn password_with_line_break_is_refused() {
    let guess = anna("pop3", Some("x\r\nDELE 1"));
    let refused = log_in(BackendTlsMode::Implicit, None, guess, "").await;
    assert!(matches!(refused, Err(BackendError::Refused(_))));
}

/// Permission to edit an account must not allow redirecting its password.
#[tokio::test(start_paused = true)]
async fn unlisted_backend_gets_no_password() {
    let TlsPair { client, .. } = TlsPair::default();
    let options = options(client, BackendTlsMode::Implicit);
    let servers = TcpBackendConnector::new(options, &opentelemetry::global::meter("test"));
    let backend = BackendServer::parse("localhost").expect("a name");
    let session = servers.connect(&backend, anna("imap", Some("secret"))).await;
    assert_eq!(session.err(), Some(BackendLoginError::Unanswered));
}
