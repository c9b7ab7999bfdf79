//! Commands on messages.

use super::field::{all, each, name, optional, optional_uid, required, uid};
use super::proto;
use super::rights::rights;
use super::table::messages;
use crate::account::QuotaUsage;
use crate::command::{Expire, MessageCommand};
use crate::error::DecodeError;
use crate::flags::FlagOperation;
use crate::ids::{MailboxId, ModSeq, Uid};
use crate::import::Uidl;
use crate::message::NewMessage;
use crate::name::MailboxName;
use crate::time::Timestamp;
use crate::uid_set::UidSet;
use proto::command::Kind;

pub(super) fn message_kind(command: &MessageCommand) -> Kind {
    match command {
        MessageCommand::Append { mailbox, messages, create } => Kind::Append(proto::Append {
            mailbox: mailbox.as_str().to_owned(),
            messages: all(messages),
            create: *create,
        }),
        MessageCommand::Deliver(delivery) => Kind::Deliver(delivery.into()),
        MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since } => {
            Kind::Store(proto::Store {
                mailbox: mailbox.0,
                uids: Some(uids.into()),
                operation: proto::FlagOperation::from(*operation).into(),
                flags: Some(flags.into()),
                unchanged_since: unchanged_since.map(|modseq| modseq.0),
                within: match operation {
                    FlagOperation::ReplaceWithin(rights) => u32::from(rights.0),
                    FlagOperation::Replace | FlagOperation::Add | FlagOperation::Remove => 0,
                },
            })
        }
        MessageCommand::Replace { mailbox, uid, target, message } => Kind::Replace(proto::Replace {
            mailbox: mailbox.0,
            uid: uid.get(),
            target: target.as_str().to_owned(),
            message: Some(message.into()),
        }),
        MessageCommand::Copy { mailbox, uids, target, trash_allowance, requires_all } => {
            Kind::Copy(proto::Copy {
                requires_all: *requires_all,
                ..copy_message(*mailbox, uids, target, *trash_allowance)
            })
        }
        MessageCommand::Move { mailbox, uids, target } => {
            Kind::Move(copy_message(*mailbox, uids, target, QuotaUsage::default()))
        }
        MessageCommand::Expunge { mailbox, uids } => {
            Kind::Expunge(proto::Expunge { mailbox: mailbox.0, uids: uids.as_ref().map(proto::UidSet::from) })
        }
        MessageCommand::Expire(expire) => Kind::Expire(expire.into()),
        MessageCommand::ClaimRecent { mailbox, below } => {
            Kind::ClaimRecent(proto::ClaimRecent { mailbox: mailbox.0, below: below.map(Uid::get) })
        }
        MessageCommand::PinUidls { mailbox, uidls } => pin_kind(*mailbox, uidls),
        MessageCommand::RefreshVirtual(refresh_result) => Kind::Gather(refresh_result.into()),
    }
}

fn copy_message(
    mailbox: MailboxId,
    uids: &UidSet,
    target: &MailboxName,
    trash_allowance: QuotaUsage,
) -> proto::Copy {
    proto::Copy {
        mailbox: mailbox.0,
        uids: Some(uids.into()),
        target: target.as_str().to_owned(),
        trash_allowance_bytes: trash_allowance.storage_bytes,
        trash_allowance_messages: trash_allowance.messages,
        requires_all: false,
    }
}

pub(super) fn copy_command(copy: proto::Copy) -> Result<MessageCommand, DecodeError> {
    Ok(MessageCommand::Copy {
        mailbox: MailboxId(copy.mailbox),
        uids: required(copy.uids, "uids")?,
        target: name(&copy.target)?,
        trash_allowance: QuotaUsage {
            storage_bytes: copy.trash_allowance_bytes,
            messages: copy.trash_allowance_messages,
        },
        requires_all: copy.requires_all,
    })
}

pub(super) fn move_command(copy: proto::Copy) -> Result<MessageCommand, DecodeError> {
    Ok(MessageCommand::Move {
        mailbox: MailboxId(copy.mailbox),
        uids: required(copy.uids, "uids")?,
        target: name(&copy.target)?,
    })
}

