//! Rejections and errors, in three classes: client errors, transient conditions and internal errors.
//!
//! The variant of a [`StoreError`] tells a refusal from a limit and from an outage, and its [`Reason`] names the cause. Front ends choose
//! their responses by these, and never by an error's text.

mod reason;

use std::borrow::Cow;

pub use reason::{Outage, ReachedLimit, Reason, Refusal, SourceOutage};

pub use proto_convert::DecodeError;

use crate::border::BorderError;
use crate::domain::DomainError;
use crate::forwarding::ForwardingError;
use crate::ids::GroupId;
use crate::limits::{FORWARD_TARGETS_MAX, MEMBERS_MAX, TEAM_TARGETS_MAX};
use crate::login::AppPasswordError;
use crate::members::MembersError;
use crate::name::NameError;

/// The class of an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// The request cannot succeed as it stands.
    Client,
    /// The same request may succeed later.
    Transient,
    /// A bug or corruption on the server side.
    Internal,
}

/// Why `apply`, or a check before it, rejected a command. Deterministic: the same on every replica.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Rejection {
    /// There is no such account.
    #[error("no such account")]
    NoSuchAccount,
    /// The account already exists with different content.
    #[error("account exists")]
    AccountExists,
    /// The account is suspended or removed.
    #[error("account is not active")]
    AccountNotActive,
    /// The account's state does not allow the command (it is not removed, or not yet due for purging).
    #[error("operation not allowed in the account's current state")]
    AccountState,
    /// The address belongs to another account.
    #[error("address is taken")]
    AddressTaken,
    /// There is no record of the address.
    #[error("no such address")]
    NoSuchAddress,
    /// There is no such mailbox.
    #[error("no such mailbox")]
    NoSuchMailbox,
    /// There is no such message in the mailbox.
    #[error("no such message")]
    NoSuchMessage,
    /// A mailbox of that name exists.
    #[error("mailbox exists")]
    MailboxExists,
    /// The name is a hierarchy level with children and no mailbox, so it cannot be deleted.
    #[error("mailbox has children")]
    MailboxHasChildren,
    /// INBOX cannot be deleted, nor be the target of RENAME.
    #[error("INBOX cannot be deleted or replaced")]
    Inbox,
    /// The mailbox name is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The target of RENAME is a descendant of the source.
    #[error("mailbox cannot be moved below itself")]
    RenameBelowItself,
    /// Another mailbox has that special use (RFC 6154 §3).
    #[error("special use is taken by another mailbox")]
    SpecialUseTaken,
    /// The account's limit on bytes, messages or mailboxes would be exceeded.
    #[error("quota exceeded")]
    OverQuota,
    /// The mailbox's keyword table is full.
    #[error("too many keywords in this mailbox")]
    TooManyKeywords,
    /// The account has reached the maximum number of mailboxes or subscriptions.
    #[error("too many mailboxes")]
    TooManyMailboxes,
    /// The command addresses more messages than one entry may.
    #[error("too many messages in one command")]
    TooManyMessages,
    /// The mailbox's UID space is exhausted.
    #[error("no unique identifier left in this mailbox")]
    UidsExhausted,
    /// The password or hash cannot be stored: it is empty, too long or in an unknown format.
    #[error("password or hash is not acceptable")]
    Secret,
    /// An app password operation failed.
    #[error(transparent)]
    AppPassword(#[from] AppPasswordError),
    /// The message exceeds the size limit.
    #[error("message is too large")]
    MessageTooLarge,
    /// The request is older than the reply retention window. It is unknown whether it took effect, and it will not be
    /// executed.
    #[error("outcome of this request is no longer known")]
    OutcomeUnknown,
    /// Messages that are being moved to another account cannot be moved.
    #[error("messages are being moved to another account")]
    MessagesInTransfer,
    /// Too many transfers to other accounts are pending.
    #[error("too many pending transfers to other accounts")]
    TransferQueueFull,
    /// A message's content cannot be read, and the storage has stopped waiting for it. For a read, no copy of it exists.
    #[error("content of a message is damaged or missing")]
    ContentLost,
    /// The slot is being moved. The same request may succeed shortly, in this group or another.
    #[error("slot is being moved")]
    SlotMoving,
    /// Another group owns the slot.
    #[error("another group owns this slot")]
    WrongGroup,
    /// The step of a slot move is invalid in this group, or is stale.
    #[error("slot move step not allowed in the slots' current state")]
    SlotStep,
    /// The annotation value exceeds the size limit.
    #[error("annotation value is too large")]
    AnnotationTooLarge,
    /// The account has reached its storage limit for annotations.
    #[error("too many annotations")]
    TooManyAnnotations,
    /// The user lacks the rights for this in another account's mailbox.
    #[error("not permitted by the owner")]
    NotPermitted,
    /// Too many accounts have rights in a mailbox, or share mailboxes with this one.
    #[error("too many accounts share mailboxes")]
    TooManyGrants,
    /// A virtual mailbox cannot store messages or be shared.
    #[error("not possible with a virtual mailbox")]
    VirtualMailbox,
    /// A non-empty mailbox cannot become virtual.
    #[error("mailbox has messages")]
    MailboxHasMessages,
    /// There is no Sieve script of that name.
    #[error("no such script")]
    NoSuchScript,
    /// A Sieve script of that name exists.
    #[error("script exists")]
    ScriptExists,
    /// The active Sieve script cannot be deleted.
    #[error("script is active")]
    ScriptActive,
    /// The Sieve script exceeds the size limit.
    #[error("script is too large")]
    ScriptTooLarge,
    /// The account has reached the maximum number of Sieve scripts.
    #[error("too many scripts")]
    TooManyScripts,
    /// The account has reached the maximum number of aliases.
    #[error("too many aliases")]
    TooManyAliases,
    /// A new address could get no mail, or could not log in.
    #[error(
        "an address must have at most 254 bytes, and a login name must not contain `auth.master_separator`"
    )]
    UnusableAddress,
    /// The account's outgoing queue is full.
    #[error("outgoing queue is full")]
    OutgoingQueueFull,
    /// The tracking records, or the message itself, changed after the scripts ran. Nothing was applied and the request
    /// is not recorded, so the caller runs the scripts again. A slot move gets it for a copy that a later one has overtaken.
    #[error("conflict with a concurrent delivery or change")]
    DecisionConflict,
    /// The account's IMAPSIEVE event queue is full.
    #[error("too many pending IMAPSIEVE events")]
    ImapSieveQueueFull,
    /// A restore of the account is still in progress.
    #[error("the account is being restored")]
    BeingRestored,
    /// The account has as many messages as its storage quota implies.
    #[error("too many messages for the storage quota")]
    ImpliedMessageLimit,
    /// A domain refuses the change.
    #[error(transparent)]
    Domain(#[from] DomainError),
    /// The change would cross a border between customers, or undo what the site has imposed.
    #[error(transparent)]
    Border(#[from] BorderError),
    /// A change of a team address, a forward or a vacation reply is refused.
    #[error(transparent)]
    Forwarding(#[from] ForwardingError),
    /// A change that concerns the members of an account is refused.
    #[error(transparent)]
    Members(#[from] MembersError),
}

/// Why a call through a port failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// Rejected; repeating the request gives the same result.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Refused by a service, and not by the state machine; repeating the request gives the same result.
    #[error("{0}")]
    Refused(Refusal),
    /// The caller's token is no longer valid for this account.
    #[error("not authorised")]
    Unauthorized,
    /// There was no leader, quorum or connection before the caller's timeout.
    #[error("storage is not available: {0}")]
    Unavailable(Outage),
    /// The node is not the leader of the group. Only routers see this.
    #[error("not the leader of this group")]
    NotLeader {
        /// The leader's node name, if known.
        hint: Option<String>,
    },
    /// The group does not own the slot. Only routers see this; they retry at the owning group with the same request id.
    #[error("another group has owned this slot since epoch {epoch}")]
    WrongGroup {
        /// The slot map epoch from which another group owns the slot.
        epoch: u64,
        /// The owning group, if known.
        group: Option<GroupId>,
    },
    /// Too much work is queued.
    #[error("overloaded")]
    Overloaded,
    /// The disk has no free space for more mail.
    #[error("no space left")]
    NoSpace,
    /// The call was abandoned; it is unknown whether it took effect.
    #[error("outcome is not known")]
    OutcomeUnknown,
    /// The message content is corrupt or missing on every replica that responded.
    #[error("message content is damaged or missing")]
    ContentUnavailable,
    /// The content is offloaded, and cannot be read from its bucket now. This says nothing about a loss, and routers do not retry.
    #[error("offloaded mail cannot be read at present")]
    OffloadUnavailable,
    /// A limit was reached. Routers do not retry.
    #[error("limit reached: {0}")]
    Limit(ReachedLimit),
    /// An identity source has given no usable answer. Routers do not retry, since every node would ask the same source.
    #[error("{0}")]
    SourceUnavailable(SourceOutage),
    /// A bug or corruption on the server side. The text is for the log, never for the client.
    #[error("internal error: {0}")]
    Internal(String),
}

/// The table engine failed. The entry's changes so far must be discarded, and the replica rebuilt from snapshot and
/// log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("table engine failed: {0}")]
pub struct RowsError(pub String);

/// Why rows could not be read or written. Never the client's fault: the replica must stop using these tables and
/// rebuild them from snapshot and log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TableError {
    /// The table engine failed.
    #[error(transparent)]
    Engine(#[from] RowsError),
    /// A row is corrupt.
    #[error("corrupt row: {0}")]
    Corrupt(#[from] DecodeError),
}

impl TableError {
    /// Returns the error class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Engine(_) | Self::Corrupt(_) => ErrorKind::Internal,
        }
    }

    /// Returns whether a retry may succeed: never on the same tables.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl Rejection {
    /// Returns the error class. A rejection is a client error unless its cause is independent of the request.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::OutcomeUnknown
            | Self::DecisionConflict
            | Self::OutgoingQueueFull
            | Self::ImapSieveQueueFull
            | Self::BeingRestored
            | Self::MessagesInTransfer
            | Self::TransferQueueFull
            | Self::SlotMoving
            | Self::WrongGroup
            | Self::SlotStep => ErrorKind::Transient,
            Self::NoSuchAccount
            | Self::AccountExists
            | Self::TooManyAliases
            | Self::UnusableAddress
            | Self::AccountNotActive
            | Self::AccountState
            | Self::AddressTaken
            | Self::NoSuchAddress
            | Self::NoSuchMailbox
            | Self::NoSuchMessage
            | Self::MailboxExists
            | Self::MailboxHasChildren
            | Self::Inbox
            | Self::Name(_)
            | Self::RenameBelowItself
            | Self::SpecialUseTaken
            | Self::OverQuota
            | Self::ImpliedMessageLimit
            | Self::Domain(_)
            | Self::Border(_)
            | Self::Forwarding(_)
            | Self::Members(_)
            | Self::TooManyKeywords
            | Self::TooManyMailboxes
            | Self::TooManyMessages
            | Self::UidsExhausted
            | Self::Secret
            | Self::AppPassword(_)
            | Self::ContentLost
            | Self::AnnotationTooLarge
            | Self::TooManyAnnotations
            | Self::NotPermitted
            | Self::TooManyGrants
            | Self::VirtualMailbox
            | Self::MailboxHasMessages
            | Self::NoSuchScript
            | Self::ScriptExists
            | Self::ScriptActive
            | Self::ScriptTooLarge
            | Self::TooManyScripts
            | Self::MessageTooLarge => ErrorKind::Client,
        }
    }

    /// Returns the code and the values of this rejection.
    #[must_use]
    pub fn reason(&self) -> Reason {
        let values = match self {
            Self::Forwarding(ForwardingError::TooManyTargets) => {
                vec![TEAM_TARGETS_MAX.to_string(), FORWARD_TARGETS_MAX.to_string()]
            }
            Self::Members(MembersError::TooMany) => vec![MEMBERS_MAX.to_string()],
            _ => Vec::new(),
        };
        Reason { code: crate::codec::rejection_code(self), values }
    }

    /// Returns whether a retry of the same request may succeed: never for a rejection.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        false
    }
}

