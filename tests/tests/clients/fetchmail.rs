//! fetchmail over IMAP and POP3, with and without keeping mail on the server.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use cluster_tests::program::ProgramOutput;
use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Program, Scratch};

use crate::retrieval::{append_to_inbox, taken};

/// fetchmail configured for one account.
pub struct Fetchmail {
    scratch: Scratch,
    rules: PathBuf,
}

impl Fetchmail {
    /// Configures fetchmail with an MDA that appends each message to a file.
    pub fn new(access: &Access, (protocol, port): (&str, u16), options: &str) -> Self {
        let scratch = Scratch::new();
        let rules = format!(
            "poll localhost protocol {protocol} port {port}\n  user \"{user}\" password \"{password}\"\n  \
             ssl sslcertck sslcertfile \"{ca}\"\n  mda \"cat >> {taken}\"\n  {options}\n",
            user = access.user,
            password = access.password,
            ca = access.certificates.ca.display(),
            taken = scratch.join("taken").display(),
        );
        let rules = scratch.file("fetchmailrc", rules);
        let private = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&rules, private).expect("permissions that fetchmail accepts");
        Self { scratch, rules }
    }

    /// Fetches available mail.
    pub fn run(&self) -> ProgramOutput {
        Program::new("fetchmail")
            .home(self.scratch.path())
            .variable("FETCHMAILHOME", self.scratch.path())
            .arguments(["--nosyslog", "--verbose", "--pidfile", "pid", "--fetchmailrc"])
            .arguments([&self.rules])
            .run()
    }

    /// Returns all that was fetched.
    pub fn text(&self) -> String {
        std::fs::read_to_string(self.scratch.join("taken")).unwrap_or_default()
    }

    /// Returns the subjects of the fetched messages.
    pub fn taken(&self) -> Vec<String> {
        taken(&self.scratch.join("taken"))
    }
}

fn fetches_and_deletes(access: &Access, protocol: (&str, u16)) {
    append_to_inbox(access, &["One", "Two", "Three"]);
    let fetchmail = Fetchmail::new(access, protocol, "nokeep");
    let ended = fetchmail.run();
    assert!(ended.status.success(), "{ended}");
    assert_eq!(fetchmail.taken(), ["One", "Two", "Three"]);
    assert_eq!(Imap::login(access).count("INBOX"), 0);
    // Exit status 1 means that there was no mail.
    assert_eq!(fetchmail.run().status.code(), Some(1));
}

fn keeps_and_fetches_once(access: &Access, protocol: (&str, u16)) {
    append_to_inbox(access, &["One", "Two"]);
    let fetchmail = Fetchmail::new(access, protocol, "keep");
    let ended = fetchmail.run();
    assert!(ended.status.success(), "{ended}");
    assert_eq!(fetchmail.taken(), ["One", "Two"]);
    let dump = Imap::login(access).dump("INBOX");
    assert!(dump.iter().all(|message| message.flags.contains(&"\\Seen".to_owned())), "{dump:?}");
    assert_eq!(fetchmail.run().status.code(), Some(1));
    append_to_inbox(access, &["Three"]);
    let ended = fetchmail.run();
    assert!(ended.status.success(), "{ended}");
    assert_eq!(fetchmail.taken(), ["One", "Two", "Three"]);
}

#[test]
fn fetches_and_deletes_over_imap() {
    let target = Target::start();
    let access = target.access();
    fetches_and_deletes(access, ("IMAP", access.imaps.port()));
}

#[test]
fn keeps_mail_and_fetches_once_over_imap() {
    let target = Target::start();
    let access = target.access();
    keeps_and_fetches_once(access, ("IMAP", access.imaps.port()));
}

#[test]
fn fetches_and_deletes_over_pop3() {
    let (server, services) = Services::start();
    fetches_and_deletes(server.access(), ("POP3", services.pop3s.port()));
}

/// fetchmail tracks fetched messages by UIDL.
pub fn fetches_copies(access: &Access, services: Services) {
    keeps_and_fetches_once(access, ("POP3", services.pop3s.port()));
}

#[test]
fn keeps_mail_and_fetches_once_over_pop3() {
    let (server, services) = Services::start();
    fetches_copies(server.access(), services);
}
