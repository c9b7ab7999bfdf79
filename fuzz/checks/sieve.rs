//! Invariants for arbitrary scripts and messages. The fuzz target and the crate's tests include this file, so every
//! finding becomes a regression test.

use sieve::{Envelope, Options, RunOptions, Script, ScriptContext, evaluate, migrate};

struct FuzzContext {
    envelope: Envelope,
    addresses: Vec<String>,
}

impl ScriptContext for FuzzContext {
    fn envelope(&self) -> Option<&Envelope> {
        Some(&self.envelope)
    }

    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    fn now(&self) -> i64 {
        1_715_000_000
    }

    fn offset_minutes(&self, _unix_seconds: i64) -> i16 {
        -210
    }
}

/// Checks that a script either fails to compile with valid error positions, or runs to completion without losing mail
/// on a runtime error. The input is a script, a NUL, and a message.
pub fn check(bytes: &[u8]) {
    let (source, message) = match bytes.iter().position(|byte| *byte == 0) {
        Some(end) => (&bytes[..end], &bytes[end + 1..]),
        None => (bytes, b"".as_slice()),
    };
    let migrated = migrate(source, &Options::default(), |_| Some("a\\\"b".to_owned()));
    let script = match Script::compile(source, &Options::default()) {
        Ok(script) => script,
        Err(errors) => {
            assert!(!errors.all().is_empty(), "a failed compilation has an error");
            // A script may end its lines with CR, also if an editor has appended an LF.
            let has_lf = source.trim_ascii_end().contains(&b'\n');
            let is_end = |byte: &&u8| **byte == b'\n' || (!has_lf && **byte == b'\r');
            let lines = source.iter().filter(is_end).count() + 1;
            for error in errors.all() {
                assert!(error.line >= 1 && error.column >= 1, "{error}");
                assert!(usize::try_from(error.line).is_ok_and(|line| line <= lines), "{error}");
            }
            return;
        }
    };
    if let Err(errors) = Script::compile(&migrated.source, &Options::default()) {
        unreachable!("a valid script is valid after its migration: {errors}");
    }
    let mut context = FuzzContext {
        envelope: Envelope {
            from: "ann@example.net".to_owned(),
            to: "user@example.org".to_owned(),
            ..Envelope::default()
        },
        addresses: vec!["user@example.org".to_owned()],
    };
    let options = RunOptions { steps_max: 100_000, trace: true, ..RunOptions::default() };
    let outcome =
        evaluate(&[&script], message, &mut context, &options).expect("the context answers every test");
    assert!(outcome.error.is_none() || !outcome.is_discarded(), "a runtime error keeps the message");
}
