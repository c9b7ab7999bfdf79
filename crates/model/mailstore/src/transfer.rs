//! Transfers of messages from one account to another.
//!
//! The two accounts may be in different groups, and no log entry changes both. A transfer therefore has three
//! idempotent steps. First it is committed to the source account's transfer queue, with a snapshot of the messages and
//! their destination. Then the leader of that account's group sends the messages to the target account, which accepts
//! or rejects all of them in one entry and records the outcome, so that a retry gets the same result. Finally the
//! source account records the outcome and removes the moved messages. An account's transfers are sent sequentially in
//! number order, so the target needs to record only the newest.
//!
//! The messages stay in their mailbox until the last step. They can be read, changed and expunged, but a message that
//! is being moved cannot be moved again, because its copy in the target would remain. Changes made after the first step
//! are not transferred.

use crate::error::Rejection;
use crate::fallback::Fallback;
use crate::flags::{FlagBits, Keyword};
use crate::ids::{AccountId, BlobId, MailboxId, Uid};
use crate::message::EmailId;
use crate::name::MailboxName;
use crate::reply::Copied;
use crate::rights::SharingNotice;
use crate::time::InternalDate;
use crate::uid_set::UidSet;

/// Numbers the transfers of an account. A number is never lower than the time of its allocation in milliseconds, so it
/// is not reused even if the account loses recent changes that the target still has a record of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct TransferNumber(pub u64);

/// Identifies a transfer at the target account.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TransferId {
    /// The source account.
    pub from: AccountId,
    /// The transfer's number in that account.
    pub number: TransferNumber,
}

/// Whether a transfer copies or moves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransferKind {
    /// The messages stay at the source.
    Copy,
    /// The messages are removed once the target has them.
    Move,
}

/// A request for a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTransfer {
    /// Whether to copy or move.
    pub kind: TransferKind,
    /// The source mailbox.
    pub mailbox: MailboxId,
    /// The messages. Nonexistent UIDs are skipped, as are messages that another transfer is moving.
    pub uids: UidSet,
    /// The target account.
    pub to: AccountId,
    /// The target mailbox. For an administrator it is created if missing.
    pub target: MailboxName,
    /// The user on whose behalf the messages are transferred, all or none; `None` for an administrator.
    pub sender: Option<AccountId>,
    /// Whether a nonexistent UID fails a copy.
    pub requires_all: bool,
}

/// A command on a transfer queue or on a transfer's target account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransferCommand {
    /// Queues a transfer.
    Begin(NewTransfer),
    /// Adds the messages to the target account atomically.
    Receive {
        /// The transfer.
        transfer: TransferId,
        /// The messages. Their content is already durable on a quorum of the group's replicas.
        payload: TransferPayload,
    },
    /// Records that the transfer is rejected, unless it was already received.
    Refuse {
        /// The transfer.
        transfer: TransferId,
        /// The reason.
        reason: Rejection,
    },
    /// Records the outcome at the source, removes the moved messages and dequeues the transfer.
    Settle {
        /// The transfer.
        number: TransferNumber,
        /// The target account's response.
        outcome: TransferOutcome,
        /// If set, the moved messages are retained as deleted mail, because the second site may lack their arrival.
        undelete: Option<crate::undelete::SelfServicePolicy>,
    },
    /// Records whether another account shares mailboxes with this one.
    RecordSharing(SharingNotice),
    /// Records that another account has acknowledged a sharing notice.
    SharingAcknowledged {
        /// The other account.
        account: AccountId,
        /// The notice.
        number: TransferNumber,
    },
    /// Removes a deleted account from all ACLs.
    RemoveGrantee(AccountId),
}

/// The target account's response to a transfer.
pub type TransferOutcome = Result<Copied, Rejection>;

/// A transfer in the transfer queue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transfer {
    /// The number.
    pub number: TransferNumber,
    /// Whether to copy or move.
    pub kind: TransferKind,
    /// The source mailbox.
    pub mailbox: MailboxId,
    /// The target account.
    pub to: AccountId,
    /// The messages.
    pub payload: TransferPayload,
    /// What happens if the other account refuses a message that a Sieve script filed. Such a message is in no mailbox here.
    pub fallback: Option<Fallback>,
}

/// The payload of a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransferPayload {
    /// The target mailbox.
    pub mailbox: MailboxName,
    /// The keyword table that the messages' flags refer to.
    pub keywords: Vec<Keyword>,
    /// The messages, ascending by UID.
    pub messages: Vec<TransferMessage>,
    /// The user on whose behalf they are sent, whose rights in the target mailbox are checked. `None` for an
    /// administrator.
    pub sender: Option<AccountId>,
    /// Present if a Sieve script of the sender filed the message.
    pub filing: Option<Filing>,
}

/// Marks a payload as the result of `fileinto`. It counts as a delivery: no IMAPSIEVE script runs for it, so the
/// scripts of two accounts cannot pass a message back and forth.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Filing {
    /// Whether a missing mailbox is created.
    pub create: bool,
}

/// A message in a transfer payload.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransferMessage {
    /// The source UID.
    pub uid: Uid,
    /// The id of the content.
    pub blob: BlobId,
    /// The exact size, in bytes.
    pub size: u32,
    /// The flags.
    pub flags: FlagBits,
    /// INTERNALDATE.
    pub internal_date: InternalDate,
    /// EMAILID.
    pub email_id: EmailId,
    /// The thread that the message has joined.
    pub joined_thread: Option<crate::message::ThreadId>,
}

/// The state of a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransferState {
    /// Queued or in progress.
    Waiting,
    /// Finished.
    Settled(TransferOutcome),
}

impl Transfer {
    /// Returns the source UIDs of the messages.
    #[must_use]
    pub fn uids(&self) -> UidSet {
        self.payload.messages.iter().map(|message| message.uid).collect()
    }
}
