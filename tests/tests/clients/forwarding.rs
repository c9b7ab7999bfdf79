//! Forwards and team addresses, with the shipped Postfix configuration as MTA and smarthost (docs/operate/forwarding.md).

use cluster_tests::mta_listeners::MtaListeners;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::{ACCOUNTS, Access, PASSWORD};
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, lmtp, mail, wait, watch};

use crate::postfix::{arrived, swaks};
use crate::script;

const ALICE: &str = ACCOUNTS[0];
const BOB: &str = ACCOUNTS[1];
const CAROL: &str = "carol@example.org";
const TEAM: &str = "info@example.org";
const SENDER: &str = "ada@example.net";
const EXTERNAL_FORWARD: &str = "eve@example.com";
const EXTERNAL_MEMBER: &str = "fay@example.com";

/// A server behind Postfix, which relays mail for other domains to a mock. Postfix is dropped first.
struct Site {
    postfix: Postfix,
    server: Server,
    listeners: MtaListeners,
    remote: Smarthost,
}

impl Site {
    fn start() -> Self {
        let (smtp, listeners, remote) = (free_address(), MtaListeners::choose(), Smarthost::start());
        let options = ServerOptions::default()
            .set("submission", "smarthost", &format!("\"{smtp}\""))
            .set("submission", "tls", "\"none\"")
            // A full mailbox would also get a warning.
            .set("quota", "warnings", "[]")
            .set("submission", "retry_min", "\"1s\"")
            .set("submission", "retry_max", "\"2s\"");
        let server = Server::start_with(listeners.enable(options));
        let relay = format!(
            "default_transport = smtp:[127.0.0.1]:{}\nsmtp_dns_support_level = disabled\n",
            remote.address().port()
        );
        Self {
            postfix: Postfix::start_with(smtp, server.access(), listeners, &relay),
            server,
            listeners,
            remote,
        }
    }

    /// Sends a message from another site, as Postfix rewrites the header of mail from `sendmail`.
    fn receive(&self, recipient: &str, message: &str) {
        let scratch = Scratch::new();
        // swaks adds the last line ending.
        let file = scratch.file("message", message.strip_suffix("\r\n").expect("a line ending"));
        let data = format!("@{}", file.display());
        let sent = swaks(self.postfix.smtp, SENDER, recipient, &["--data", &data]);
        assert!(sent.status.success(), "{sent}");
    }

    /// Waits for Postfix to relay a message to this external address, and returns it.
    fn relayed(&self, recipient: &str) -> String {
        wait::until(&format!("mail for {recipient}"), || {
            let mut messages = self.remote.messages().into_iter();
            let found = messages.find(|message| message.recipients == [recipient]);
            found.map(|message| message.content)
        })
    }
}

/// A DKIM key pair, which dkimpy signs and verifies with.
struct Dkim<'a> {
    keys: Scratch,
    access: &'a Access,
}

impl<'a> Dkim<'a> {
    fn generate(access: &'a Access) -> Self {
        let keys = Scratch::new();
        for arguments in [
            "genrsa -traditional -out private.pem 2048",
            "rsa -in private.pem -pubout -outform DER -out public.der",
        ] {
            Program::new("openssl").home(keys.path()).arguments(arguments.split(' ')).succeed();
        }
        Self { keys, access }
    }

    fn run(&self, arguments: [&str; 2], message: &str) -> String {
        script::python_script("dkim_signature.py", self.access, &self.keys)
            .arguments(arguments)
            .input(message)
            .succeed()
    }

    /// Returns a signed message with untidy address fields. Postfix's rewriting would add a domain to `Cc`.
    fn signed_message(&self, subject: &str) -> String {
        let message = format!(
            "From: Ada   Lovelace<{SENDER}>\r\n\
             To: {ALICE},\"Bob\"<{BOB}> ,\r\n\t<{TEAM}>\r\n\
             Cc: colleague\r\n\
             Subject: {subject}\r\n\
             Date: Mon, 02 Mar 2026 10:00:00 +0000\r\n\
             Message-ID: <{subject}@example.net>\r\n\
             \r\n\
             hello  \r\n\
             .a dot\r\n"
        );
        self.run(["sign", "private.pem"], &message)
    }

