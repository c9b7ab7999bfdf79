//! Roundcube webmail on PHP's built-in web server, driven by scripts that act as a browser.

use cluster_tests::lmtp::deliver;
use cluster_tests::ports::free_address;
use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, mail, wait};

use crate::script::python_script;

/// The first account's quota in the quota test, in KiB.
const QUOTA: &str = "200";

fn script(name: &str, access: &Access, home: &Scratch) -> Program {
    python_script(name, access, home).variable("WEB_PORT", free_address().port().to_string())
}

#[test]
fn shows_finds_and_tidies_mail_with_and_without_its_cache() {
    let target = Target::start();
    let home = Scratch::new();
    script("roundcube_tour.py", target.access(), &home).succeed();
}

#[test]
fn sorting_by_column_does_not_fetch_whole_mailbox() {
    let target = Target::start();
    let home = Scratch::new();
    script("roundcube_columns.py", target.access(), &home).succeed();
}

#[test]
fn shares_mailboxes_and_shows_quotas() {
    let server = Server::start();
    let access = server.access();
    let limit = format!("{QUOTA}KiB");
    let ended = server.administer(&["quota", "set", &access.user, "--storage", &limit], "");
    assert!(ended.status.success(), "{ended}");
    let home = Scratch::new();
    script("roundcube_sharing.py", access, &home).variable("QUOTA_KIB", QUOTA).succeed();
}

/// Creates a filter over ManageSieve and checks that it files the next message.
pub fn writes_filters(access: &Access, services: Services) {
    script("roundcube_filters.py", access, &Scratch::new())
        .variable("SIEVE_PORT", services.managesieve.port().to_string())
        .succeed();
    let message = mail::message("Grüße aus Rom", "as the filter wants it");
    let replies = deliver(access.lmtp, std::slice::from_ref(&access.user), &message);
    assert!(replies.expect("a reply").concat().starts_with("250 "));
    assert_eq!(Imap::login(access).count("Archive"), 1);
}

#[test]
fn writes_filters_and_reads_them_back() {
    let (server, services) = Services::start();
    writes_filters(server.access(), services);
}

/// Roundcube's address is not in a trusted network.
#[test]
fn works_while_many_users_mistype_passwords() {
    let options = ServerOptions::default().set("limits", "trusted_networks", "[]").set(
        "auth",
        "failure_delay",
        "\"2s\"",
    );
    let server = Server::start_with(options);
    script("roundcube_crowd.py", server.access(), &Scratch::new()).succeed();
}

/// Uses the shipped plugin.
#[test]
fn forwards_browser_address() {
    let options = ServerOptions::default().set("imap", "client_address_from", "[\"127.0.0.1\"]");
    let server = Server::start_with(options);
    script("roundcube_client.py", server.access(), &Scratch::new())
        .variable("CLIENT", "198.51.100.7")
        .succeed();
    let login = "result=ok protocol=imaps mechanism=PLAIN address=198.51.100.7 ";
    wait::until("the login in the log", || server.output().contains(login).then_some(()));
}
