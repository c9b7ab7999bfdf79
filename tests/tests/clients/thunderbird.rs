//! Headless Thunderbird, driven by a script through Marionette.

use std::time::Duration;

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::ports::free_address;
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Scratch, Server, binary, mail};

use crate::script::python_script;

/// Thunderbird starts twice, and each start takes as long as all other clients together.
const LIMIT: Duration = Duration::from_secs(170);

#[test]
fn follows_reads_tidies_and_writes_mail() {
    let target = Target::start();
    let home = Scratch::new();
    python_script("thunderbird_tour.py", target.access(), &home).within(LIMIT).succeed();
}

#[test]
fn downloads_nothing_again_after_migration_from_dovecot() {
    let (dovecot, server, home) =
        (Dovecot::start(&DovecotOptions::default()), Server::start(), Scratch::new());
    let (old, new) = (dovecot.access(), server.access());
    let mut client = Imap::login(old);
    client.append_all("INBOX", &["Gone", "Apples", "Pears"].map(|subject| mail::message(subject, "text")));
    client.ok("SELECT INBOX");
    client.ok("STORE 2 +FLAGS.SILENT (\\Seen \\Flagged)");
    client.ok("STORE 1 +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    // The message delivered afterwards proves that Thunderbird has talked to the new server.
    let the_move = format!(
        "{program:?} import {user} --data-dir {data:?} --from imaps://localhost:{port} --password-file {password:?} \
         --trust {trust:?} && swaks --silent 2 --protocol LMTP --server {lmtp} --to {user} --header 'Subject: News'",
        program = binary::path(),
        user = new.user,
        data = server.data(),
        port = old.imaps.port(),
        password = home.file("password", &old.password),
        trust = old.certificates.ca,
        lmtp = new.lmtp,
    );
    python_script("thunderbird_move.py", old, &home)
        .variable("MOVE", the_move)
        .variable("NEW_PORT", new.imaps.port().to_string())
        .variable("NEW_AUTHORITY", &new.certificates.ca)
        .within(LIMIT)
        .succeed();
}

/// docs/operate/members.md.
#[test]
fn member_finds_the_shared_folders_here_and_in_roundcube() {
    let (server, home) = (Server::start(), Scratch::new());
    let access = server.access();
    server.admin_ok(&["account", "add", "support@example.org", "--member", &access.user]);
    let rename = format!(
        "{:?} account rename support@example.org help@example.org --data-dir {:?}",
        binary::path(),
        server.data()
    );
    python_script("shared_account.py", access, &home)
        .variable("RENAME", rename)
        .variable("WEB_PORT", free_address().port().to_string())
        .within(LIMIT)
        .succeed();
}