impl TryFrom<proto::Expunge> for MessageCommand {
    type Error = DecodeError;

    fn try_from(expunge: proto::Expunge) -> Result<Self, DecodeError> {
        Ok(Self::Expunge { mailbox: MailboxId(expunge.mailbox), uids: optional(expunge.uids)? })
    }
}

impl From<&Expire> for proto::Expire {
    fn from(expire: &Expire) -> Self {
        Self { mailbox: expire.mailbox.0, saved_before: expire.saved_before.0 }
    }
}

impl From<proto::Expire> for Expire {
    fn from(expire: proto::Expire) -> Self {
        Self { mailbox: MailboxId(expire.mailbox), saved_before: Timestamp(expire.saved_before) }
    }
}

impl TryFrom<proto::ClaimRecent> for MessageCommand {
    type Error = DecodeError;

    fn try_from(claim: proto::ClaimRecent) -> Result<Self, DecodeError> {
        Ok(Self::ClaimRecent { mailbox: MailboxId(claim.mailbox), below: optional_uid(claim.below)? })
    }
}

impl TryFrom<proto::Append> for MessageCommand {
    type Error = DecodeError;

    fn try_from(append: proto::Append) -> Result<Self, DecodeError> {
        Ok(Self::Append {
            mailbox: name(&append.mailbox)?,
            messages: each(append.messages)?,
            create: append.create,
        })
    }
}

impl TryFrom<proto::Store> for MessageCommand {
    type Error = DecodeError;

    fn try_from(store: proto::Store) -> Result<Self, DecodeError> {
        Ok(Self::Store {
            mailbox: MailboxId(store.mailbox),
            operation: flag_operation(&store)?,
            uids: required(store.uids, "uids")?,
            flags: required(store.flags, "flags")?,
            unchanged_since: store.unchanged_since.map(ModSeq),
        })
    }
}

impl TryFrom<proto::Replace> for MessageCommand {
    type Error = DecodeError;

    fn try_from(replace: proto::Replace) -> Result<Self, DecodeError> {
        Ok(Self::Replace {
            mailbox: MailboxId(replace.mailbox),
            uid: uid(replace.uid)?,
            target: name(&replace.target)?,
            message: required(replace.message, "message")?,
        })
    }
}

impl From<FlagOperation> for proto::FlagOperation {
    fn from(operation: FlagOperation) -> Self {
        match operation {
            FlagOperation::Replace => Self::Replace,
            FlagOperation::Add => Self::Add,
            FlagOperation::Remove => Self::Remove,
            FlagOperation::ReplaceWithin(_) => Self::ReplaceWithin,
        }
    }
}

fn flag_operation(store: &proto::Store) -> Result<FlagOperation, DecodeError> {
    match store.operation() {
        proto::FlagOperation::Unspecified => Err(DecodeError::Unknown("flag operation")),
        proto::FlagOperation::Replace => Ok(FlagOperation::Replace),
        proto::FlagOperation::Add => Ok(FlagOperation::Add),
        proto::FlagOperation::Remove => Ok(FlagOperation::Remove),
        proto::FlagOperation::ReplaceWithin => rights(store.within).map(FlagOperation::ReplaceWithin),
    }
}

messages! {
    NewMessage => NewMessage { blob, size, flags as Required, internal_date as Required, email_id };
}

fn pin_kind(mailbox: MailboxId, uidls: &[(Uid, Uidl)]) -> Kind {
    let messages =
        uidls.iter().map(|(uid, uidl)| proto::NamedMessage { uid: uid.get(), uidl: Some(uidl.into()) });
    Kind::PinUidls(proto::PinUidls { mailbox: mailbox.0, messages: messages.collect() })
}

impl TryFrom<proto::PinUidls> for MessageCommand {
    type Error = DecodeError;

    fn try_from(pin: proto::PinUidls) -> Result<Self, DecodeError> {
        let messages = pin.messages.into_iter();
        let uidls = messages.map(|message| Ok((uid(message.uid)?, required(message.uidl, "uidl")?)));
        Ok(Self::PinUidls {
            mailbox: MailboxId(pin.mailbox),
            uidls: uidls.collect::<Result<_, DecodeError>>()?,
        })
    }
}
