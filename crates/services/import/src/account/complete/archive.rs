//! Streams an account as a ZIP file that a person can open. It makes the same passes as a complete export to a directory.
//!
//! A message that cannot be read is named in the archive. Any other failure ends the stream without a central directory, so that no
//! program takes it for whole.

mod index;
mod names;
mod output;
mod reader;
mod zip;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::mailbox::Mailbox;
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::export::EXPORT_BYTES_MAX;
use mailstore::ports::{AccountSelector, Export, ExportItem, ExportedMessage, ExportedQueueEntry};
use mailstore::{MailboxId, Rejection, StoreError, Uid, UidSet, UidValidity};
use serde_json::{Map, Value, json};
use tokio::sync::mpsc;

use super::catalog::{self, Catalog};
use super::ledger::{Identity, Ledger};
use super::{CompleteReport, PASSES_MAX, find, gaps, record};
use crate::account::BATCH_MESSAGES;
use crate::error::ImportError;
use crate::files::checksums::CHECKSUMS;
use crate::report::{Finding, Report};
use index::{FileNumber, Index};
use names::Names;
use reader::{ContentAt, PatientReader};
use zip::ZipStream;

/// How much of a message is searched for its subject.
const HEADER_BYTES_MAX: usize = 64 * 1024;
/// The memory for each message: its listing, its entry in the index, and its record in the central directory.
const MEMORY_PER_MESSAGE_BYTES: u64 = 600;
/// The file that tells a person what is missing.
const WARNING: &str = "INCOMPLETE.txt";

/// What an archive has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ArchiveScope {
    /// What its owner may have: mailboxes, messages, annotations and Sieve scripts.
    Mail,
    /// Also deleted mail, queued mail and rights.
    Complete,
}

/// The archive of one account, before it is written.
pub struct Archive {
    reader: PatientReader,
    scope: ArchiveScope,
    second: i64,
    /// The caller's part of `account.json`.
    pub description: Map<String, Value>,
    /// What is known to be missing.
    pub findings: Vec<Finding>,
}

/// Where messages are listed.
#[derive(Clone, Copy)]
enum Place<'a> {
    Mailbox {
        key: (MailboxId, UidValidity),
        name: &'a MailboxName,
        directory: &'a str,
    },
    /// Among the deleted mail, with the mailbox that they were deleted from.
    Deleted(Option<&'a MailboxName>),
}

/// An archive that is being written.
struct ArchiveWriter {
    reader: PatientReader,
    scope: ArchiveScope,
    /// The time of the files that have none of their own.
    second: i64,
    zip: ZipStream,
    names: Names,
    index: Index,
    catalog: Catalog,
    ledger: Ledger,
    /// The entries of the written messages in `account.json`.
    deleted: BTreeMap<Uid, Value>,
    queued: BTreeMap<OutgoingNumber, Value>,
    report: Report,
}

impl Archive {
    /// Prepares the archive of an account, dated `now`.
    #[must_use]
    pub fn new(
        storage: Arc<dyn Export>,
        account: &mailstore::account::Account,
        scope: ArchiveScope,
        now: jiff::Timestamp,
    ) -> Self {
        let id = account.id;
        let description = [
            ("account".to_owned(), json!({ "id": id.to_string(), "address": account.address.as_str() })),
            ("exported".to_owned(), format!("{now:.0}").into()),
        ];
        Self {
            reader: PatientReader { storage, account: AccountSelector::Id(id) },
            scope,
            second: now.as_second(),
            description: description.into_iter().collect(),
            findings: gaps(account),
        }
    }

    /// Returns about how much memory the archive of so many messages takes.
    #[must_use]
    pub fn memory_bytes(messages: u64) -> u64 {
        // A batch, the next piece of its last message, and the chunks on their way.
        3 * EXPORT_BYTES_MAX as u64 + messages.saturating_mul(MEMORY_PER_MESSAGE_BYTES)
    }

