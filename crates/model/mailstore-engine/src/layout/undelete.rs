//! Rows of deleted mailboxes that can be restored.

use bytes::Bytes;
use proto_convert::messages;

use super::key;
use super::row;
use mailstore::codec::{Required, Wire, proto};
use mailstore::error::DecodeError;
use mailstore::ids::MailboxId;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

messages! {
    DeletedMailboxRow => DeletedMailboxRow { id, name, special_use, subscribed, deleted, messages as Required, restored };
}

/// The properties of a mailbox at the time of its deletion.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DeletedMailboxRow {
    pub(crate) id: MailboxId,
    pub(crate) name: MailboxName,
    pub(crate) special_use: SpecialUse,
    pub(crate) subscribed: bool,
    pub(crate) deleted: Timestamp,
    /// The mailbox's messages, by UID in the mailbox of deleted messages.
    pub(crate) messages: UidSet,
    /// The mailbox's successor, if it has been restored.
    pub(crate) restored: Option<MailboxId>,
}

impl DeletedMailboxRow {
    pub(crate) fn key(&self) -> Vec<u8> {
        key::deleted_mailbox(self.deleted, self.id)
    }

    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}
