//! The replicated commands: everything that changes an account, an address record or a domain.
//!
//! A command touches exactly one account, address record or domain, or the group header. `apply` validates it and returns a
//! rejection for bad input; earlier checks by the leader only save a log entry.

mod content;
mod properties;
mod store_batch;

use std::fmt;

use bytes::Bytes;

use crate::account::{Credentials, NewAccount, QuotaChange, QuotaLimits, QuotaUsage, Restoration};
use crate::address::Address;
use crate::annotation::Annotate;
use crate::backend::BackendChange;
use crate::body_key::BodyKey;
use crate::border::BorderCommand;
use crate::domain::{DomainCommand, DomainId, DomainPolicy};
use crate::emails::edit::EditCommand;
use crate::fallback::Fallback;
use crate::flags::{FlagOperation, NamedFlags};
use crate::forwarding::ForwardingCommand;
use crate::ids::{AccountId, BlobId, MailboxId, ModSeq, RequestId, Slot, Uid};
use crate::imapsieve_event::ImapSieveCommand;
use crate::import::{ImportCommand, Uidl};
use crate::login::LoginChange;
use crate::mailbox::SpecialUse;
use crate::members::MembersCommand;
use crate::message::NewMessage;
use crate::name::MailboxName;
use crate::numbering::NumberingCommand;
use crate::offload::PackCommand;
use crate::outgoing::{OutgoingCommand, OutgoingMail};
use crate::policy::EntryPolicy;
use crate::rights::GrantChange;
use crate::script::{FailedScript, ScriptCommand, TrackingRecord};
use crate::slots::{RowsCommand, SlotCommand};
use crate::time::Timestamp;
use crate::transfer::TransferCommand;
use crate::uid_set::UidSet;
use crate::undelete::UndeleteCommand;
use crate::urlauth::{AccessKey, AccessKeyChange};
use crate::virtual_mailbox::RefreshResult;
use crate::webhook::WebhookCommand;

pub use properties::Properties;
pub use store_batch::BatchedStore;

/// One committed command, as stored in the Raft log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The subject that the command changes.
    pub subject: Subject,
    /// Identifies the request, so that a retry gets the recorded reply. `None` for idempotent commands.
    pub request: Option<RequestId>,
    /// The leader's time when it proposed the entry. Log time is monotonic: `apply` uses the later of this and the
    /// account's previous log time.
    pub time: Timestamp,
    /// The command.
    pub command: Command,
    /// Blobs that the command references and the entry carries; usually none.
    pub inline_blobs: Vec<InlineBlob>,
    /// The leader's policy; `None` in old entries.
    pub policy: Option<EntryPolicy>,
}

/// A small blob carried in a log entry, so that every replica with the entry has the content. `apply` ignores it; each
/// replica stores it next to its rows.
#[derive(Clone, PartialEq, Eq)]
pub struct InlineBlob {
    /// The blob id.
    pub blob: BlobId,
    /// The size before packing, in bytes.
    pub size: u32,
    /// The content, packed in the blob store's format.
    pub packed: Bytes,
    /// The format version of the summary.
    pub summary_version: u32,
    /// The summary derived from the content.
    pub summary: Bytes,
}

impl fmt::Debug for InlineBlob {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Never print message content.
        write!(formatter, "{} ({} bytes)", self.blob, self.size)
    }
}

/// The target of an entry. It determines the slot and therefore the group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Subject {
    /// An account.
    Account(AccountId),
    /// An address record.
    Address(Address),
    /// A domain.
    Domain(DomainId),
    /// The header of the group whose log holds the entry.
    Header,
}

impl Subject {
    /// Returns the subject's slot; `None` for the header.
    #[must_use]
    pub fn slot(&self) -> Option<Slot> {
        match self {
            Self::Account(account) => Some(account.slot()),
            Self::Address(address) => Some(address.slot()),
            Self::Domain(domain) => Some(domain.slot()),
            Self::Header => None,
        }
    }
}

