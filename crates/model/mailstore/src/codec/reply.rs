//! Replies, rejections, errors and events.

use std::borrow::Cow;

use super::field::{account_id, bytes_of, optional_uid, required, uid_validity};
use super::mailbox::states;
use super::table::messages;
use super::{Outcome, proto};
use crate::border::BorderError;
use crate::domain::DomainError;
use crate::error::{DecodeError, Outage, ReachedLimit, Rejection, StoreError};
use crate::event::Event;
use crate::forwarding::ForwardingError;
use crate::ids::{GroupId, MailboxId, ModSeq, Slot, Uid};
use crate::login::AppPasswordError;
use crate::members::MembersError;
use crate::name::NameError;
use crate::reply::{Appended, Copied, Expunged, Reply, Stored, TransferBegun};
use crate::transfer::TransferNumber;

impl From<&Reply> for proto::Reply {
    fn from(reply: &Reply) -> Self {
        use proto::reply::Kind;
        let kind = match reply {
            Reply::Done => Kind::Done(proto::Unit {}),
            Reply::Created { mailbox } => Kind::Created(mailbox.0),
            Reply::Appended(appended) => Kind::Appended(proto::Appended {
                mailbox: appended.mailbox.0,
                uid_validity: appended.uid_validity.get(),
                uids: Some((&appended.uids).into()),
                modseq: appended.modseq.0,
                quota_reached: appended.quota_reached,
            }),
            Reply::Stored(stored) => Kind::Stored(proto::Stored {
                modseq: stored.modseq.0,
                previous: stored.previous.0,
                changed: Some((&stored.changed).into()),
                modified: Some((&stored.modified).into()),
                missing: Some((&stored.missing).into()),
                states: Some(stored.states.as_slice().into()),
            }),
            Reply::Copied(copied) => Kind::Copied(copied.into()),
            Reply::Expunged(expunged) => Kind::Expunged(expunged.into()),
            Reply::RecentClaimed { first } => {
                Kind::RecentClaimed(proto::RecentClaimed { first: first.map(Uid::get) })
            }
            Reply::Restored(restored) => Kind::Restored(restored.into()),
            Reply::RowsRemoved { more } => Kind::RowsRemovedMore(*more),
            Reply::TransferBegun(begun) => Kind::TransferBegun(proto::TransferBegun {
                number: begun.number.0,
                uids: Some((&begun.uids).into()),
                more: begun.more,
            }),
            Reply::Imported(reply) => Kind::Imported(reply.into()),
            Reply::Secured(inventory) => Kind::Secured(inventory.clone()),
            Reply::Edited(edited) => Kind::Edited(edited.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Reply> for Reply {
    type Error = DecodeError;

    fn try_from(reply: proto::Reply) -> Result<Self, DecodeError> {
        use proto::reply::Kind;
        Ok(match reply.kind.ok_or(DecodeError::Unknown("reply"))? {
            Kind::Done(_) => Self::Done,
            Kind::Created(mailbox) => Self::Created { mailbox: MailboxId(mailbox) },
            Kind::Appended(appended) => Self::Appended(Appended {
                mailbox: MailboxId(appended.mailbox),
                uid_validity: uid_validity(appended.uid_validity)?,
                uids: required(appended.uids, "uids")?,
                modseq: ModSeq(appended.modseq),
                quota_reached: appended.quota_reached,
            }),
            Kind::Stored(stored) => Self::Stored(Stored {
                modseq: ModSeq(stored.modseq),
                previous: ModSeq(stored.previous),
                changed: required(stored.changed, "changed")?,
                modified: required(stored.modified, "modified")?,
                missing: required(stored.missing, "missing")?,
                states: states(stored.states)?,
            }),
            Kind::Copied(copied) => Self::Copied(copied.try_into()?),
            Kind::Expunged(expunged) => Self::Expunged(expunged.try_into()?),
            Kind::RecentClaimed(claimed) => Self::RecentClaimed { first: optional_uid(claimed.first)? },
            Kind::Restored(restored) => Self::Restored(restored.try_into()?),
            Kind::RowsRemovedMore(more) => Self::RowsRemoved { more },
            Kind::TransferBegun(begun) => Self::TransferBegun(TransferBegun {
                number: TransferNumber(begun.number),
                uids: required(begun.uids, "uids")?,
                more: begun.more,
            }),
            Kind::Imported(imported) => Self::Imported(imported.try_into()?),
            Kind::Secured(inventory) => Self::Secured(inventory),
            Kind::Edited(edited) => Self::Edited(edited.try_into()?),
        })
    }
}

messages! {
    Copied => Copied { target, uid_validity, source as Required, uids as Required, modseq, quota_reached };
    Expunged => Expunged { uids as Required, modseq };
}

/// Generates both directions of a one-to-one mapping between a domain enum and its protobuf enum.
macro_rules! one_to_one {
    ($ours:ty, $theirs:ty, $what:literal, $($value:pat => $name:ident $make:expr,)*) => {
        impl From<&$ours> for $theirs {
            fn from(value: &$ours) -> Self {
                match value {
                    $($value => Self::$name,)*
                }
            }
        }

        impl TryFrom<$theirs> for $ours {
            type Error = DecodeError;

            fn try_from(value: $theirs) -> Result<Self, DecodeError> {
                match value {
                    <$theirs>::Unspecified => Err(DecodeError::Unknown($what)),
                    $(<$theirs>::$name => Ok($make),)*
                }
            }
        }
    };
}

one_to_one! {
    Rejection, proto::Rejection, "rejection",
    Rejection::NoSuchAccount => NoSuchAccount Rejection::NoSuchAccount,
    Rejection::AccountExists => AccountExists Rejection::AccountExists,
    Rejection::AccountNotActive => AccountNotActive Rejection::AccountNotActive,
    Rejection::AccountState => AccountState Rejection::AccountState,
    Rejection::AddressTaken => AddressTaken Rejection::AddressTaken,
    Rejection::NoSuchAddress => NoSuchAddress Rejection::NoSuchAddress,
    Rejection::NoSuchMailbox => NoSuchMailbox Rejection::NoSuchMailbox,
    Rejection::MailboxExists => MailboxExists Rejection::MailboxExists,
    Rejection::MailboxHasChildren => MailboxHasChildren Rejection::MailboxHasChildren,
    Rejection::Inbox => Inbox Rejection::Inbox,
    Rejection::Name(NameError::Empty) => NameEmpty Rejection::Name(NameError::Empty),
    Rejection::Name(NameError::TooLong) => NameTooLong Rejection::Name(NameError::TooLong),
    Rejection::Name(NameError::TooDeep) => NameTooDeep Rejection::Name(NameError::TooDeep),
    Rejection::Name(NameError::Level) => NameLevel Rejection::Name(NameError::Level),
    Rejection::Name(NameError::Character) => NameCharacter Rejection::Name(NameError::Character),
    Rejection::RenameBelowItself => RenameBelowItself Rejection::RenameBelowItself,
    Rejection::SpecialUseTaken => SpecialUseTaken Rejection::SpecialUseTaken,
    Rejection::OverQuota => OverQuota Rejection::OverQuota,
    Rejection::TooManyKeywords => TooManyKeywords Rejection::TooManyKeywords,
    Rejection::TooManyMailboxes => TooManyMailboxes Rejection::TooManyMailboxes,
    Rejection::TooManyMessages => TooManyMessages Rejection::TooManyMessages,
    Rejection::UidsExhausted => UidsExhausted Rejection::UidsExhausted,
    Rejection::Secret => Secret Rejection::Secret,
    Rejection::AppPassword(AppPasswordError::Missing) => NoSuchAppPassword
        Rejection::AppPassword(AppPasswordError::Missing),
    Rejection::AppPassword(AppPasswordError::Exists) => AppPasswordExists
        Rejection::AppPassword(AppPasswordError::Exists),
    Rejection::AppPassword(AppPasswordError::TooMany) => TooManyAppPasswords
        Rejection::AppPassword(AppPasswordError::TooMany),
    Rejection::MessageTooLarge => MessageTooLarge Rejection::MessageTooLarge,
    Rejection::OutcomeUnknown => OutcomeUnknown Rejection::OutcomeUnknown,
    Rejection::MessagesInTransfer => MessagesLeaving Rejection::MessagesInTransfer,
    Rejection::TransferQueueFull => OutboxFull Rejection::TransferQueueFull,
    Rejection::ContentLost => ContentLost Rejection::ContentLost,
    Rejection::NoSuchMessage => NoSuchMessage Rejection::NoSuchMessage,
    Rejection::SlotMoving => SlotMoving Rejection::SlotMoving,
    Rejection::WrongGroup => WrongGroup Rejection::WrongGroup,
    Rejection::SlotStep => SlotStep Rejection::SlotStep,
    Rejection::AnnotationTooLarge => AnnotationTooLarge Rejection::AnnotationTooLarge,
    Rejection::TooManyAnnotations => TooManyAnnotations Rejection::TooManyAnnotations,
    Rejection::NotPermitted => NotPermitted Rejection::NotPermitted,
    Rejection::TooManyGrants => TooManyGrants Rejection::TooManyGrants,
    Rejection::VirtualMailbox => VirtualMailbox Rejection::VirtualMailbox,
    Rejection::MailboxHasMessages => MailboxHasMessages Rejection::MailboxHasMessages,
    Rejection::NoSuchScript => NoSuchScript Rejection::NoSuchScript,
    Rejection::ScriptExists => ScriptExists Rejection::ScriptExists,
    Rejection::ScriptActive => ScriptActive Rejection::ScriptActive,
    Rejection::ScriptTooLarge => ScriptTooLarge Rejection::ScriptTooLarge,
    Rejection::TooManyScripts => TooManyScripts Rejection::TooManyScripts,
    Rejection::TooManyAliases => TooManyAliases Rejection::TooManyAliases,
    Rejection::UnusableAddress => UnusableAddress Rejection::UnusableAddress,
    Rejection::DecisionConflict => MemoryChanged Rejection::DecisionConflict,
    Rejection::OutgoingQueueFull => OutgoingQueueFull Rejection::OutgoingQueueFull,
    Rejection::ImapSieveQueueFull => TooManyOccasions Rejection::ImapSieveQueueFull,
    Rejection::BeingRestored => BeingRestored Rejection::BeingRestored,
    Rejection::ImpliedMessageLimit => ImpliedMessageLimit Rejection::ImpliedMessageLimit,
    Rejection::Border(BorderError::ImposedBySite) => ImposedBySite Rejection::Border(BorderError::ImposedBySite),
    Rejection::Border(BorderError::Crosses) => CrossesBorder Rejection::Border(BorderError::Crosses),
    Rejection::Border(BorderError::Former) => FormerAccount Rejection::Border(BorderError::Former),
    Rejection::Border(BorderError::SetBySource) => SetBySource Rejection::Border(BorderError::SetBySource),
    Rejection::Border(BorderError::TemporaryPassword) => TemporaryPassword Rejection::Border(BorderError::TemporaryPassword),
    Rejection::Border(BorderError::BeingRenamed) => BeingRenamed Rejection::Border(BorderError::BeingRenamed),
    Rejection::Forwarding(ForwardingError::TooManyTargets) => TooManyTargets Rejection::Forwarding(ForwardingError::TooManyTargets),
    Rejection::Forwarding(ForwardingError::NoTargets) => NoTargets Rejection::Forwarding(ForwardingError::NoTargets),
    Rejection::Forwarding(ForwardingError::Circular) => CircularTargets Rejection::Forwarding(ForwardingError::Circular),
    Rejection::Forwarding(ForwardingError::IsTeam) => IsTeam Rejection::Forwarding(ForwardingError::IsTeam),
    Rejection::Forwarding(ForwardingError::NotTeam) => NotTeam Rejection::Forwarding(ForwardingError::NotTeam),
    Rejection::Forwarding(ForwardingError::NoSmarthost) => NoSmarthost Rejection::Forwarding(ForwardingError::NoSmarthost),
    Rejection::Forwarding(ForwardingError::SwitchedOff) => RedirectsOff Rejection::Forwarding(ForwardingError::SwitchedOff),
    Rejection::Forwarding(ForwardingError::SendingOff) => SendingOff Rejection::Forwarding(ForwardingError::SendingOff),
    Rejection::Members(MembersError::TooMany) => TooManyMembers Rejection::Members(MembersError::TooMany),
    Rejection::Members(MembersError::SharingOff) => SharingOff Rejection::Members(MembersError::SharingOff),
    Rejection::Members(MembersError::CrossesDomain) => MembersCrossDomain Rejection::Members(MembersError::CrossesDomain),
    Rejection::Members(MembersError::WasRemoved) => MemberWasRemoved Rejection::Members(MembersError::WasRemoved),
    Rejection::Members(MembersError::QueuedMail) => TeamHasQueuedMail Rejection::Members(MembersError::QueuedMail),
    Rejection::Members(MembersError::NoLogin) => AccountHasNoLogin Rejection::Members(MembersError::NoLogin),
    Rejection::Members(MembersError::CannotLeave) => MemberCannotLeave Rejection::Members(MembersError::CannotLeave),
    Rejection::Domain(DomainError::ForeignAliases) => DomainHasForeignAliases Rejection::Domain(DomainError::ForeignAliases),
    Rejection::Domain(DomainError::Missing) => NoSuchDomain Rejection::Domain(DomainError::Missing),
    Rejection::Domain(DomainError::Exists) => DomainExists Rejection::Domain(DomainError::Exists),
    Rejection::Domain(DomainError::InUse) => DomainInUse Rejection::Domain(DomainError::InUse),
    Rejection::Domain(DomainError::IsAlias) => DomainIsAlias Rejection::Domain(DomainError::IsAlias),
    Rejection::Domain(DomainError::Suspended) => DomainSuspended Rejection::Domain(DomainError::Suspended),
    Rejection::Domain(DomainError::TooManyAccounts) => TooManyAccounts Rejection::Domain(DomainError::TooManyAccounts),
    Rejection::Domain(DomainError::TooMuchAssigned) => TooMuchAssigned Rejection::Domain(DomainError::TooMuchAssigned),
}

/// Encodes a rejection as its enum number.
pub(super) fn rejection_number(rejection: &Rejection) -> i32 {
    proto::Rejection::from(rejection).into()
}

/// Decodes a rejection from its enum number.
pub(super) fn rejection(number: i32) -> Result<Rejection, DecodeError> {
    proto::Rejection::try_from(number).map_err(|_| DecodeError::Unknown("rejection"))?.try_into()
}

impl From<&Rejection> for proto::RejectionMessage {
    fn from(rejection: &Rejection) -> Self {
        Self { rejection: rejection_number(rejection) }
    }
}

impl TryFrom<proto::RejectionMessage> for Rejection {
    type Error = DecodeError;

    fn try_from(message: proto::RejectionMessage) -> Result<Self, DecodeError> {
        rejection(message.rejection)
    }
}

impl From<&Outcome> for proto::Outcome {
    fn from(outcome: &Outcome) -> Self {
        use proto::outcome::Kind;
        Self {
            kind: Some(match outcome {
                Ok(reply) => Kind::Reply(reply.into()),
                Err(rejection) => Kind::Rejection(rejection_number(rejection)),
            }),
        }
    }
}

impl TryFrom<proto::Outcome> for Outcome {
    type Error = DecodeError;

    fn try_from(outcome: proto::Outcome) -> Result<Self, DecodeError> {
        use proto::outcome::Kind;
        match outcome.kind.ok_or(DecodeError::Unknown("outcome"))? {
            Kind::Reply(reply) => Ok(Ok(reply.try_into()?)),
            Kind::Rejection(number) => Ok(Err(rejection(number)?)),
        }
    }
}

impl From<&Event> for proto::Event {
    fn from(event: &Event) -> Self {
        use proto::event::Kind;
        let unit = proto::Unit {};
        let of_no_account = |kind| Self { account: bytes_of(&[]), kind: Some(kind), credentials_version: 0 };
        let (account, kind) = match event {
            Event::SlotReleased { slot } => return of_no_account(Kind::SlotReleased(u32::from(slot.0))),
            Event::SlotOwned { slot } => return of_no_account(Kind::SlotOwned(u32::from(slot.0))),
            Event::TransferBegun { account } => (account, Kind::TransferBegun(unit)),
            Event::OutgoingAdded { account } => (account, Kind::OutgoingAdded(unit)),
            Event::WebhookQueued { account } => (account, Kind::WebhookQueued(unit)),
            Event::ImapSieveEventQueued { account } => (account, Kind::OccasionNoted(unit)),
            Event::MailboxChanged { account, mailbox, modseq } => {
                let mailbox = mailbox.0;
                let modseq = modseq.0;
                (account, Kind::MailboxChanged(proto::MailboxChanged { mailbox, modseq }))
            }
            Event::MailboxDeleted { account, mailbox } => (account, Kind::MailboxDeleted(mailbox.0)),
            Event::TreeChanged { account } => (account, Kind::TreeChanged(unit)),
            Event::AccountChanged { account, .. } => (account, Kind::AccountChanged(unit)),
        };
        let credentials_version = match event {
            Event::AccountChanged { credentials_version, .. } => *credentials_version,
            _ => 0,
        };
        Self { account: bytes_of(&account.0), kind: Some(kind), credentials_version }
    }
}

impl TryFrom<proto::Event> for Event {
    type Error = DecodeError;

    fn try_from(event: proto::Event) -> Result<Self, DecodeError> {
        use proto::event::Kind;
        let kind = event.kind.ok_or(DecodeError::Unknown("event"))?;
        let slot = |slot| u16::try_from(slot).map(Slot).map_err(|_| DecodeError::Invalid("slot"));
        let account = || account_id(&event.account);
        Ok(match kind {
            Kind::SlotReleased(released) => Self::SlotReleased { slot: slot(released)? },
            Kind::SlotOwned(owned) => Self::SlotOwned { slot: slot(owned)? },
            Kind::TransferBegun(_) => Self::TransferBegun { account: account()? },
            Kind::OutgoingAdded(_) => Self::OutgoingAdded { account: account()? },
            Kind::WebhookQueued(_) => Self::WebhookQueued { account: account()? },
            Kind::OccasionNoted(_) => Self::ImapSieveEventQueued { account: account()? },
            Kind::MailboxChanged(changed) => Self::MailboxChanged {
                account: account()?,
                mailbox: MailboxId(changed.mailbox),
                modseq: ModSeq(changed.modseq),
            },
            Kind::MailboxDeleted(mailbox) => {
                Self::MailboxDeleted { account: account()?, mailbox: MailboxId(mailbox) }
            }
            Kind::TreeChanged(_) => Self::TreeChanged { account: account()? },
            Kind::AccountChanged(_) => {
                Self::AccountChanged { account: account()?, credentials_version: event.credentials_version }
            }
        })
    }
}

/// Maximum length of a cause that another process reports, in characters.
const CAUSE_CHARS_MAX: usize = 512;

/// Makes another process's text safe for a log line, a terminal or a protocol response.
fn cause(text: &str) -> Cow<'static, str> {
    let printable = text.chars().filter(|character| !character.is_control());
    printable.take(CAUSE_CHARS_MAX).collect()
}

/// Released versions send and recognise these errors as texts, which therefore never change.
const AMBIGUOUS_ADDRESS: &str = "ambiguous address: ";
const NAMED_OUTAGES: [Outage; 8] = [
    Outage::Unreachable,
    Outage::AccountMoving,
    Outage::NoBackups,
    Outage::NoSuchCluster,
    Outage::ReplicaBehind,
    Outage::NewVoterBehind,
    Outage::QuorumBehind,
    Outage::AccountsAwaited,
];
const NAMED_LIMITS: [ReachedLimit; 7] = [
    ReachedLimit::SharedAddress,
    ReachedLimit::IncompleteAlias,
    ReachedLimit::UploadBudget,
    ReachedLimit::ScriptBudget,
    ReachedLimit::SourceTimeout,
    ReachedLimit::OtherOwner,
    ReachedLimit::Offloading,
];

fn limit_text(limit: &ReachedLimit) -> &str {
    match limit {
        ReachedLimit::UploadBudget => "the account has uploaded too much (`quota.upload_factor`)",
        ReachedLimit::ScriptBudget => {
            "the account's scripts have used too much CPU time (`sieve.cpu_per_hour_max`)"
        }
        ReachedLimit::Offloading => "waiting for offloading to free disk space",
        ReachedLimit::SourceTimeout => "identity source timed out",
        ReachedLimit::SharedAddress => "several users of the identity source share the address",
        ReachedLimit::IncompleteAlias => "the identity source does not return all users of the alias",
        ReachedLimit::OtherOwner => "the account belongs to another user of the identity source",
        ReachedLimit::Described(text) => text,
    }
}

impl From<&StoreError> for proto::StoreError {
    fn from(error: &StoreError) -> Self {
        use proto::store_error::Kind;
        let unit = proto::Unit {};
        Self {
            kind: Some(match error {
                StoreError::Rejected(rejection) => Kind::Rejected(rejection_number(rejection)),
                StoreError::Unauthorized => Kind::Unauthorized(unit),
                StoreError::Unavailable(text) => Kind::Unavailable(text.to_string()),
                StoreError::NotLeader { hint } => Kind::NotLeader(proto::NotLeader { hint: hint.clone() }),
                StoreError::WrongGroup { epoch, group } => {
                    Kind::WrongGroup(proto::SlotReleased { epoch: *epoch, to: group.map(|group| group.0) })
                }
                StoreError::Overloaded => Kind::Overloaded(unit),
                StoreError::NoSpace => Kind::NoSpace(unit),
                StoreError::OutcomeUnknown => Kind::OutcomeUnknown(unit),
                StoreError::ContentUnavailable => Kind::ContentUnavailable(unit),
                StoreError::OffloadUnavailable => Kind::OffloadUnavailable(unit),
                StoreError::Limit(limit) => Kind::Limit(limit_text(limit).to_owned()),
                StoreError::AmbiguousAddress(detail) => {
                    Kind::Internal(format!("{AMBIGUOUS_ADDRESS}{detail}"))
                }
                StoreError::Internal(text) => Kind::Internal(text.clone()),
            }),
        }
    }
}

impl TryFrom<proto::StoreError> for StoreError {
    type Error = DecodeError;

    fn try_from(error: proto::StoreError) -> Result<Self, DecodeError> {
        use proto::store_error::Kind;
        Ok(match error.kind.ok_or(DecodeError::Unknown("error"))? {
            Kind::Rejected(number) => Self::Rejected(rejection(number)?),
            Kind::Unauthorized(_) => Self::Unauthorized,
            Kind::Unavailable(text) => {
                let named = NAMED_OUTAGES.into_iter().find(|outage| outage.to_string() == text);
                Self::Unavailable(named.unwrap_or_else(|| Outage::Described(cause(&text))))
            }
            Kind::NotLeader(answer) => Self::NotLeader { hint: answer.hint },
            Kind::WrongGroup(answer) => {
                Self::WrongGroup { epoch: answer.epoch, group: answer.to.map(GroupId) }
            }
            Kind::Overloaded(_) => Self::Overloaded,
            Kind::NoSpace(_) => Self::NoSpace,
            Kind::OutcomeUnknown(_) => Self::OutcomeUnknown,
            Kind::ContentUnavailable(_) => Self::ContentUnavailable,
            Kind::OffloadUnavailable(_) => Self::OffloadUnavailable,
            Kind::Limit(text) => {
                let named = NAMED_LIMITS.into_iter().find(|limit| limit_text(limit) == text);
                Self::Limit(named.unwrap_or_else(|| ReachedLimit::Described(cause(&text))))
            }
            Kind::Internal(text) => match text.strip_prefix(AMBIGUOUS_ADDRESS) {
                Some(detail) => Self::AmbiguousAddress(detail.to_owned()),
                None => Self::Internal(text),
            },
        })
    }
}
