//! The same scripts and messages give the same result on Dovecot before an import, and on Facteur after it.

use std::collections::BTreeMap;

use cluster_tests::dovecot::DovecotOptions;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::services::Services;
use cluster_tests::{Access, Imap, Scratch, Server, ServerOptions, lmtp, mail, managesieve};

use crate::site_migration::{OldSite, uidls};

const SUBJECTS: [&str; 5] = ["bills", "go", "old", "team", "other"];

const OWN_RULES: &str = r#"require ["fileinto", "mailbox", "variables"]; set "base" "INBOX.Lists";
if header :contains "subject" "bills" { fileinto :create "INBOX.Bills"; }
if header :contains "subject" "go" { fileinto "${base}.go"; }
if header :contains "subject" "old" { fileinto :create "INBOX.Old"; }
"#;

/// Delivers one message for each rule, and returns the mailboxes of both accounts in which they arrive.
fn filed(access: &Access, round: &str) -> BTreeMap<String, (&'static str, String)> {
    for subject in SUBJECTS {
        let message = mail::message(&format!("{subject} {round}"), "text");
        let replies = lmtp::deliver(access.lmtp, &[ACCOUNTS[0].to_owned()], &message).expect("a dialogue");
        assert!(format!("{replies:?}").contains("250"), "{replies:?}");
    }
    cluster_tests::wait::until("all messages", || {
        let mut found = BTreeMap::new();
        for account in ACCOUNTS {
            let mut client = Imap::login_as(access, account);
            for line in client.ok("LIST \"\" INBOX*").lines().iter().filter(|line| !line.contains("Noselect"))
            {
                let mailbox = line.rsplit(' ').next().expect("a name").replace('"', "");
                for message in client.dump(&mailbox) {
                    let subject = mail::header(&message.body, "Subject").unwrap_or_default();
                    if let Some(rule) = subject.strip_suffix(round) {
                        found.insert(rule.to_owned(), (account, mailbox.clone()));
                    }
                }
            }
        }
        (found.len() == SUBJECTS.len()).then_some(found)
    })
}

/// Starts Dovecot with the prefix `INBOX.`, shared mailboxes, and Maildirs in this directory.
fn courier_style_site(mail: &std::path::Path) -> OldSite {
    std::fs::set_permissions(mail, std::os::unix::fs::PermissionsExt::from_mode(0o777)).expect("open to all");
    let root = mail.display();
    // Dovecot cannot have the separator in a user name, so the namespace names the owner by the local part.
    OldSite::start_with(DovecotOptions {
        settings: format!(
            "mail_location = maildir:{root}/%n
namespace inbox {{\n prefix = INBOX.\n separator = .\n}}
namespace {{\n type = shared\n separator = .\n prefix = shared.%%n.\n location = maildir:{root}/%%n
 subscriptions = no\n list = children\n}}
namespace {{\n separator = .\n prefix =\n location = maildir:{root}/%n\n hidden = yes\n list = no\n}}
protocol lmtp {{\n mail_plugins = acl sieve\n}}
"
        ),
        ..DovecotOptions::default()
    })
}

fn share_and_write_rules(site: &OldSite) {
    let (old, [alice, bob]) = (site.dovecot.access(), ACCOUNTS);
    let (mut owner, mut user) = (Imap::login_as(old, bob), Imap::login(old));
    owner.ok("CREATE INBOX.Team");
    owner.ok(format!("SETACL INBOX.Team {alice} lrsip"));
    for mailbox in ["INBOX.Lists.go", "INBOX.INBOX.Old"] {
        user.ok(format!("CREATE {mailbox}"));
    }
    let bob_there = bob.split('@').next().expect("a local part");
    user.ok(format!("SUBSCRIBE shared.{bob_there}.Team"));
    let script = format!(
        "{OWN_RULES}if header :contains \"subject\" \"team\" {{ fileinto \"shared.{bob_there}.Team\"; }}"
    );
    managesieve::activate(site.sieve, alice, &script).expect("a script");
}

#[test]
fn courier_style_site_keeps_rules_subscriptions_and_uidls() {
    let (scratch, [alice, bob]) = (Scratch::new(), ACCOUNTS);
    let mail = scratch.folder("vmail");
    let (site, root) = (courier_style_site(&mail), mail.display());
    let old = site.dovecot.access();
    share_and_write_rules(&site);
    let expected = filed(old, "before");
    assert_eq!(expected["team "], (bob, "INBOX.Team".to_owned()));

    let list = ACCOUNTS.map(|address| format!("{address} {PASSWORD} {address}\n")).concat();
    let list = scratch.file("accounts.txt", list);
    let files = format!("maildir:{root}/%n");
    let imaps = format!("imaps://localhost:{}", old.imaps.port());
    let pop3s = format!("pop3s://localhost:{}", site.pop3s.port());
    let sieve = format!("sieve://localhost:{}", site.sieve.port());
    for (number, (from, uidl)) in
        [(&imaps, "dovecot"), (&files, "dovecot"), (&files, &pop3s)].into_iter().enumerate()
    {
        let services = Services::choose();
        let options = ServerOptions::default()
            .set("account", "mailboxes", "[]")
            .set("imap", "personal_prefix", "\"INBOX.\"")
            .set("imap", "hierarchy_separator", "\".\"");
        let server = Server::start_with(services.enable(options));
        let state = scratch.join(&format!("state-{number}"));
        let (list, state, trust) = (list.display(), state.display(), old.certificates.ca.display());
        let common =
            format!("--sieve {sieve} --skip rights --accounts {list} --state {state} --trust {trust}");
        let import = |uidl: &str| {
            let command = format!("import --from {from} --uidl {uidl} {common}");
            server.administer(&command.split(' ').collect::<Vec<_>>(), "")
        };
        let ended = import(uidl);
        assert!(ended.status.success(), "{ended}");
        server.admin_ok(&["acl", "set", bob, "Team", alice, "lrsip"]);
        let new = server.access();
        assert_eq!(uidls(new, services.pop3s), uidls(old, site.pop3s), "{from} {uidl}");
        let other = import("uw");
        assert!(
            other.status.code() == Some(65) && other.to_string().contains("download these messages again"),
            "{other}"
        );
        let subscribed = Imap::login(new).ok("LSUB \"\" Other*").lines().concat();
        assert!(subscribed.contains(".Team"), "{from}: {subscribed}");
        let scripts = server.admin_ok(&["sieve", "list", alice, "--output", "json"]);
        let scripts: serde_json::Value = serde_json::from_str(&scripts).expect("JSON");
        let imported =
            server.admin_ok(&["sieve", "get", alice, scripts[0]["name"].as_str().expect("a script")]);
        assert!(imported.starts_with(OWN_RULES), "{imported}");
        assert_eq!(filed(new, "after"), expected, "{from}");
    }
}

#[test]
fn option_that_cannot_apply_is_refused() {
    let server = Server::start();
    for options in [&["--uidl", "gmail"][..], &["--uidl", "uw", "--into", "Old"], &["--token"]] {
        let ended =
            server.administer(&[&["import", ACCOUNTS[0], "--from", "maildir:none"], options].concat(), "");
        assert_eq!(ended.status.code(), Some(64), "{ended}");
    }
}