/// A replicated command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Changes an address record.
    Address(AddressCommand),
    /// Changes a domain.
    Domain(DomainCommand),
    /// Changes account-level state.
    Account(AccountCommand),
    /// Changes the mailbox tree or subscriptions.
    Mailbox(MailboxCommand),
    /// Changes messages.
    Message(MessageCommand),
    /// Edits Emails, and sends one.
    Emails(Box<EditCommand>),
    /// Changes transfers to or from another account.
    Transfer(TransferCommand),
    /// Changes Sieve scripts.
    Script(ScriptCommand),
    /// Changes the outgoing queue.
    Outgoing(OutgoingCommand),
    /// Changes the IMAPSIEVE event queue, or wraps a command that may trigger an event.
    ImapSieveEvent(ImapSieveCommand),
    /// Imports mail.
    Import(ImportCommand),
    /// Soft-deletes, restores or purges mail.
    Undelete(UndeleteCommand),
    /// Changes the group header: one step of a slot move.
    Slots(SlotCommand),
    /// Installs or removes the raw rows of an account or address record.
    Rows(RowsCommand),
}

impl Command {
    /// Returns the inner command, without its IMAPSIEVE event context.
    #[must_use]
    pub fn without_context(&self) -> &Self {
        match self {
            Self::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => command,
            other => other,
        }
    }

    /// Returns an upper bound on the messages that the command changes, if that is known without reading the mailbox.
    #[must_use]
    pub fn messages_max(&self) -> Option<u64> {
        let command = match self.without_context() {
            Self::Message(command) => command,
            Self::Emails(command) => {
                let added = command.edits.targets().map(|mailboxes| mailboxes.len() as u64);
                return Some(added.chain(command.located.copies.values().map(UidSet::len)).sum());
            }
            _ => return None,
        };
        match command {
            MessageCommand::Append { messages, .. } => Some(messages.len() as u64),
            MessageCommand::Deliver(delivery) => Some(delivery.copies.len() as u64),
            MessageCommand::Replace { .. } => Some(2),
            MessageCommand::StoreBatch { stores, .. } => Some(BatchedStore::messages(stores)),
            MessageCommand::Store { uids, .. }
            | MessageCommand::Copy { uids, .. }
            | MessageCommand::Move { uids, .. }
            | MessageCommand::Expunge { uids: Some(uids), .. } => Some(uids.len()),
            MessageCommand::Expunge { uids: None, .. }
            | MessageCommand::Expire(_)
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. }
            | MessageCommand::RefreshVirtual(_) => None,
        }
    }

    /// Returns the command with this Trash allowance, if it can copy messages.
    #[must_use]
    pub fn with_trash_allowance(mut self, allowance: QuotaUsage) -> Self {
        let without_context = match &mut self {
            Self::ImapSieveEvent(ImapSieveCommand::Trigger(_, command)) => &mut **command,
            other => other,
        };
        match without_context {
            Self::Message(MessageCommand::Copy { trash_allowance, .. }) => *trash_allowance = allowance,
            Self::Emails(command) => command.trash_allowance = allowance,
            _ => {}
        }
        self
    }

    /// Returns a RENAME of INBOX as [`MailboxCommand::MoveInbox`], and any other command unchanged.
    #[must_use]
    pub fn keeping_inbox(self) -> Self {
        match self {
            Self::Mailbox(MailboxCommand::Rename { from, to }) if from.is_inbox() => {
                Self::Mailbox(MailboxCommand::MoveInbox { to })
            }
            other => other,
        }
    }

    /// Returns the command with an access key from `draw`, if it sets one.
    #[must_use]
    pub fn with_access_key(self, draw: impl FnOnce() -> AccessKey) -> Self {
        match self {
            Self::Mailbox(MailboxCommand::ChangeAccessKey(change)) => {
                Self::Mailbox(MailboxCommand::ChangeAccessKey(change.with_key(draw())))
            }
            other => other,
        }
    }
}

