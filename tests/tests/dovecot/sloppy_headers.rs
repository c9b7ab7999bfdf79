//! Sieve files malformed mail as Pigeonhole does.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use cluster_tests::{Program, Scratch, binary};

const VALUES: &[&str] = &[
    "Shop [News] <news@example.net>",
    "Shop, Inc <news@example.net>",
    "news@example.net <news@example.net>",
    "other@example.org <news@example.net>",
    "a@b.c; news@example.net",
    "Shop <news@example.net",
    "Shop news@example.net",
    "\"Shop <news@example.net>",
    "Shop: News <news@example.net>",
    "<news@example.net> Shop",
    "news@example.net,",
    "news@example.net.",
    "a@b.c,,news@example.net",
    "joe",
    "undisclosed-recipients:;",
    "<>",
    "=?utf-8?q?Caf=C3=A9?= [x] <news@example.net>",
    "Shop (a <news@example.net>",
    "<<news@example.net>>",
    "'news@example.net'",
    ".Shop <news@example.net>",
];

/// The tests of a script, without their field and key.
const TESTS: &[(&str, &str)] = &[
    ("address :contains", "news@example.net"),
    ("address :is", "news@example.net"),
    ("address :is", "Shop"),
    ("address :contains", "shop"),
    ("address :matches", "*@example.net"),
    ("address :matches", "*"),
    ("address :domain", "example.net"),
    ("address :localpart", "news"),
    ("address :count \"eq\"", "1"),
    ("header :contains", "news@example.net"),
    ("header :contains", "Café"),
    ("header :matches", "Shop*>"),
];

/// Returns the conditions that are true for Pigeonhole, and those that are for Facteur.
fn evaluate<'a>(conditions: &'a [String], header: &str, sender: &str) -> [BTreeSet<&'a String>; 2] {
    let scratch = Scratch::new();
    std::fs::set_permissions(scratch.path(), Permissions::from_mode(0o777))
        .expect("shared with Dovecot's user");
    let rules = conditions
        .iter()
        .enumerate()
        .map(|(number, condition)| format!("if {condition} {{ set \"true\" \"${{true}}_{number}_\"; }}\n"));
    let script = format!(
        "require [\"fileinto\", \"envelope\", \"relational\", \"variables\"];\n{}fileinto \"true${{true}}\";",
        String::from_iter(rules)
    );
    let files =
        [scratch.file("script.sieve", script), scratch.file("message", format!("{header}\r\n\r\ntext\r\n"))];
    let config = scratch.file(
        "config",
        format!(
            "mail_uid = nobody\nmail_gid = nogroup\nmail_location = maildir:{}\n",
            scratch.join("mail").display()
        ),
    );
    let pigeonhole = Program::new("sieve-test").arguments(["-f", sender, "-c"]).arguments([config]);
    let facteur = Program::new(binary::path()).arguments(["sieve", "test", "--from", sender]);
    [pigeonhole, facteur].map(|program| {
        let output = program.arguments(&files).succeed();
        let mailbox = output.lines().find(|line| line.contains("true")).expect("a mailbox");
        (0..)
            .zip(conditions)
            .filter(|(number, _)| mailbox.contains(&format!("_{number}_")))
            .map(|(_, condition)| condition)
            .collect()
    })
}

/// Sieve reads a malformed From field as Pigeonhole does, so migrated scripts keep their effect.
#[test]
fn address_and_header_tests_agree() {
    let conditions = Vec::from_iter(TESTS.iter().map(|(test, key)| format!("{test} \"from\" \"{key}\"")));
    for value in VALUES {
        let [pigeonhole, facteur] = evaluate(&conditions, &format!("From: {value}"), "a@example.net");
        assert_eq!(facteur, pigeonhole, "{value}");
    }
}

#[test]
fn envelope_tests_agree() {
    let conditions = Vec::from_iter(TESTS.iter().filter_map(|(test, key)| {
        Some(format!("envelope{} \"from\" \"{key}\"", test.strip_prefix("address")?))
    }));
    for sender in [
        "NEWS@Example.NET",
        "news+a=b@example.net",
        "SRS0=x=y=shop.example=news@example.net",
        "news@[192.0.2.1]",
    ] {
        let [pigeonhole, facteur] = evaluate(&conditions, "Subject: text", sender);
        assert_eq!(facteur, pigeonhole, "{sender}");
    }
}
