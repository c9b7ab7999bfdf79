//! The traits and types of a migration source.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::flags::NamedFlags;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::{ModSeq, Uid, UidSet, UidValidity};
use tokio::sync::mpsc;

use crate::error::ImportError;
use crate::imap::Uidls;
use crate::report::{Finding, Part};
use crate::script_migration::Naming;

/// Maximum number of messages per batch.
const BATCH_MESSAGES_MAX: usize = 500;
/// Size in bytes at which a batch is flushed.
const BATCH_BYTES: usize = 2 * 1024 * 1024;

/// One account that mail is read from.
#[async_trait]
pub trait Source: Send + Sync {
    /// Lists the account's mailboxes and extras.
    async fn inventory(&self) -> Result<AccountInventory, ImportError>;

    /// Opens a mailbox of the inventory. Several may be open concurrently.
    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError>;
}

/// The inventory of a source account.
#[derive(Debug, Default)]
pub struct AccountInventory {
    /// The account's mailboxes.
    pub mailboxes: Vec<FoundMailbox>,
    /// The account's subscriptions, scripts, rights and annotations.
    pub extras: AccountExtras,
    /// How the account's Sieve scripts spell mailbox names.
    pub naming: Naming,
    /// Files, names, scripts and rights that were skipped, changed or unreadable.
    pub findings: Vec<Finding>,
    /// Whether the source's subscriptions are authoritative. Otherwise, if no mailbox is subscribed, all are.
    pub has_exact_subscriptions: bool,
    /// The directory, and the ID of the only account that may import it, if there is such a restriction.
    pub supplement: Option<(std::path::PathBuf, String)>,
}

/// A mailbox of a source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundMailbox {
    /// The mailbox's name at the target.
    pub name: MailboxName,
    /// The mailbox's source-specific identifier, such as a raw IMAP name or a path.
    pub location: Bytes,
    /// The mailbox's special use.
    pub special_use: SpecialUse,
    /// Whether the mailbox is subscribed.
    pub subscribed: bool,
}

/// A change made to a message while copying it. Messages of a mailbox with the same reason are reported together.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alteration {
    /// What was changed, and why.
    pub reason: String,
    /// See [`Finding::part`].
    pub part: Option<Part>,
}

impl Alteration {
    /// Returns a change that the operator cannot waive.
    pub fn new(reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self { reason, part: None }
    }

    /// Returns the loss of a flag or keyword.
    #[must_use]
    pub fn flag_dropped(name: &str, why: &str) -> Self {
        Self { reason: format!("dropped the flag {name}: {why}"), part: Some(Part::Keywords) }
    }
}

/// The counters of a source mailbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SourceCounters {
    /// The mailbox's UIDVALIDITY, if its UIDs are persistent.
    pub uid_validity: Option<UidValidity>,
    /// The mailbox's UIDNEXT.
    pub uid_next: Option<Uid>,
    /// The mailbox's HIGHESTMODSEQ; zero if the source has no mod-sequences.
    pub highest_modseq: ModSeq,
    /// Number of messages.
    pub messages: u32,
}

/// The messages of a mailbox with their current flags.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listing {
    /// The messages, ascending by UID.
    pub messages: Vec<(Uid, NamedFlags)>,
    /// `None` for a full listing. Otherwise the expunged UIDs, and `messages` has only new and changed messages.
    pub gone: Option<UidSet>,
    /// What is wrong with the mailbox as a whole, and messages that are not listed. Reported by every run.
    pub findings: Vec<Finding>,
    /// Why messages may be missing although nothing failed. The run then removes no message.
    pub doubt: Option<String>,
}

/// An open mailbox.
#[async_trait]
pub trait Reader: Send {
    /// Returns the mailbox's counters as of when it was opened.
    fn numbers(&self) -> SourceCounters;

    /// Returns whether the source guarantees that a UID names the same message as long as UIDVALIDITY stays. Files do not: they
    /// can be replaced, and some of their UIDs exist only in the state file.
    fn has_reliable_uids(&self) -> bool {
        false
    }

    /// Reports messages above this size as unreadable, instead of holding them in memory.
    fn limit_size(&mut self, _bytes_max: u64) {}

    /// Determines the UIDLs of the messages in files. A server's reader has them from the start.
    async fn use_uidls(&mut self, _: &Uidls) -> Result<(), ImportError> {
        Ok(())
    }

    /// Lists all messages or, if the source supports it, only those changed after `since`.
    async fn list(&mut self, since: Option<ModSeq>) -> Result<Listing, ImportError>;

    /// Reads messages into `batches` in ascending UID order: an account assigns a new UID to a message that arrives out
    /// of order. Expunged messages are omitted, and unreadable ones are reported. May be called more than once.
    ///
    /// # Errors
    /// After a failure, the messages that were already added remain valid.
    async fn read(&mut self, uids: &UidSet, batches: &mut Batches) -> Result<(), ImportError>;
}

/// Reads messages and passes the UID and content of each readable one to `each`.
pub(crate) async fn read_each(
    reader: &mut dyn Reader,
    uids: &UidSet,
    mut each: impl FnMut(Uid, &[u8]) + Send,
) -> Result<(), ImportError> {
    let (mut batches, mut received) = Batches::channel();
    let read = async move {
        let read = reader.read(uids, &mut batches).await;
        batches.flush().await;
        read
    };
    let pass = async {
        while let Some(batch) = received.recv().await {
            for message in batch.messages {
                message.uid.into_iter().for_each(|uid| each(uid, &message.content));
            }
        }
    };
    futures::join!(read, pass).0
}

/// Messages that are stored together.
#[derive(Debug, Default)]
pub struct Batch {
    /// The messages.
    pub messages: Vec<MessageWithContent>,
    /// Unreadable messages, with the error.
    pub lost: Vec<(Uid, ImportError)>,
    /// Messages that differ from their form at the source.
    pub altered: Vec<(Uid, Alteration)>,
}

/// Groups messages into batches for the target.
#[derive(Debug)]
pub struct Batches {
    sender: mpsc::Sender<Batch>,
    batch: Batch,
    bytes: usize,
}

impl Batches {
    /// Returns a batcher and the receiver of its batches. The channel holds at most one batch.
    #[must_use]
    pub fn channel() -> (Self, mpsc::Receiver<Batch>) {
        let (sender, receiver) = mpsc::channel(1);
        let batches = Self { sender, batch: Batch::default(), bytes: 0 };
        (batches, receiver)
    }

    /// Adds a message, and flushes the batch when it is full. Waits while the channel is full.
    pub async fn add(&mut self, message: MessageWithContent) {
        self.bytes += message.content.len();
        self.batch.messages.push(message);
        if self.bytes >= BATCH_BYTES || self.batch.messages.len() >= BATCH_MESSAGES_MAX {
            self.flush().await;
        }
    }

    /// Reports an unreadable message.
    pub fn report_unreadable(&mut self, uid: Uid, error: ImportError) {
        self.batch.lost.push((uid, error));
    }

    /// Reports that a message differs from its form at the source.
    pub fn alter(&mut self, uid: Uid, alteration: Alteration) {
        self.batch.altered.push((uid, alteration));
    }

    /// Sends the current batch.
    pub async fn flush(&mut self) {
        self.bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        if !batch.messages.is_empty() || !batch.lost.is_empty() || !batch.altered.is_empty() {
            // A closed channel means that the receiver has failed, and it reports its own error.
            let _ = self.sender.send(batch).await;
        }
    }
}