/// Commands on an address record. All are idempotent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AddressCommand {
    /// Reserves a free address for an account. The same account may repeat this.
    Reserve {
        /// The account to reserve it for.
        account: AccountId,
    },
    /// Activates a reserved address.
    Activate {
        /// The account that reserved it.
        account: AccountId,
    },
    /// Activates a reserved address as an alias.
    ActivateAlias {
        /// The account that receives its mail.
        account: AccountId,
    },
    /// Reserves an address that is free, or still reserved for an unfinished creation, which then cannot complete.
    TakeOver {
        /// The account of that creation.
        from: AccountId,
        /// The account to reserve it for.
        account: AccountId,
    },
    /// Releases the address if it belongs to that account.
    Release {
        /// The account that the address belongs to.
        account: AccountId,
    },
}

/// Commands on account-level state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccountCommand {
    /// Creates the account with INBOX and the given mailboxes. Repeating it on an existing account is a no-op.
    Create(NewAccount),
    /// Replaces the credentials.
    SetCredentials(Credentials),
    /// Replaces the credentials with a rehash of the same password, without ending sessions. A no-op if the credentials
    /// version is no longer `version`.
    UpgradeCredentials {
        /// The new credentials.
        credentials: Credentials,
        /// The version that the new credentials were derived from.
        version: u64,
    },
    /// Suspends or resumes.
    SetSuspended(bool),
    /// Changes the login address. Separate commands change the address record.
    SetAddress(Address),
    /// Adds an alias. Separate commands change the address record.
    AddAlias(Address),
    /// Removes an alias, if the account has it.
    RemoveAlias(Address),
    /// Replaces the quota limits.
    SetLimits(QuotaLimits),
    /// Changes some of the quota limits.
    ChangeLimits(QuotaChange),
    /// Replaces the storage limit, or is rejected with [`DecisionConflict`](crate::Rejection::DecisionConflict) if that has changed.
    SwapStorageLimit {
        /// The limit that was read, in bytes.
        expected: Option<u64>,
        /// The new limit.
        new: Option<u64>,
    },
    /// Marks the account as removed and retains its data.
    Remove {
        /// The earliest time at which the data may be purged.
        purge_after: Timestamp,
    },
    /// Undoes `Remove`.
    Restore,
    /// Deletes all rows of a removed account whose retention period has expired.
    Purge,
    /// Gives every mailbox a UIDVALIDITY higher than any it may have had. Used when changes that clients have seen may
    /// have been lost.
    RenewUidValidity,
    /// Skips or restores identifiers.
    Numbering(NumberingCommand),
    /// Switches the account between this cluster and a backend, and ends its sessions.
    ChangeBackend(BackendChange),
    /// Changes login rules or app passwords.
    ChangeLogin(LoginChange),
    /// Records that the account is restored from a backup, and the state of the restore.
    SetRestoration(Restoration),
    /// Like [`SetRestoration`](Self::SetRestoration), and ends the restore's lease, which is this tracking record. It is rejected if
    /// the record has expired.
    FinishRestoration(Restoration, crate::script::TrackingKey),
    /// Adds a body encryption key. A no-op unless its number follows that of the newest key.
    AddBodyKey(BodyKey),
    /// Stores the policy of the account's domain. A no-op if it has a later one, or has left that domain.
    SetDomainPolicy(DomainId, DomainPolicy),
    /// Removes all rights that are granted to this user, at their request. Negative rights stay.
    DropShares(AccountId),
    /// A change that depends on who makes it.
    Border(BorderCommand),
    /// Changes the packs of offloaded bodies.
    Pack(PackCommand),
    /// Changes the forward, the vacation reply or the targets of a team address.
    Forwarding(ForwardingCommand),
    /// Changes the members.
    Members(MembersCommand),
    /// Removes events from the queue of the webhook.
    Webhook(WebhookCommand),
    /// A help desk's change.
    Support(crate::support::SupportCommand),
    /// Changes the index of its Emails.
    UpdateIndex(Box<crate::emails::index::IndexUpdate>),
}

