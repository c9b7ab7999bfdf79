//! Reads the annotations of a remote server (RFC 5464).

use mailstore::annotation::EntryName;
use mailstore::name::MailboxName;
use mailstore::ports::ImportedAnnotation;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::Connection;
use crate::imap::response::Value;
use crate::report::{Finding, Part};
use crate::source::AccountInventory;

/// Maximum number of pipelined commands.
const PIPELINE_DEPTH: usize = 64;
/// Prefixes of entries that a server computes. The special use comes with the mailbox.
const COMPUTED: [&str; 6] = [
    "/private/specialuse",
    "/shared/specialuse",
    "/private/vendor/cmu/",
    "/shared/vendor/cmu/",
    "/private/vendor/vendor.dovecot/",
    "/shared/vendor/vendor.dovecot/",
];

/// Adds the annotations of the inventory's mailboxes, and the user's private server annotations.
pub(super) async fn fetch_annotations(
    connection: &mut Connection,
    inventory: &mut AccountInventory,
) -> Result<(), ImportError> {
    let mailboxes = inventory.mailboxes.iter();
    let mailboxes =
        mailboxes.map(|found| (Some(found.name.clone()), found.location.clone(), "(/private /shared)"));
    let targets: Vec<_> = mailboxes.chain([(None, bytes::Bytes::new(), "(/private)")]).collect();
    for chunk in targets.chunks(PIPELINE_DEPTH) {
        let mut tags = Vec::with_capacity(chunk.len());
        for (name, mailbox, entries) in chunk {
            let command =
                Command::new("GETMETADATA").words("(DEPTH infinity)").string(mailbox).words(entries);
            tags.push((name.as_ref(), connection.begin(command).await?));
        }
        for (name, tag) in tags {
            match connection.end("GETMETADATA", &tag).await {
                Ok(response) => {
                    let lists = response.named("METADATA").filter_map(|values| values.get(1));
                    lists.for_each(|list| add(inventory, name, list.items()));
                }
                Err(error @ ImportError::Refused { .. }) => {
                    inventory.findings.push(skipped(name, &error.to_string()))
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

fn add(inventory: &mut AccountInventory, mailbox: Option<&MailboxName>, entries: &[Value]) {
    for pair in entries.chunks(2) {
        let [entry, Value::Text(value)] = pair else {
            continue;
        };
        let text = entry.bytes().map(|name| String::from_utf8_lossy(name).to_lowercase()).unwrap_or_default();
        if COMPUTED.iter().any(|prefix| text.starts_with(prefix)) {
            continue;
        }
        match EntryName::parse(&text) {
            Some(entry) => inventory.extras.annotations.push(ImportedAnnotation {
                mailbox: mailbox.cloned(),
                entry,
                value: value.clone(),
            }),
            None => inventory.findings.push(skipped(mailbox, &format!("invalid entry name {text}"))),
        }
    }
}

fn skipped(mailbox: Option<&MailboxName>, reason: &str) -> Finding {
    let subject =
        mailbox.map_or_else(|| "server annotations".to_owned(), |name| format!("{name}: annotations"));
    Finding::skipped(subject, reason).about(Part::Annotations)
}