    /// Sends the archive in chunks, and returns what it has.
    ///
    /// # Errors
    /// Fails if the storage refuses or stays unavailable, or if the receiver is dropped or takes no chunk within `stall_max`.
    pub fn stream(
        self,
        chunks: mpsc::Sender<Bytes>,
        stall_max: Duration,
    ) -> BoxFuture<'static, Result<CompleteReport, ImportError>> {
        let Self { reader, scope, second, description, findings } = self;
        let writer = ArchiveWriter {
            reader,
            scope,
            second,
            zip: ZipStream::new(chunks, stall_max),
            names: Names::default(),
            index: Index::default(),
            catalog: Catalog::default(),
            ledger: Ledger::default(),
            deleted: BTreeMap::new(),
            queued: BTreeMap::new(),
            report: Report { findings, ..Report::default() },
        };
        Box::pin(writer.run(description))
    }
}

impl ArchiveWriter {
    async fn run(mut self, mut description: Map<String, Value>) -> Result<CompleteReport, ImportError> {
        self.zip.add_directory(names::MAIL, self.second)?;
        for _ in 0..PASSES_MAX {
            let items = self.reader.items().await.map_err(ImportError::NotListed)?;
            self.pass(items).await?;
            if self.ledger.is_final() {
                break;
            }
        }
        self.report.record(std::mem::take(&mut self.ledger).findings());
        self.report.mailboxes = self.catalog.maildirs().len();
        let scripts = self.add_scripts().await?;
        if !self.report.is_complete() {
            let text = warning(&self.report);
            self.add_file(WARNING, text.as_bytes()).await?;
        }

        description.extend(record::sections(&self.catalog, &self.report));
        description.insert("script_files".to_owned(), scripts);
        let deleted = self.deleted.len();
        let queued = self.queued.len();
        match self.scope {
            ArchiveScope::Mail => {
                description.remove("rights");
                if !self.catalog.extras.rights.is_empty() {
                    self.report.record([Finding::omitted("rights", "not exported; see --complete")]);
                }
            }
            ArchiveScope::Complete => {
                description.insert("deleted".to_owned(), self.deleted.into_values().collect());
                description.insert("queued".to_owned(), self.queued.into_values().collect());
            }
        }
        let digest = self.index.write(&mut self.zip, description, self.second).await?;
        self.zip.finish().await?;
        Ok(CompleteReport {
            report: self.report,
            deleted,
            queued,
            checksums: CHECKSUMS.into(),
            digest: hex::encode(digest),
        })
    }

    /// Writes the listed messages that the archive lacks, and records the outcome for each in the ledger.
    async fn pass(&mut self, mut items: Vec<ExportItem>) -> Result<(), ImportError> {
        self.ledger.begin_pass();
        if self.scope == ArchiveScope::Mail {
            items.retain(is_of_owner);
            // A message that is no longer listed was deleted meanwhile, and so does not belong in this archive.
            self.ledger.forget_earlier_passes();
        }
        self.catalog.add(&items);
        let mut mailboxes = Vec::new();
        let mut contents: BTreeMap<MailboxId, Vec<(Uid, EmailId)>> = BTreeMap::new();
        for item in items {
            match item {
                ExportItem::Queued(entry) => self.copy_queued(&entry).await?,
                ExportItem::Deleted(origin, mut messages) => {
                    messages.retain(|(uid, _)| !self.deleted.contains_key(uid));
                    self.copy(Place::Deleted(origin.as_ref()), &messages).await?;
                }
                ExportItem::Mailbox(entry) => mailboxes.extend(catalog::real_mailbox(&entry).cloned()),
                ExportItem::Messages(mailbox, messages) => {
                    contents.entry(mailbox).or_default().extend(messages)
                }
                ExportItem::Script(..)
                | ExportItem::ActiveScript(_)
                | ExportItem::Annotation(_)
                | ExportItem::Grant(_) => {}
            }
        }
        for mailbox in mailboxes {
            let messages = contents.remove(&mailbox.id).unwrap_or_default();
            self.copy_mailbox(&mailbox, messages).await?;
        }
        debug_assert!(contents.is_empty(), "every listed message is in a listed mailbox");
        Ok(())
    }

