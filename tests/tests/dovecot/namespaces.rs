//! A site keeps the personal prefix and the separator of its old server (RFC 2342).

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::mbsync::{Mbsync, snapshot};
use cluster_tests::{Access, Imap, Scratch, Server, ServerOptions, mail};

fn start(prefix: &str, separator: &str) -> Server {
    Server::start_with(
        ServerOptions::default()
            .set("account", "mailboxes", "[]")
            .set("imap", "personal_prefix", &format!("{prefix:?}"))
            .set("imap", "hierarchy_separator", &format!("{separator:?}")),
    )
}

/// Returns the responses to LIST and LSUB, without what a server may add or quote.
fn listings(access: &Access) -> Vec<(&'static str, Vec<String>)> {
    let mut client = Imap::login(access);
    let commands = [
        "LIST \"\" *",
        "LIST \"\" %",
        "LIST \"\" INBOX.%",
        "LIST INBOX. *",
        "LIST INBOX.Lists. %",
        "LSUB \"\" INBOX.*",
    ];
    let list = |command| {
        let plain = |line: String| {
            ["\"", " \\UnMarked", " \\Marked", " \\Sent", " \\Drafts"]
                .iter()
                .fold(line, |line, noise| line.replace(noise, ""))
        };
        let mut lines: Vec<String> = client.ok(command).lines().into_iter().map(plain).collect();
        lines.sort();
        (command, lines)
    };
    commands.map(list).into()
}

#[test]
fn mbsync_downloads_nothing_after_a_migration_from_a_server_with_a_prefix() {
    let dovecot = Dovecot::start(&DovecotOptions {
        settings: "namespace inbox {\n inbox = yes\n prefix = INBOX.\n separator = .\n}\n".to_owned(),
        ..DovecotOptions::default()
    });
    let (old, scratch) = (dovecot.access(), Scratch::new());
    let mut client = Imap::login(old);
    client.append_to_inbox(&mail::message("In", "text"));
    for mailbox in ["INBOX.Sent", "INBOX.Lists", "INBOX.Lists.rust", "INBOX.Entw&APw-rfe"] {
        client.ok(format!("CREATE {mailbox}"));
        client.ok(format!("SUBSCRIBE {mailbox}"));
        client.append_all(mailbox, &[mail::message(mailbox, "text")]);
    }
    let mut mbsync = Mbsync::new(old);
    mbsync.run();
    assert_eq!(mbsync.subjects("Lists/rust"), ["INBOX.Lists.rust"]);
    let near = snapshot(&mbsync.near());

    let server = start("INBOX.", ".");
    server.admin_ok(&[
        "import",
        &old.user,
        "--from",
        &format!("imaps://localhost:{}", old.imaps.port()),
        "--password-file",
        &scratch.file("password", &old.password).to_string_lossy(),
        "--trust",
        &old.certificates.ca.to_string_lossy(),
        "--state",
        &scratch.join("state").to_string_lossy(),
    ]);
    mbsync.switch_server(server.access());
    mbsync.run();
    assert!(near == snapshot(&mbsync.near()), "mbsync changed the Maildir");
    assert_eq!(listings(server.access()), listings(old));
    mbsync.add_local("Sent", "Later");
    mbsync.run();
    assert_eq!(Imap::login(server.access()).count("INBOX.Sent"), 2);
}

/// imapsync creates every parent of a mailbox that `STATUS` does not find, and fails if it cannot.
#[test]
fn inbox_below_the_prefix_is_the_inbox() {
    let dovecot = Dovecot::start(&DovecotOptions {
        settings: "namespace inbox {\n inbox = yes\n prefix = INBOX.\n separator = .\n}\n".to_owned(),
        ..DovecotOptions::default()
    });
    let server = start("INBOX.", ".");
    for access in [dovecot.access(), server.access()] {
        let mut client = Imap::login(access);
        client.ok("STATUS INBOX.INBOX (MESSAGES)");
        client.ok("CREATE INBOX.INBOX.Old");
        client.append_all("INBOX.INBOX", &[mail::message("New", "text")]);
        assert_eq!((client.count("INBOX"), client.count("INBOX.INBOX.Old")), (1, 0));
    }
}