/// Commands on the mailbox tree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MailboxCommand {
    /// CREATE (RFC 9051 §6.3.4), with special uses (RFC 6154 §3). Also creates missing parents.
    Create {
        /// The new mailbox.
        name: MailboxName,
        /// The mailbox's special uses.
        special_use: SpecialUse,
    },
    /// DELETE (RFC 9051 §6.3.5). A mailbox with children loses its messages and its name remains as a hierarchy level
    /// without a mailbox (RFC 3501 §6.3.4), which cannot be deleted.
    Delete {
        /// The mailbox; not INBOX.
        name: MailboxName,
    },
    /// RENAME, including all descendants (RFC 9051 §6.3.6). For INBOX it renames the mailbox and creates a new INBOX
    /// with a greater UIDVALIDITY; leaders propose [`MoveInbox`](Self::MoveInbox) instead once every node supports it.
    Rename {
        /// The old name.
        from: MailboxName,
        /// The new name; missing parents are created.
        to: MailboxName,
    },
    /// RENAME of INBOX (RFC 9051 §6.3.6, RFC 8474 §4): moves its messages to a new mailbox. INBOX keeps its id and
    /// UIDVALIDITY, so sessions that have it selected continue.
    MoveInbox {
        /// The new mailbox; missing parents are created.
        to: MailboxName,
    },
    /// SUBSCRIBE or UNSUBSCRIBE; the name need not exist.
    Subscribe {
        /// The name.
        name: MailboxName,
        /// Whether to subscribe or unsubscribe.
        subscribed: bool,
    },
    /// SETMETADATA (RFC 5464 §4.3).
    Annotate(Annotate),
    /// SETACL or DELETEACL (RFC 4314 §3.1, §3.2).
    Grant(GrantChange),
    /// GENURLAUTH and RESETKEY (RFC 4467 §7).
    ChangeAccessKey(AccessKeyChange),
}

/// One mailbox's copy of a delivered message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeliveredCopy {
    /// The target mailbox.
    pub mailbox: MailboxName,
    /// The message.
    pub message: NewMessage,
    /// Whether to create the mailbox if it is missing.
    pub create: bool,
}

/// A copy that a Sieve script files into a mailbox of another account. It is queued as a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedCopy {
    /// The account that owns the mailbox.
    pub owner: AccountId,
    /// The message, and the name of the mailbox in that account.
    pub copy: DeliveredCopy,
    /// What happens if that account refuses it.
    pub fallback: Fallback,
}

/// All effects of one delivered message, applied atomically.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NewDelivery {
    /// The copies to store, each in a different mailbox; empty if the message is not kept.
    pub copies: Vec<DeliveredCopy>,
    /// The Sieve tracking records to write.
    pub tracking_records: Vec<TrackingRecord>,
    /// The outgoing mail that the delivery generates.
    pub outgoing: Vec<OutgoingMail>,
    /// Bytes by which the message may exceed the quota, if the account is still below it.
    pub grace_bytes: u64,
    /// Marks the message as a quota warning for this usage, in percent. It bypasses the quota, and is dropped if the
    /// owner has already been warned at this level.
    pub quota_warning: Option<u8>,
    /// Whether the message bypasses the quota, as notices from the server do.
    pub beyond_quota: bool,
    /// The owner's script that failed and caused an implicit keep.
    pub failed_script: Option<FailedScript>,
    /// Copies for mailboxes of other accounts.
    pub shared_copies: Vec<SharedCopy>,
}

impl NewDelivery {
    /// Returns the blobs that the delivery references.
    pub fn blobs(&self) -> impl Iterator<Item = BlobId> {
        let copies = self.copies.iter().map(|copy| copy.message.blob);
        let shared = self.shared_copies.iter();
        let shared = shared.flat_map(|shared| [Some(shared.copy.message.blob), shared.fallback.blob()]);
        copies.chain(self.outgoing.iter().flat_map(OutgoingMail::blobs)).chain(shared.flatten())
    }
}

