//! What a migration refuses, and what it names as left behind.

use std::net::TcpListener;

use cluster_tests::ServerOptions;

use super::*;
use crate::catch_up::deliver;

fn text(scratch: &Scratch, name: &str) -> String {
    scratch.join(name).display().to_string()
}

#[test]
fn cutover_needs_a_complete_import() {
    let (server, scratch, [alice, bob]) = (Server::start(), Scratch::new(), ACCOUNTS);
    let (from, state) = (format!("maildir:{}/%u", text(&scratch, "old")), text(&scratch, "state"));
    let import = |account| server.administer(&["import", account, "--from", &from, "--state", &state], "");
    let assert_refused = |account, reason| {
        let ended = server.administer(&["account", "cutover", account], "");
        assert!(ended.status.code() == Some(65) && ended.errors.contains(reason), "{ended}");
    };
    server.admin_ok(&["account", "proxy", alice, bob, "--to", "old.invalid"]);
    assert_refused(alice, "no import is recorded");
    assert!(!import(alice).status.success());
    assert_refused(alice, "its last import has failed");

    write_maildir(&scratch, alice);
    let damaged = scratch.join("old").join(alice).join("cur/Damaged:2,");
    fs::write(&damaged, b"\x1f\x8b damaged").expect("written");
    assert!(!import(alice).status.success());
    assert_refused(alice, "its last import has failed");

    fs::remove_file(damaged).expect("removed");
    let ended = import(alice);
    assert!(ended.status.success() && ended.text().contains("not copied: POP3 UIDLs"), "{ended}");
    assert!(ended.errors.contains("POP3 users will download their mail again"), "{ended}");
    server.admin_ok(&["account", "cutover", alice]);
    server.admin_ok(&["account", "cutover", bob, "--force"]);
}

#[test]
fn export_names_what_it_omits_and_keeps_the_reserve() {
    let smarthost = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = format!("\"{}\"", smarthost.local_addr().expect("an address"));
    let options = ServerOptions::default().set("submission", "smarthost", &address).set(
        "submission",
        "tls",
        "\"none\"",
    );
    let (server, scratch, [alice, bob]) = (Server::start_with(options), Scratch::new(), ACCOUNTS);
    Imap::login(server.access()).append_to_inbox(&mail::message("One", "text"));
    server.admin_ok(&["alias", "add", alice, "sales@example.org"]);
    server.admin_ok(&["forward", "set", alice, bob]);
    server.admin_ok(&["vacation", "set", alice, "--text", "Away"]);
    let state = text(&scratch, "state");
    let export = |format: &str, name: &str, options: &[&str]| {
        let to = format!("{format}:{}", text(&scratch, name));
        server.administer(&[&["export", alice, "--to", &to], options].concat(), "")
    };
    let ended = export("maildir", "plain", &["--state", &state]);
    assert!(ended.status.success(), "{ended}");
    assert!(ended.text().contains("not copied: forward, vacation reply, aliases\n"), "{ended}");

    let full = ["--set", "storage.reserve_bytes=1024GiB"];
    for (format, options) in
        [("maildir", &["--state", &state][..]), ("mbox", &["--state", &state]), ("maildir", &["--complete"])]
    {
        let ended = export(format, "refused", &[&full[..], options].concat());
        assert!(ended.status.code() == Some(73) && ended.errors.contains("reserve"), "{ended}");
        assert!(!scratch.join("refused").exists());
    }
    // This export cannot know its size beforehand.
    let ended = export("maildir", "stopped", &[&full[..], &["--state", &state, "--only-new"]].concat());
    assert!(ended.errors.contains("reserve") && ended.text().contains("stored 0"), "{ended}");
}

#[test]
fn nologin_user_receives_mail_and_cannot_log_in() {
    let (server, carol) = (Server::start(), "carol@example.org");
    let line = format!("{carol}:{{PLAIN}}{}::::::nologin\n", server.access().password);
    for _run in 0..2 {
        let ended = server.administer(&["account", "add", "--file", "-"], &line);
        assert!(ended.status.success(), "{ended}");
    }
    assert_eq!(deliver(&server, carol, "Welcome"), 250);
    assert!(Imap::try_login(server.access(), carol).is_err());
}
