//! Edits of Emails, their replies, and updates of the index of Emails.

use bytes::Bytes;
use proto_convert::{formats, messages, scalars};

use super::field::{Fixed, narrow, required};
use super::{Required, Wire, proto};
use crate::emails::Scope;
use crate::emails::edit::{
    EditCommand, Edited, Edits, Located, NewEmail, Operation, Patch, Reader, Relocation, SetPatch,
};
use crate::emails::index::{Change, IndexUpdate, IndexedEmail, IndexedMailbox, Stamp};
use crate::error::{DecodeError, Rejection};
use crate::ids::MailboxId;
use crate::message::EmailId;
use crate::rights::Rights;
use crate::uid_set::UidSet;
use crate::undelete::SelfServicePolicy;

messages! {
    Edits => EmailEdits { create, update, destroy, keeps_drafts };
    NewEmail => NewEmail { message as Required, mailboxes };
    (EmailId, Patch) [(email_id, Patch {
        mailboxes: SetPatch { replaces: replaces_mailboxes, added: added_mailboxes, removed: removed_mailboxes },
        keywords: SetPatch { replaces: replaces_keywords, added: added_keywords, removed: removed_keywords },
    })] => EmailPatch {
        email_id, replaces_mailboxes, added_mailboxes, removed_mailboxes, replaces_keywords, added_keywords, removed_keywords,
    };
    (MailboxId, UidSet) [(mailbox, uids)] => MailboxMessages { mailbox, uids as Required };
    Reader [Self { account, scope: Scope(mailboxes) }] => EmailReader { account, mailboxes };
    (MailboxId, Rights) [(mailbox, rights)] => ReaderRights { mailbox, rights as AnyRights };
    Edited => Edited { refusals, modseq_steps, relocations };
    ((Operation, EmailId), Rejection) [((operation, email_id), rejection)] => EditRefusal { operation, email_id, rejection };

    IndexUpdate => IndexUpdate {
        version, upload_key as Option<Fixed>, emails, removed, mailboxes, changes as PackedChanges, changed_mailboxes,
    };
    IndexedEmail [Self { id, stamp: Stamp { thread, has_attachment }, digest }]
        => IndexedEmail { id, thread, has_attachment, digest };
    IndexedMailbox => IndexedMailbox { id, digest, counts_digest };
}

scalars! {
    Operation => u32, |operation| *operation as u32,
        |wire| Self::ALL.get(wire as usize).copied().ok_or(DecodeError::Unknown("operation"));
}

formats! {
    /// Rights that may include some that this version does not know.
    AnyRights: Rights => u32, |rights| rights.0.into(), |wire, field| narrow(wire, field).map(Rights);
    PackedChanges: Vec<Change> => Bytes, |changes| changes.iter().flat_map(|change| change.to_bytes()).collect(),
        |wire| wire.chunks(Change::BYTES).map(Change::from_bytes).collect::<Option<_>>().ok_or(DecodeError::Invalid("change"));
}

impl Wire<proto::EditCommand> for EditCommand {
    fn to_wire(&self) -> proto::EditCommand {
        let undelete = self.undelete.as_ref();
        proto::EditCommand {
            edits: Some(self.edits.to_wire()),
            outgoing: self.outgoing.to_wire(),
            located_at: self.located.at.to_wire(),
            copies: self.located.copies.to_wire(),
            has_site_scripts: self.unscripted.is_some(),
            unscripted: self.unscripted.as_ref().map(Wire::to_wire).unwrap_or_default(),
            retains: undelete.is_some(),
            shown_in: undelete.and_then(|policy| policy.mailbox.to_wire()),
            purge: undelete.is_some_and(|policy| policy.purge),
            trash_allowance: Some(self.trash_allowance.to_wire()),
            charges_net_size: self.charges_net_size,
            reader: self.reader.to_wire(),
        }
    }

    fn from_wire(wire: proto::EditCommand) -> Result<Self, DecodeError> {
        let self_service = SelfServicePolicy { mailbox: Wire::from_wire(wire.shown_in)?, purge: wire.purge };
        Ok(Self {
            edits: required(wire.edits, "edits")?,
            outgoing: Wire::from_wire(wire.outgoing)?,
            located: Located { at: Wire::from_wire(wire.located_at)?, copies: Wire::from_wire(wire.copies)? },
            unscripted: wire.has_site_scripts.then_some(Wire::from_wire(wire.unscripted)?),
            undelete: wire.retains.then_some(self_service),
            trash_allowance: required(wire.trash_allowance, "trash allowance")?,
            charges_net_size: wire.charges_net_size,
            reader: Wire::from_wire(wire.reader)?,
        })
    }
}

impl Wire<proto::Relocation> for Relocation {
    fn to_wire(&self) -> proto::Relocation {
        use proto::relocation::Kind;
        let (source, target, kind) = match self {
            Self::Copied(source, target, copied) => {
                (source, target.to_wire(), Kind::Copied(copied.to_wire()))
            }
            Self::Moved(source, target, moved) => (source, target.to_wire(), Kind::Moved(moved.to_wire())),
            Self::Expunged(source, expunged) => (source, String::new(), Kind::Expunged(expunged.to_wire())),
        };
        proto::Relocation { source: source.0, target, kind: Some(kind) }
    }

    fn from_wire(wire: proto::Relocation) -> Result<Self, DecodeError> {
        use proto::relocation::Kind;
        let source = MailboxId(wire.source);
        Ok(match wire.kind.ok_or(DecodeError::Unknown("relocation"))? {
            Kind::Copied(copied) => {
                Self::Copied(source, Wire::from_wire(wire.target)?, Wire::from_wire(copied)?)
            }
            Kind::Moved(moved) => Self::Moved(source, Wire::from_wire(wire.target)?, Wire::from_wire(moved)?),
            Kind::Expunged(expunged) => Self::Expunged(source, Wire::from_wire(expunged)?),
        })
    }
}
