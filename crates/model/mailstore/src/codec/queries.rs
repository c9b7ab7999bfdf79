//! Queries and responses about mailboxes and messages.

use super::field::{all, each, name, required};
use super::mailbox::states;
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq};
use crate::query::{
    ContentChunk, ContentRange, FetchedMessage, MailboxChanges, MailboxRef, MailboxSummary, MessageParts,
    Vanished,
};

impl From<&MailboxRef> for proto::MailboxRef {
    fn from(mailbox: &MailboxRef) -> Self {
        use proto::mailbox_ref::Kind;
        Self {
            kind: Some(match mailbox {
                MailboxRef::Name(name) => Kind::Name(name.as_str().to_owned()),
                MailboxRef::Id(id) => Kind::Id(id.0),
            }),
        }
    }
}

impl TryFrom<proto::MailboxRef> for MailboxRef {
    type Error = DecodeError;

    fn try_from(mailbox: proto::MailboxRef) -> Result<Self, DecodeError> {
        use proto::mailbox_ref::Kind;
        match mailbox.kind.ok_or(DecodeError::Unknown("mailbox reference"))? {
            Kind::Name(text) => name(&text).map(Self::Name),
            Kind::Id(id) => Ok(Self::Id(MailboxId(id))),
        }
    }
}

messages! {
    MailboxSummary => MailboxGlance { mailbox as Required, first_unseen };
    MessageParts => MessageParts { summary, permit => ticket, uidl, accepts_slim };
    FetchedMessage => MessageAnswer { record as Required, summary, permit => ticket, uidl as Optional };
    ContentRange => ContentRange { uid, offset, length };
    ContentChunk => ContentChunk { range, bytes, last, missing, unpacked_size };
}

impl From<&MailboxChanges> for proto::MailboxChanges {
    fn from(changes: &MailboxChanges) -> Self {
        use proto::mailbox_changes::Vanished as Kind;
        Self {
            mailbox: Some((&changes.mailbox).into()),
            since: changes.since.0,
            changed: Some(changes.changed.as_slice().into()),
            vanished: Some(match &changes.vanished {
                Vanished::Exactly(gone) => Kind::Exactly(gone.into()),
                Vanished::AllBut { present } => Kind::AllBut(present.into()),
            }),
        }
    }
}

impl TryFrom<proto::MailboxChanges> for MailboxChanges {
    type Error = DecodeError;

    fn try_from(changes: proto::MailboxChanges) -> Result<Self, DecodeError> {
        use proto::mailbox_changes::Vanished as Kind;
        Ok(Self {
            mailbox: required(changes.mailbox, "mailbox")?,
            since: ModSeq(changes.since),
            changed: states(changes.changed)?,
            vanished: match changes.vanished.ok_or(DecodeError::Unknown("vanished"))? {
                Kind::Exactly(gone) => Vanished::Exactly(gone.try_into()?),
                Kind::AllBut(present) => Vanished::AllBut { present: present.try_into()? },
            },
        })
    }
}

impl From<&[FetchedMessage]> for proto::MessageAnswers {
    fn from(answers: &[FetchedMessage]) -> Self {
        Self { answers: all(answers) }
    }
}

impl TryFrom<proto::MessageAnswers> for Vec<FetchedMessage> {
    type Error = DecodeError;

    fn try_from(answers: proto::MessageAnswers) -> Result<Self, DecodeError> {
        each(answers.answers)
    }
}

impl From<&[ContentRange]> for proto::ContentRanges {
    fn from(ranges: &[ContentRange]) -> Self {
        Self { ranges: all(ranges) }
    }
}

impl TryFrom<proto::ContentRanges> for Vec<ContentRange> {
    type Error = DecodeError;

    fn try_from(ranges: proto::ContentRanges) -> Result<Self, DecodeError> {
        each(ranges.ranges)
    }
}
