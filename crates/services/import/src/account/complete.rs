//! Writes everything that the cluster has of an account, while the account is in use.
//!
//! A pass lists all messages at one moment, and writes those that the export lacks. If one is gone before it is read, the next
//! pass finds it where it went. No file is removed, so a message that moves may be written in both places.

mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::PathBuf;

use bytes::Bytes;
use mailstore::import::ImportedMailbox;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{AccountExtras, ExportItem, ExportedQueueEntry, MessageWithContent};
use mailstore::{MailboxId, ModSeq, StoreError, Uid, UidSet, UidValidity};
use serde_json::{Map, Value};

use crate::account::Account;
use crate::error::ImportError;
use crate::files::write::create_private;
use crate::files::{FileTarget, Layout, blocking, checksums, is_empty, make_private, refuse};
use crate::identity::AccountIdentity;
use crate::report::{Finding, FindingKind, Report};
use crate::source::{FoundMailbox, SourceCounters};
use crate::target::{Mode, Target};
use crate::uids;

/// Maximum number of passes.
const PASSES_MAX: usize = 5;

/// A complete export of one account.
pub struct CompleteExport {
    account: Account,
    root: PathBuf,
    maildir: FileTarget,
    /// The mailboxes of all passes, under the names that they have in the Maildir.
    mailboxes: BTreeMap<(MailboxId, UidValidity), FoundMailbox>,
    /// The entries of the written messages in `account.json`.
    deleted: BTreeMap<Uid, Value>,
    queued: BTreeMap<OutgoingNumber, Value>,
    report: Report,
}

/// The result of a [`CompleteExport`].
#[derive(Debug)]
pub struct CompleteReport {
    /// All messages, and what is missing.
    pub report: Report,
    /// How many of the stored messages are deleted ones.
    pub deleted: usize,
    /// How many are queued ones.
    pub queued: usize,
    /// The path of the list of checksums.
    pub checksums: PathBuf,
    /// The SHA-256 digest of that file, in hexadecimal.
    pub digest: String,
}

impl CompleteExport {
    /// Prepares an export to `root`. `findings` are what the caller already knows to be missing.
    ///
    /// # Errors
    /// Fails unless the directory is missing or empty.
    pub fn new(
        account: Account,
        identity: AccountIdentity,
        root: PathBuf,
        findings: Vec<Finding>,
    ) -> Result<Self, ImportError> {
        if !is_empty(&root).map_err(ImportError::file(&root))? {
            return Err(refuse(&root, "a complete export needs an empty directory"));
        }
        Ok(Self {
            maildir: FileTarget::new(root.join("Maildir"), Layout::Maildir, identity),
            account,
            root,
            mailboxes: BTreeMap::new(),
            deleted: BTreeMap::new(),
            queued: BTreeMap::new(),
            report: Report {
                findings,
                ..Report::default()
            },
        })
    }

    /// Writes what can be read, and reports the rest. `description` is the caller's part of `account.json`.
    ///
    /// # Errors
    /// Fails if the account cannot be listed, or the directory cannot be written.
    pub async fn run(self, description: Map<String, Value>) -> Result<CompleteReport, ImportError> {
        let Account { storage, selector } = self.account.clone();
        let list = async || storage.export_items(&selector).await;
        Box::pin(self.run_with(description, list)).await
    }

    pub(super) async fn run_with(
        mut self,
        mut description: Map<String, Value>,
        mut list: impl AsyncFnMut() -> Result<Vec<ExportItem>, StoreError>,
    ) -> Result<CompleteReport, ImportError> {
        let items = list().await.map_err(ImportError::NotListed)?;
        let mut missing = self.pass(&items).await?;
        let extras = self.extras(&items);
        let mut missed_earlier = Vec::new();
        let mut escaped = 0;
        for _ in 1..PASSES_MAX {
            if missing.is_empty() {
                break;
            }
            match list().await {
                Ok(items) => {
                    let sought = messages_in(&missing);
                    let stored = self.report.balance.stored;
                    missed_earlier.append(&mut missing);
                    missing = self.pass(&items).await?;
                    // A message that is still in the account is new to the export in its new place.
                    let seen = self.report.balance.stored - stored + messages_in(&missing);
                    escaped += sought.saturating_sub(seen);
                }
                Err(error) => {
                    missing.push(Finding::failed("another pass", &ImportError::NotListed(error)));
                    break;
                }
            }
        }
        if escaped > 0 {
            let reason = "they were sent, purged or moved to another account before they were read";
            missing.push(
                Finding::new(FindingKind::Failed, "messages that have left the account", reason)
                    .with_messages(escaped),
            );
        }
        self.record_gaps(missing, missed_earlier);
        self.report
            .record(self.maildir.extras(extras, Mode::Write).await?);
        self.report.mailboxes = self.mailboxes.len();

        description.extend(record::sections(&items, &self.report));
        description.insert("deleted".to_owned(), self.deleted.values().cloned().collect());
        description.insert("queued".to_owned(), self.queued.values().cloned().collect());
        let text = format!("{:#}\n", Value::Object(description));
        write_file(self.root.join("account.json"), text.into()).await?;
        let root = self.root.clone();
        let digest = blocking(move || checksums::write(&root).map_err(ImportError::file(&root))).await?;
        Ok(CompleteReport {
            report: self.report,
            deleted: self.deleted.len(),
            queued: self.queued.len(),
            checksums: self.root.join(checksums::CHECKSUMS),
            digest,
        })
    }