impl From<Outage> for StoreError {
    fn from(outage: Outage) -> Self {
        Self::Unavailable(outage)
    }
}

impl From<SourceOutage> for StoreError {
    fn from(outage: SourceOutage) -> Self {
        Self::SourceUnavailable(outage)
    }
}

impl From<Refusal> for StoreError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ReachedLimit> for StoreError {
    fn from(limit: ReachedLimit) -> Self {
        Self::Limit(limit)
    }
}

impl From<DomainError> for StoreError {
    fn from(error: DomainError) -> Self {
        Self::Rejected(error.into())
    }
}

/// Unreadable tables are an internal error of this node.
impl From<TableError> for StoreError {
    fn from(error: TableError) -> Self {
        Self::Internal(error.to_string())
    }
}

impl StoreError {
    /// Returns [`Unavailable`](Self::Unavailable) with a fixed cause.
    #[must_use]
    pub const fn unavailable(cause: &'static str) -> Self {
        Self::Unavailable(Outage::Described { text: Cow::Borrowed(cause) })
    }

    /// Returns the code and the values of this error. An internal error's text is not among the values.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::Rejected(rejection) => rejection.reason(),
            Self::Refused(refusal) => refusal.reason(),
            Self::Limit(limit) => limit.reason(),
            Self::Unavailable(outage) => outage.reason(),
            Self::SourceUnavailable(outage) => outage.reason(),
            Self::Unauthorized => Reason::fixed("unauthorized"),
            Self::NotLeader { .. } => Reason::fixed("not_leader"),
            Self::WrongGroup { .. } => Reason::fixed("wrong_group"),
            Self::Overloaded => Reason::fixed("overloaded"),
            Self::NoSpace => Reason::fixed("no_space"),
            Self::OutcomeUnknown => Reason::fixed("outcome_unknown"),
            Self::ContentUnavailable => Reason::fixed("content_unavailable"),
            Self::OffloadUnavailable => Reason::fixed("offload_unavailable"),
            Self::Internal(_) => Reason::fixed("internal"),
        }
    }

    /// Returns the error class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Rejected(rejection) => rejection.kind(),
            Self::Refused(_) | Self::Unauthorized | Self::Limit(_) => ErrorKind::Client,
            Self::Unavailable(_)
            | Self::NotLeader { .. }
            | Self::WrongGroup { .. }
            | Self::Overloaded
            | Self::NoSpace
            | Self::OffloadUnavailable
            | Self::SourceUnavailable(_)
            | Self::OutcomeUnknown => ErrorKind::Transient,
            Self::ContentUnavailable | Self::Internal(_) => ErrorKind::Internal,
        }
    }

    /// Returns whether a retry with the same request id may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Unavailable(_) | Self::WrongGroup { .. } | Self::Overloaded | Self::OutcomeUnknown
        )
    }
}
