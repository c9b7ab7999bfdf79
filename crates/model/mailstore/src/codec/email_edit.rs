//! Edits of Emails, and their replies.

use std::collections::BTreeSet;

use super::field::{all, bytes_of, each, email_id, name, optional, required};
use super::proto;
use super::reply::{rejection, rejection_number};
use crate::emails::Scope;
use crate::emails::edit::{
    EditCommand, Edited, Edits, Located, NewEmail, Operation, Patch, Reader, Relocation, SetPatch,
};
use crate::error::DecodeError;
use crate::ids::{AccountId, MailboxId, ModSeq};
use crate::rights::Rights;
use crate::undelete::SelfServicePolicy;

fn numbers<'a>(mailboxes: impl IntoIterator<Item = &'a MailboxId>) -> Vec<u32> {
    mailboxes.into_iter().map(|mailbox| mailbox.0).collect()
}

fn mailboxes(numbers: Vec<u32>) -> BTreeSet<MailboxId> {
    numbers.into_iter().map(MailboxId).collect()
}

impl From<&EditCommand> for proto::EditCommand {
    fn from(command: &EditCommand) -> Self {
        let copies = command
            .located
            .copies
            .iter()
            .map(|(mailbox, uids)| proto::MailboxMessages { mailbox: mailbox.0, uids: Some(uids.into()) });
        let undelete = command.undelete.as_ref();
        Self {
            edits: Some((&command.edits).into()),
            outgoing: command.outgoing.as_ref().map(Into::into),
            located_at: command.located.at.0,
            copies: copies.collect(),
            has_site_scripts: command.unscripted.is_some(),
            unscripted: numbers(command.unscripted.iter().flatten()),
            retains: undelete.is_some(),
            shown_in: undelete.and_then(|policy| Some(policy.mailbox.as_ref()?.as_str().to_owned())),
            purge: undelete.is_some_and(|policy| policy.purge),
            trash_allowance: Some((&command.trash_allowance).into()),
            charges_net_size: command.charges_net_size,
            reader: command.reader.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::EditCommand> for EditCommand {
    type Error = DecodeError;

    fn try_from(command: proto::EditCommand) -> Result<Self, DecodeError> {
        let copies = command.copies.into_iter();
        let copies = copies.map(|some| Ok((MailboxId(some.mailbox), required(some.uids, "uids")?)));
        let self_service = SelfServicePolicy {
            mailbox: command.shown_in.as_deref().map(name).transpose()?,
            purge: command.purge,
        };
        Ok(Self {
            edits: required(command.edits, "edits")?,
            outgoing: optional(command.outgoing)?,
            located: Located {
                at: ModSeq(command.located_at),
                copies: copies.collect::<Result<_, DecodeError>>()?,
            },
            unscripted: command.has_site_scripts.then(|| mailboxes(command.unscripted)),
            undelete: command.retains.then_some(self_service),
            trash_allowance: required(command.trash_allowance, "trash allowance")?,
            charges_net_size: command.charges_net_size,
            reader: optional(command.reader)?,
        })
    }
}

impl From<&Reader> for proto::EmailReader {
    fn from(reader: &Reader) -> Self {
        let mailboxes = reader
            .scope
            .0
            .iter()
            .map(|(mailbox, rights)| proto::ReaderRights { mailbox: mailbox.0, rights: rights.0.into() });
        Self { account: bytes_of(&reader.account.0), mailboxes: mailboxes.collect() }
    }
}

impl TryFrom<proto::EmailReader> for Reader {
    type Error = DecodeError;

    fn try_from(reader: proto::EmailReader) -> Result<Self, DecodeError> {
        let mailboxes = reader.mailboxes.into_iter().map(|one| {
            let rights = one.rights.try_into().map_err(|_| DecodeError::Invalid("rights"))?;
            Ok((MailboxId(one.mailbox), Rights(rights)))
        });
        let account = reader.account[..].try_into();
        Ok(Self {
            account: AccountId(account.map_err(|_| DecodeError::Invalid("reader"))?),
            scope: Scope(mailboxes.collect::<Result<_, DecodeError>>()?),
        })
    }
}

impl From<&Edits> for proto::EmailEdits {
    fn from(edits: &Edits) -> Self {
        let create = edits.create.iter().map(|new| proto::NewEmail {
            message: Some((&new.message).into()),
            mailboxes: numbers(&new.mailboxes),
        });
        let update = edits.update.iter().map(|(id, patch)| proto::EmailPatch {
            email_id: bytes_of(&id.0),
            replaces_mailboxes: patch.mailboxes.replaces,
            added_mailboxes: numbers(&patch.mailboxes.added),
            removed_mailboxes: numbers(&patch.mailboxes.removed),
            replaces_keywords: patch.keywords.replaces,
            added_keywords: patch.keywords.added.iter().cloned().collect(),
            removed_keywords: patch.keywords.removed.iter().cloned().collect(),
        });
        Self {
            create: create.collect(),
            update: update.collect(),
            destroy: edits.destroy.iter().map(|id| bytes_of(&id.0)).collect(),
            keeps_drafts: edits.keeps_drafts,
        }
    }
}

impl TryFrom<proto::EmailEdits> for Edits {
    type Error = DecodeError;

    fn try_from(edits: proto::EmailEdits) -> Result<Self, DecodeError> {
        let create = edits.create.into_iter().map(|new| {
            Ok(NewEmail { message: required(new.message, "message")?, mailboxes: mailboxes(new.mailboxes) })
        });
        let update = edits.update.into_iter().map(|wire| {
            let patch = Patch {
                mailboxes: SetPatch {
                    replaces: wire.replaces_mailboxes,
                    added: mailboxes(wire.added_mailboxes),
                    removed: mailboxes(wire.removed_mailboxes),
                },
                keywords: SetPatch {
                    replaces: wire.replaces_keywords,
                    added: wire.added_keywords.into_iter().collect(),
                    removed: wire.removed_keywords.into_iter().collect(),
                },
            };
            Ok((email_id(&wire.email_id)?, patch))
        });
        Ok(Self {
            create: create.collect::<Result<_, DecodeError>>()?,
            update: update.collect::<Result<_, DecodeError>>()?,
            destroy: edits.destroy.iter().map(|id| email_id(id)).collect::<Result<_, _>>()?,
            keeps_drafts: edits.keeps_drafts,
        })
    }
}

impl From<&Edited> for proto::Edited {
    fn from(edited: &Edited) -> Self {
        let refusals = edited.refusals.iter().map(|((operation, id), cause)| proto::EditRefusal {
            operation: *operation as u32,
            email_id: bytes_of(&id.0),
            rejection: rejection_number(cause),
        });
        Self {
            refusals: refusals.collect(),
            modseq_steps: edited.modseq_steps,
            relocations: all(&edited.relocations),
        }
    }
}

impl TryFrom<proto::Edited> for Edited {
    type Error = DecodeError;

    fn try_from(edited: proto::Edited) -> Result<Self, DecodeError> {
        let refusals = edited.refusals.iter().map(|refusal| {
            let operation = Operation::ALL.get(refusal.operation as usize);
            let operation = *operation.ok_or(DecodeError::Unknown("operation"))?;
            Ok(((operation, email_id(&refusal.email_id)?), rejection(refusal.rejection)?))
        });
        Ok(Self {
            refusals: refusals.collect::<Result<_, DecodeError>>()?,
            modseq_steps: edited.modseq_steps,
            relocations: each(edited.relocations)?,
        })
    }
}

impl From<&Relocation> for proto::Relocation {
    fn from(relocation: &Relocation) -> Self {
        use proto::relocation::Kind;
        let (source, target, kind) = match relocation {
            Relocation::Copied(source, target, copied) => {
                (source, target.as_str(), Kind::Copied(copied.into()))
            }
            Relocation::Moved(source, target, moved) => (source, target.as_str(), Kind::Moved(moved.into())),
            Relocation::Expunged(source, expunged) => (source, "", Kind::Expunged(expunged.into())),
        };
        Self { source: source.0, target: target.to_owned(), kind: Some(kind) }
    }
}

impl TryFrom<proto::Relocation> for Relocation {
    type Error = DecodeError;

    fn try_from(relocation: proto::Relocation) -> Result<Self, DecodeError> {
        use proto::relocation::Kind;
        let source = MailboxId(relocation.source);
        Ok(match relocation.kind.ok_or(DecodeError::Unknown("relocation"))? {
            Kind::Copied(copied) => Self::Copied(source, name(&relocation.target)?, copied.try_into()?),
            Kind::Moved(moved) => Self::Moved(source, name(&relocation.target)?, moved.try_into()?),
            Kind::Expunged(expunged) => Self::Expunged(source, expunged.try_into()?),
        })
    }
}
