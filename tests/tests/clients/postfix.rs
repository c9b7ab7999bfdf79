//! Postfix in front of the server, as on most sites.

use std::net::SocketAddr;

use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::{ACCOUNTS, Access, PASSWORD};
use cluster_tests::{Imap, Program, Server, ServerOptions, mail, wait};

/// A loopback address that Postfix treats as external.
const EXTERNAL_ADDRESS: &str = "127.0.0.2";

/// A server with Postfix in front of it. Postfix is dropped first.
pub struct Deployment {
    pub postfix: Postfix,
    server: Server,
    mta_services: MtaListeners,
}

impl Deployment {
    pub fn start() -> Self {
        Self::start_with(ServerOptions::default())
    }

    fn start_with(options: ServerOptions) -> Self {
        let mta_services = MtaListeners::choose();
        let server = Server::start_with(mta_services.enable(options));
        Self { postfix: Postfix::start(server.access(), mta_services), server, mta_services }
    }

    pub fn access(&self) -> &Access {
        self.server.access()
    }
}

/// Sends a message from an external address.
pub fn swaks(server: SocketAddr, sender: &str, recipient: &str, arguments: &[&str]) -> ProgramOutput {
    Program::new("swaks")
        .arguments(["--server", &server.to_string(), "--local-interface", EXTERNAL_ADDRESS])
        .arguments(["--from", sender, "--to", recipient])
        .arguments(arguments)
        .run()
}

/// Waits for a message that contains `subject`, and returns it.
pub fn arrived(access: &Access, user: &str, subject: &str) -> String {
    let mut client = Imap::login_as(access, user);
    wait::until(&format!("mail about {subject}"), || {
        let dump = client.dump("INBOX");
        let bodies = dump.iter().map(|message| String::from_utf8_lossy(&message.body).into_owned());
        bodies.into_iter().find(|body| body.contains(subject))
    })
}

/// Checks delivery of mail submitted locally and over the network.
pub fn delivers(access: &Access, postfix: &Postfix) {
    postfix.send("ada@example.net", &[&access.user, &access.other_user], &mail::message("Local", "hello"));
    let text = arrived(access, &access.user, "Subject: Local");
    assert!(text.starts_with("Return-Path: <ada@example.net>\r\n"), "{text}");
    arrived(access, &access.other_user, "Subject: Local");
    Program::new("swaks")
        .arguments(["--server", &postfix.smtp.to_string(), "--from", "ada@example.net"])
        .arguments(["--to", &access.user, "--header", "Subject: Remote"])
        .succeed();
    arrived(access, &access.user, "Subject: Remote");
    wait::until("an empty queue", || postfix.is_idle().then_some(()));
}

#[test]
fn delivers_local_and_remote_mail() {
    let deployment = Deployment::start();
    delivers(deployment.access(), &deployment.postfix);
}

#[test]
fn accepted_mail_is_not_bounced_for_its_form() {
    let deployment = Deployment::start();
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    // Postfix ends a header field at a NUL, so the first message bypasses it.
    let odd = b"X-Odd: a\0b\r\n\r\nc\0d\r\n";
    cluster_tests::lmtp::deliver(access.lmtp, std::slice::from_ref(&access.user), odd).expect("replies");
    postfix.send("ada@example.net", &[&access.user], b"Subject: Zero\n\nend\0\n");
    assert!(arrived(access, &access.user, "Subject: Zero").ends_with("end\u{fffd}\r\n"));
    let mut client = Imap::login(access);
    client.ok("SELECT INBOX");
    let mut fetch =
        |items: &str| client.ok(format!("FETCH 1 ({items})")).untagged.concat().escape_ascii().to_string();
    let plain =
        fetch("ENVELOPE BODYSTRUCTURE PREVIEW BODY[] BODY[1] BODY[HEADER] BODY[HEADER.FIELDS (X-Odd)]");
    assert_eq!([r"\x00", r"a\x80b", r"c\x80d"].map(|part| plain.matches(part).count()), [0, 3, 2], "{plain}");
    for binary in ["BINARY[]", "BINARY[1]", "BINARY[1]<1.2>"].map(fetch) {
        assert!(binary.contains(" ~{") && binary.contains(r"\x00d"), "{binary}");
    }

    let long = format!("{}@example.net", "a".repeat(300));
    for (sender, subject, return_path) in [
        ("jörg@example.net", "Subject: Umlaut", "Return-Path: <jörg@example.net>"),
        (&long, "Subject: Long", "Return-Path: <>"),
    ] {
        swaks(postfix.smtp, sender, &access.user, &["--header", subject]);
        let text = arrived(access, &access.user, subject);
        assert!(text.starts_with(return_path), "{text}");
    }
}