    async fn copy_mailbox(
        &mut self,
        mailbox: &Mailbox,
        mut messages: Vec<(Uid, EmailId)>,
    ) -> Result<(), ImportError> {
        let name = self.catalog.name_of(mailbox).clone();
        let (directory, created) = self.names.directory(name.as_str());
        for path in created {
            self.zip.add_directory(&path, self.second)?;
        }
        let key = (mailbox.id, mailbox.uid_validity);
        let present = self.index.present(key);
        messages.retain(|(uid, _)| present.binary_search(uid).is_err());
        self.copy(Place::Mailbox { key, name: &name, directory: &directory }, &messages).await
    }

    /// Writes these messages, which ascend by UID.
    async fn copy(&mut self, place: Place<'_>, mut wanted: &[(Uid, EmailId)]) -> Result<(), ImportError> {
        let (mailbox, label) = match place {
            Place::Mailbox { key, name, .. } => (key.0, name.as_str()),
            Place::Deleted(_) => (MailboxId::DELETED, "deleted mail"),
        };
        while !wanted.is_empty() {
            let uids: UidSet = wanted.iter().take(BATCH_MESSAGES).map(|(uid, _)| *uid).collect();
            let last_asked = uids.last();
            let mut batch = match self.reader.batch(mailbox, uids, 0).await {
                Ok(batch) => batch,
                Err(error) => {
                    self.ledger.miss_all(label, wanted, &as_miss(error.into())?);
                    return Ok(());
                }
            };
            if batch.len() > 1 {
                batch.pop_if(|last| may_lack_subject(last));
            }
            // A full response ends early. Up to its last message, what it omits is gone.
            let last = batch.last().and_then(|last| last.message.uid).or(last_asked);
            let (answered, rest) = wanted.split_at(wanted.partition_point(|(uid, _)| Some(*uid) <= last));
            wanted = rest;
            for &(uid, id) in answered {
                let copied = match find(&batch, uid, id) {
                    Ok(exported) => {
                        self.copy_message(place, ContentAt::Mailbox(mailbox, uid, id), uid, exported).await
                    }
                    Err(error) => Err(error.into()),
                };
                self.record(label, Some(uid), Identity::Email(id), copied)?;
            }
        }
        Ok(())
    }

    /// Returns the message's size.
    async fn copy_message(
        &mut self,
        place: Place<'_>,
        content: ContentAt,
        uid: Uid,
        exported: &ExportedMessage,
    ) -> Result<u32, ImportError> {
        let ExportedMessage { message, size, .. } = exported;
        let first = self.beginning(content, *size, message.content.clone()).await?;
        let second = message.internal_date.seconds;
        let directory = match place {
            Place::Mailbox { directory, .. } => directory,
            Place::Deleted(_) => "deleted",
        };
        let path = names::message(directory, second, &subject(&first), uid);
        let file = self.add_message(&path, second, content, *size, first).await?;
        match place {
            Place::Mailbox { key, name, .. } => self.index.add_message(key, name, uid, file, message),
            Place::Deleted(origin) => {
                self.deleted.insert(uid, record::deleted(&path, origin, message));
            }
        }
        Ok(*size)
    }

    async fn copy_queued(&mut self, entry: &ExportedQueueEntry) -> Result<(), ImportError> {
        if self.queued.contains_key(&entry.number) {
            return Ok(());
        }
        let path = format!("queued/{}.eml", entry.number.0);
        let content = ContentAt::Queue(entry.number);
        let time = entry.received.or(entry.created);
        let second = time.and_then(|time| i64::try_from(time.seconds()).ok()).unwrap_or(self.second);
        let copied = match self.beginning(content, entry.size, Bytes::new()).await {
            Ok(first) => self.add_message(&path, second, content, entry.size, first).await,
            Err(error) => Err(error),
        };
        if copied.is_ok() {
            self.queued.insert(entry.number, record::queued(&path, entry));
        }
        let place = format!("queued message {}", entry.number.0);
        let identity = entry.email_id.map_or(Identity::Outgoing(entry.number), Identity::Email);
        self.record(&place, None, identity, copied.map(|_| entry.size))
    }

