//! What a migration refuses, and what it names as left behind.

use std::net::TcpListener;

use cluster_tests::ServerOptions;
use cluster_tests::disk::{Disk, FileSystem};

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
fn partial_import_clears_only_its_own_failure() {
    let (server, scratch, [alice, bob]) = (Server::start(), Scratch::new(), ACCOUNTS);
    let (from, state) = (format!("maildir:{}/%u", text(&scratch, "old")), text(&scratch, "state"));
    let import = |account, options: &[&str]| {
        server.administer(&[&["import", account, "--from", &from, "--state", &state], options].concat(), "")
    };
    let damage = |account, folder: &str| {
        write_maildir(&scratch, account);
        let file = scratch.join("old").join(account).join(folder).join("Damaged:2,");
        fs::write(&file, b"\x1f\x8b damaged").expect("written");
        file
    };
    let cutover = |account| server.administer(&["account", "cutover", account], "").status.code();
    server.admin_ok(&["account", "proxy", alice, bob, "--to", "old.invalid"]);

    let damaged = damage(alice, ".Junk/cur");
    assert!(!import(alice, &[]).status.success());
    fs::remove_file(damaged).expect("removed");
    for options in [&["--exclude", "Junk"][..], &["--exclude", "Junk"], &["--into", "Old"]] {
        let ended = import(alice, options);
        assert!(ended.status.success() && ended.to_string().contains("still refuses"), "{ended}");
        assert_eq!(cutover(alice), Some(65), "{options:?}");
    }
    assert!(import(alice, &[]).status.success());
    assert_eq!(cutover(alice), Some(0));

    let damaged = damage(bob, "cur");
    assert!(!import(bob, &["--exclude", "Junk"]).status.success());
    assert!(import(bob, &["--exclude", "Junk", "--exclude", "INBOX"]).status.success());
    assert_eq!(cutover(bob), Some(65));
    fs::remove_file(damaged).expect("removed");
    assert!(import(bob, &["--exclude", "Junk"]).status.success());
    assert_eq!(cutover(bob), Some(0));
}

#[test]
fn export_stops_above_the_reserve_of_a_small_disk_and_continues_later() {
    const MIB: u64 = 1 << 20;
    let disk = Disk::make(FileSystem::Ext4, 256);
    let options = ServerOptions::default()
        .data(&disk.path().join("data"))
        .set("storage", "reserve_bytes", "\"32MiB\"")
        .set("storage", "wal_segment_bytes", "\"1MiB\"")
        .set("storage", "blob_segment_bytes", "\"4MiB\"");
    let (server, scratch, [alice, bob]) = (Server::start_with(options), Scratch::new(), ACCOUNTS);
    let root = disk.path().join("export");
    let (to, state) = (format!("maildir:{}", root.display()), text(&scratch, "state"));
    let export = || server.administer(&["export", alice, "--to", &to, "--state", &state], "");
    assert!(export().status.success());
    let mut client = Imap::login(server.access());
    for name in ["A", "B", "C", "D", "E", "F"] {
        client.ok(format!("CREATE {name}"));
        client.append_all(name, &[mail::large_message(name, 2 << 20)]);
    }
    // An export keeps a quarter more than the reserve free.
    let _filler = disk.fill_up_to(45 * MIB);
    assert_eq!(export().status.code(), Some(73));

    // A file in the export counts as written already, so the estimate is now too low.
    let ballast = root.join("ballast");
    fs::rename(disk.path().join("filler"), &ballast).expect("moved");
    let ended = export();
    assert!(!ended.status.success() && ended.errors.contains("reserve"), "{ended}");
    assert!(
        (39 * MIB..44 * MIB).contains(&disk.free_bytes()),
        "{} bytes are free: {ended}",
        disk.free_bytes()
    );
    assert_eq!(deliver(&server, bob, "Meanwhile"), 250);

    fs::remove_file(ballast).expect("removed");
    let ended = export();
    assert!(ended.status.success() && ended.text().contains("found 6 = "), "{ended}");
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
    for (format, options) in [
        ("maildir", &["--state", &state][..]),
        ("maildir", &["--state", &state, "--only-new"]),
        ("mbox", &["--state", &state]),
        ("maildir", &["--complete"]),
    ] {
        let ended = export(format, "refused", &[&full[..], options].concat());
        assert!(ended.status.code() == Some(73) && ended.errors.contains("reserve"), "{ended}");
        assert!(!scratch.join("refused").exists());
    }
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
