//! GETMETADATA and SETMETADATA (RFC 5464), and annotations in LIST (RFC 9590).

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use imap_wire::command::{GetMetadata, SetMetadata};
use imap_wire::response::{self, ResponseCode};
use imap_wire::types::{self as wire, MailboxName};
use mailstore::annotation::{
    Annotate, Annotation, AnnotationChange, AnnotationQuery, AnnotationScope, EntryDepth, EntryName,
};
use mailstore::command::MailboxCommand;
use mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::query::MailboxRef;
use mailstore::{MailboxId, ModSeq, StoreError};

use super::search;
use crate::cache::annotations::{Fingerprint, SPECIAL_USE};
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::convert;
use crate::session::notify::own::OwnName;

/// The server entry with the administrator's contact (RFC 5464 §3.2.1.1).
const ADMIN: &str = "/shared/admin";
/// Size in bytes after which a new response starts, so that clients need no buffer much larger than their largest
/// value.
const RESPONSE_BYTES: usize = 32 * 1024;
/// Maximum entries in a response without values; each name can be 1000 bytes long.
const RESPONSE_ENTRIES: usize = 32;

/// Entry names as the client spelled them, which is how it expects them in the response.
type Spellings = BTreeMap<EntryName, wire::EntryName>;
/// Entries with their values; `None` for requested entries that have none.
type Values = BTreeMap<EntryName, Option<Bytes>>;

pub(super) async fn get_metadata(connection: &mut Connection, get: GetMetadata) -> CommandResult {
    let spellings = spellings(get.entries)?;
    let (store, scope) = match &get.mailbox {
        Some(mailbox) => {
            let MailboxLocation { store, name, .. } = connection.location(mailbox).await?;
            (store, AnnotationScope::Mailbox(name))
        }
        None => (connection.own_store()?, AnnotationScope::Server),
    };
    let query = AnnotationQuery {
        scope,
        entries: spellings.keys().cloned().collect(),
        depth: match get.depth {
            wire::EntryDepth::Zero => EntryDepth::Entry,
            wire::EntryDepth::One => EntryDepth::Children,
            wire::EntryDepth::Infinity => EntryDepth::All,
        },
    };
    let stored = store.annotations(&query).await?;
    let mut values: Values = stored.into_iter().map(entry_and_value).collect();
    if store.is_own() {
        values.extend(computed(connection, &query).await?);
    }
    if values.is_empty() || query.depth == EntryDepth::Entry {
        for entry in &query.entries {
            values.entry(entry.clone()).or_default();
        }
    }
    let longest = remove_oversized(&mut values, get.max_size);
    let name = get.mailbox.as_ref().map_or("", MailboxName::as_str);
    write(connection, name, &spellings, &values).await?;
    let completion = Completion::ok("Listed");
    Ok(match longest {
        Some(bytes) => completion.with_plain(ResponseCode::MetadataLongEntries(bytes)),
        None => completion,
    })
}

pub(super) async fn set_metadata(connection: &mut Connection, set: SetMetadata) -> CommandResult {
    let (store, mailbox) = match &set.mailbox {
        Some(mailbox) => {
            let MailboxLocation { store, name, .. } = connection.location(mailbox).await?;
            (store, Some(name))
        }
        None => (connection.own_store()?, None),
    };
    let mut annotate =
        Annotate { mailbox, user: store.user(), changes: Vec::new(), special_use: None, search: None };
    for (entry, value) in set.values {
        let entry = entry_name(&entry)?;
        let names_script = entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY;
        if annotate.mailbox.is_none() && !entry.is_private() && !names_script {
            // Shared server entries would affect the users of all accounts.
            return Ok(Completion::no(
                ResponseCode::NoPerm,
                "Shared server annotations cannot be set over IMAP",
            ));
        }
        if let (None, Some(value)) = (&annotate.mailbox, &value) {
            search::check_filter(&entry, value)?;
        }
        if annotate.mailbox.is_some() && entry.as_str() == search::SAVED_SEARCH {
            annotate.search = Some(search::search_change(connection, value.as_deref()).await?);
        }
        if annotate.mailbox.is_some() && entry.as_str() == SPECIAL_USE {
            annotate.special_use = Some(parse_special_use(value.as_deref())?);
        } else {
            let value = value.map(Bytes::from);
            annotate.changes.push(AnnotationChange { entry, value });
        }
    }
    let own = own_changes(&annotate);
    store.change_mailboxes(MailboxCommand::Annotate(annotate)).await?;
    if store.is_own() {
        connection.record_own_names(own);
    }
    Ok(Completion::ok("Set"))
}