/// Expunges old messages regardless of their flags: lowest UIDs first, at most
/// [`EXPIRED_MESSAGES_MAX`](crate::limits::EXPIRED_MESSAGES_MAX).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Expire {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// Messages with an earlier save date are expunged (RFC 8514).
    pub saved_before: Timestamp,
}

/// Commands on messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MessageCommand {
    /// APPEND or delivery: all messages or none (RFC 3502 §6.3.11).
    Append {
        /// The target mailbox.
        mailbox: MailboxName,
        /// The messages, in the order in which they get UIDs.
        messages: Vec<NewMessage>,
        /// Whether a missing mailbox is created (delivery) or is an error (APPEND).
        create: bool,
    },
    /// A delivery into any number of mailboxes, with its side effects.
    Deliver(NewDelivery),
    /// STORE (RFC 9051 §6.4.6, RFC 7162 §3.1.3).
    Store {
        /// The mailbox.
        mailbox: MailboxId,
        /// The messages; nonexistent UIDs are skipped.
        uids: UidSet,
        /// The operation.
        operation: FlagOperation,
        /// The flags to apply.
        flags: NamedFlags,
        /// Skips messages that changed after this modification sequence.
        unchanged_since: Option<ModSeq>,
    },
    /// Pipelined STOREs. Each is applied as if it had an entry of its own, up to the first that is rejected. Only the rejection of
    /// the first is the batch's: the caller submits any other again to learn its outcome.
    StoreBatch {
        /// The mailbox.
        mailbox: MailboxId,
        /// The commands, which must [fit one entry](BatchedStore::fit_one_entry).
        stores: Vec<BatchedStore>,
    },
    /// REPLACE (RFC 8508): adds a message and removes another, in one atomic step.
    Replace {
        /// The mailbox of the old message.
        mailbox: MailboxId,
        /// The old message.
        uid: Uid,
        /// The mailbox for the new message.
        target: MailboxName,
        /// The new message.
        message: NewMessage,
    },
    /// COPY (RFC 9051 §6.4.7): all messages or none.
    Copy {
        /// The source mailbox.
        mailbox: MailboxId,
        /// The messages; nonexistent UIDs are skipped.
        uids: UidSet,
        /// The target mailbox.
        target: MailboxName,
        /// How far the account may exceed its quota if the target is Trash. The leader sets it.
        trash_allowance: QuotaUsage,
        /// Whether a nonexistent UID fails the command instead.
        requires_all: bool,
    },
    /// MOVE (RFC 6851): one atomic step.
    Move {
        /// The source mailbox.
        mailbox: MailboxId,
        /// The messages; nonexistent UIDs are skipped.
        uids: UidSet,
        /// The target mailbox. If it is the source, the messages get new UIDs.
        target: MailboxName,
    },
    /// EXPUNGE or UID EXPUNGE (RFC 9051 §6.4.3, §6.4.9): removes messages with `\Deleted`.
    Expunge {
        /// The mailbox.
        mailbox: MailboxId,
        /// Restricts the command to these UIDs; `None` for all.
        uids: Option<UidSet>,
    },
    /// Auto-expunges old messages.
    Expire(Expire),
    /// Claims the `\Recent` messages below a UID for one read-write session (RFC 3501 §2.3.2).
    ClaimRecent {
        /// The mailbox.
        mailbox: MailboxId,
        /// Claims messages below this UID; `None` claims all.
        below: Option<Uid>,
    },
    /// Records POP3 unique-ids that would otherwise depend on the other messages of the mailbox (RFC 1939 §7).
    PinUidls {
        /// The mailbox.
        mailbox: MailboxId,
        /// The unique-ids; nonexistent UIDs are skipped.
        uidls: Vec<(Uid, Uidl)>,
    },
    /// Refreshes a virtual mailbox.
    RefreshVirtual(RefreshResult),
}
