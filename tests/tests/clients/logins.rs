//! Logins with curl that do not use the account's password: access tokens, client certificates and master users.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster_tests::certificates::Certificates;
use cluster_tests::imap::Status;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::{ACCOUNTS, Access, PASSWORD, ServerOptions};
use cluster_tests::{Imap, Program, Scratch, Server, wait};
use tls::Clock;
use tls::pki::{CertificateAuthority, Validity};

use crate::issuer::{Issuer, OPAQUE_TOKEN};

const ALICE: &str = ACCOUNTS[0];
const BOB: &str = ACCOUNTS[1];

/// curl's exit code for a rejected login (CURLE_LOGIN_DENIED).
const DENIED: Option<i32> = Some(67);

fn quoted(text: impl AsRef<std::ffi::OsStr>) -> String {
    format!("{:?}", text.as_ref().to_string_lossy())
}

/// Logs in with the given mechanism and lists the mailboxes.
fn curl(access: &Access, user: &str, mechanism: &str, arguments: &[&str]) -> ProgramOutput {
    let url = format!("imaps://{}/", access.imaps);
    curl_at(&url, access, (user, mechanism), arguments)
}

fn curl_at(url: &str, access: &Access, (user, mechanism): (&str, &str), arguments: &[&str]) -> ProgramOutput {
    Program::new("curl")
        .arguments(["--silent", "--show-error", "--max-time", "30", "--cacert"])
        .arguments([&access.certificates.ca])
        .arguments(["--url", url, "--user", user])
        .arguments(["--login-options", &format!("AUTH={mechanism}")])
        .arguments(arguments)
        .run()
}

/// Returns the XOAUTH2 command that Thunderbird and others use. curl prefers OAUTHBEARER when it is offered.
fn xoauth2(user: &str, token: &str) -> String {
    let message = format!("user={user}\u{1}auth=Bearer {token}\u{1}\u{1}");
    format!("AUTHENTICATE XOAUTH2 {}", STANDARD.encode(message))
}

/// A server with extra settings, and its authentication log.
struct LoggedServer {
    server: Server,
    log: PathBuf,
    _scratch: Scratch,
}

impl LoggedServer {
    fn start(options: impl FnOnce(&Scratch, ServerOptions) -> ServerOptions) -> Self {
        let scratch = Scratch::new();
        let log = scratch.join("logins.log");
        let options_with_log = ServerOptions::default().set("log", "auth_log_file", &quoted(&log));
        Self { server: Server::start_with(options(&scratch, options_with_log)), log, _scratch: scratch }
    }

    /// Waits for a log line that contains all of `parts`.
    fn wait_for(&self, parts: &[&str]) {
        wait::until("a line in the authentication log", || {
            let text = std::fs::read_to_string(&self.log).unwrap_or_default();
            let mut lines = text.lines();
            lines.find(|line| parts.iter().all(|part| line.contains(part))).map(drop)
        });
    }
}

fn with_issuer(issuer: &Issuer) -> LoggedServer {
    LoggedServer::start(|scratch, options| {
        let ca_file = Certificates::make(scratch).ca;
        options
            .set("oauth", "issuer", &quoted(issuer.url("")))
            .set("oauth", "keys_url", &quoted(issuer.url("/keys")))
            .set("oauth", "introspection_url", &quoted(issuer.url("/introspect")))
            .set("oauth", "audiences", "[\"mail\"]")
            .set("oauth", "ca_file", &quoted(ca_file))
    })
}

