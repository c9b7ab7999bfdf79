//! Protobuf conversions for mailboxes.

use futures::TryFutureExt;
use futures::future::BoxFuture;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::query::{MailboxTree, TreeEntry};
use mailstore::time::Timestamp;
use mailstore::{DecodeError, MailboxId, ModSeq, StoreError};
use proto_convert::scalars;

use crate::call::{Collected, ResponseFormat, Streamed};
use crate::generated::admin as proto;
use crate::wire::Wire;

/// The API lists only the account's own entries.
impl ResponseFormat<MailboxTree, Streamed<proto::Mailbox>> for Collected {
    fn respond(tree: MailboxTree) -> Streamed<proto::Mailbox> {
        Self::respond(tree.entries)
    }

    fn receive(entries: Streamed<proto::Mailbox>) -> BoxFuture<'static, Result<MailboxTree, StoreError>> {
        Box::pin(Self::receive(entries).map_ok(|entries| MailboxTree {
            entries,
            sharers: Vec::new(),
            ..MailboxTree::default()
        }))
    }
}

scalars! {
    SpecialUse => Vec<String>,
        |uses| Self::NAMES.iter().filter(|(bit, _)| uses.contains(*bit)).map(|(_, name)| (*name).to_owned()).collect(),
        |wire| wire.iter().try_fold(Self::NONE, |uses, name| {
            let bit = Self::named(name).ok_or(DecodeError::Unknown("special use"))?;
            Ok(Self(uses.0 | bit.0))
        });
}

impl Wire<proto::Mailbox> for TreeEntry {
    fn to_wire(&self) -> proto::Mailbox {
        let named = proto::Mailbox {
            name: self.name.to_wire(),
            subscribed: self.subscribed,
            ..proto::Mailbox::default()
        };
        let Some(mailbox) = &self.mailbox else {
            return named;
        };
        proto::Mailbox {
            id: Some(mailbox.id.0),
            uid_validity: mailbox.uid_validity.get(),
            messages: mailbox.messages,
            unseen: mailbox.unseen,
            size_bytes: mailbox.size_bytes,
            special_use: mailbox.special_use.to_wire(),
            uid_next: mailbox.uid_next.to_wire(),
            highest_modseq: mailbox.highest_modseq.0,
            expunge_floor: mailbox.expunge_floor.0,
            first_recent_uid: mailbox.first_recent_uid.to_wire(),
            recent: mailbox.recent,
            deleted: mailbox.deleted,
            keywords: mailbox.keywords.to_wire(),
            created: mailbox.created.0,
            is_virtual: mailbox.is_virtual,
            ..named
        }
    }

    fn from_wire(wire: proto::Mailbox) -> Result<Self, DecodeError> {
        Ok(Self {
            name: Wire::from_wire(wire.name.clone())?,
            subscribed: wire.subscribed,
            mailbox: wire.id.map(|id| mailbox(MailboxId(id), wire)).transpose()?,
        })
    }
}

fn mailbox(id: MailboxId, wire: proto::Mailbox) -> Result<Mailbox, DecodeError> {
    Ok(Mailbox {
        id,
        name: Wire::from_wire(wire.name)?,
        uid_validity: Wire::from_wire(wire.uid_validity)?,
        uid_next: Wire::from_wire(wire.uid_next)?,
        highest_modseq: ModSeq(wire.highest_modseq),
        expunge_floor: ModSeq(wire.expunge_floor),
        first_recent_uid: Wire::from_wire(wire.first_recent_uid)?,
        messages: wire.messages,
        recent: wire.recent,
        unseen: wire.unseen,
        deleted: wire.deleted,
        size_bytes: wire.size_bytes,
        special_use: Wire::from_wire(wire.special_use)?,
        keywords: Wire::from_wire(wire.keywords)?,
        created: Timestamp(wire.created),
        is_virtual: wire.is_virtual,
    })
}
