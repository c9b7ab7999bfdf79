//! Refusals, histories and commands tell what has really happened.

use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Imap, Scratch, Server, ServerOptions, lmtp, mail, wait};

const ALICE: &str = "alice@example.org";

#[test]
fn each_bounce_is_in_the_history() {
    let server = Server::start_with(ServerOptions::default().set("lmtp", "message_bytes_max", "\"1MiB\""));
    let check = |message: &[u8], reason: &str| {
        let replies = lmtp::deliver(server.access().lmtp, &[ALICE.to_owned()], message).expect("a dialogue");
        assert!(replies[0].starts_with('5'), "{replies:?}");
        let history = server.admin_ok(&["account", "history", ALICE]);
        assert!(history.contains(reason), "{history}");
    };
    check(&mail::message("large", &"text\r\n".repeat(200_000)), "too large");
    check("Received: by a.example\r\n".repeat(200).as_bytes(), "mail loop");
    server.admin_ok(&["account", "remove", ALICE, "--yes"]);
    check(&mail::message("late", "text"), "the account is removed");
}

/// Removing a forward or a vacation reply must not suggest that a script's own have ended too.
#[test]
fn commands_name_the_scripts_that_go_on() {
    let server = Server::start_with(Smarthost::start().configure(ServerOptions::default()));
    let scratch = Scratch::new();
    let script = scratch
        .file("script", "require \"vacation\"; if true { redirect \"a@example.net\"; vacation \"away\"; }");
    server.admin_ok(&["sieve", "put", ALICE, "webmail", &script.to_string_lossy(), "--yes"]);
    server.admin_ok(&["sieve", "activate", ALICE, "webmail"]);
    for subject in ["forward", "vacation"] {
        for action in ["show", "remove"] {
            assert!(server.admin_ok(&[subject, action, ALICE]).contains(": webmail."), "{subject} {action}");
        }
    }
    assert!(!server.admin_ok(&["sieve", "deactivate", ALICE]).contains("webmail"));
    Imap::login(server.access()).ok("SETMETADATA INBOX (/shared/imapsieve/script \"webmail\")");
    assert!(server.admin_ok(&["sieve", "deactivate", ALICE]).contains("IMAPSIEVE: webmail."));
    assert!(server.admin_ok(&["sieve", "list", ALICE]).contains("imapsieve"));
}

/// JMAP's cached login ends when the password changes in the identity source.
#[test]
fn jmap_follows_a_password_in_a_file() {
    let scratch = Scratch::new();
    let address = free_address();
    let users = scratch.file("users", "");
    let server = Server::start_with(
        ServerOptions::default()
            .set("identity", "sources", r#"["passwd-file", "accounts"]"#)
            .set("identity", "passwd_file", &format!("{users:?}"))
            .set("jmap", "http", &format!("[\"{address}\"]")),
    );
    let set = |password: &str| {
        std::fs::write(&users, format!("carol@example.org:{{PLAIN}}{password}\n")).expect("written")
    };
    set(&server.access().password);
    wait::until("the login", || Jmap::connect(address, "carol@example.org").ok());
    set("another");
    wait::until("the refusal", || Jmap::connect(address, "carol@example.org").err());
}