#[test]
fn inbox_in_another_spelling_is_a_folder_and_hides_no_imported_one() {
    let server = start("INBOX.", ".");
    let mut client = Imap::login(server.access());
    client.ok("CREATE INBOX.INBOX.Old");
    client.append_all("INBOX.INBOX.Old", &[mail::message("Imported", "text")]);
    client.append_to_inbox(&mail::message("New", "text"));
    for name in ["INBOX.Inbox", "INBOX.Inbox.Domains", "INBOX.Inbox.Old.Child"] {
        client.ok(format!("CREATE {name}"));
    }
    client.ok("SUBSCRIBE INBOX.Inbox.Old");
    client.ok("SELECT INBOX");
    let script = r#"require ["fileinto", "mailbox"]; fileinto "INBOX.Inbox.Domains"; fileinto :create "INBOX.Inbox.Old.Filed"; keep;"#;
    client.ok(format!("FILTER SIEVE SCRIPT {script:?} ALL"));
    let names = ["INBOX.Inbox", "INBOX.Inbox.Domains", "INBOX.Inbox.Old", "INBOX.INBOX.Old.Filed"];
    assert_eq!(names.map(|name| client.count(name)), [0, 1, 1, 1]);
    for (command, name) in
        [("LSUB \"\" *Old", "INBOX.INBOX.Old"), ("LIST \"\" *Domains", "INBOX.Inbox.Domains")]
    {
        let lines = client.ok(command).lines();
        assert!(matches!(&lines[..], [line] if line.contains(name)), "{lines:?}");
    }
}

#[test]
fn commands_responses_and_scripts_use_the_style() {
    for (prefix, separator) in [("INBOX.", "."), ("mail/", "/"), ("", ".")] {
        let server = start(prefix, separator);
        let mut client = Imap::login(server.access());
        let name = format!("{prefix}Lists{separator}rust");
        client.ok(format!("CREATE {name}{separator}"));
        client.append_to_inbox(&mail::message("Filed", "by a script"));
        client.ok("SELECT INBOX");
        let script = format!(
            "require [\"fileinto\", \"mailbox\"]; if mailboxexists {name:?} {{ fileinto {name:?}; }}"
        );
        client.ok(format!("FILTER SIEVE SCRIPT {script:?} ALL"));
        client.ok(format!("APPEND {name} CATENATE (URL \"/{name}/;UID=1\")"));
        let root = if prefix.is_empty() { "Lists" } else { prefix };
        for (command, expected) in [
            (
                "NAMESPACE".to_owned(),
                format!("(({prefix} {separator})) ((Other Users{separator} {separator}))"),
            ),
            ("LIST \"\" * RETURN (STATUS (MESSAGES))".to_owned(), format!("STATUS {name} (MESSAGES 2)")),
            ("LIST \"\" * RETURN (MYRIGHTS)".to_owned(), format!("MYRIGHTS {name} ")),
            ("LIST \"\" * RETURN (METADATA (/private/comment))".to_owned(), format!("METADATA {name} ")),
            (format!("GETACL {name}"), format!("ACL {name} ")),
            (format!("GETQUOTAROOT {name}"), format!("QUOTAROOT {name}")),
            (format!("ESEARCH IN (subtree {root}) ALL"), format!("MAILBOX {name} ")),
            (
                format!("NOTIFY SET STATUS (subtree {root} (MessageNew MessageExpunge))"),
                format!("STATUS {name} "),
            ),
        ] {
            let lines = client.ok(&command).lines().join("\n").replace('"', "");
            assert!(lines.contains(&expected), "{command}: {lines}");
        }
        let stored = server.admin_ok(&["mailbox", "list", &server.access().user]);
        assert!(stored.contains("\nLists/rust"), "{stored}");
        if !prefix.is_empty() {
            assert!(client.refused("DELETE Lists").text.ends_with(prefix));
        }
    }
}
