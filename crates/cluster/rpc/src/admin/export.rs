//! The export service, by which administrators read mail. Storage nodes use the same messages among themselves.

use mailstore::name::MailboxName;
use mailstore::query::TreeEntry;
use mailstore::{DecodeError, UidSet};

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
    ExportedMessage => ExportedMessage { message as Required, size, is_imported => imported };
    (TreeEntry, UidSet) [(mailbox, uids)] => ExportedMailbox { mailbox as Required, uids };
    (Option<MailboxName>, UidSet) [(mailbox, uids)] => ExportedDeletions { mailbox, uids };
    ExportedQueueEntry => ExportedQueueEntry { number, sender, recipients, created, scheduled, size };
}

wrappers! {
    ExportMessagesResponse { messages: Vec<proto::ExportedMessage> };
    ExportQueuedResponse { octets: Bytes };
}

impl Wire<proto::ExportItem> for ExportItem {
    fn into_wire(self) -> proto::ExportItem {
        let item = match self {
            Self::Mailbox(entry, uids) => Item::Mailbox((entry, uids).into_wire()),
            Self::Deleted(mailbox, uids) => Item::Deleted((mailbox, uids).into_wire()),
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
            Item::Mailbox(mailbox) => {
                Wire::from_wire(mailbox).map(|(entry, uids)| Self::Mailbox(entry, uids))
            }
            Item::Deleted(deleted) => {
                Wire::from_wire(deleted).map(|(mailbox, uids)| Self::Deleted(mailbox, uids))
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
