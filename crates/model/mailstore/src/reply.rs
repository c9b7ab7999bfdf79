//! The replies of `apply`. They are recorded under the request id, so that a retry gets the same reply.

use crate::emails::edit::Edited;
use crate::ids::{MailboxId, ModSeq, Uid, UidValidity};
use crate::import::ImportReply;
use crate::message::MessageState;
use crate::name::MailboxName;
use crate::transfer::TransferNumber;
use crate::uid_set::UidSet;

/// The reply to an accepted command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// Success, with no data.
    Done,
    /// A mailbox was created (RFC 8474 §4.2).
    Created {
        /// The id.
        mailbox: MailboxId,
    },
    /// Messages were added.
    Appended(Appended),
    /// Flags were changed.
    Stored(Stored),
    /// The first STOREs of a batch were applied, each with this result. The others were not. A retry gets the same states.
    StoredBatch(Vec<Stored>),
    /// Messages were copied or moved.
    Copied(Copied),
    /// Messages were removed.
    Expunged(Expunged),
    /// `\Recent` was claimed.
    RecentClaimed {
        /// The first UID that is recent for the claiming session; so are all above it, up to the requested bound.
        /// `None` if there was nothing to claim.
        first: Option<Uid>,
    },
    /// A transfer to another account was queued.
    TransferBegun(TransferBegun),
    /// Deleted mail was restored.
    Restored(Restored),
    /// Rows of a released slot were removed.
    RowsRemoved {
        /// Whether more remain.
        more: bool,
    },
    /// A mailbox or messages were imported.
    Imported(ImportReply),
    /// Emails were edited.
    Edited(Edited),
    /// An account was secured, which has disabled this.
    Secured(crate::support::Inventory),
}

/// The reply to APPEND (APPENDUID, RFC 4315 §3).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Appended {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The UIDVALIDITY of the mailbox.
    pub uid_validity: UidValidity,
    /// The new UIDs, one per message in the order given; always a single range.
    pub uids: UidSet,
    /// The change's modification sequence.
    pub modseq: ModSeq,
    /// Whether the account has now reached its quota (RFC 9208 §4.3.1).
    pub quota_reached: bool,
}

/// The reply to STORE.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// The change's modification sequence; the mailbox's highest when nothing was changed.
    pub modseq: ModSeq,
    /// The mailbox's highest modification sequence before the command. Zero for a retry.
    pub previous: ModSeq,
    /// UIDs whose flags or modification sequence changed.
    pub changed: UidSet,
    /// UIDs skipped because of UNCHANGEDSINCE (`MODIFIED`, RFC 7162 §3.1.3).
    pub modified: UidSet,
    /// Requested UIDs that no longer exist.
    pub missing: UidSet,
    /// The resulting state of every requested message that exists, for the untagged responses. Not recorded with the
    /// request id; a retry reads it again.
    pub states: Vec<MessageState>,
}

/// The reply to COPY and MOVE (COPYUID, RFC 4315 §3).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Copied {
    /// The target.
    pub target: MailboxId,
    /// The target's UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The source UIDs, ascending.
    pub source: UidSet,
    /// The UIDs assigned in the target, ascending, matching `source` one to one.
    pub uids: UidSet,
    /// The change's modification sequence.
    pub modseq: ModSeq,
    /// Whether the account has now reached its quota (RFC 9208 §4.3.1).
    pub quota_reached: bool,
}

/// The reply to EXPUNGE.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Expunged {
    /// UIDs that were removed.
    pub uids: UidSet,
    /// The change's modification sequence; the mailbox's highest when nothing was removed.
    pub modseq: ModSeq,
}

/// The reply to a request for a transfer to another account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransferBegun {
    /// The number with which to query the transfer's outcome.
    pub number: TransferNumber,
    /// The messages in the transfer.
    pub uids: UidSet,
    /// Whether some requested messages did not fit. They all have higher UIDs.
    pub more: bool,
}

/// The reply to a restore of deleted mail.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    /// The number of messages restored.
    pub messages: u64,
    /// The restored mailboxes, by their current names.
    pub mailboxes: Vec<MailboxName>,
}