/// docs/operate/monitoring.md, "Follow a message".
#[test]
fn message_is_traceable_from_postfix_to_mailbox() {
    let deployment = Deployment::start_with(ServerOptions::default().set("log", "mail_addresses", "true"));
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    let message = mail::message("Followed", "hello");
    postfix.send("ada@example.net", &[&access.user], &message);
    let sent = postfix.logged(&["status=sent", &access.user]);
    let reply = sent.split_once("250 2.0.0 ").map(|(_, reply)| reply);
    let id = reply.and_then(|reply| reply.split_once(" Delivered"));
    let (id, _) = id.unwrap_or_else(|| panic!("no id in {sent}"));
    let mark = format!("recipient transaction={id} ");
    // The reply may be sent before the log line is written.
    let line = wait::until("the delivery's log line", || {
        let log = deployment.server.output();
        log.lines().find(|line| line.contains(&mark)).map(str::to_owned)
    });
    let recipient = format!("recipient={}", access.user);
    for part in ["sender=ada@example.net", &recipient, "bytes=", "elapsed_ms=", "result=delivered"] {
        assert!(line.contains(part), "no {part} in {line}");
    }
    let mut client = Imap::login(access);
    client.ok("SELECT INBOX");
    assert_eq!(client.ok(format!("SEARCH HEADER Received {id}")).found(), [1]);
}

/// `deploy/postfix/main.cf` sets `lmtp_send_xforward_command`.
#[test]
fn log_has_xforward_client_and_queue_id() {
    let options = ServerOptions::default().set("log", "mail_addresses", "true").set(
        "lmtp",
        "client_address_from",
        "[\"127.0.0.1\"]",
    );
    let deployment = Deployment::start_with(options);
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    Program::new("swaks")
        .arguments(["--server", &postfix.smtp.to_string(), "--from", "ada@example.net"])
        .arguments(["--to", &access.user])
        .succeed();
    let sent = postfix.logged(&["status=sent", &access.user]);
    let queue_id = sent.split(": ").nth(1).unwrap_or_default();
    let mark = format!(" client=127.0.0.1 queue_id={queue_id} ");
    wait::until(&mark, || deployment.server.output().contains(&mark).then_some(()));
}

#[test]
fn mail_to_unknown_user_bounces() {
    let deployment = Deployment::start();
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    postfix.send(&access.user, &["nobody@example.org", &access.other_user], &mail::message("Lost", "hello"));
    arrived(access, &access.other_user, "Subject: Lost");
    let bounce = arrived(access, &access.user, "Undelivered Mail");
    assert!(bounce.starts_with("Return-Path: <>\r\n"), "{bounce}");
    assert!(bounce.contains("5.1.1"), "{bounce}");
}

#[test]
fn mail_is_deferred_while_server_is_down() {
    let mut deployment = Deployment::start();
    deployment.server.kill();
    let message = mail::message("Patience", "hello");
    deployment.postfix.send("ada@example.net", &[&deployment.access().user], &message);
    let _line = deployment.postfix.logged(&["status=deferred", "alice@example.org"]);
    deployment.server.restart();
    deployment.postfix.flush();
    let access = deployment.access();
    arrived(access, &access.user, "Subject: Patience");
    wait::until("an empty queue", || deployment.postfix.is_idle().then_some(()));
    assert_eq!(Imap::login(access).count("INBOX"), 1);
}

#[test]
fn unknown_recipient_is_rejected_at_rcpt() {
    let deployment = Deployment::start();
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    let send = |recipient: &str| {
        let subject = ["--header", "Subject: From a stranger"];
        swaks(postfix.smtp, "ada@example.net", recipient, &subject)
    };
    let refused = send("nobody@example.org");
    assert!(!refused.status.success(), "{refused}");
    assert!(refused.text().contains("<** 550 5.1.1"), "{refused}");
    let taken = send(&access.user);
    assert!(taken.status.success(), "{taken}");
    arrived(access, &access.user, "Subject: From a stranger");
}

