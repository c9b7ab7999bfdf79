//! The export service, by which administrators read mail. Storage nodes use the same messages among themselves.

use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::{DecodeError, MailboxId, Uid};

use crate::call::{Collected, admin_service};
use crate::generated::admin as proto;
use crate::generated::admin::export_item::Item;
use crate::wire::{Required, Wire, messages, wrappers};

mailstore::export_calls!(admin_service {
    via calls;

    export_messages(account, query) = export::EXPORT_MESSAGES((account, query));
    export_items(account) as Collected = export::EXPORT_ITEMS(account);
    export_queued(account, number, offset) = export::EXPORT_QUEUED(ExportQueuedRequest { account, number, offset => octets_from });
});

messages! {
    (AccountSelector, ExportQuery) [(account, ExportQuery { mailbox, uids, content_offset })]
        => ExportMessagesRequest { account, mailbox, uids, content_offset => octets_from };
    ExportedMessage => ExportedMessage { message as Required, size, is_imported => imported, email_id };
    (Uid, EmailId) [(uid, email_id)] => ListedMessage { uid, email_id };
    (MailboxId, Vec<(Uid, EmailId)>) [(mailbox, messages)] => ListedMessages { mailbox, messages };
    (Option<MailboxName>, Vec<(Uid, EmailId)>) [(mailbox, messages)] => ExportedDeletions { mailbox, messages };
    ExportedQueueEntry => ExportedQueueEntry { number, sender, recipients, created, scheduled, size, received, email_id };
}

wrappers! {
    ExportMessagesResponse { messages: Vec<proto::ExportedMessage> };
    ExportQueuedResponse { octets: Bytes };
}

impl Wire<proto::ExportItem> for ExportItem {
    fn into_wire(self) -> proto::ExportItem {
        let item = match self {
            Self::Mailbox(entry) => Item::Mailbox(entry.into_wire()),
            Self::Messages(mailbox, messages) => Item::Messages((mailbox, messages).into_wire()),
            Self::Deleted(mailbox, messages) => Item::Deleted((mailbox, messages).into_wire()),
            Self::Queued(entry) => Item::Queued(entry.into_wire()),
            Self::Script(name, content) => Item::Script((name, content).into_wire()),
            Self::ActiveScript(name) => Item::ActiveScript(name.into_wire()),
            Self::Annotation(annotation) => Item::Annotation(annotation.into_wire()),
            Self::Grant(grant) => Item::Grant(grant.into_wire()),
        };
        proto::ExportItem { item: Some(item) }
    }

    fn from_wire(wire: proto::ExportItem) -> Result<Self, DecodeError> {
        // Skipping a kind that a later version has added would make an export look complete.
        match wire.item.ok_or(DecodeError::Unknown("kind of exported item"))? {
            Item::Mailbox(entry) => Wire::from_wire(entry).map(Self::Mailbox),
            Item::Messages(listed) => {
                Wire::from_wire(listed).map(|(mailbox, messages)| Self::Messages(mailbox, messages))
            }
            Item::Deleted(deleted) => {
                Wire::from_wire(deleted).map(|(mailbox, messages)| Self::Deleted(mailbox, messages))
            }
            Item::Queued(entry) => Wire::from_wire(entry).map(Self::Queued),
            Item::Script(script) => {
                Wire::from_wire(script).map(|(name, content)| Self::Script(name, content))
            }
            Item::ActiveScript(name) => Wire::from_wire(name).map(Self::ActiveScript),
            Item::Annotation(annotation) => Wire::from_wire(annotation).map(Self::Annotation),
            Item::Grant(grant) => Wire::from_wire(grant).map(Self::Grant),
        }
    }
}