    /// Writes the listed messages that the export lacks, and returns those that it still lacks.
    async fn pass(&mut self, items: &[ExportItem]) -> Result<Vec<Finding>, ImportError> {
        self.add_mailboxes(items).await?;
        let mut missing = Vec::new();
        for item in items {
            missing.extend(match item {
                ExportItem::Queued(entry) => self.copy_queued(entry).await.err().map(|error| {
                    Finding::failed(format!("queued message {}", entry.number.0), &error).with_messages(1)
                }),
                ExportItem::Deleted(origin, uids) => self.copy_deleted(origin.as_ref(), uids).await,
                ExportItem::Mailbox(entry, uids) => match &entry.mailbox {
                    Some(mailbox) => self
                        .copy_mailbox(mailbox, uids)
                        .await
                        .unwrap_or_else(|error| Some(Finding::failed(&entry.name, &error))),
                    None => None,
                },
                ExportItem::Script(..)
                | ExportItem::ActiveScript(_)
                | ExportItem::Annotation(_)
                | ExportItem::Grant(_) => None,
            });
        }
        Ok(missing)
    }

    /// Gives each new mailbox a place in the Maildir. A mailbox keeps its place if it is renamed, so a later one may find its name taken.
    async fn add_mailboxes(&mut self, items: &[ExportItem]) -> Result<(), ImportError> {
        let taken: BTreeSet<_> = self.mailboxes.values().map(|found| found.name.clone()).collect();
        for item in items {
            if let ExportItem::Mailbox(entry, _) = item
                && let Some(mailbox) = entry.mailbox.as_ref().filter(|mailbox| !mailbox.is_virtual)
            {
                let mut name = entry.name.clone();
                if taken.contains(&name) {
                    name = MailboxName::parse(&format!("{name} ({})", mailbox.uid_validity.get()))
                        .unwrap_or(name);
                }
                let key = (mailbox.id, mailbox.uid_validity);
                self.mailboxes.entry(key).or_insert(FoundMailbox {
                    name,
                    location: Bytes::new(),
                    special_use: mailbox.special_use,
                    subscribed: entry.subscribed,
                });
            }
        }
        let all: Vec<_> = self.mailboxes.values().cloned().collect();
        self.report.record(self.maildir.prepare(&all, Mode::Write).await?);
        Ok(())
    }

    async fn copy_mailbox(
        &mut self,
        mailbox: &Mailbox,
        uids: &UidSet,
    ) -> Result<Option<Finding>, ImportError> {
        let Some(found) = self.mailboxes.get(&(mailbox.id, mailbox.uid_validity)) else {
            return Ok(None);
        };
        let imported = ImportedMailbox {
            name: found.name.clone(),
            special_use: found.special_use,
            subscribed: found.subscribed,
            uid_validity: Some(mailbox.uid_validity),
            uid_next: mailbox.uid_next,
            highest_modseq: ModSeq::ZERO,
        };
        let mut writer = self.maildir.open(&imported, Mode::Write).await?;
        let wanted = uids.difference(&writer.present());
        let write = async |_: Uid, message: MessageWithContent| match writer
            .add(vec![message])
            .await?
            .refused
            .pop()
        {
            Some((_, error)) => Err(error),
            None => Ok(()),
        };
        let missing = self.copy(mailbox.name.as_str(), mailbox.id, &wanted, write).await;
        let counters = SourceCounters {
            uid_next: mailbox.uid_next,
            ..SourceCounters::default()
        };
        writer.finish(counters, missing.is_none()).await?;
        Ok(missing)
    }

    async fn copy_deleted(&mut self, origin: Option<&MailboxName>, uids: &UidSet) -> Option<Finding> {
        let wanted = uids
            .iter()
            .filter(|uid| !self.deleted.contains_key(uid))
            .collect();
        let root = self.root.clone();
        let mut written = Vec::new();
        let write = async |uid: Uid, message: MessageWithContent| {
            let file = format!("deleted/{}.eml", uid.get());
            write_file(root.join(&file), message.content.clone()).await?;
            written.push((uid, record::deleted(&file, origin, &message)));
            Ok(())
        };
        let missing = self
            .copy("deleted mail", MailboxId::DELETED, &wanted, write)
            .await;
        self.deleted.extend(written);
        missing
    }

