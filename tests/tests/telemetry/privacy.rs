//! Passwords, message content, user names and mailbox names do not leak into telemetry at any log level.

use cluster_tests::cluster::Cluster;
use cluster_tests::server::{Access, PASSWORD};
use cluster_tests::watch::get;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, mail};

use crate::metrics::deliver;
use crate::receiver::Receiver;

const SUBJECT: &str = "Quince-7341";
const BODY: &str = "Marmalade-9182";
const MAILBOX: &str = "Orchard-5523";
const WRONG_PASSWORD: &str = "Pomelo-2277";
/// Text inside malformed commands.
const MALFORMED: &str = "Medlar-6405";

/// Returns everything that must not leak, in each encoding that it passes through.
fn private(access: &Access) -> Vec<(&'static str, String)> {
    let name = access.user.split('@').next().unwrap_or_default().to_owned();
    vec![
        ("password", PASSWORD.to_owned()),
        // The end of the AUTHENTICATE PLAIN message (RFC 4616), without the characters that depend on base64 alignment.
        ("password in base64", "Y29ycmVjdCBob3JzZ".to_owned()),
        ("wrong password", WRONG_PASSWORD.to_owned()),
        ("malformed command", MALFORMED.to_owned()),
        ("subject", SUBJECT.to_owned()),
        ("body", BODY.to_owned()),
        ("mailbox", MAILBOX.to_owned()),
        ("name", name),
        ("sender", "ada@example.net".to_owned()),
    ]
}

/// Sends every private value through the server, in both valid and invalid commands.
fn exercise(access: &Access) {
    let message = mail::message(SUBJECT, BODY);
    let mut client = Imap::login(access);
    client.ok(format!("CREATE {MAILBOX}"));
    let appended = client.append(MAILBOX, "", &message).expect("an answer");
    assert_eq!(appended.status, cluster_tests::imap::Status::Ok);
    client.ok(format!("SELECT {MAILBOX}"));
    client.ok("FETCH 1 (ENVELOPE BODYSTRUCTURE BODY[])");
    client.ok(format!("SEARCH TEXT {BODY}"));
    client.refused(format!("SELECT {MAILBOX}/{MALFORMED}"));
    assert!(deliver(access, &message).contains("250 2.0.0"));
    let mut unauthenticated = Imap::connect(access).expect("a greeting");
    unauthenticated.refused(format!("LOGIN {} {WRONG_PASSWORD}", access.user));
    for wrong in ["LOGIN", "AUTHENTICATE PLAIN =", "NOOP"] {
        let _ = unauthenticated.run(format!("{wrong} {MALFORMED} {WRONG_PASSWORD} x"));
    }
    // "\0alice@example.org\0correct horse".
    let plain = "AGFsaWNlQGV4YW1wbGUub3JnAGNvcnJlY3QgaG9yc2U=";
    let mut other = Imap::connect(access).expect("a greeting");
    other.ok(format!("AUTHENTICATE PLAIN {plain}"));
}

fn check(what: &str, text: &str, private: &[(&str, String)]) {
    let text_lower = text.to_lowercase();
    for (kind, secret) in private {
        let Some(at) = text_lower.find(&secret.to_lowercase()) else {
            continue;
        };
        let line = text_lower.get(..at).map_or(0, |before| before.matches('\n').count());
        let shown: String = text.lines().nth(line).unwrap_or_default().chars().take(400).collect();
        assert!(text.is_empty(), "{what} contain the {kind}: {shown}");
    }
}

fn verbose(options: ServerOptions) -> ServerOptions {
    options
        .set("log", "level", "\"trace\"")
        .set("log", "audit_log", "false")
        .set("auth", "failures_per_connection_max", "20")
        .set("limits", "preauth_bad_commands_max", "20")
}

fn quoted(path: &std::path::Path) -> String {
    format!("{:?}", path.to_string_lossy())
}

#[test]
fn single_process_logs_names_only_in_authentication_and_audit_logs() {
    let (receiver, scratch) = (Receiver::start(), Scratch::new());
    let attempts = scratch.join("attempts.log");
    let options = verbose(receiver.configure(ServerOptions::default())).set("log", "audit_log", "true").set(
        "log",
        "audit_log_file",
        &quoted(&scratch.join("audit.log")),
    );
    let mut server = Server::start_with(options.set("log", "auth_log_file", &quoted(&attempts)));
    let access = server.access().clone();
    exercise(&access);
    let metrics = get(&server, "/metrics").body;
    let private = private(&access);
    check("metrics", &metrics, &private);
    let log = server.output();
    assert!(log.contains(" TRACE "), "trace logging is not enabled");
    check("logs", &log, &private);
    server.stop();
    let spans = receiver.spans();
    assert!(spans.spans.iter().any(|span| span.name == "imap append"));
    check("spans", &spans.all, &private);
    let attempts = std::fs::read_to_string(attempts).expect("the authentication log");
    assert!(attempts.contains("result=ok") && attempts.contains(&access.user), "{attempts}");
    assert!(!attempts.contains(WRONG_PASSWORD) && !attempts.contains(PASSWORD), "{attempts}");
}

#[test]
fn cluster_leaks_no_private_data() {
    let (receiver, scratch) = (Receiver::start(), Scratch::new());
    let attempts = quoted(&scratch.join("attempts.log"));
    let mut cluster = Cluster::start_with(1, |options| {
        verbose(receiver.configure(options)).set("log", "auth_log_file", &attempts)
    });
    let access = cluster.access().clone();
    exercise(&access);
    let private = private(&access);
    for process in cluster.nodes.iter_mut().chain(&mut cluster.proxies) {
        check("metrics", &get(process, "/metrics").body, &private);
        check("logs", &process.output(), &private);
        process.stop();
    }
    check("spans", &receiver.spans().all, &private);
}
