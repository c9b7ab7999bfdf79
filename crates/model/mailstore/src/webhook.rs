//! The events of an account that wait for the webhook's receiver.
//!
//! `apply` queues an event in the entry that makes its change, so one exists exactly if the other does. The entry's
//! [policy](crate::policy::EntryPolicy::events) selects the kinds.

use crate::account::{QuotaLimits, QuotaUsage};
use crate::address::Address;
use crate::flags::NamedFlags;
use crate::ids::{MailboxId, UidValidity};
use crate::name::MailboxName;
use crate::time::Timestamp;
use crate::uid_set::UidSet;

/// The kind of an event (RFC 5423 §4). The order gives the bits of [`EventKinds`], which are stored in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EventKind {
    /// A message was delivered.
    MessageNew,
    /// A client added, copied or moved messages to the mailbox, or deleted mail was restored.
    MessageAppend,
    /// Messages were expunged, or moved to another mailbox.
    MessageExpunge,
    /// Messages were expunged because of their age.
    MessageExpire,
    /// `\Seen` was set.
    MessageRead,
    /// `\Deleted` was set.
    MessageTrash,
    /// Other flags were set.
    FlagsSet,
    /// Flags were cleared.
    FlagsClear,
    /// A mailbox was created.
    MailboxCreate,
    /// A mailbox was deleted with its messages.
    MailboxDelete,
    /// A mailbox was renamed.
    MailboxRename,
    /// The account has reached its quota, or a message was refused because of it.
    QuotaExceed,
    /// The account is below its quota again.
    QuotaWithin,
    /// The account has used up its sending budget. RFC 5423 has no such event.
    SendingExceed,
}

impl EventKind {
    /// Every kind.
    pub const ALL: [Self; 14] = [
        Self::MessageNew,
        Self::MessageAppend,
        Self::MessageExpunge,
        Self::MessageExpire,
        Self::MessageRead,
        Self::MessageTrash,
        Self::FlagsSet,
        Self::FlagsClear,
        Self::MailboxCreate,
        Self::MailboxDelete,
        Self::MailboxRename,
        Self::QuotaExceed,
        Self::QuotaWithin,
        Self::SendingExceed,
    ];

    /// Returns the name in RFC 5423.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MessageNew => "MessageNew",
            Self::MessageAppend => "MessageAppend",
            Self::MessageExpunge => "MessageExpunge",
            Self::MessageExpire => "MessageExpire",
            Self::MessageRead => "MessageRead",
            Self::MessageTrash => "MessageTrash",
            Self::FlagsSet => "FlagsSet",
            Self::FlagsClear => "FlagsClear",
            Self::MailboxCreate => "MailboxCreate",
            Self::MailboxDelete => "MailboxDelete",
            Self::MailboxRename => "MailboxRename",
            Self::QuotaExceed => "QuotaExceed",
            Self::QuotaWithin => "QuotaWithin",
            Self::SendingExceed => "SendingExceed",
        }
    }

    /// Returns the kind with this name, in any case.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str().eq_ignore_ascii_case(text))
    }
}

/// A set of kinds, one bit each.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EventKinds(pub u32);

impl EventKinds {
    /// Returns whether the set has no kind.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns whether the set has a kind.
    #[must_use]
    pub fn contains(self, kind: EventKind) -> bool {
        self.0 & (1 << kind as u32) != 0
    }
}

impl FromIterator<EventKind> for EventKinds {
    fn from_iter<I: IntoIterator<Item = EventKind>>(kinds: I) -> Self {
        Self(kinds.into_iter().fold(0, |bits, kind| bits | (1 << kind as u32)))
    }
}

/// Orders the events of an account. It is at least the log time in microseconds, so it is not reused after a restore.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct EventNumber(pub u64);

/// What one command did in one mailbox, or to the quota.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WebhookEvent {
    /// The number.
    pub number: EventNumber,
    /// The kind.
    pub kind: EventKind,
    /// The log time of the change.
    pub time: Timestamp,
    /// The account's address at that time.
    pub address: Address,
    /// The mailbox after the command; `None` for the quota.
    pub mailbox: Option<EventMailbox>,
    /// The messages, if it concerns any.
    pub uids: UidSet,
    /// The flags that were set or cleared.
    pub flags: NamedFlags,
    /// The name of a renamed mailbox before the command.
    pub old_name: Option<MailboxName>,
    /// The quota after the command, in an event of the quota.
    pub quota: Option<(QuotaLimits, QuotaUsage)>,
}

/// The mailbox of an event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EventMailbox {
    /// The id.
    pub id: MailboxId,
    /// The name.
    pub name: MailboxName,
    /// The UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The number of messages.
    pub messages: u32,
    /// The number of messages without `\Seen`.
    pub unseen: u32,
}

/// The state of an account's queue of events.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EventQueue {
    /// The last number assigned.
    pub newest: EventNumber,
    /// The number of queued events.
    pub waiting: u32,
    /// The events' size, in bytes.
    pub bytes: u64,
    /// The dropped events, until the receiver has been told of them.
    pub lost: Option<LostEvents>,
    /// The changes that have no event, such as an import, until the receiver has been told of them.
    pub unreported: Option<LostEvents>,
    /// Whether the last event of the quota is [`EventKind::QuotaExceed`].
    pub is_over_quota: bool,
}

impl EventQueue {
    /// Returns whether the receiver has been told everything.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting == 0 && self.lost.is_none() && self.unreported.is_none()
    }
}

/// Events that the receiver does not get. It is told to read the account again instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LostEvents {
    /// How many. The receiver may have some of them, if their acknowledgement was not committed yet.
    pub count: u64,
    /// The number of the last one.
    pub through: EventNumber,
    /// The time of the last one.
    pub time: Timestamp,
}

/// Commands on the queue. All are idempotent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WebhookCommand {
    /// Removes the events up to this one, which the receiver has.
    Acknowledge(EventNumber),
    /// Drops the events from before this time.
    Expire(Timestamp),
    /// Reports that a message was refused because of the quota, before it had an entry.
    ReportRefusal,
}
