//! Import commands and replies.

use super::field::{all, each, required, uid};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::flags::NamedFlags;
use crate::ids::{MailboxId, Uid};
use crate::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage, Uidl};
use crate::script::Script;

impl From<&ImportCommand> for proto::ImportCommand {
    fn from(command: &ImportCommand) -> Self {
        use proto::import_command::Kind;
        let kind = match command {
            ImportCommand::Mailbox(mailbox) => Kind::Mailbox(mailbox.into()),
            ImportCommand::Messages { mailbox, messages } => {
                Kind::Messages(proto::ImportedMessages { mailbox: mailbox.0, messages: all(messages) })
            }
            ImportCommand::Changes { mailbox, flags, gone } => Kind::Changes(proto::ImportedChanges {
                mailbox: mailbox.0,
                flags: all(flags),
                gone: Some(gone.into()),
            }),
            ImportCommand::Script(script) => Kind::Script(script.into()),
            ImportCommand::WithheldScript(script) => Kind::WithheldScript(script.into()),
            ImportCommand::Tracked(import) => Kind::Tracked(import.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::ImportCommand> for ImportCommand {
    type Error = DecodeError;

    fn try_from(command: proto::ImportCommand) -> Result<Self, DecodeError> {
        use proto::import_command::Kind;
        Ok(match command.kind.ok_or(DecodeError::Unknown("import"))? {
            Kind::Mailbox(mailbox) => Self::Mailbox(mailbox.try_into()?),
            Kind::Messages(messages) => {
                Self::Messages { mailbox: MailboxId(messages.mailbox), messages: each(messages.messages)? }
            }
            Kind::Changes(changes) => Self::Changes {
                mailbox: MailboxId(changes.mailbox),
                flags: each(changes.flags)?,
                gone: required(changes.gone, "gone")?,
            },
            Kind::Script(script) => Self::Script(script.try_into()?),
            Kind::WithheldScript(script) => Self::WithheldScript(script.try_into()?),
            Kind::Tracked(import) => Self::Tracked(import.try_into()?),
        })
    }
}

messages! {
    ImportedMailbox => ImportedMailbox {
        name, special_use, subscribed, uid_validity, uid_next, highest_modseq,
    };
    ImportedMessage => ImportedMessage { message as Required, uid, saved, uidl as Optional, joined_thread };
    Script => ImportedScript { name, content };
    ImportReply => Imported {
        mailbox, uid_validity, preserves_uids => keeps_numbers, uid_next, imported as Required,
        keywords_dropped,
    };
}

impl From<&(Uid, NamedFlags)> for proto::ImportedFlags {
    fn from(message: &(Uid, NamedFlags)) -> Self {
        let (uid, flags) = message;
        Self { uid: uid.get(), flags: Some(flags.into()) }
    }
}

impl TryFrom<proto::ImportedFlags> for (Uid, NamedFlags) {
    type Error = DecodeError;

    fn try_from(message: proto::ImportedFlags) -> Result<Self, DecodeError> {
        Ok((uid(message.uid)?, required(message.flags, "flags")?))
    }
}

impl From<&Uidl> for proto::Uidl {
    fn from(uidl: &Uidl) -> Self {
        Self { text: uidl.as_str().to_owned(), place: uidl.position(), pinned: uidl.is_pinned() }
    }
}

impl TryFrom<proto::Uidl> for Uidl {
    type Error = DecodeError;

    fn try_from(uidl: proto::Uidl) -> Result<Self, DecodeError> {
        let named = Self::parse(&uidl.text).ok_or(DecodeError::Invalid("UIDL"))?;
        let named = if uidl.pinned { named.pinned() } else { named };
        Ok(match uidl.place {
            Some(place) => named.at(place),
            None => named,
        })
    }
}
