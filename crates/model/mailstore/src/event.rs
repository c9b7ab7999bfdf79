//! Change notifications for watchers. An event is only a hint to re-read the state; it is never authoritative.

use crate::ids::{AccountId, MailboxId, ModSeq, Slot};

/// A change made by a committed entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Event {
    /// Messages of the mailbox changed, up to this modification sequence.
    MailboxChanged {
        /// The account.
        account: AccountId,
        /// The mailbox.
        mailbox: MailboxId,
        /// The mailbox's new HIGHESTMODSEQ.
        modseq: ModSeq,
    },
    /// The mailbox was deleted.
    MailboxDeleted {
        /// The account.
        account: AccountId,
        /// The mailbox.
        mailbox: MailboxId,
    },
    /// Mailboxes were created, renamed, deleted or (un)subscribed, or annotations changed.
    TreeChanged {
        /// The account.
        account: AccountId,
    },
    /// Credentials or state changed, or the account was purged, which ends its sessions. Not emitted for limits and
    /// addresses, which no login depends on.
    AccountChanged {
        /// The account.
        account: AccountId,
        /// The new credentials version. Sessions with this version or a later one are unaffected, because a new or
        /// rebuilding replica replays old events.
        credentials_version: u64,
    },
    /// A transfer to another account was queued.
    TransferBegun {
        /// The source account.
        account: AccountId,
    },
    /// Outgoing mail was queued or rescheduled to an earlier time.
    OutgoingAdded {
        /// The sending account.
        account: AccountId,
    },
    /// An IMAPSIEVE event was queued.
    ImapSieveEventQueued {
        /// The account that holds the messages.
        account: AccountId,
    },
    /// Events for the webhook were queued.
    WebhookQueued {
        /// The account.
        account: AccountId,
    },
    /// The group now owns the slot, or accepts writes to it again.
    SlotOwned {
        /// The slot.
        slot: Slot,
    },
    /// Another group now owns the slot. Watchers of its accounts must resubscribe there.
    SlotReleased {
        /// The slot.
        slot: Slot,
    },
}