    fn verifies(&self, message: &str) -> bool {
        self.run(["verify", "public.der"], message).trim() == "pass"
    }
}

#[test]
fn forwards_and_team_copies_keep_dkim_signatures_valid() {
    let site = Site::start();
    let (server, access) = (&site.server, site.server.access());
    server.add_account(CAROL, PASSWORD, &[]);
    server.admin_ok(&["forward", "set", ALICE, EXTERNAL_FORWARD, CAROL]);
    server.admin_ok(&["team", "add", TEAM, BOB, EXTERNAL_MEMBER]);
    let dkim = Dkim::generate(access);
    site.receive(ALICE, &dkim.signed_message("Forward"));
    site.receive(TEAM, &dkim.signed_message("Team"));

    for (copy, postfix_hops) in [
        (arrived(access, ALICE, "Subject: Forward"), 1),
        (arrived(access, CAROL, "Subject: Forward"), 1),
        (site.relayed(EXTERNAL_FORWARD), 2),
        (arrived(access, BOB, "Subject: Team"), 1),
        (site.relayed(EXTERNAL_MEMBER), 2),
    ] {
        assert!(dkim.verifies(&copy), "{copy}");
        // Only external copies pass through the smarthost.
        assert_eq!(copy.matches("by mx.example.org (Postfix)").count(), postfix_hops, "{copy}");
    }
    let rewritten = site.relayed(EXTERNAL_FORWARD).replace("Cc: colleague", "Cc: colleague@mx.example.org");
    assert!(!dkim.verifies(&rewritten), "{rewritten}");

    // Postfix still completes the header of mail that is submitted from its own machine.
    Program::new("swaks")
        .arguments(["--server", &site.postfix.submission.to_string(), "--tls"])
        .arguments(["--auth", "PLAIN", "--auth-user", BOB, "--auth-password", PASSWORD])
        .arguments(["--from", BOB, "--to", "gil@example.com"])
        .arguments(["--data", r"Subject: Bare\n\nhello"])
        .succeed();
    let submitted = site.relayed("gil@example.com");
    assert!(submitted.contains("\r\nMessage-Id: <"), "{submitted}");
}

#[test]
fn team_queues_mail_for_a_full_member_and_refuses_it_without_members() {
    let site = Site::start();
    let (server, access) = (&site.server, site.server.access());
    server.add_account(CAROL, PASSWORD, &["--messages", "0"]);
    server.admin_ok(&["team", "add", TEAM, CAROL]);
    let message = mail::message("Patience", "hello");
    let waiting = || watch::metric(server, "facteur_outgoing_waiting").expect("the metric");

    site.receive(TEAM, &String::from_utf8_lossy(&message));
    wait::until("Postfix to hand over its mail", || site.postfix.is_idle().then_some(()));
    wait::until("the waiting copy in the metric", || (waiting() >= 1.0).then_some(()));
    assert_eq!(Imap::login_as(access, CAROL).count("INBOX"), 0);
    server.admin_ok(&["quota", "set", CAROL, "--messages", "none"]);
    arrived(access, CAROL, "Subject: Patience");
    wait::until("no waiting copy in the metric", || (waiting() < 1.0).then_some(()));

    server.admin_ok(&["account", "remove", CAROL, "--yes"]);
    let replies = lmtp::deliver(access.lmtp, &[TEAM.to_owned()], &message).expect("replies");
    assert!(replies[0].starts_with("550 "), "{replies:?}");
    // Postfix refuses it too, so it sends no bounce.
    let refused = swaks(site.postfix.smtp, SENDER, TEAM, &["--quit-after", "RCPT"]);
    assert!(refused.text().contains("<** 550 "), "{refused}");
    let table = format!("socketmap:inet:{}:recipients", site.listeners.lookup);
    let found = site.postfix.look_up(&table, TEAM);
    assert!(found.output.is_empty(), "{found}");
}
