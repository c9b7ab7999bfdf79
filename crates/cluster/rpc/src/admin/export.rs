//! The export service, by which administrators read mail. Storage nodes use the same messages among themselves.

use mailstore::ports::{AccountSelector, Export, ExportQuery, ExportedMessage};

use super::AdminClient;
use crate::call::calls;
use crate::generated::admin as proto;
use crate::wire::{Required, messages, wrappers};

calls! {
    impl Export for AdminClient, served by routes from PerActor;

    fn export_messages(account: &AccountSelector, query: ExportQuery) -> Vec<ExportedMessage>
        = export::EXPORT_MESSAGES((account, query)) for Admin via messages;
}

messages! {
    (AccountSelector, ExportQuery) [(account, ExportQuery { mailbox, uids, content_offset })]
        => ExportMessagesRequest { account, mailbox, uids, content_offset => octets_from };
    ExportedMessage => ExportedMessage { message as Required, size, is_imported => imported };
}

wrappers! {
    ExportMessagesResponse { messages: Vec<proto::ExportedMessage> };
}
