//! The export service, by which administrators read mail. Storage nodes use the same messages among themselves.

use crate::call::admin_service;
use crate::generated::admin as proto;
use crate::wire::{Required, messages, wrappers};

mailstore::export_calls!(admin_service {
    via messages;

    export_messages(account, query) = export::EXPORT_MESSAGES((account, query));
});

messages! {
    (AccountSelector, ExportQuery) [(account, ExportQuery { mailbox, uids, content_offset })]
        => ExportMessagesRequest { account, mailbox, uids, content_offset => octets_from };
    ExportedMessage => ExportedMessage { message as Required, size, is_imported => imported };
}

wrappers! {
    ExportMessagesResponse { messages: Vec<proto::ExportedMessage> };
}
