//! The mail log records what became of each message and who removed it.

use std::io::{Read, Write};
use std::net::TcpStream;

use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::services::Services;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Imap, Server, ServerOptions, mail, managesieve, wait};
use serde_json::{Value, json};

use crate::metrics::{deliver, transaction};

const ALICE: &str = ACCOUNTS[0];
const BOB: &str = ACCOUNTS[1];
const PRIVATE: [&str; 7] =
    ["mailbox", "to_mailbox", "message_id", "recipient", "user", "master_user", "client"];
const SCRIPT: &str = r#"require ["fileinto", "ereject"];
if header :is "subject" "file" { fileinto "Work"; }
if header :is "subject" "discard" { discard; }
if header :is "subject" "reject" { ereject "Private reason"; }
if header :is "subject" "redirect" { redirect "carol@example.com"; }
"#;

#[test]
fn events_are_joinable_by_ids_without_addresses() {
    check(false);
}

#[test]
fn events_have_names_with_mail_addresses() {
    check(true);
}

#[test]
fn fallback_names_the_refused_transfer() {
    let services = Services::choose();
    let options = services.enable(ServerOptions::default()).set("log", "format", "\"json\"").set(
        "imap",
        "plaintext_on_loopback",
        "true",
    );
    let fixture = Fixture { server: Server::start_with(options), services, has_addresses: false };
    let script = format!(r#"require "fileinto"; fileinto "Other Users/{BOB}/INBOX";"#);
    managesieve::activate(fixture.services.managesieve, ALICE, &script).expect("a valid script");
    let queued =
        fixture.find(json!({"event": "copy_queued", "transaction": transaction(&fixture.deliver("share"))}));
    let refused = fixture.find(json!({"event": "transfer_refused", "object_id": queued["object_id"]}));
    fixture.find(json!({"event": "stored", "transfer": refused["transfer"], "to_uids": "1"}));
}

#[test]
fn edits_by_jmap_are_logged_like_imap_commands() {
    let address = free_address();
    let services = Services::choose();
    let options = services.enable(ServerOptions::default()).set("log", "format", "\"json\"").set(
        "jmap",
        "http",
        &format!("[\"{address}\"]"),
    );
    let fixture = Fixture { server: Server::start_with(options), services, has_addresses: false };
    let mut client = Jmap::connect(address, ALICE).expect("a session");
    let [inbox, sent, trash] =
        ["inbox", "sent", "trash"].map(|role| client.mailbox(role).expect("a mailbox"));
    let edits = json!({
        "create": { "e": { "mailboxIds": { &inbox: true } } },
        "update": { "#e": { "mailboxIds": { &sent: true, &trash: true } } },
        "destroy": ["#e"],
    });
    client.call("Email/set", edits).expect("a response");
    for (event, mailbox) in [("copied", &inbox), ("moved", &inbox), ("expunged", &sent), ("expunged", &trash)]
    {
        fixture.find(json!({"event": event, "protocol": "jmap", "mailbox_id": mailbox, "uids": "1"}));
    }
}

fn check(has_addresses: bool) {
    let (services, smarthost) = (Services::choose(), Smarthost::start());
    let options = smarthost
        .configure(services.enable(ServerOptions::default()))
        .set("log", "format", "\"json\"")
        .set("log", "mail_addresses", &has_addresses.to_string())
        .set("imap", "plaintext_on_loopback", "true")
        .set("auth", "master_users", &format!("[{BOB:?}]"))
        .set("auth", "master_separator", "\"*\"");
    let fixture = Fixture { server: Server::start_with(options), services, has_addresses };
    let stored = fixture.check_deliveries();
    fixture.check_imap(&stored);
    fixture.check_pop3();
    fixture.check_transfer_and_admin();
    assert!(!fixture.server.output().contains("Private reason"));
    let events = fixture.events();
    let expunges = events.iter().filter(|line| line["event"] == "expunged");
    assert_eq!(expunges.count(), 2, "an empty expunge is not logged");
}

struct Fixture {
    server: Server,
    services: Services,
    has_addresses: bool,
}

impl Fixture {
    fn check_deliveries(&self) -> Value {
        Imap::login(self.server.access()).ok("CREATE Work");
        managesieve::activate(self.services.managesieve, ALICE, SCRIPT).expect("a valid script");
        for (subject, event, line) in
            [("discard", "discarded", 3), ("reject", "rejected", 4), ("redirect", "redirected", 5)]
        {
            self.deliver(subject);
            self.find(json!({"event": event, "script": "mine", "line": line}));
        }
        self.find(json!({"event": "redirected", "recipient": "carol@example.com"}));
        let id = transaction(&self.deliver("file"));
        self.find(json!({
            "event": "stored", "transaction": id, "message_id": "<file@example.net>",
            "to_mailbox": "Work", "to_uids": "1", "script": "mine", "line": 2,
        }))
    }

    fn check_imap(&self, stored: &Value) {
        let mut client = Imap::login(self.server.access());
        for command in [
            r#"ID ("name" "Mutt" "version" "2")"#,
            "CREATE Old",
            "SELECT Work",
            "EXPUNGE",
            "MOVE 1 Old",
            "SELECT Old",
            "COPY 1 Work",
            "REPLACE 1 Old {14+}\r\nSubject: a\r\n\r\n",
            r"STORE 1 +FLAGS (\Deleted)",
            "CLOSE",
            "RENAME Old Older",
            "DELETE Older",
        ] {
            client.ok(command);
        }
        let moved = self.find(json!({
            "event": "moved", "account": stored["account"], "actor": stored["account"], "user": ALICE,
            "mailbox_id": stored["to_mailbox_id"], "uids": "1", "to_mailbox": "Old", "to_uids": "1",
            "protocol": "imap", "client": "127.0.0.1", "program": "Mutt 2",
        }));
        let id = moved["to_mailbox_id"].as_str().expect("a mailbox ID");
        self.find(json!({"event": "copied", "mailbox_id": id, "uids": "1", "to_uids": "2"}));
        self.find(json!({"event": "replaced", "mailbox_id": id, "uids": "1", "to_uids": "2"}));
        self.find(json!({"event": "expunged", "mailbox_id": id, "uids": "2"}));
        self.find(json!({"event": "mailbox_renamed", "mailbox_id": id, "to_mailbox": "Older"}));
        self.find(json!({"event": "mailbox_deleted", "mailbox_id": id, "mailbox": "Older"}));
    }

    fn check_pop3(&self) {
        self.deliver("keep");
        let mut stream = TcpStream::connect(self.services.pop3).expect("a connection");
        stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
        let commands = format!("USER {ALICE}*{BOB}\r\nPASS {PASSWORD}\r\nDELE 1\r\nQUIT\r\n");
        stream.write_all(commands.as_bytes()).expect("sent");
        let mut replies = String::new();
        stream.read_to_string(&mut replies).expect("the replies");
        assert!(!replies.contains("-ERR"), "{replies}");
        self.find(json!({"event": "expunged", "protocol": "pop3", "uids": "1", "master_user": BOB}));
    }

    fn check_transfer_and_admin(&self) {
        self.server.admin_ok(&["mailbox", "transfer", ALICE, "Work", BOB]);
        let queued = self.find(json!({"event": "move_queued", "protocol": "admin", "uids": "2"}));
        self.find(json!({"event": "transferred", "transfer": queued["transfer"], "to_uids": "1"}));
        self.server.admin_ok(&["mailbox", "delete", ALICE, "Work", "--yes"]);
        let id = &queued["mailbox_id"];
        self.find(json!({"event": "mailbox_deleted", "protocol": "admin", "mailbox_id": id}));
    }

    fn deliver(&self, subject: &str) -> String {
        deliver(self.server.access(), &mail::message(subject, "Text"))
    }

    fn events(&self) -> Vec<Value> {
        let output = self.server.output();
        let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.filter(|line| line["target"] == "facteur::mail_log").collect()
    }

    /// Waits for an event with these fields. Private ones must be withheld unless addresses are logged.
    fn find(&self, expected: Value) -> Value {
        let fields = expected.as_object().expect("an object");
        let is_match = |line: &Value| {
            fields.iter().all(|(name, value)| {
                if !self.has_addresses && PRIVATE.contains(&name.as_str()) {
                    line[name] == "[withheld]"
                } else {
                    line.get(name) == Some(value)
                }
            })
        };
        wait::until(&expected.to_string(), || self.events().into_iter().find(is_match))
    }
}
