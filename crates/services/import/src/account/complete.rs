//! Writes everything that the cluster has of an account, while the account is in use.
//!
//! A pass lists all messages at one moment, and writes those that the export lacks. If one is gone before it is read, the next
//! pass finds it where it went, and the [`Ledger`] recognizes it there. No file is removed, so a message that moves may be written
//! in both places.

mod archive;
mod catalog;
mod ledger;
mod record;
mod spool;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use bytes::Bytes;
use mailstore::backend::BackendState;
use mailstore::import::ImportedMailbox;
use mailstore::mailbox::Mailbox;
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{ExportItem, ExportedMessage, ExportedQueueEntry, MessageWithContent};
use mailstore::{MailboxId, ModSeq, Rejection, StoreError, Uid, UidSet};
use serde_json::{Map, Value};

use crate::account::{Account, BATCH_MESSAGES};
use crate::error::ImportError;
use crate::files::write::create_private;
use crate::files::{FileTarget, FileWriter, Layout, NodeReserves, blocking, checksums, is_empty, refuse};
use crate::identity::{AccountIdentity, check_restored};
use crate::report::{Finding, FindingKind, Report};
use crate::target::{Mode, Target, Writer};
pub use archive::{Archive, ArchiveScope};
use catalog::Catalog;
use ledger::{Identity, Ledger};
use spool::Spool;

/// Maximum number of passes.
const PASSES_MAX: usize = 5;

/// A complete export of one account.
pub struct CompleteExport {
    account: Account,
    root: PathBuf,
    maildir: FileTarget,
    spool: Spool,
    reserves: NodeReserves,
    catalog: Catalog,
    ledger: Ledger,
    /// The entries of the written messages in `account.json`.
    deleted: BTreeMap<Uid, Value>,
    queued: BTreeMap<OutgoingNumber, Value>,
    report: Report,
}

