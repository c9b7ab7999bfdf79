//! Scripts from other servers.

use sieve::{Migrated, Options, RunOptions, Script, evaluate, migrate};

use crate::context::TestContext;
use crate::render::{Rendered, rendered};

const MESSAGE: &[u8] = b"From: Ann <ann@example.net>\r\nSubject: 50% & more\r\n\r\nText\r\n";

fn with_slashes(source: &str) -> Migrated {
    migrate(source.as_bytes(), &Options::default(), |mailbox| Some(mailbox.name.replace('.', "/")))
}

fn run(source: &[u8]) -> Vec<Rendered> {
    let script = Script::compile(source, &Options::default()).unwrap();
    let outcome = evaluate(&[&script], MESSAGE, &mut TestContext::usual(), &RunOptions::default());
    rendered(&outcome.unwrap(), MESSAGE)
}

#[test]
fn mailbox_names_are_rewritten_and_nothing_else() {
    // `|` is the hierarchy separator.
    let script = "\u{feff}# rule:[a.b]\r
        if header :is \"a.b\" \"a.b\" { FileInto :copy :flags \"a.b\" \"a|\\\"b\\\"\"; /* a.b */ }\r
        elsif anyof (not mailboxexists [\"a|b\", \"c|d\"], specialuse_exists \"a|b\" \"a.b\",
                     specialuse_exists \"a.b\", metadataexists \"a|b\" [\"a.b\"],
                     metadata :is \"a|b\" \"a.b\" \"a.b\", servermetadata \"a.b\" \"a.b\") {
            vacation :fcc \"a|b\" :subject \"a.b\" \"a.b\"; redirect \"a.b@example.org\";
        }";
    let migrated = with_slashes(&script.replace('|', "."));
    assert_eq!(String::from_utf8(migrated.source).unwrap(), script.replace('|', "/"));
    assert_eq!(migrated.conversions, []);
}

#[test]
fn references_report_line_and_usage() {
    let script =
        b"require \"variables\";\nfileinto \"a\";\nfileinto :create \"b.${1}\";\nif mailboxexists \"c\" {}";
    let mut seen = Vec::new();
    migrate(script, &Options::default(), |mailbox| {
        seen.push((mailbox.line, mailbox.is_computed, mailbox.must_exist));
        None
    });
    assert_eq!(seen, [(2, false, true), (3, true, false), (4, false, false)]);
}

#[test]
fn legacy_notify_sends_the_same_text_to_the_same_recipients() {
    let cases = [
        (
            "\"notify\"",
            ":options \"a@x.example\"",
            "a@x.example",
            "\r\n\r\nAnn <ann@example.net>: 50% & more\r\n",
        ),
        (
            "[\"fileinto\", \"notify\", \"variables\"]",
            ":method \"mailto\" :id \"1\" :options [\"a&b@x.example\", \"c@x.example\"] :message \"On $Subject$\nOK\"",
            "a&b@x.example c@x.example",
            "\r\n\r\nOn 50% & more\r\nOK\r\n",
        ),
        ("\"notify\"", ":options \"a@x.example\" :high", "a@x.example", "Importance: High"),
        (
            "\"notify\"",
            ":options \"a@x.example\" :message \"<$env-from$>\"",
            "a@x.example",
            "@example.net>\r\n",
        ),
    ];
    for (required, arguments, recipients, text) in cases {
        let migrated = with_slashes(&format!("require {required};\nif true {{ notify {arguments}; }}"));
        let conversions: Vec<_> =
            migrated.conversions.iter().map(|conversion| (conversion.line, conversion.is_lossy)).collect();
        assert_eq!(conversions, [(2, false)], "{arguments}");
        let actions = run(&migrated.source);
        let lines: Vec<&str> = actions.iter().map(|action| action.line.as_str()).collect();
        assert_eq!(lines, [&format!("notify <user@example.org> to {recipients}"), "keep"]);
        assert!(actions[0].message.contains(text), "{}", actions[0].message);
        assert!(actions[0].message.contains("Subject: New mail notification"));
    }
}

#[test]
fn lossy_conversion_is_reported() {
    for script in [
        "require \"notify\"; notify :options \"a@x\" :message \"$text[20]$\";",
        "require [\"notify\", \"variables\"]; notify :options \"a@x\"; set \"a\" \"${1}\";",
    ] {
        let migrated = with_slashes(script);
        assert!(migrated.conversions.iter().any(|conversion| conversion.is_lossy), "{script}");
        assert_eq!(run(&migrated.source).len(), 2);
    }
}

#[test]
fn script_without_an_equivalent_stays_unchanged() {
    for script in [
        "require \"notify\"; notify :method \"sms\" :options \"123\";",
        "require \"notify\"; notify :message \"to nobody\";",
        "require \"notify\"; notify :options \"a@x\" :message \"costs ${5}\";",
        "fileinto \"a.b\"",
    ] {
        assert_eq!(with_slashes(script).source, script.as_bytes());
    }
}