#[test]
fn valid_token_logs_in() {
    let issuer = Issuer::start(ALICE);
    let logged = with_issuer(&issuer);
    let access = logged.server.access();
    let signed = issuer.token(ALICE, "mail", 300);
    logged.server.assert_check_passes("token_issuer");
    for token in [signed.as_str(), OPAQUE_TOKEN] {
        let ended = curl(access, ALICE, "OAUTHBEARER", &["--oauth2-bearer", token]);
        assert!(ended.status.success() && ended.text().contains("INBOX"), "{ended}");
        let ended = curl(access, BOB, "OAUTHBEARER", &["--oauth2-bearer", token, "--sasl-ir"]);
        assert_eq!(ended.status.code(), DENIED, "{ended}");
        let mut client = Imap::connect(access).expect("a greeting");
        client.ok(xoauth2(ALICE, token));
    }
    logged.wait_for(&["result=ok", "mechanism=OAUTHBEARER", "user=\"alice@example.org\""]);
    logged.wait_for(&["result=failed", "mechanism=OAUTHBEARER", "reason=token-user"]);
    logged.wait_for(&["result=ok", "mechanism=XOAUTH2", "user=\"alice@example.org\""]);
}

#[test]
fn rejected_token_is_logged_with_reason() {
    let issuer = Issuer::start(ALICE);
    let logged = with_issuer(&issuer);
    let access = logged.server.access();
    let other = Issuer::start(ALICE);
    for (token, reason) in [
        (issuer.token(ALICE, "calendar", 300), "token-audience"),
        (issuer.token(ALICE, "mail", -300), "token-expired"),
        (other.token(ALICE, "mail", 300), "token-key"),
        ("made-up".to_owned(), "token-inactive"),
    ] {
        let ended = curl(access, ALICE, "OAUTHBEARER", &["--oauth2-bearer", &token]);
        assert_eq!(ended.status.code(), DENIED, "{ended}");
        logged.wait_for(&["result=failed", &format!("reason={reason}")]);
    }
}

#[test]
fn unreachable_issuer_causes_temporary_failure() {
    // Nothing listens on this address.
    let gone = cluster_tests::ports::free_address();
    let url = format!("http://{gone}/keys");
    let logged = LoggedServer::start(|scratch, options| {
        let ca_file = Certificates::make(scratch).ca;
        options
            .set("oauth", "issuer", &quoted("https://id.example.org"))
            .set("oauth", "keys_url", &quoted(url))
            .set("oauth", "audiences", "[\"mail\"]")
            .set("oauth", "ca_file", &quoted(ca_file))
    });
    let access = logged.server.access();
    let token = Issuer::start(ALICE).token(ALICE, "mail", 300);
    let mut client = Imap::connect(access).expect("a greeting");
    let refusal = client.refused(xoauth2(ALICE, &token));
    assert!(refusal.text.starts_with("[UNAVAILABLE]"), "{}", refusal.text);
    logged.wait_for(&["mechanism=XOAUTH2", "reason=unavailable"]);
}

/// RFC 3501 §6.2.2: a client may cancel the exchange.
#[test]
fn aborted_login_is_logged() {
    let logged = LoggedServer::start(|_, options| options);
    let mut client = Imap::connect(logged.server.access()).expect("a greeting");
    let command = format!("AUTHENTICATE LOGIN {}", STANDARD.encode(ALICE));
    let tag = client.begin(command).expect("a connection to send on");
    client.read_continuation();
    client.send(b"*\r\n").expect("a connection to send on");
    let response = client.end(&tag).expect("an answer");
    assert_eq!(response.status, Status::Bad, "{}", response.text);
    logged.wait_for(&["result=failed", "mechanism=LOGIN", "reason=aborted", "user=\"alice@example.org\""]);
}