/// Looks up all addresses of the first account through socketmap_table(5) and tcp_table(5).
pub fn finds_recipients(postfix: &Postfix, lookup: SocketAddr, administrator: &Server) {
    for alias in ["info@example.org", "*@example.com"] {
        let added = administrator.administer(&["alias", "add", ACCOUNTS[0], alias], "");
        assert!(added.status.success(), "{added}");
    }
    for table in [format!("socketmap:inet:{lookup}:recipients"), format!("tcp:{lookup}")] {
        for recipient in
            ["alice@example.org", "alice+lists@example.org", "info@example.org", "anybody@example.com"]
        {
            let found = postfix.look_up(&table, recipient);
            assert_eq!(found.text().trim_end(), recipient, "{found}");
        }
        let unknown = postfix.look_up(&table, "nobody@example.org");
        assert_eq!((unknown.text().as_str(), unknown.errors.as_str()), ("", ""));
    }
}

#[test]
fn lookup_tables_resolve_all_addresses() {
    let deployment = Deployment::start();
    finds_recipients(&deployment.postfix, deployment.mta_services.lookup, &deployment.server);
}

/// Checks that mail to a full mailbox is rejected at RCPT when `lmtp.over_quota` is "refuse".
pub fn refuses_for_full_mailboxes(postfix: &Postfix, administrator: &Server) {
    let full = "full@example.org";
    administrator.add_account(full, PASSWORD, &["--messages", "0"]);
    let refused = swaks(postfix.smtp, "ada@example.net", full, &[]);
    assert!(refused.text().contains("<** 552 5.2.2"), "{refused}");
    let taken = swaks(postfix.smtp, "ada@example.net", ACCOUNTS[0], &[]);
    assert!(taken.status.success(), "{taken}");
}

#[test]
fn full_mailbox_is_rejected_at_rcpt() {
    let deployment = Deployment::start_with(ServerOptions::default().set("lmtp", "over_quota", "\"refuse\""));
    refuses_for_full_mailboxes(&deployment.postfix, &deployment.server);
}

/// A Postfix process shares one auth connection among all its clients, and loses it if a login is not processed.
#[test]
fn password_guessing_does_not_block_other_senders() {
    let limits = ServerOptions::default().set("auth", "failures_per_user_and_minute_max", "1");
    let deployment = Deployment::start_with(limits);
    let access = deployment.access();
    let send = |user: &str, password: &str| {
        let login = ["--auth", "PLAIN", "--auth-user", user, "--auth-password", password, "--tls"];
        swaks(deployment.postfix.submission, user, &access.user, &login)
    };
    for (password, reply) in [("wrong", "<~* 535 "), ("another", "<~* 454 ")] {
        let refused = send(&access.user, password);
        assert!(refused.text().contains(reply), "{refused}");
    }
    let sent = send(&access.other_user, PASSWORD);
    assert!(sent.status.success(), "{sent}");
}

/// Submits a message from an authenticated user to themselves.
fn submit(access: &Access, server: SocketAddr, mechanism: &str, password: &str, tls: &str) -> ProgramOutput {
    let login = ["--auth", mechanism, "--auth-user", &access.user, "--auth-password", password, tls];
    swaks(server, &access.user, &access.user, &login)
}

/// Checks that a user with an empty INBOX can submit with their password, and with no other.
pub fn check_submission(access: &Access, postfix: &Postfix) {
    for mechanism in ["PLAIN", "LOGIN"] {
        for (server, tls) in [(postfix.submission, "--tls"), (postfix.submissions, "--tls-on-connect")] {
            let sent = submit(access, server, mechanism, PASSWORD, tls);
            assert!(sent.status.success(), "{sent}");
        }
    }
    wait::until("four messages", || (Imap::login(access).count("INBOX") == 4).then_some(()));
    let refused = submit(access, postfix.submission, "PLAIN", "wrong", "--tls");
    assert!(refused.text().contains("<~* 535 5.7.8"), "{refused}");
}

