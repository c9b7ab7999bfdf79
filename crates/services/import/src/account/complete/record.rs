//! The entries of `account.json`. Times are in RFC 3339 format.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mailstore::name::MailboxName;
use mailstore::ports::{ExportItem, ExportedQueueEntry, ImportedAnnotation, MessageWithContent};
use mailstore::time::Timestamp;
use serde_json::{Value, json};

use crate::flags;
use crate::report::Report;

/// Returns the mailboxes, annotations and rights among the items, and the outcome of the export.
pub(super) fn sections(items: &[ExportItem], report: &Report) -> [(String, Value); 5] {
    let mut mailboxes = Vec::new();
    let mut annotations = Vec::new();
    let mut rights = Vec::new();
    for item in items {
        match item {
            ExportItem::Mailbox(entry, _) => mailboxes.push(json!({
                "name": entry.name.as_str(),
                "subscribed": entry.subscribed,
                "created": entry.mailbox.as_ref().map(|mailbox| time(mailbox.created)),
            })),
            ExportItem::Annotation(entry) => annotations.push(annotation(entry)),
            ExportItem::Grant(grant) => rights.push(json!({
                "mailbox": grant.mailbox.as_str(),
                "grantee": grant.to.as_ref().map_or("anyone", |to| to.as_str()),
                "rights": grant.rights.to_string(),
                "denied": grant.denied.to_string(),
            })),
            ExportItem::Deleted(..)
            | ExportItem::Queued(_)
            | ExportItem::Script(..)
            | ExportItem::ActiveScript(_) => {}
        }
    }
    let findings = report.findings.iter().map(|finding| {
        json!({ "kind": finding.kind.as_str(), "subject": finding.subject, "reason": finding.reason })
    });
    [
        ("mailboxes".to_owned(), mailboxes.into()),
        ("annotations".to_owned(), annotations.into()),
        ("rights".to_owned(), rights.into()),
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
        "queued": time(entry.created),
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

fn time_of_second(second: i64) -> Option<String> {
    Some(jiff::Timestamp::from_second(second).ok()?.to_string())
}
