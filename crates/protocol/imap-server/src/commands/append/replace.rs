//! The parts of REPLACE (RFC 8508) that differ from APPEND.

use futures::StreamExt;
use imap_wire::command::{Addressing, CommandKind, Replaced};
use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::{MessageSet, SequenceSetBuilder};
use mailstore::query::MessageParts;
use mailstore::reply::Appended;
use mailstore::{MailboxId, Rejection, StoreError, Uid, UidSet};

use super::check_permitted;
use crate::account_handle::AccountHandle;
use crate::commands::{copy, message_set, uid_required};
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::convert;

/// The message being replaced.
pub(super) struct ReplacedMessage {
    pub(super) mailbox: MailboxId,
    pub(super) uid: Uid,
}

impl ReplacedMessage {
    /// Returns the message's size in bytes.
    pub(super) async fn bytes(&self, store: &AccountHandle) -> Result<u64, StoreError> {
        let only = UidSet::range(self.uid, self.uid);
        let mut batches = store.messages(self.mailbox, &only, MessageParts::default()).await?;
        let batch = batches.next().await.transpose()?.unwrap_or_default();
        Ok(batch.first().map_or(0, |fetched| u64::from(fetched.record.size)))
    }
}

/// Checks that REPLACE is permitted and resolves the message to replace.
pub(super) async fn find(
    connection: &mut Connection,
    replaced: Replaced,
) -> Result<ReplacedMessage, Failure> {
    check_permitted(connection, CommandKind::Replace)?;
    if connection.session.enabled.uid_only && replaced.addressing == Addressing::Sequence {
        return Err(uid_required().into());
    }
    if connection.session.is_opening() {
        Box::pin(connection.complete_opening()).await?;
    }
    let mailbox = connection.writable()?.mailbox;
    let mut numbers = SequenceSetBuilder::default();
    numbers.push(replaced.message, replaced.message);
    let named = MessageSet::Numbers(numbers.finish());
    let uids = message_set::resolve(connection.login()?, &named, replaced.addressing.into())?;
    let uid = uids.first().ok_or(Rejection::NoSuchMessage)?;
    Ok(ReplacedMessage { mailbox, uid })
}

/// Reports the new message's UID, then the old message's expunge (RFC 8508 §4.3).
pub(super) async fn report(connection: &mut Connection, appended: &Appended) -> CommandResult {
    let uids: Vec<_> = convert::wire_ranges(&appended.uids).collect();
    let validity = convert::wire_uid_validity(appended.uid_validity);
    let status = Status {
        tag: None,
        condition: Condition::Ok,
        code: Some(ResponseCode::AppendUid(validity, &uids)),
        text: "Replacement is stored",
    };
    connection.write_status(status);
    copy::report_expunged(connection, Completion::ok("Replaced")).await
}
