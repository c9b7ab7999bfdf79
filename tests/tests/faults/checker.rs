//! Tests that the checker of acknowledged writes detects violations.

use std::panic::{AssertUnwindSafe, catch_unwind};

use cluster_tests::Imap;
use cluster_tests::chaos::CheckedLoad;
use cluster_tests::stand_in::Target;

/// Runs a load, changes data without the load's knowledge, and returns the checker's failure message, if any.
fn verdict(change: &str) -> Option<String> {
    let target = Target::start();
    let access = target.access();
    let mut load = CheckedLoad::begin_standalone(access, 2);
    load.during(40, || ());
    load.check();
    let mut client = Imap::login(access);
    client.ok("SELECT INBOX");
    for command in change.split('\n').filter(|command| !command.is_empty()) {
        client.ok(command);
    }
    let checked = catch_unwind(AssertUnwindSafe(|| load.check()));
    let reason = checked.err()?;
    reason.downcast_ref::<String>().cloned()
}

#[test]
fn intact_data_passes() {
    assert_eq!(verdict(""), None);
}

#[test]
fn lost_message_is_detected() {
    let verdict = verdict("STORE 1 +FLAGS.SILENT (\\Deleted)\nEXPUNGE").unwrap_or_default();
    assert!(verdict.contains("violations:"), "{verdict}");
}

#[test]
fn lost_flag_is_detected() {
    // Some messages have flags with any seed.
    let verdict = verdict("STORE 1:* FLAGS.SILENT ($Nobodys)").unwrap_or_default();
    assert!(verdict.contains("violations:"), "{verdict}");
}

#[test]
fn duplicated_message_is_detected() {
    let verdict = verdict("COPY 1 Hot").unwrap_or_default();
    assert!(verdict.contains("violations:"), "{verdict}");
}
