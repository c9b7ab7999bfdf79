//! Passthrough to Debian's Dovecot as the legacy backend, migrating accounts one by one.

use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Server, ServerOptions, lmtp, mail, wait};

use crate::fetchmail::Fetchmail;

/// Starts a server that passes sessions through to Dovecot.
fn in_front_of(old: &Dovecot) -> Server {
    let access = old.access();
    let options = ServerOptions::default()
        .set("passthrough", "servers", "[\"localhost\"]")
        .set("passthrough", "default_backends", "[\"example.org=localhost\"]")
        .set("passthrough", "imap_port", &access.imaps.port().to_string())
        .set("passthrough", "mail_port", &access.lmtp.port().to_string())
        .set("passthrough", "mail_tls", "\"none\"")
        .set("passthrough", "ca_file", &format!("{:?}", access.certificates.ca));
    Server::start_process(options)
}

fn deliver(server: &Server, recipients: &[&str], subject: &str) {
    let recipients: Vec<String> = recipients.iter().map(|name| (*name).to_owned()).collect();
    let message = mail::message(subject, "on its way");
    let replies = lmtp::deliver(server.access().lmtp, &recipients, &message).expect("replies");
    assert!(replies.iter().all(|reply| reply.starts_with("250")), "{replies:?}");
}

fn administer(server: &Server, arguments: &[&str], input: &str) -> String {
    let ended = server.administer(arguments, input);
    assert!(ended.status.success(), "{ended}");
    String::from_utf8_lossy(&ended.output).into_owned()
}

/// fetchmail keeps fetching new mail without being reconfigured.
#[test]
fn client_loses_no_mail_across_cutover_and_rollback() {
    let old = Dovecot::start(&DovecotOptions::default());
    let server = in_front_of(&old);
    let [alice, bob] = ACCOUNTS;
    let access = server.access();
    let fetchmail = Fetchmail::new(access, ("IMAP", access.imaps.port()), "keep");
    let fetch = |expected: &[&str]| {
        let ended = fetchmail.run();
        assert!(ended.status.success(), "{ended}");
        assert_eq!(fetchmail.taken(), expected);
    };

    // Neither user has an account here. A new server takes a moment to enable passthrough.
    wait::until("passthrough logins to work", || Imap::try_login(access, alice).ok());
    server.assert_check_passes("backends");
    deliver(&server, &[alice, bob], "One");
    fetch(&["One"]);
    assert_eq!(Imap::login_as(old.access(), bob).count("INBOX"), 1);

    administer(&server, &["account", "proxy", alice, "--to", "localhost"], "");
    deliver(&server, &[alice, bob], "Two");
    fetch(&["One", "Two"]);
    let mut session = Imap::login(access);
    assert_eq!(session.count("INBOX"), 2);
    let sessions = administer(&server, &["session", "list", alice], "");
    assert!(sessions.contains("localhost"), "{sessions}");

    let password = format!("{PASSWORD}\n");
    administer(&server, &["account", "passwd", alice, "--password-stdin"], &password);
    let mut session = Imap::login(access);
    administer(&server, &["account", "cutover", alice, "--force"], "");
    wait::until("the end of the session", || session.run("NOOP").is_err().then_some(()));
    deliver(&server, &[alice, bob], "Three");
    fetch(&["One", "Two", "Three"]);
    assert_eq!(Imap::login(old.access()).count("INBOX"), 2);
    assert_eq!(Imap::login_as(old.access(), bob).count("INBOX"), 3);

    administer(&server, &["account", "rollback", alice], "");
    deliver(&server, &[alice], "Four");
    fetch(&["One", "Two", "Three", "Four"]);
    assert_eq!(Imap::login(old.access()).count("INBOX"), 3);
}

#[test]
fn wrong_password_is_rejected_in_passthrough() {
    let old = Dovecot::start(&DovecotOptions::default());
    let server = in_front_of(&old);
    let mut access = server.access().clone();
    access.password = "guessed".to_owned();
    let refused = Imap::try_login(&access, ACCOUNTS[0]).expect_err("refused");
    assert!(refused.to_string().contains("AUTHENTICATIONFAILED"), "{refused}");
}
