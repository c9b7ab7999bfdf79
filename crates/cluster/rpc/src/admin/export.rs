//! The export service, by which administrators read mail. Storage nodes use the same messages among themselves.

use mailstore::Uid;
use mailstore::message::EmailId;
use proto_convert::{messages, oneofs};

use crate::call::{Collected, admin_service};
use crate::generated::admin as proto;
use crate::wire::{Required, Wire, wrappers};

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
    ExportedQueueEntry => ExportedQueueEntry { number, sender, recipients, created, scheduled, size, received, email_id };
}

wrappers! {
    ExportMessagesResponse { messages: Vec<proto::ExportedMessage> };
    ExportQueuedResponse { octets: Bytes };
}

oneofs! {
    // A kind that a later version has added is an error: skipping it would make an export look complete.
    ExportItem => export_item::Item in ExportItem.item, "kind of exported item" {
        Mailbox(entry) => Mailbox(entry),
        Messages(mailbox, messages) => Messages(ListedMessages { mailbox, messages }),
        Deleted(mailbox, messages) => Deleted(ExportedDeletions { mailbox, messages }),
        Queued(entry) => Queued(entry),
        Script(name, content) => Script(ImportedScript { name, content }),
        ActiveScript(name) => ActiveScript(name),
        Annotation(annotation) => Annotation(annotation),
        Grant(grant) => Grant(grant),
    };
}
