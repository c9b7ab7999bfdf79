//! Replies, rejections and events.

use proto_convert::{decode, encode, enums, messages, oneofs};

use super::{Outcome, Required, Wire, proto};
use crate::border::BorderError;
use crate::domain::DomainError;
use crate::error::{DecodeError, Rejection};
use crate::event::Event;
use crate::forwarding::ForwardingError;
use crate::ids::{AccountId, MailboxId};
use crate::login::AppPasswordError;
use crate::members::MembersError;
use crate::name::NameError;
use crate::reply::{Appended, Copied, Expunged, Reply, Restored, Stored, TransferBegun};

messages! {
    Appended => Appended { mailbox, uid_validity, uids as Required, modseq, quota_reached };
    Stored => Stored {
        modseq, previous, changed as Required, modified as Required, missing as Required, states as Required,
    };
    Copied => Copied { target, uid_validity, source as Required, uids as Required, modseq, quota_reached };
    Expunged => Expunged { uids as Required, modseq };
    Restored => Restored { messages, mailboxes };
    TransferBegun => TransferBegun { number, uids as Required, more };
}

oneofs! {
    Outcome => outcome::Kind in Outcome.kind, "outcome" {
        Ok(reply) => Reply(reply),
        Err(rejection) => Rejection(rejection),
    };
    Reply => reply::Kind in Reply.kind, "reply" {
        Done => Done,
        Created { mailbox } => Created(mailbox),
        Appended(appended) => Appended(appended),
        Stored(stored) => Stored(stored),
        StoredBatch(results) => StoredBatch(StoredBatch { results }),
        Copied(copied) => Copied(copied),
        Expunged(expunged) => Expunged(expunged),
        RecentClaimed => RecentClaimed(RecentClaimed { first }),
        Restored(restored) => Restored(restored),
        RowsRemoved { more } => RowsRemovedMore(more),
        TransferBegun(begun) => TransferBegun(begun),
        Imported(imported) => Imported(imported),
        Secured(inventory) => Secured(inventory),
        Edited(edited) => Edited(edited),
    };
}

enums! {
    Rejection => Rejection, "rejection" {
        NoSuchAccount, AccountExists, AccountNotActive, AccountState, AddressTaken, NoSuchAddress,
        NoSuchMailbox, MailboxExists, MailboxHasChildren, Inbox, RenameBelowItself, SpecialUseTaken,
        OverQuota, TooManyKeywords, TooManyMailboxes, TooManyMessages, UidsExhausted, Secret,
        MessageTooLarge, OutcomeUnknown, ContentLost, NoSuchMessage, SlotMoving, WrongGroup, SlotStep,
        AnnotationTooLarge, TooManyAnnotations, NotPermitted, TooManyGrants, VirtualMailbox,
        MailboxHasMessages, NoSuchScript, ScriptExists, ScriptActive, ScriptTooLarge, TooManyScripts,
        TooManyAliases, UnusableAddress, OutgoingQueueFull, BeingRestored, ImpliedMessageLimit,
        Name(NameError::Empty) => NameEmpty,
        Name(NameError::TooLong) => NameTooLong,
        Name(NameError::TooDeep) => NameTooDeep,
        Name(NameError::Level) => NameLevel,
        Name(NameError::Character) => NameCharacter,
        AppPassword(AppPasswordError::Missing) => NoSuchAppPassword,
        AppPassword(AppPasswordError::Exists) => AppPasswordExists,
        AppPassword(AppPasswordError::TooMany) => TooManyAppPasswords,
        MessagesInTransfer => MessagesLeaving,
        TransferQueueFull => OutboxFull,
        DecisionConflict => MemoryChanged,
        ImapSieveQueueFull => TooManyOccasions,
        Border(BorderError::ImposedBySite) => ImposedBySite,
        Border(BorderError::Crosses) => CrossesBorder,
        Border(BorderError::Former) => FormerAccount,
        Border(BorderError::SetBySource) => SetBySource,
        Border(BorderError::TemporaryPassword) => TemporaryPassword,
        Border(BorderError::BeingRenamed) => BeingRenamed,
        Forwarding(ForwardingError::TooManyTargets) => TooManyTargets,
        Forwarding(ForwardingError::NoTargets) => NoTargets,
        Forwarding(ForwardingError::Circular) => CircularTargets,
        Forwarding(ForwardingError::IsTeam) => IsTeam,
        Forwarding(ForwardingError::NotTeam) => NotTeam,
        Forwarding(ForwardingError::NoSmarthost) => NoSmarthost,
        Forwarding(ForwardingError::SwitchedOff) => RedirectsOff,
        Forwarding(ForwardingError::SendingOff) => SendingOff,
        Members(MembersError::TooMany) => TooManyMembers,
        Members(MembersError::SharingOff) => SharingOff,
        Members(MembersError::CrossesDomain) => MembersCrossDomain,
        Members(MembersError::WasRemoved) => MemberWasRemoved,
        Members(MembersError::QueuedMail) => TeamHasQueuedMail,
        Members(MembersError::NoLogin) => AccountHasNoLogin,
        Members(MembersError::CannotLeave) => MemberCannotLeave,
        Domain(DomainError::ForeignAliases) => DomainHasForeignAliases,
        Domain(DomainError::Missing) => NoSuchDomain,
        Domain(DomainError::Exists) => DomainExists,
        Domain(DomainError::InUse) => DomainInUse,
        Domain(DomainError::IsAlias) => DomainIsAlias,
        Domain(DomainError::Suspended) => DomainSuspended,
        Domain(DomainError::TooManyAccounts) => TooManyAccounts,
        Domain(DomainError::TooMuchAssigned) => TooMuchAssigned,
    };
}

