//! The script that carries out an account's forward and vacation reply. It runs before the user's own, which it leaves unchanged.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use mailstore::StoreError;
use mailstore::forwarding::{Forwarding, Vacation};
use mailstore::time::Timestamp;
use sieve::{Options, RunOptions, Script};

use super::NamedScript;

/// The script's name in logs.
const NAME: &str = "(forward and vacation)";
/// The address of the redirect that stands for all targets.
const TARGETS: &str = "targets@forward.invalid";
/// Bytes in one encoded word (RFC 2047 §2).
const WORD_BYTES: usize = 45;

/// Returns the script, if it has anything to do at this time. What the site forbids in users' scripts does not apply to it.
pub(super) fn script(forwarding: &Forwarding, now: Timestamp) -> Result<Option<NamedScript>, StoreError> {
    let Some(source) = source(forwarding, now) else {
        return Ok(None);
    };
    let script = Script::compile(source.as_bytes(), &Options::default());
    let script = script.map_err(|_| {
        StoreError::Internal("the script of a forward or vacation reply is invalid".to_owned())
    })?;
    Ok(Some(NamedScript { name: NAME.to_owned(), script: Arc::new(script), is_own: false }))
}

/// Returns whether a redirect in this script passes the message on to the targets of the team address or the forward.
pub(super) fn is_expansion(script: &NamedScript) -> bool {
    !script.is_own && script.name == NAME
}

/// Leaves the user's script all its redirects, and keeps it from sending a second vacation reply.
pub(super) fn adapt(options: &mut RunOptions, forwarding: &Forwarding, now: Timestamp) {
    options.redirects_max += usize::from(!forwarding.forward.targets.is_empty());
    options.has_one_vacation = active_vacation(forwarding, now).is_some();
}

fn active_vacation(forwarding: &Forwarding, now: Timestamp) -> Option<&Vacation> {
    forwarding.vacation.as_ref().filter(|vacation| vacation.is_active(now))
}

fn source(forwarding: &Forwarding, now: Timestamp) -> Option<String> {
    let mut commands = Vec::new();
    if let Some(vacation) = active_vacation(forwarding, now) {
        let subject =
            vacation.subject.as_deref().map(|subject| format!(" :subject {}", quoted(&literal(subject))));
        commands.push(format!("vacation{} {};", subject.unwrap_or_default(), quoted(&vacation.text)));
    }
    let copy = if forwarding.forward.keeps_copy { " :copy" } else { "" };
    if !forwarding.forward.targets.is_empty() {
        commands.push(format!("redirect{copy} \"{TARGETS}\";"));
    }
    // Without `variables` and `encoded-character`, `${..}` is plain text.
    (!commands.is_empty())
        .then(|| format!("require [\"copy\", \"vacation\"];\r\n{}\r\n", commands.join("\r\n")))
}

/// RFC 5228 §2.4.2
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\r\n"))
}

/// Encodes a subject that clients would otherwise decode. `vacation` itself encodes all that are not ASCII.
fn literal(subject: &str) -> String {
    if !subject.is_ascii() || !subject.contains("=?") {
        return subject.to_owned();
    }
    let words = subject
        .as_bytes()
        .chunks(WORD_BYTES)
        .map(|word| format!("=?utf-8?b?{}?=", BASE64_STANDARD.encode(word)));
    words.collect::<Vec<_>>().join(" ")
}