#[test]
fn submission_accepts_imap_password() {
    let mut deployment = Deployment::start();
    let access = deployment.access().clone();
    check_submission(&access, &deployment.postfix);
    let line =
        format!("result=failed protocol=submission mechanism=PLAIN address={EXTERNAL_ADDRESS} tls=true ");
    wait::until("the attempt in the log", || deployment.server.output().contains(&line).then_some(()));
    // A server outage is a temporary failure, so clients do not prompt for a new password.
    deployment.server.kill();
    let refused = submit(&access, deployment.postfix.submission, "PLAIN", PASSWORD, "--tls");
    assert!(refused.text().contains("<~* 454 4.7.0"), "{refused}");
}

#[test]
fn domain_from_the_api_receives_mail_at_once_and_forged_senders_are_refused() {
    let api = free_address();
    let deployment =
        Deployment::start_with(ServerOptions::default().set("listen", "api", &format!("[\"{api}\"]")));
    let (access, postfix) = (deployment.access(), &deployment.postfix);
    let token = deployment.server.admin_ok(&["token", "add", "portal", "--role", "site-admin"]);
    let request = |method: &str, path: &str, body: &str| {
        Program::new("curl")
            .arguments(["--silent", "--show-error", "--fail-with-body", "--insecure"])
            .arguments(["--oauth2-bearer", token.trim(), "--request", method, "--json", body])
            .arguments([format!("https://{api}/v1/{path}")])
            .succeed()
    };
    let refused = swaks(postfix.smtp, "ada@example.net", "postmaster@acme.example", &[]);
    assert!(refused.text().contains("Relay access denied"), "{refused}");

    let user = "anna@acme.example";
    request("POST", "domains", r#"{"name": "acme.example"}"#);
    request("POST", "accounts", &format!(r#"{{"address": "{user}", "password": "{PASSWORD}"}}"#));
    for alias in ["sales", "*"] {
        request("PUT", &format!("accounts/{user}/aliases/{alias}@acme.example"), "{}");
    }
    let taken = swaks(postfix.smtp, "ada@example.net", user, &["--header", "Subject: Welcome"]);
    assert!(taken.status.success(), "{taken}");
    arrived(access, user, "Subject: Welcome");

    let login = ["--auth", "PLAIN", "--auth-user", user, "--auth-password", PASSWORD, "--tls"];
    for own in [user, "Anna+lists@acme.example", "sales@acme.example", "<>"] {
        let sent = swaks(postfix.submission, own, &access.user, &login);
        assert!(sent.status.success(), "{sent}");
    }
    for forged in [&access.other_user, "anybody@acme.example", "anna@example.net"] {
        let refused = swaks(postfix.submission, forged, &access.user, &login);
        assert!(refused.text().contains("<~* 553 5.7.1"), "{refused}");
    }
}

/// docs/operate/members.md.
#[test]
fn members_share_one_inbox_and_send_as_it() {
    let Deployment { postfix, server, .. } = &Deployment::start();
    let access = server.access();
    let support = "support@example.org";
    let members = ACCOUNTS.join(",");
    server.admin_ok(&["account", "add", support, "--member", &members]);
    let taken = swaks(postfix.smtp, "ada@example.net", support, &[]);
    assert!(taken.status.success(), "{taken}");
    let inbox = format!("\"Other Users/{support}/INBOX\"");
    for member in ACCOUNTS {
        let mut client = Imap::login_as(access, member);
        wait::until("the shared message", || (client.count(&inbox) == 1).then_some(()));
        assert_eq!(client.count("INBOX"), 0);
    }

    let answer = |member| {
        let login = ["--auth", "PLAIN", "--auth-user", member, "--auth-password", PASSWORD, "--tls"];
        swaks(postfix.submission, support, ACCOUNTS[0], &login)
    };
    for member in ACCOUNTS {
        let sent = answer(member);
        assert!(sent.status.success(), "{sent}");
    }
    let history = server.admin_ok(&["account", "history", support, "--kind", "sent"]);
    let sent: Vec<_> = history.lines().filter(|line| line.contains(" sent ")).collect();
    assert_eq!(sent.len(), ACCOUNTS.len(), "{history}");
    assert!(sent.iter().zip(ACCOUNTS.iter().rev()).all(|(line, member)| line.contains(*member)), "{history}");
    server.admin_ok(&["member", "remove", support, ACCOUNTS[1]]);
    let refused = answer(ACCOUNTS[1]);
    assert!(refused.text().contains("<~* 553 5.7.1"), "{refused}");
    Imap::login_as(access, ACCOUNTS[1]).refused(format!("SELECT {inbox}"));
}