/// Returns this session's own changes, which NOTIFY need not report to it.
fn own_changes(annotate: &Annotate) -> Vec<OwnName> {
    let own = |entry, value| OwnName::Annotated(annotate.mailbox.clone(), entry, value);
    let changes = annotate.changes.iter().map(|change| {
        let value = change.value.as_deref().map(Fingerprint::of);
        own(change.entry.clone(), value)
    });
    let special_use = EntryName::parse(SPECIAL_USE)
        .zip(annotate.special_use)
        .map(|(entry, uses)| own(entry, Some(Fingerprint::of(&[uses.0]))));
    changes.chain(special_use).collect()
}

/// Reports changed entries; an empty mailbox name means the server (RFC 5464 §4.4.2).
pub(super) fn report_changed(connection: &mut Connection, mailbox: &str, entries: &[&str]) {
    let names = connection.session.enabled.names();
    for some in entries.chunks(RESPONSE_ENTRIES) {
        response::changed_metadata(connection.out(), mailbox, some, names);
    }
}

/// The annotations that LIST returns with the mailboxes.
pub(super) struct ListedAnnotations {
    query: AnnotationQuery,
    spellings: Spellings,
    found: HashMap<MailboxId, Values>,
}

impl ListedAnnotations {
    /// Fetches these entries for all mailboxes in one request.
    pub(super) async fn load(
        connection: &Connection,
        entries: Vec<wire::EntryName>,
    ) -> Result<Self, Failure> {
        let spellings = spellings(entries)?;
        let query = AnnotationQuery {
            scope: AnnotationScope::Mailboxes,
            entries: spellings.keys().cloned().collect(),
            depth: EntryDepth::Entry,
        };
        let mut found: HashMap<MailboxId, Values> = HashMap::new();
        if !query.entries.is_empty() {
            for annotation in connection.own_store()?.annotations(&query).await? {
                if let Some(mailbox) = annotation.mailbox {
                    let values = found.entry(mailbox).or_default();
                    values.extend([entry_and_value(annotation)]);
                }
            }
        }
        Ok(Self { query, spellings, found })
    }