    /// Returns the first piece of a message. Reading it before the file is opened keeps a lost message from leaving a header.
    async fn beginning(&self, content: ContentAt, size: u32, known: Bytes) -> Result<Bytes, ImportError> {
        if known.is_empty() && size > 0 { Ok(self.reader.piece(content, 0).await?) } else { Ok(known) }
    }

    async fn add_message(
        &mut self,
        path: &str,
        second: i64,
        content: ContentAt,
        size: u32,
        first: Bytes,
    ) -> Result<FileNumber, ImportError> {
        let mut file = self.zip.open(path, second)?;
        file.write(&first).await?;
        let mut written = first.len();
        while written < size as usize {
            let piece = self.reader.piece(content, u32::try_from(written).unwrap_or(size)).await?;
            file.write(&piece).await?;
            written += piece.len();
        }
        debug_assert_eq!(written, size as usize, "the pieces end with the message");
        Ok(self.index.add_file(path, file.close()?))
    }

    /// Returns the scripts' entries in `account.json`.
    async fn add_scripts(&mut self) -> Result<Value, ImportError> {
        let mut entries = Vec::new();
        for (name, content) in std::mem::take(&mut self.catalog.extras.scripts) {
            let path = self.names.script(name.as_str());
            self.add_file(&path, &content).await?;
            let is_active = self.catalog.extras.active_script.as_ref() == Some(&name);
            entries.push(json!({ "file": path, "name": name.as_str(), "active": is_active }));
        }
        Ok(Value::Array(entries))
    }

    async fn add_file(&mut self, path: &str, content: &[u8]) -> Result<(), ImportError> {
        let mut file = self.zip.open(path, self.second)?;
        file.write(content).await?;
        self.index.add_file(path, file.close()?);
        Ok(())
    }

    /// Records that a message of some size was written, or why it was not.
    fn record(
        &mut self,
        place: &str,
        uid: Option<Uid>,
        identity: Identity,
        copied: Result<u32, ImportError>,
    ) -> Result<(), ImportError> {
        match copied {
            Ok(size) => {
                self.ledger.add(identity);
                self.report.balance.found += 1;
                self.report.balance.stored += 1;
                self.report.bytes += u64::from(size);
            }
            Err(error) => self.ledger.miss(place, uid, identity, &as_miss(error)?),
        }
        Ok(())
    }
}

/// Returns `Ok` for an error that concerns only the messages that were asked for. Any other ends the archive.
fn as_miss(error: ImportError) -> Result<ImportError, ImportError> {
    match error {
        ImportError::Store(
            StoreError::ContentUnavailable
            | StoreError::Rejected(Rejection::NoSuchMailbox | Rejection::NoSuchMessage),
        ) => Ok(error),
        other => Err(other),
    }
}

fn is_of_owner(item: &ExportItem) -> bool {
    match item {
        ExportItem::Deleted(..) | ExportItem::Queued(_) => false,
        ExportItem::Mailbox(entry) => {
            entry.mailbox.as_ref().is_none_or(|found| found.id != MailboxId::DELETED)
        }
        ExportItem::Messages(..)
        | ExportItem::Script(..)
        | ExportItem::ActiveScript(_)
        | ExportItem::Annotation(_)
        | ExportItem::Grant(_) => true,
    }
}

/// Returns whether a batch may have cut a message within its header, so that the next batch should begin with it.
fn may_lack_subject(exported: &ExportedMessage) -> bool {
    exported.message.content.len() < HEADER_BYTES_MAX.min(exported.size as usize)
}

fn subject(content: &[u8]) -> String {
    let header = content.get(..HEADER_BYTES_MAX).unwrap_or(content);
    mail_message::entity::fields_named(header, "subject").next().map(|field| field.text()).unwrap_or_default()
}

fn warning(report: &Report) -> String {
    let losses = report.findings.iter().filter(|finding| finding.kind.is_loss());
    let lines: Vec<_> =
        losses.map(|finding| format!("{}: {}\r\n", finding.subject, finding.reason)).collect();
    format!("This archive is not complete. It lacks:\r\n\r\n{}", lines.concat())
}