/// The result of a [`CompleteExport`] or an [`Archive`].
#[derive(Debug)]
pub struct CompleteReport {
    /// All messages, and what is missing.
    pub report: Report,
    /// How many of the stored messages are deleted ones.
    pub deleted: usize,
    /// How many of the stored messages are queued ones.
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
            spool: Spool::new(&root),
            reserves: NodeReserves::default(),
            account,
            root,
            catalog: Catalog::default(),
            ledger: Ledger::default(),
            deleted: BTreeMap::new(),
            queued: BTreeMap::new(),
            report: Report { findings, ..Report::default() },
        })
    }

    /// Makes the export stop before it takes a storage node's reserve.
    #[must_use]
    pub fn keeping(self, reserves: NodeReserves) -> Self {
        Self { reserves, ..self }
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
        self.pass(&list().await.map_err(ImportError::NotListed)?).await?;
        for _ in 1..PASSES_MAX {
            if self.ledger.is_final() {
                break;
            }
            match list().await {
                Ok(items) => self.pass(&items).await?,
                Err(error) => {
                    self.ledger.fail("another pass", &ImportError::NotListed(error));
                    break;
                }
            }
        }
        self.spool.remove().await?;
        self.report.record(self.ledger.findings());
        let extras = self.catalog.maildir_extras();
        self.report.record(self.maildir.extras(extras, Mode::Write).await?);
        self.report.mailboxes = self.catalog.maildirs().len();

        description.extend(record::sections(&self.catalog, &self.report));
        description.insert("deleted".to_owned(), self.deleted.values().cloned().collect());
        description.insert("queued".to_owned(), self.queued.values().cloned().collect());
        let text = format!("{:#}\n", Value::Object(description));
        let root = self.root.clone();
        let digest = blocking(move || {
            let path = root.join("account.json");
            let written = create_private(&path).and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(ImportError::file(&path))?;
            checksums::write(&root).map_err(ImportError::file(&root))
        });
        let digest = digest.await?;
        Ok(CompleteReport {
            report: self.report,
            deleted: self.deleted.len(),
            queued: self.queued.len(),
            checksums: self.root.join(checksums::CHECKSUMS),
            digest,
        })
    }

    /// Writes the listed messages that the export lacks, and records the outcome for each in the ledger.
    async fn pass(&mut self, items: &[ExportItem]) -> Result<(), ImportError> {
        self.ledger.begin_pass();
        self.catalog.add(items);
        let maildirs = self.catalog.maildirs();
        self.report.record(self.maildir.prepare(&maildirs, Mode::Write).await?);
        let mut mailboxes: Vec<&Mailbox> = Vec::new();
        let mut contents: BTreeMap<MailboxId, Vec<(Uid, EmailId)>> = BTreeMap::new();
        for item in items {
            match item {
                ExportItem::Queued(entry) => self.copy_queued(entry).await,
                ExportItem::Deleted(origin, messages) => self.copy_deleted(origin.as_ref(), messages).await,
                ExportItem::Mailbox(entry) => mailboxes.extend(catalog::real_mailbox(entry)),
                ExportItem::Messages(mailbox, messages) => {
                    contents.entry(*mailbox).or_default().extend_from_slice(messages);
                }
                ExportItem::Script(..)
                | ExportItem::ActiveScript(_)
                | ExportItem::Annotation(_)
                | ExportItem::Grant(_) => {}
            }
        }
        for mailbox in mailboxes {
            let messages = contents.remove(&mailbox.id).unwrap_or_default();
            self.copy_mailbox(mailbox, messages).await;
        }
        debug_assert!(contents.is_empty(), "every listed message is in a listed mailbox");
        Ok(())
    }

    async fn copy_mailbox(&mut self, mailbox: &Mailbox, mut messages: Vec<(Uid, EmailId)>) {
        let place = mailbox.name.as_str();
        let imported = ImportedMailbox {
            name: self.catalog.name_of(mailbox).clone(),
            special_use: mailbox.special_use,
            // The manifest already has the subscription.
            subscribed: false,
            uid_validity: Some(mailbox.uid_validity),
            uid_next: mailbox.uid_next,
            highest_modseq: ModSeq::ZERO,
        };
        let mut writer = match FileWriter::open(&self.maildir, &imported, Mode::Write).await {
            Ok(writer) => writer,
            Err(error) => {
                self.ledger.fail(place, &error);
                self.ledger.miss_all(place, &messages, &error);
                return;
            }
        };
        let present = writer.present();
        messages.retain(|(uid, _)| !present.contains(*uid));
        let file = self.spool.path().to_owned();
        let keep =
            async |uid: Uid, message: MessageWithContent| writer.add_file(uid, message, file.clone()).await;
        self.copy(place, mailbox.id, &messages, keep).await;
        if let Err(error) = writer.close(mailbox.uid_next).await {
            self.ledger.fail(place, &error);
        }
    }

    async fn copy_deleted(&mut self, origin: Option<&MailboxName>, messages: &[(Uid, EmailId)]) {
        let mut wanted = messages.to_vec();
        wanted.retain(|(uid, _)| !self.deleted.contains_key(uid));
        let root = self.root.clone();
        let spool = self.spool.clone();
        let mut written = Vec::new();
        let keep = async |uid: Uid, message: MessageWithContent| {
            let file = format!("deleted/{}.eml", uid.get());
            spool.move_to(root.join(&file)).await?;
            written.push((uid, record::deleted(&file, origin, &message)));
            Ok(())
        };
        self.copy("deleted mail", MailboxId::DELETED, &wanted, keep).await;
        self.deleted.extend(written);
    }

    /// Brings each of these messages, which ascend by UID, into the spool, and lets `keep` move it to its place.
    async fn copy(
        &mut self,
        place: &str,
        mailbox: MailboxId,
        mut wanted: &[(Uid, EmailId)],
        mut keep: impl AsyncFnMut(Uid, MessageWithContent) -> Result<(), ImportError>,
    ) {
        while !wanted.is_empty() {
            let uids: UidSet = wanted.iter().take(BATCH_MESSAGES).map(|(uid, _)| *uid).collect();
            let last_asked = uids.last();
            let batch = match self.account.read(mailbox, uids, 0).await {
                Ok(batch) => batch,
                Err(error) => {
                    self.ledger.miss_all(place, wanted, &error);
                    return;
                }
            };
            // A full response ends early. Up to its last message, what it omits is gone.
            let last = batch.last().and_then(|last| last.message.uid).or(last_asked);
            let (answered, rest) = wanted.split_at(wanted.partition_point(|(uid, _)| Some(*uid) <= last));
            wanted = rest;
            for &(uid, id) in answered {
                let copied = async {
                    let exported = find(&batch, uid, id)?;
                    self.download(mailbox, uid, id, exported).await?;
                    keep(uid, exported.message.clone()).await?;
                    Ok::<_, ImportError>(exported.size)
                };
                let copied = copied.await;
                self.record(place, Some(uid), Identity::Email(id), copied);
            }
        }
    }

    /// Brings a message into the spool. `first` has the beginning of its content.
    async fn download(
        &self,
        mailbox: MailboxId,
        uid: Uid,
        id: EmailId,
        first: &ExportedMessage,
    ) -> Result<(), ImportError> {
        let read = async |offset: u32| {
            let uids = UidSet::range(uid, uid);
            let batch = self.account.read(mailbox, uids, offset as usize).await?;
            Ok(find(&batch, uid, id)?.message.content.clone())
        };
        let _claim = self.reserves.claim(&self.root, first.size.into())?;
        self.spool.fill(first.size, first.message.content.clone(), read).await
    }

    async fn copy_queued(&mut self, entry: &ExportedQueueEntry) {
        if self.queued.contains_key(&entry.number) {
            return;
        }
        let file = format!("queued/{}.eml", entry.number.0);
        let copied = async {
            let Account { storage, selector } = &self.account;
            let read = async |offset: u32| Ok(storage.export_queued(selector, entry.number, offset).await?);
            let _claim = self.reserves.claim(&self.root, entry.size.into())?;
            self.spool.fill(entry.size, Bytes::new(), read).await?;
            self.spool.move_to(self.root.join(&file)).await?;
            Ok::<_, ImportError>(entry.size)
        };
        let copied = copied.await;
        if copied.is_ok() {
            self.queued.insert(entry.number, record::queued(&file, entry));
        }
        let place = format!("queued message {}", entry.number.0);
        let identity = entry.email_id.map_or(Identity::Outgoing(entry.number), Identity::Email);
        self.record(&place, None, identity, copied);
    }

    /// Records that a message of some size was written, or why it was not.
    fn record(
        &mut self,
        place: &str,
        uid: Option<Uid>,
        identity: Identity,
        copied: Result<u32, ImportError>,
    ) {
        match copied {
            Ok(size) => {
                self.ledger.add(identity);
                self.report.balance.found += 1;
                self.report.balance.stored += 1;
                self.report.bytes += u64::from(size);
            }
            Err(error) => self.ledger.miss(place, uid, identity, &error),
        }
    }
}

/// Returns the mail of an account that is not in this cluster.
#[must_use]
pub fn gaps(account: &mailstore::account::Account) -> Vec<Finding> {
    let mut gaps = Vec::new();
    if let Some(backend) = &account.backend
        && backend.state != BackendState::Local
    {
        let subject = format!("mail at {}", backend.server);
        let reason = "the account is served by this passthrough backend; preserve its mail there";
        gaps.push(Finding::new(FindingKind::Failed, subject, reason));
    }
    if let Err(error) = check_restored(account.restoration, false) {
        gaps.push(Finding::failed("mail in the backup", &error));
    }
    gaps
}

/// Returns a listed message from a response. If its mailbox was renumbered since the listing, the UID may be that of another.
fn find(batch: &[ExportedMessage], uid: Uid, id: EmailId) -> Result<&ExportedMessage, StoreError> {
    let found = batch.iter().find(|found| found.message.uid == Some(uid));
    found
        .filter(|found| found.email_id.is_none_or(|found| found == id))
        .ok_or(StoreError::Rejected(Rejection::NoSuchMessage))
}
