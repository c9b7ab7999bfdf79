//! mpop: fetches mail over POP3 with pipelining.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::{Imap, Program, Scratch};

use crate::retrieval::{append_to_inbox, taken};

/// Fetches mail, first keeping and then deleting it.
pub fn fetches_mail(access: &Access, services: Services) {
    let scratch = Scratch::new();
    let mpop = |option: &str| {
        let rules = scratch.file("mpoprc", rules(access, services, scratch.path(), option));
        let private = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&rules, private).expect("permissions that mpop accepts");
        Program::new("mpop").home(scratch.path()).arguments(["--file".as_ref(), rules.as_os_str()]).succeed();
        taken(&scratch.join("taken"))
    };
    append_to_inbox(access, &["One", "Two"]);
    assert_eq!(mpop("keep on"), ["One", "Two"]);
    append_to_inbox(access, &["Three"]);
    assert_eq!(mpop("keep on"), ["One", "Two", "Three"]);
    // Messages that were already fetched are deleted, not fetched again.
    assert_eq!(mpop("keep off"), ["One", "Two", "Three"]);
    assert_eq!(Imap::login(access).count("INBOX"), 0);
}

#[test]
fn fetches_then_deletes() {
    let (server, services) = Services::start();
    fetches_mail(server.access(), services);
}

fn rules(access: &Access, services: Services, home: &Path, option: &str) -> String {
    format!(
        "account default\nhost localhost\nport {port}\ntls on\ntls_starttls off\ntls_trust_file {ca}\n\
         user {user}\npassword \"{password}\"\nuidls_file {home}/uidls\ndelivery mbox {home}/taken\n{option}\n",
        port = services.pop3s.port(),
        user = access.user,
        password = access.password,
        ca = access.certificates.ca.display(),
        home = home.display(),
    )
}