#[test]
fn client_certificate_logs_in() {
    let validity = Validity { issued: Clock::system().now(), lasts: Duration::from_secs(86_400) };
    let ca = CertificateAuthority::create("Test client CA", validity).expect("a CA");
    let logged = LoggedServer::start(|scratch, options| {
        let file = scratch.file("clients.pem", ca.certificate_pem());
        options.set("tls", "client_ca_file", &quoted(file))
    });
    let access = logged.server.access();
    let scratch = Scratch::new();
    let issued = ca.issue_client(ALICE, validity).expect("a certificate");
    let certificate = scratch.file("alice.pem", &issued.chain);
    let key = scratch.file("alice.key", issued.key.as_str());
    let (certificate, key) = (certificate.to_string_lossy(), key.to_string_lossy());
    let shown = ["--cert", &*certificate, "--key", &*key];
    let ended = curl(access, &format!("{ALICE}:"), "EXTERNAL", &shown);
    assert!(ended.status.success() && ended.text().contains("INBOX"), "{ended}");
    logged.wait_for(&["result=ok", "mechanism=EXTERNAL", "user=\"alice@example.org\""]);
    let starttls = [&["--ssl-reqd"][..], &shown].concat();
    let url = format!("imap://{}/", access.imap);
    let ended = curl_at(&url, access, (&format!("{ALICE}:"), "EXTERNAL"), &starttls);
    assert!(ended.status.success() && ended.text().contains("INBOX"), "{ended}");
    let ended = curl(access, &format!("{BOB}:"), "EXTERNAL", &shown);
    assert_eq!(ended.status.code(), DENIED, "{ended}");
    logged.wait_for(&["result=failed", "mechanism=EXTERNAL", "reason=certificate"]);
    // A client certificate is optional.
    let ended = curl(access, &format!("{BOB}:{PASSWORD}"), "PLAIN", &[]);
    assert!(ended.status.success(), "{ended}");
}

#[test]
fn master_user_logs_in_as_another_user() {
    let logged = LoggedServer::start(|_, options| {
        options
            .set("auth", "master_users", &format!("[{}]", quoted(BOB)))
            .set("auth", "master_separator", "\"*\"")
            .set("auth", "quota_master_users", &format!("[{}]", quoted(BOB)))
    });
    let access = logged.server.access();
    let bob = format!("{BOB}:{PASSWORD}");
    let ended = curl(access, &bob, "PLAIN", &["--sasl-authzid", ALICE]);
    assert!(ended.status.success(), "{ended}");
    logged.wait_for(&[
        "result=ok",
        "mechanism=PLAIN",
        "account=\"alice@example.org\" user=\"bob@example.org\"",
    ]);
    let mut client = Imap::connect(access).expect("a greeting");
    client.refused(format!("LOGIN \"{BOB}*{ALICE}\" \"{PASSWORD}\""));
    logged.wait_for(&["result=failed", "account=\"bob@example.org\" user=\"alice@example.org\""]);
    client.ok(format!("LOGIN \"{ALICE}*{BOB}\" \"{PASSWORD}\""));
    // RFC 9208 §4.1.3, as admin tools for Cyrus send it.
    let response = client.ok("SETQUOTA \"\" (MAILBOX 6)");
    assert_eq!(response.lines(), ["QUOTA \"\" (MAILBOX 6 6)"]);
    let mut alice = Imap::login_as(access, ALICE);
    alice.refused("CREATE seventh");
    alice.refused("SETQUOTA \"\" (MAILBOX 7)");
}

#[test]
fn master_separator_is_refused_in_new_accounts_only() {
    let (existing, mut server) = ("a*b@example.org", Server::start());
    server.add_account(existing, PASSWORD, &[]);
    server.stop();
    server.reconfigure(|options| {
        options.set("auth", "master_users", &format!("[{}]", quoted(BOB))).set(
            "auth",
            "master_separator",
            "\"*\"",
        )
    });
    server.restart();
    let ended = server.administer(&["account", "add", "c*d@example.org", "--password-stdin"], PASSWORD);
    assert!(!ended.status.success() && ended.errors.contains("auth.master_separator"), "{ended}");
    let bob = format!("{BOB}:{PASSWORD}");
    let ended = curl(server.access(), &bob, "PLAIN", &["--sasl-authzid", existing]);
    assert!(ended.status.success() && ended.text().contains("INBOX"), "{ended}");
}
