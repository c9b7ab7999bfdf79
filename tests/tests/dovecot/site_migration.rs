//! Migration of a site from Dovecot by a master user, with ACLs, scripts and POP3 UIDLs, and the rollback.

use std::net::SocketAddr;

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::ports::free_address;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::services::Services;
use cluster_tests::{Access, Imap, Program, Scratch, Server, ServerOptions, lmtp, mail, managesieve};

const SCRIPT: &str = r#"require "fileinto"; if header :is "subject" "Filed" { fileinto "Work"; }"#;

/// Dovecot with POP3 and ManageSieve in addition to IMAP.
pub(crate) struct OldSite {
    pub(crate) dovecot: Dovecot,
    pub(crate) pop3s: SocketAddr,
    pub(crate) sieve: SocketAddr,
}

impl OldSite {
    pub(crate) fn start_with(more: DovecotOptions) -> Self {
        let (pop3s, sieve) = (free_address(), free_address());
        let settings = format!(
            "protocols = imap lmtp pop3 sieve
ssl = yes
mail_plugins = acl
auth_master_user_separator = *
passdb {{
  driver = static
  args = password=master
  master = yes
}}
protocol imap {{
  mail_plugins = acl imap_acl
}}
plugin {{
  acl = vfile
  acl_user = %u
}}
service pop3-login {{
  chroot =
  inet_listener pop3 {{
    port = 0
  }}
  inet_listener pop3s {{
    port = {pop3s}
  }}
}}
service managesieve-login {{
  chroot =
  inet_listener sieve {{
    port = {sieve}
  }}
}}
",
            pop3s = pop3s.port(),
            sieve = sieve.port(),
        );
        let dovecot = Dovecot::start(&DovecotOptions { settings: settings + &more.settings, ..more });
        Self { dovecot, pop3s, sieve }
    }
}

/// Returns the POP3 UIDLs of the first account.
pub(crate) fn uidls(access: &Access, pop3s: SocketAddr) -> String {
    Program::new("curl")
        .arguments(["--silent", "--show-error", "--request", "UIDL", "--cacert"])
        .arguments([&access.certificates.ca])
        .arguments(["--user", &format!("{}:{PASSWORD}", access.user), &format!("pop3s://{pop3s}/")])
        .succeed()
}

fn subjects(client: &mut Imap, mailbox: &str) -> Vec<String> {
    let messages = client.dump(mailbox).into_iter();
    messages.filter_map(|message| mail::header(&message.body, "Subject")).collect()
}

#[test]
fn site_migrates_completely_and_new_mail_is_exported_back() {
    let (site, scratch, [alice, bob]) =
        (OldSite::start_with(DovecotOptions::default()), Scratch::new(), ACCOUNTS);
    let old = site.dovecot.access();
    let mut there = Imap::login(old);
    there.append_all("INBOX", &["One", "Two"].map(|subject| mail::message(subject, "text")));
    there.ok("CREATE Work");
    there.append_all("Work", &[mail::message("Shared", "text")]);
    there.ok(format!("SETACL Work {bob} lrs"));
    managesieve::activate(site.sieve, alice, SCRIPT).expect("a script");

    let services = Services::choose();
    let server =
        Server::start_with(services.enable(ServerOptions::default().set("account", "mailboxes", "[]")));
    // With a BOM and CRLF, as a spreadsheet saves it.
    let list = scratch.file("accounts.txt", format!("\u{feff}{alice}\r\n\r\n{bob}\r\n"));
    let files =
        [list, scratch.file("master.txt", "master\n"), scratch.join("state"), old.certificates.ca.clone()];
    let [list, password, state, trust] = files.each_ref().map(|file| file.to_str().expect("text"));
    let common = [
        "--accounts",
        list,
        "--master",
        "%u*admin",
        "--password-file",
        password,
        "--state",
        state,
        "--trust",
        trust,
    ];
    let imaps = format!("imaps://localhost:{}", old.imaps.port());
    let pop3s = format!("pop3s://localhost:{}", site.pop3s.port());
    let sieve = format!("sieve://localhost:{}", site.sieve.port());
    server.admin_ok(
        &[&["import", "--from", &imaps, "--uidl", &pop3s, "--sieve", &sieve], &common[..]].concat(),
    );

    let new = server.access();
    let mut here = Imap::login(new);
    let known = uidls(old, site.pop3s);
    assert_eq!((known.lines().count(), uidls(new, services.pop3s)), (2, known));
    let rights = here.ok("GETACL Work").lines().concat();
    assert!(rights.replace('"', "").contains(&format!("{bob} lrs")), "{rights}");
    for subject in ["Filed", "Three"] {
        let replies =
            lmtp::deliver(new.lmtp, &[alice.to_owned()], &mail::message(subject, "text")).expect("replies");
        assert!(replies[0].starts_with("250"), "{replies:?}");
    }
    assert_eq!(subjects(&mut here, "Work"), ["Shared", "Filed"]);

    for _ in 0..2 {
        server.admin_ok(&[&["export", "--to", &imaps, "--only-new"], &common[..]].concat());
        let mut there = Imap::login(old);
        assert_eq!(subjects(&mut there, "INBOX"), ["One", "Two", "Three"]);
        assert_eq!(subjects(&mut there, "Work"), ["Shared", "Filed"]);
    }
}
