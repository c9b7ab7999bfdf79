//! Mail export and import status for administrators.

use account_store::{Owner, read_extras, tables};
use bytes::Bytes;
use mailstore::import::tracked::ImportStatus;
use mailstore::message::{DeliveryContent, EmailId, StoredBlob};
use mailstore::outgoing::{Outgoing, OutgoingNumber};
use mailstore::ports::export::{EXPORT_BYTES_MAX, EXPORT_MESSAGES_MAX};
use mailstore::ports::{
    ExportItem, ExportQuery, ExportedMessage, ExportedQueueEntry, ImportedGrant, MessageWithContent,
};
use mailstore::query::MailboxRef;
use mailstore::rights::Grant;
use mailstore::time::Timestamp;
use mailstore::transfer::{Transfer, TransferNumber};
use mailstore::{AccountId, BlobId, MailboxId, ModSeq, Rejection, StoreError, Uid, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;

use crate::node::Node;

impl Node {
    /// Returns the import status of an account or a mailbox; see [`Import`](mailstore::ports::Import).
    pub(crate) async fn import_status(
        &self,
        account: AccountId,
        mailbox: Option<MailboxId>,
    ) -> Result<ImportStatus, StoreError> {
        let stored = self.store.read_messages(account, u64::MAX, move |rows| {
            let grants = mailbox.map(|mailbox| read::grants_on(rows, mailbox)).transpose()?;
            Ok((read::import_status(rows, mailbox)??, grants.unwrap_or_default()))
        });
        let (mut stored, mut grants) = stored.await?;
        self.store.show_grantees(account, account, &mut grants).await?;
        for (listed, grant) in stored.rights.iter_mut().zip(grants) {
            listed.to = grant.to.address();
        }
        Ok(ImportStatus {
            has_undelete: self.options.undelete.retention.is_some(),
            message_bytes_max: Some(self.options.message_bytes_max),
            ..stored
        })
    }

    /// Returns messages of an account; see [`Export`](mailstore::ports::Export).
    pub(crate) async fn export(
        &self,
        account: AccountId,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        let content_offset = query.content_offset;
        let found = self.store.read_messages(account, query.uids.len(), move |rows| find(rows, &query));
        let found = found.await?;
        let Some(mut offset) = content_offset else {
            return Ok(found.into_iter().map(|(_, exported)| exported).collect());
        };
        let group = self.store.group_of(account);
        let mut remaining = EXPORT_BYTES_MAX;
        let mut messages = Vec::new();
        for (blob, mut exported) in found {
            if remaining == 0 {
                break;
            }
            exported.message.content = match self
                .store
                .read_bytes(Owner { group, account }, blob, offset, length(remaining))
                .await
            {
                Err(StoreError::ContentUnavailable) => Bytes::new(),
                bytes => bytes?,
            };
            remaining = remaining.saturating_sub(exported.message.content.len());
            offset = 0;
            messages.push(exported);
        }
        Ok(messages)
    }

    /// Lists everything that an account holds. Grantees have their present addresses, or an import would share with the next holders.
    pub(crate) async fn export_items(&self, account: AccountId) -> Result<Vec<ExportItem>, StoreError> {
        let stored =
            self.store.read_messages(account, u64::MAX, |rows| Ok((items(rows)?, read::all_grants(rows)?)));
        let (mut items, grants) = stored.await?;
        let (mailboxes, mut grants): (Vec<_>, Vec<_>) = grants.into_iter().unzip();
        self.store.show_grantees(account, account, &mut grants).await?;
        let mut grants: Vec<_> = mailboxes.into_iter().zip(grants).collect();
        grants.sort_by(|(one, _), (other, _)| one.cmp(other));
        items.extend(grants.into_iter().map(|(mailbox, Grant { to, rights, denied })| {
            ExportItem::Grant(ImportedGrant { mailbox, to: to.address(), rights, denied })
        }));
        Ok(items)
    }

    /// Returns a part of a queued message; see [`Export`](mailstore::ports::Export).
    pub(crate) async fn export_queued(
        &self,
        account: AccountId,
        number: OutgoingNumber,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        let found = self.store.read_messages(account, 1, move |rows| Queued::find(rows, number));
        let Queued { inline, stored, .. } = found.await?.ok_or(Rejection::NoSuchMessage)?;
        let Some(offset) = offset.checked_sub(length(inline.len())) else {
            return Ok(inline.slice(offset as usize..));
        };
        let Some(stored) = stored.filter(|stored| offset < stored.size) else {
            return Ok(Bytes::new());
        };
        let owner = self.store.owner(account);
        self.store.read_bytes(owner, stored.blob, offset, length(EXPORT_BYTES_MAX)).await
    }
}

/// Lists what an account holds besides its ACLs. Queued and deleted mail come first, because they may soon be gone.
fn items(rows: &dyn ReadRows) -> Result<Vec<ExportItem>, StoreError> {
    let extras = read_extras(rows, tables::account(rows)?.id)?;
    let outgoing = read::outgoing_after(rows, None, usize::MAX)?.into_iter();
    let filed = read::transfers(rows)?.into_iter().filter_map(Queued::filed);
    let queue = outgoing.map(Queued::outgoing).chain(filed);
    let mut items: Vec<_> = queue.map(|queued| ExportItem::Queued(queued.entry)).collect();
    let deleted = read::deleted(rows, None, Timestamp(0), Timestamp(u64::MAX))?;
    let mut of_unknown_origin = deleted.messages;
    for (mailbox, uids) in deleted.source_mailboxes {
        of_unknown_origin = of_unknown_origin.difference(&uids);
        for part in identities(rows, MailboxId::DELETED, &uids)? {
            items.push(ExportItem::Deleted(Some(mailbox.clone()), part));
        }
    }
    for part in identities(rows, MailboxId::DELETED, &of_unknown_origin)? {
        items.push(ExportItem::Deleted(None, part));
    }
    for entry in read::mailbox_tree(rows)?.entries {
        if let Some(mailbox) = entry.mailbox.as_ref().filter(|mailbox| !mailbox.is_virtual) {
            let states = tables::changes(rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO)?.changed;
            let uids: UidSet = states.iter().map(|state| state.uid).collect();
            for part in identities(rows, mailbox.id, &uids)? {
                items.push(ExportItem::Messages(mailbox.id, part));
            }
        }
        items.push(ExportItem::Mailbox(entry));
    }
    let scripts = extras.scripts.into_iter();
    items.extend(scripts.map(|(name, content)| ExportItem::Script(name, content)));
    items.extend(extras.active_script.map(ExportItem::ActiveScript));
    items.extend(extras.annotations.into_iter().map(ExportItem::Annotation));
    Ok(items)
}

/// Returns the UID and EMAILID of these messages, in parts that each fit in one item.
fn identities(
    rows: &dyn ReadRows,
    mailbox: MailboxId,
    uids: &UidSet,
) -> Result<Vec<Vec<(Uid, EmailId)>>, StoreError> {
    let records = read::messages(rows, mailbox, uids, usize::MAX)?;
    debug_assert_eq!(records.len() as u64, uids.len(), "every message has a record");
    let parts = records.chunks(EXPORT_MESSAGES_MAX);
    Ok(parts.map(|part| part.iter().map(|record| (record.uid, record.email_id)).collect()).collect())
}

/// A queued message. Its content is `inline`, followed by `stored`.
struct Queued {
    entry: ExportedQueueEntry,
    inline: Bytes,
    stored: Option<StoredBlob>,
}

impl Queued {
    /// Reads one entry. Outgoing mail and transfers take their numbers from one counter.
    fn find(rows: &dyn ReadRows, number: OutgoingNumber) -> Result<Option<Self>, StoreError> {
        if let Some(transfer) = read::queued_transfer(rows, TransferNumber(number.0))? {
            return Ok(Self::filed(transfer));
        }
        let previous = number.0.checked_sub(1).map(OutgoingNumber);
        let next = read::outgoing_after(rows, previous, 1)?.pop();
        Ok(next.filter(|next| next.number == number).map(Self::outgoing))
    }

    fn outgoing(outgoing: Outgoing) -> Self {
        let mail = outgoing.mail;
        let scheduled = mail.hold_until();
        let (inline, stored): (Bytes, _) = match mail.content {
            DeliveryContent::Inline(content) => ([mail.head, content].concat().into(), None),
            DeliveryContent::Stored(stored) => (mail.head, Some(stored)),
        };
        let entry = ExportedQueueEntry {
            number: outgoing.number,
            sender: mail.sender,
            recipients: mail.recipients.into_iter().map(|to| to.address).collect(),
            created: Some(outgoing.created),
            scheduled,
            size: length(inline.len()).saturating_add(stored.map_or(0, |stored| stored.size)),
            received: None,
            email_id: None,
        };
        Self { entry, inline, stored }
    }

    /// Returns the message that a script has filed into another account. Those of other transfers are still in their mailboxes.
    fn filed(transfer: Transfer) -> Option<Self> {
        let fallback = transfer.fallback?.copy.map(|copy| copy.message);
        let message = transfer.payload.messages.first()?;
        // A script may have filed a changed message, for which the original is no substitute.
        let fallback = fallback.filter(|fallback| fallback.blob == message.blob);
        let seconds = u64::try_from(message.internal_date.seconds).ok();
        let entry = ExportedQueueEntry {
            number: OutgoingNumber(transfer.number.0),
            sender: String::new(),
            recipients: vec![format!("{} of account {}", transfer.payload.mailbox, transfer.to)],
            created: None,
            scheduled: None,
            size: message.size,
            received: seconds.map(|seconds| Timestamp(seconds.saturating_mul(1000))),
            email_id: Some(fallback.map_or(message.email_id, |fallback| fallback.email_id)),
        };
        Some(Self {
            entry,
            inline: Bytes::new(),
            stored: Some(StoredBlob { blob: message.blob, size: message.size }),
        })
    }
}

fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// Returns the messages without content, each with its blob id.
fn find(rows: &dyn ReadRows, query: &ExportQuery) -> Result<Vec<(BlobId, ExportedMessage)>, StoreError> {
    let id = query.mailbox;
    let mailbox = read::mailbox(rows, &MailboxRef::Id(id))?.ok_or(Rejection::NoSuchMailbox)?;
    let mut states = match query.content_offset {
        // A caller that reads content has already listed the message, and may read it to the end.
        Some(_) => read::states(rows, id, &query.uids)?,
        None => tables::changes(rows, &MailboxRef::Id(id), ModSeq::ZERO)?.changed,
    };
    states.retain(|state| query.uids.contains(state.uid));
    states.truncate(EXPORT_MESSAGES_MAX);
    let mut uidls = read::uidls(rows, id, &states.iter().map(|state| state.uid).collect())?;
    let imported = read::imported_from_elsewhere(rows, id)?;
    let mut found = Vec::with_capacity(states.len());
    read::with_records(rows, id, &states, &mut |state, record| {
        let message = MessageWithContent {
            content: Bytes::new(),
            flags: mailbox.named_flags(state.flags),
            internal_date: record.internal_date,
            saved: Some(record.saved),
            uid: Some(state.uid),
            uidl: uidls.remove(&state.uid),
        };
        let exported = ExportedMessage {
            message,
            size: record.size,
            is_imported: imported.contains(state.uid),
            email_id: Some(record.email_id),
        };
        found.push((record.blob, exported));
    })?;
    // Expunged messages come last, where a full response would cut them off, although the caller continues above them.
    found.sort_by_key(|(_, exported)| exported.message.uid);
    Ok(found)
}
