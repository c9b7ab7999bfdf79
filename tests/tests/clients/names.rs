//! Account names: administration, delivery and login apply the same rules.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Server, lmtp, mail};

const ALICE: &str = ACCOUNTS[0];

/// RFC 5322 §3.2.3: special characters that need no quoting, though some servers reject them.
#[test]
fn name_with_special_characters_logs_in_and_receives_mail() {
    let server = Server::start();
    let access = server.access();
    server.add_account("r&d@example.org", PASSWORD, &[]);
    let recipients = ["R&D@example.org", "r&d+junk@example.org"].map(str::to_owned);
    let replies = lmtp::deliver(access.lmtp, &recipients, &mail::message("Signs", "hello"));
    let replies = replies.expect("a reply for each recipient");
    assert!(replies.iter().all(|reply| reply.starts_with("250")), "{replies:?}");
    let mut client = Imap::login_as(access, "r&d@example.org");
    assert_eq!([client.count("INBOX"), client.count("Junk")], [1, 1]);
}

#[test]
fn equivalent_names_resolve_to_one_account() {
    let server = Server::start();
    // Upper case, a soft hyphen, and a fullwidth letter.
    for name in ["ALICE@example.org", "al\u{ad}ice@example.org", "\u{ff41}lice@example.org"] {
        let added = server.administer(&["account", "add", name, "--password-stdin"], "another\n");
        assert!(added.errors.contains("address is taken"), "{added}");
        let shown = server.administer(&["account", "show", name], "");
        assert!(shown.text().contains(ALICE), "{shown}");
        let mut client = Imap::connect(server.access()).expect("a greeting");
        let message = STANDARD.encode(format!("\0{name}\0{PASSWORD}"));
        client.ok(format!("AUTHENTICATE PLAIN {message}"));
    }
}