    /// Passes messages to `write`, and returns those that were not written.
    async fn copy(
        &mut self,
        subject: &str,
        mailbox: MailboxId,
        wanted: &UidSet,
        mut write: impl AsyncFnMut(Uid, MessageWithContent) -> Result<(), ImportError>,
    ) -> Option<Finding> {
        let mut written = UidSet::new();
        let copied = async {
            let mut rest = wanted.clone();
            while !rest.is_empty() {
                for (uid, message) in self.account.read_batch(mailbox, &mut rest).await? {
                    let Some(message) = message else { continue };
                    let size = message.content.len();
                    write(uid, message).await?;
                    self.count(size);
                    written.insert(uid);
                }
            }
            Ok::<_, ImportError>(())
        };
        let copied = copied.await;
        let missing = wanted.difference(&written);
        if missing.is_empty() {
            return None;
        }
        let subject = format!("{subject} UID {}", uids::written(&missing));
        let finding = match copied {
            Ok(()) => Finding::new(FindingKind::Failed, subject, "gone, or no replica can read it"),
            Err(error) => Finding::failed(subject, &error),
        };
        Some(finding.with_messages(missing.len()))
    }

    async fn copy_queued(&mut self, entry: &ExportedQueueEntry) -> Result<(), ImportError> {
        if self.queued.contains_key(&entry.number) {
            return Ok(());
        }
        let Account { storage, selector } = &self.account;
        let mut content = Vec::new();
        while let Some(offset) = u32::try_from(content.len())
            .ok()
            .filter(|offset| *offset < entry.size)
        {
            let part = storage.export_queued(selector, entry.number, offset).await?;
            if part.is_empty() {
                return Err(StoreError::ContentUnavailable.into());
            }
            content.extend_from_slice(&part);
        }
        let file = format!("queued/{}.eml", entry.number.0);
        let size = content.len();
        write_file(self.root.join(&file), content.into()).await?;
        self.count(size);
        self.queued.insert(entry.number, record::queued(&file, entry));
        Ok(())
    }

    fn count(&mut self, size: usize) {
        self.report.balance.found += 1;
        self.report.balance.stored += 1;
        self.report.bytes += size as u64;
    }

    /// Reports what the last pass has missed. What only an earlier one has missed was either written later, or no longer exists.
    fn record_gaps(&mut self, missing: Vec<Finding>, mut missed_earlier: Vec<Finding>) {
        let mut named: BTreeSet<_> = missing.iter().map(|gap| gap.subject.clone()).collect();
        missed_earlier.retain(|gap| named.insert(gap.subject.clone()));
        self.report.record(missed_earlier.into_iter().map(|gap| {
            let reason = format!(
                "{}; a later pass has looked for it in the whole account",
                gap.reason
            );
            Finding::notice(gap.subject, reason)
        }));
        self.report.record(missing);
    }

    /// Returns what an import of the Maildir restores besides the mail. It has no virtual mailboxes.
    fn extras(&self, items: &[ExportItem]) -> AccountExtras {
        let written: BTreeSet<_> = self.mailboxes.values().map(|found| &found.name).collect();
        let mut extras = AccountExtras::default();
        for item in items.iter().cloned() {
            match item {
                ExportItem::Mailbox(entry, _) if entry.mailbox.is_none() => {
                    extras.subscriptions.push(entry.name)
                }
                ExportItem::Script(name, content) => extras.scripts.push((name, content)),
                ExportItem::ActiveScript(name) => extras.active_script = Some(name),
                ExportItem::Annotation(annotation) => extras.annotations.push(annotation),
                ExportItem::Grant(grant) => extras.rights.push(grant),
                ExportItem::Mailbox(..) | ExportItem::Deleted(..) | ExportItem::Queued(_) => {}
            }
        }
        extras.rights.retain(|grant| written.contains(&grant.mailbox));
        extras.annotations.retain(|annotation| {
            annotation
                .mailbox
                .as_ref()
                .is_none_or(|name| written.contains(name))
        });
        extras
    }
}

fn messages_in(findings: &[Finding]) -> u64 {
    findings.iter().map(|finding| finding.messages).sum()
}

async fn write_file(path: PathBuf, content: Bytes) -> Result<(), ImportError> {
    blocking(move || {
        let directory = path.parent().map_or(Ok(()), make_private);
        let written = directory.and_then(|()| create_private(&path)?.write_all(&content));
        written.map_err(ImportError::file(&path))
    })
    .await
}
