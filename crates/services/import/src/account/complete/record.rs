//! The entries of `account.json`. Times are in RFC 3339 format.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mailstore::name::MailboxName;
use mailstore::ports::{ExportedQueueEntry, ImportedAnnotation, MessageWithContent};
use mailstore::time::Timestamp;
use serde_json::{Value, json};

use super::catalog::Catalog;
use crate::flags;
use crate::report::Report;

/// Returns the mailboxes, annotations and rights, and the outcome of the export.
pub(super) fn sections(catalog: &Catalog, report: &Report) -> [(String, Value); 5] {
    let mailboxes = catalog.entries.iter().map(|entry| {
        json!({
            "name": entry.name.as_str(),
            "subscribed": entry.subscribed,
            "created": entry.mailbox.as_ref().map(|mailbox| time(mailbox.created)),
        })
    });
    let annotations = catalog.extras.annotations.iter().map(annotation);
    let rights = catalog.extras.rights.iter().map(|grant| {
        json!({
            "mailbox": grant.mailbox.as_str(),
            "grantee": grant.to.as_ref().map_or("anyone", |to| to.as_str()),
            "rights": grant.rights.to_string(),
            "denied": grant.denied.to_string(),
        })
    });
    let findings = report.findings.iter().map(|finding| {
        json!({ "kind": finding.kind.as_str(), "subject": finding.subject, "reason": finding.reason })
    });
    [
        ("mailboxes".to_owned(), mailboxes.collect()),
        ("annotations".to_owned(), annotations.collect()),
        ("rights".to_owned(), rights.collect()),
        ("findings".to_owned(), findings.collect()),
        ("complete".to_owned(), report.is_complete().into()),
    ]
}

pub(super) fn deleted(file: &str, origin: Option<&MailboxName>, message: &MessageWithContent) -> Value {
    json!({
        "file": file,
        "mailbox": origin.map(MailboxName::as_str),
        "deleted": message.saved.map(time),
        "received": time_of_second(message.internal_date.seconds),
        "flags": flags::names(&message.flags).collect::<Vec<_>>(),
    })
}

pub(super) fn queued(file: &str, entry: &ExportedQueueEntry) -> Value {
    json!({
        "file": file,
        "sender": entry.sender,
        "recipients": entry.recipients,
        "queued": entry.created.map(time),
        "received": entry.received.map(time),
        "scheduled": entry.scheduled.map(time),
    })
}

fn annotation(annotation: &ImportedAnnotation) -> Value {
    let (key, value) = match std::str::from_utf8(&annotation.value) {
        Ok(text) => ("value", text.to_owned()),
        Err(_) => ("base64", STANDARD.encode(&annotation.value)),
    };
    json!({
        "mailbox": annotation.mailbox.as_ref().map(MailboxName::as_str),
        "entry": annotation.entry.as_str(),
        key: value,
    })
}

fn time(time: Timestamp) -> Option<String> {
    time_of_second(time.seconds().try_into().ok()?)
}

pub(super) fn time_of_second(second: i64) -> Option<String> {
    Some(jiff::Timestamp::from_second(second).ok()?.to_string())
}