impl Wire<proto::Event> for Event {
    fn to_wire(&self) -> proto::Event {
        use proto::event::Kind;
        let unit = proto::Unit {};
        let (account, kind) = match self {
            Self::SlotReleased { slot } => (None, Kind::SlotReleased(slot.to_wire())),
            Self::SlotOwned { slot } => (None, Kind::SlotOwned(slot.to_wire())),
            Self::TransferBegun { account } => (Some(account), Kind::TransferBegun(unit)),
            Self::OutgoingAdded { account } => (Some(account), Kind::OutgoingAdded(unit)),
            Self::WebhookQueued { account } => (Some(account), Kind::WebhookQueued(unit)),
            Self::ImapSieveEventQueued { account } => (Some(account), Kind::OccasionNoted(unit)),
            Self::MailboxChanged { account, mailbox, modseq } => {
                (Some(account), Kind::MailboxChanged(encode!(MailboxChanged { mailbox, modseq })))
            }
            Self::MailboxDeleted { account, mailbox } => (Some(account), Kind::MailboxDeleted(mailbox.0)),
            Self::TreeChanged { account } => (Some(account), Kind::TreeChanged(unit)),
            Self::AccountChanged { account, .. } => (Some(account), Kind::AccountChanged(unit)),
        };
        let credentials_version = match self {
            Self::AccountChanged { credentials_version, .. } => *credentials_version,
            _ => 0,
        };
        proto::Event {
            account: account.map(Wire::to_wire).unwrap_or_default(),
            kind: Some(kind),
            credentials_version,
        }
    }

    fn from_wire(wire: proto::Event) -> Result<Self, DecodeError> {
        use proto::event::Kind;
        // The events of a slot have no account.
        let account = AccountId::from_wire(wire.account);
        Ok(match wire.kind.ok_or(DecodeError::Unknown("event"))? {
            Kind::SlotReleased(slot) => Self::SlotReleased { slot: Wire::from_wire(slot)? },
            Kind::SlotOwned(slot) => Self::SlotOwned { slot: Wire::from_wire(slot)? },
            Kind::TransferBegun(_) => Self::TransferBegun { account: account? },
            Kind::OutgoingAdded(_) => Self::OutgoingAdded { account: account? },
            Kind::WebhookQueued(_) => Self::WebhookQueued { account: account? },
            Kind::OccasionNoted(_) => Self::ImapSieveEventQueued { account: account? },
            Kind::MailboxChanged(changed) => {
                decode!(changed => MailboxChanged { mailbox, modseq });
                Self::MailboxChanged { account: account?, mailbox, modseq }
            }
            Kind::MailboxDeleted(mailbox) => {
                Self::MailboxDeleted { account: account?, mailbox: MailboxId(mailbox) }
            }
            Kind::TreeChanged(_) => Self::TreeChanged { account: account? },
            Kind::AccountChanged(_) => {
                Self::AccountChanged { account: account?, credentials_version: wire.credentials_version }
            }
        })
    }
}
