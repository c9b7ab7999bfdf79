//! STATUS (RFC 3501 §6.3.10), with DELETED-STORAGE (RFC 9208 §5.1).

use std::sync::Arc;

use futures::StreamExt;
use imap_wire::response::{StatusResponse, StatusValue};
use imap_wire::types::{MailboxName, StatusItem};
use mailstore::flags::SystemFlag;
use mailstore::mailbox::Mailbox;
use mailstore::query::{MailboxRef, MessageParts};
use mailstore::search::{Comparator, SearchKey, SearchProgram};
use mailstore::{ModSeq, StoreError, Uid, UidSet};

use crate::account_handle::AccountHandle;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::convert;
use crate::session::selected::{Expunges, Selected};

pub(super) async fn status(
    connection: &mut Connection,
    mailbox: &MailboxName,
    items: &[StatusItem],
) -> CommandResult {
    let location = connection.location(mailbox).await?;
    enable_condstore_if_requested(connection, items).await?;
    let counted = count_messages(connection, &location).await?;
    write(connection, mailbox, items, &location.store, &counted).await?;
    Ok(Completion::ok("Counted"))
}

/// Returns a mailbox with its counts. For the selected mailbox these are the counts just reported to the client, so
/// that they match its HIGHESTMODSEQ.
async fn count_messages(
    connection: &mut Connection,
    location: &MailboxLocation,
) -> Result<Arc<Mailbox>, Failure> {
    if connection.has_selected(location) {
        let mailbox = connection.sync_selected(Expunges::Sent).await?;
        if mailbox.name == location.name {
            return Ok(mailbox);
        }
    }
    Ok(Arc::new(counted(location).await?))
}

/// Returns a mailbox with its current counts.
pub(super) async fn counted(location: &MailboxLocation) -> Result<Mailbox, StoreError> {
    // Nothing changes after the maximum MODSEQ, so this fetches only the counters.
    let name = MailboxRef::Name(location.name.clone());
    let changes = location.store.changes(&name, ModSeq::MAX).await?;
    Ok(changes.mailbox)
}

/// RFC 7162 §3.1.7: asking for HIGHESTMODSEQ enables CONDSTORE.
pub(super) async fn enable_condstore_if_requested(
    connection: &mut Connection,
    items: &[StatusItem],
) -> Result<(), Failure> {
    if items.contains(&StatusItem::HighestModSeq) {
        connection.enable_condstore(Expunges::Sent).await?;
    }
    Ok(())
}

/// Appends the STATUS response of a mailbox.
pub(super) async fn write(
    connection: &mut Connection,
    name: &MailboxName,
    items: &[StatusItem],
    store: &AccountHandle,
    mailbox: &Mailbox,
) -> Result<(), Failure> {
    let deleted_bytes =
        if items.contains(&StatusItem::DeletedStorage) { deleted_bytes(store, mailbox).await? } else { 0 };
    let names = connection.session.enabled.names();
    let limit = connection.services.options.command.append_bytes_max;
    let id = convert::mailbox_id(store, mailbox.id);
    let is_selected = connection.selected_key() == Some((store.account(), mailbox.id));
    let selected = if is_selected { connection.session.selected() } else { None };
    let value = |item: &StatusItem| match item {
        StatusItem::MailboxId => Some(StatusValue::MailboxId(&id)),
        StatusItem::AppendLimit => Some(StatusValue::AppendLimit(Some(limit))),
        StatusItem::HighestModSeq => Some(StatusValue::HighestModSeq(highest_modseq(mailbox, selected))),
        StatusItem::DeletedStorage => Some(StatusValue::DeletedStorage(deleted_bytes)),
        // `\Recent` applies only to the owner, as in SELECT.
        StatusItem::Recent if !store.is_own() => Some(StatusValue::Recent(0)),
        other => count(*other, mailbox),
    };
    let values: Vec<StatusValue<'_>> = items.iter().filter_map(value).collect();
    let response = StatusResponse { mailbox: name, values: &values };
    response.encode(connection.out(), names);
    Ok(())
}

/// Returns how many bytes EXPUNGE would free (RFC 9208 §5.1). Computed on demand: few clients ask, and few messages are
/// `\Deleted` at a time.
async fn deleted_bytes(store: &AccountHandle, mailbox: &Mailbox) -> Result<u64, StoreError> {
    if mailbox.deleted == 0 {
        return Ok(0);
    }
    let last = match mailbox.uid_next {
        Some(next) => Uid::new(next.get() - 1),
        None => Some(Uid::MAX),
    };
    let Some(last) = last else {
        return Ok(0);
    };
    let program = SearchProgram {
        key: SearchKey::Flag(SystemFlag::Deleted),
        comparator: Comparator::default(),
        within: UidSet::range(Uid::MIN, last),
        order: Vec::new(),
        relevancy: false,
    };
    let deleted = store.search(mailbox.id, &program).await?.uids;
    let parts = MessageParts::default();
    let mut batches = store.messages(mailbox.id, &deleted, parts).await?;
    let mut bytes = 0;
    while let Some(batch) = batches.next().await {
        let sizes = batch?.into_iter().map(|fetched| u64::from(fetched.record.size));
        bytes += sizes.sum::<u64>();
    }
    Ok(bytes)
}

/// For the selected mailbox, never exceeds the MODSEQ reported to the session (docs/internals/invariants.md, 22).
fn highest_modseq(mailbox: &Mailbox, selected: Option<&Selected>) -> imap_wire::types::ModSeq {
    let reported = selected.map(|selected| selected.resume_point.complete());
    convert::wire_modseq(
        reported.map_or(mailbox.highest_modseq, |reported| reported.min(mailbox.highest_modseq)),
    )
}

fn count(item: StatusItem, mailbox: &Mailbox) -> Option<StatusValue<'static>> {
    Some(match item {
        StatusItem::Messages => StatusValue::Messages(mailbox.messages),
        StatusItem::Recent => StatusValue::Recent(mailbox.recent),
        StatusItem::UidNext => StatusValue::UidNext(convert::wire_uid(mailbox.uid_next.unwrap_or(Uid::MAX))),
        StatusItem::UidValidity => StatusValue::UidValidity(convert::wire_uid_validity(mailbox.uid_validity)),
        StatusItem::Unseen => StatusValue::Unseen(mailbox.unseen),
        StatusItem::Size => StatusValue::Size(mailbox.size_bytes),
        StatusItem::Deleted => StatusValue::Deleted(mailbox.deleted),
        // These need more than the mailbox record.
        StatusItem::DeletedStorage
        | StatusItem::HighestModSeq
        | StatusItem::MailboxId
        | StatusItem::AppendLimit => return None,
    })
}