    /// Appends a mailbox's METADATA response if any entries were requested, with `NIL` for those without a value
    /// (RFC 9590 §3).
    pub(super) async fn write(
        &mut self,
        connection: &mut Connection,
        mailbox: &Mailbox,
        location: &MailboxLocation,
    ) -> Result<(), Failure> {
        if self.query.entries.is_empty() {
            return Ok(());
        }
        let mut values: Values = self.query.entries.iter().map(|entry| (entry.clone(), None)).collect();
        if location.store.is_own() {
            values.extend(self.found.remove(&mailbox.id).unwrap_or_default());
        } else {
            let query = AnnotationQuery {
                scope: AnnotationScope::Mailbox(location.name.clone()),
                ..self.query.clone()
            };
            match location.store.annotations(&query).await {
                Ok(found) => values.extend(found.into_iter().map(entry_and_value)),
                // The mailbox was deleted, or the user may only list it.
                Err(StoreError::Rejected(_)) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
        values.extend(special_use(&self.query, mailbox.special_use));
        let name = connection.name_style().show(mailbox.name.as_str());
        write(connection, &name, &self.spellings, &values).await
    }
}

fn spellings(entries: Vec<wire::EntryName>) -> Result<Spellings, Failure> {
    let with_spelling = |entry: wire::EntryName| Ok((entry_name(&entry)?, entry));
    entries.into_iter().map(with_spelling).collect()
}

/// Converts an entry name to the storage's type. Both follow the same rules.
fn entry_name(entry: &wire::EntryName) -> Result<EntryName, Failure> {
    EntryName::parse(entry.as_str()).ok_or_else(|| Completion::bad("Invalid entry name").into())
}

fn entry_and_value(annotation: Annotation) -> (EntryName, Option<Bytes>) {
    (annotation.entry, Some(annotation.value))
}

/// Returns the computed (not stored) entry, if it is requested.
async fn computed(
    connection: &Connection,
    query: &AnnotationQuery,
) -> Result<Option<(EntryName, Option<Bytes>)>, Failure> {
    match &query.scope {
        AnnotationScope::Server => {
            let contact = &connection.services.options.admin_contact;
            let contact = Some(contact).filter(|contact| !contact.is_empty());
            let entry = asked_for(query, ADMIN).zip(contact);
            Ok(entry.map(|(entry, contact)| (entry, Some(Bytes::from(contact.clone())))))
        }
        AnnotationScope::Mailbox(name) if asked_for(query, SPECIAL_USE).is_some() => {
            let name = MailboxRef::Name(name.clone());
            // Nothing changes after the maximum MODSEQ, so this fetches only the mailbox.
            let changes = connection.own_store()?.changes(&name, ModSeq::MAX).await?;
            Ok(special_use(query, changes.mailbox.special_use))
        }
        AnnotationScope::Mailbox(_) | AnnotationScope::Mailboxes => Ok(None),
    }
}

fn asked_for(query: &AnnotationQuery, entry: &str) -> Option<EntryName> {
    EntryName::parse(entry).filter(|entry| query.wants(entry))
}

/// Returns a mailbox's special use as an annotation, if it is requested and set.
fn special_use(query: &AnnotationQuery, uses: SpecialUse) -> Option<(EntryName, Option<Bytes>)> {
    let names: Vec<_> = convert::wire_special_uses(uses).map(wire::SpecialUse::name).collect();
    if names.is_empty() {
        return None;
    }
    let entry = asked_for(query, SPECIAL_USE)?;
    Some((entry, Some(Bytes::from(names.join(" ")))))
}

/// Parses space-separated attributes (RFC 6154 §4).
fn parse_special_use(value: Option<&[u8]>) -> Result<SpecialUse, Failure> {
    let words = value.unwrap_or_default().split(|byte| *byte == b' ');
    let uses: Option<Vec<_>> = words.filter(|word| !word.is_empty()).map(wire::SpecialUse::named).collect();
    match uses {
        Some(uses) => Ok(convert::special_use(&uses)),
        None => Err(Completion::no(ResponseCode::UseAttr, "Unsupported special-use attribute").into()),
    }
}

/// Removes values longer than MAXSIZE and returns the length of the longest one removed (RFC 5464 §4.2.1).
fn remove_oversized(values: &mut Values, max_size: Option<u32>) -> Option<u64> {
    let length = |value: &Option<Bytes>| value.as_ref().map_or(0, |value| value.len() as u64);
    let max_size = u64::from(max_size?);
    let longest = values.values().map(length).max();
    values.retain(|_, value| length(value) <= max_size);
    longest.filter(|longest| *longest > max_size)
}

async fn write(
    connection: &mut Connection,
    mailbox: &str,
    spellings: &Spellings,
    values: &Values,
) -> Result<(), Failure> {
    let names = connection.session.enabled.names();
    let mut line = Vec::new();
    let mut bytes = 0;
    let mut rest = values.iter().peekable();
    while let Some((entry, value)) = rest.next() {
        let entry = spellings.get(entry).map_or(entry.as_str(), wire::EntryName::as_str);
        bytes += entry.len() + value.as_ref().map_or(0, Bytes::len);
        line.push((entry, value.as_deref()));
        if bytes >= RESPONSE_BYTES || rest.peek().is_none() {
            response::metadata(connection.out(), mailbox, &line, names);
            connection.client.transport.checkpoint().await?;
            line.clear();
            bytes = 0;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5464 §4.2.1: the longest omitted length is reported, so that the client knows what to request.
    #[test]
    fn oversized_values_are_omitted() {
        let entry = |text: &str| EntryName::parse(text).unwrap();
        let all = Values::from([
            (entry("/shared/a"), Some(Bytes::from_static(b"12345"))),
            (entry("/shared/b"), Some(Bytes::from_static(b"1234567"))),
            (entry("/shared/c"), Some(Bytes::from_static(b"123"))),
            (entry("/shared/d"), None),
        ]);
        for (max_size, left, longest) in [(None, 4, None), (Some(7), 4, None), (Some(4), 2, Some(7))] {
            let mut values = all.clone();
            assert_eq!(remove_oversized(&mut values, max_size), longest);
            assert_eq!(values.len(), left, "{max_size:?}");
        }
    }

    /// An entry that only the parser or only the model accepts could be requested but never set.
    #[test]
    fn wire_and_model_accept_same_entries() {
        for text in [
            "/private",
            "/Shared/vendor/x y/Z",
            "/private/",
            "/sharedx",
            "/shared//a",
            "/shared/%",
            "/shared/\u{e9}",
            "shared/a",
            &format!("/shared/{}", "x".repeat(992)),
            &format!("/shared/{}", "x".repeat(993)),
        ] {
            let (wire, model) = (wire::EntryName::new(text.as_bytes()), EntryName::parse(text));
            assert_eq!(wire.is_some(), model.is_some(), "{text}");
        }
    }

    #[test]
    fn special_uses_are_space_separated() {
        let uses = |text: &'static str| parse_special_use(Some(text.as_bytes())).ok();
        assert_eq!(uses("\\Sent  \\archive"), Some(SpecialUse(SpecialUse::SENT.0 | SpecialUse::ARCHIVE.0)));
        assert_eq!(uses(""), Some(SpecialUse::NONE));
        assert_eq!(uses("\\Sent \\Unknown"), None);
    }
}
