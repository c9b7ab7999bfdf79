//! What users do to their folders has the result that it has on Dovecot.

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::imap::Status;
use cluster_tests::{Imap, Server, mail};

#[test]
fn special_use_belongs_to_the_name() {
    let dovecot = Dovecot::start(&DovecotOptions {
        settings: "namespace inbox {\n inbox = yes\n mailbox Trash {\n special_use = \\Trash\n }\n}\n"
            .to_owned(),
        ..DovecotOptions::default()
    });
    Imap::login(dovecot.access()).ok("CREATE Trash");
    let server = Server::start();
    for access in [dovecot.access(), server.access()] {
        let mut client = Imap::login(access);
        for (command, has_trash) in [
            ("DELETE Trash", false),
            ("CREATE Trash", true),
            ("RENAME Trash Keep", false),
            ("RENAME Keep Trash", true),
        ] {
            client.ok(command);
            let mut lines = client.ok("LIST \"\" *").lines();
            lines.retain(|line| line.contains("\\Trash"));
            assert_eq!(lines.len(), usize::from(has_trash), "{command}: {lines:?}");
            assert!(lines.iter().all(|line| line.ends_with(" Trash")), "{lines:?}");
        }
    }
}

/// RFC 9051 §7.1: `\*` says whether the client can create a keyword.
#[test]
fn keywords_of_expunged_messages_do_not_count() {
    let server = Server::start();
    let (mut client, mut other) = (Imap::login(server.access()), Imap::login(server.access()));
    let run = |client: &mut Imap, command: &str| client.ok(command).lines().join("\n");
    let keywords: Vec<String> = (0..120).map(|number| format!("k{number}")).collect();
    let message = mail::message("Tagged", "text");
    client.append("Trash", &keywords.join(" "), &message).expect("an answer");
    client.append("INBOX", "$Forwarded", &message).expect("an answer");
    assert!(!run(&mut other, "SELECT Trash").contains("\\*"));
    assert!(other.refused("STORE 1 +FLAGS (more)").text.contains("[LIMIT]"));
    other.ok("STORE 1 +FLAGS.SILENT (\\Deleted)");
    other.ok("EXPUNGE");
    assert!(run(&mut client, "SELECT Trash").contains("\\*"));

    client.ok("SELECT INBOX");
    client.ok("MOVE 1 Trash");
    assert!(run(&mut other, "NOOP").contains("\\Draft $Forwarded k1 "));
    let stored = run(&mut other, "STORE 1 +FLAGS (more)");
    assert!(stored.contains("FETCH (FLAGS ($Forwarded more"), "{stored}");
    assert_eq!(run(&mut other, "SEARCH KEYWORD more UNKEYWORD k0"), "SEARCH 1");
}

/// RFC 9051 §6.4.7.
#[test]
fn copy_beside_an_expunge_copies_all_or_nothing() {
    let server = Server::start();
    let (mut client, mut other) = (Imap::login(server.access()), Imap::login(server.access()));
    let mut expected = 0;
    client.append_all("INBOX", &vec![mail::message("One", "of many"); 25]);
    other.ok("SELECT INBOX");
    for _ in 0..20 {
        client.ok("SELECT INBOX");
        other.ok("STORE 2 +FLAGS.SILENT (\\Deleted)");
        let expunge = other.begin("EXPUNGE").expect("a connection");
        if client.run("COPY 1:3 Archive").expect("an answer").status == Status::Ok {
            expected += 3;
        }
        other.end(&expunge).expect("an answer");
        assert_eq!(client.count("Archive"), expected);
    }
}
