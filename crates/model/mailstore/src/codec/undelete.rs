//! Undelete commands and their replies.

use super::field::{name, optional, required};
use super::proto;
use crate::error::DecodeError;
use crate::ids::MailboxId;
use crate::name::MailboxName;
use crate::reply::Restored;
use crate::time::Timestamp;
use crate::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};

fn text(name: &MailboxName) -> String {
    name.as_str().to_owned()
}

impl From<&UndeleteCommand> for proto::DeletedChange {
    fn from(command: &UndeleteCommand) -> Self {
        use proto::deleted_change::Kind;
        let kind = match command {
            UndeleteCommand::Keep { deletion, self_service } => Kind::Keep(proto::KeepDeletion {
                deletion: Some(deletion.into()),
                shown_in: self_service.mailbox.as_ref().map(text),
                purge: self_service.purge,
            }),
            UndeleteCommand::Restore { messages, mailboxes } => Kind::Restore(proto::RestoreDeleted {
                messages: Some(messages.into()),
                mailboxes: mailboxes.iter().map(|mailbox| mailbox.0).collect(),
            }),
            UndeleteCommand::Expire { deleted_before, mailbox } => Kind::Expire(proto::ExpireDeleted {
                deleted_before: deleted_before.0,
                shown_in: mailbox.as_ref().map(text),
            }),
            UndeleteCommand::Remove(remove) => Kind::Remove(remove.as_ref().into()),
            UndeleteCommand::Undo(id) => Kind::Undo(id.clone()),
            UndeleteCommand::Purge => Kind::Purge(proto::Unit {}),
            UndeleteCommand::Redate { wrong, to } => {
                Kind::Redate(proto::RedateDeleted { first: wrong.start().0, last: wrong.end().0, to: to.0 })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::DeletedChange> for UndeleteCommand {
    type Error = DecodeError;

    fn try_from(change: proto::DeletedChange) -> Result<Self, DecodeError> {
        use proto::deleted_change::Kind;
        let unknown = DecodeError::Unknown("undelete command");
        Ok(match change.kind.ok_or(unknown)? {
            Kind::Keep(keep) => Self::Keep {
                deletion: required(keep.deletion, "deletion")?,
                self_service: SelfServicePolicy {
                    mailbox: keep.shown_in.as_deref().map(name).transpose()?,
                    purge: keep.purge,
                },
            },
            Kind::Restore(restore) => Self::Restore {
                messages: required(restore.messages, "messages")?,
                mailboxes: restore.mailboxes.into_iter().map(MailboxId).collect(),
            },
            Kind::Expire(expire) => Self::Expire {
                deleted_before: Timestamp(expire.deleted_before),
                mailbox: expire.shown_in.as_deref().map(name).transpose()?,
            },
            Kind::Remove(remove) => Self::Remove(Box::new(remove.try_into()?)),
            Kind::Undo(id) => Self::Undo(id),
            Kind::Purge(_) => Self::Purge,
            Kind::Redate(redate) => Self::Redate {
                wrong: Timestamp(redate.first)..=Timestamp(redate.last),
                to: Timestamp(redate.to),
            },
        })
    }
}

impl From<&Deletion> for proto::keep_deletion::Deletion {
    fn from(deletion: &Deletion) -> Self {
        match deletion {
            Deletion::Messages { mailbox, uids } => Self::Messages(proto::Expunge {
                mailbox: mailbox.0,
                uids: uids.as_ref().map(proto::UidSet::from),
            }),
            Deletion::Mailbox(name) => Self::Mailbox(text(name)),
        }
    }
}

impl TryFrom<proto::keep_deletion::Deletion> for Deletion {
    type Error = DecodeError;

    fn try_from(deletion: proto::keep_deletion::Deletion) -> Result<Self, DecodeError> {
        use proto::keep_deletion::Deletion as Kind;
        Ok(match deletion {
            Kind::Messages(expunge) => {
                Self::Messages { mailbox: MailboxId(expunge.mailbox), uids: optional(expunge.uids)? }
            }
            Kind::Mailbox(text) => Self::Mailbox(name(&text)?),
        })
    }
}

impl From<&Restored> for proto::Restored {
    fn from(restored: &Restored) -> Self {
        Self { messages: restored.messages, mailboxes: restored.mailboxes.iter().map(text).collect() }
    }
}

impl TryFrom<proto::Restored> for Restored {
    type Error = DecodeError;

    fn try_from(restored: proto::Restored) -> Result<Self, DecodeError> {
        let mailboxes = restored.mailboxes.iter();
        Ok(Self {
            messages: restored.messages,
            mailboxes: mailboxes.map(|text| name(text)).collect::<Result<_, _>>()?,
        })
    }
}
