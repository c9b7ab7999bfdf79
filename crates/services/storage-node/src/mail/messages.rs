//! Streams the records and summaries of messages in batches.

use std::ops::Range;
use std::sync::Arc;

use account_store::{AccountStore, GroupContent, Listed, Owner, ScanKind, SummaryForm, in_whole_pages};
use bytes::Bytes;
use futures::stream::try_unfold;
use futures::{Stream, StreamExt, TryStreamExt};
use mailstore::ids::{MailboxId, Uid};
use mailstore::message::MessageRecord;
use mailstore::ports::{BoxStream, Caller};
use mailstore::query::{FetchedMessage, MessageParts};
use mailstore::{AccountId, GroupId, StoreError, UidSet};
use mailstore_engine::read;

/// Number of message records read per page. The records of a page are stored in few rows.
const PAGE_MESSAGES: usize = 4096;
/// Number of summaries read per batch: enough to amortise the thread hop.
const BATCH_MESSAGES: usize = 256;
/// Size of summaries at which a batch ends early. A summary grows with the message's parts and addresses.
const BATCH_BYTES: usize = 1024 * 1024;
/// Number of batches read concurrently, so that the next is ready when the caller has consumed the last.
const CONCURRENT_BATCHES: usize = 2;

/// A request for messages.
pub(super) struct MessageSelection {
    pub(super) group: GroupId,
    pub(super) caller: Caller,
    pub(super) mailbox: MailboxId,
    pub(super) uids: UidSet,
    pub(super) parts: MessageParts,
}

/// Returns the messages in batches, ascending by UID.
pub(super) fn stream(
    store: AccountStore,
    wanted: MessageSelection,
) -> BoxStream<Result<Vec<FetchedMessage>, StoreError>> {
    let MessageSelection { group, mailbox, parts, .. } = wanted;
    let caller = wanted.caller.clone();
    let records = records_of(store.clone(), wanted);
    let batches = if parts.summary {
        let form = SummaryForm::slim_if(parts.accepts_slim);
        with_summaries(store.clone(), Owner { group, account: caller.owner }, mailbox, form, records).boxed()
    } else {
        records.map_ok(|batch| batch.into_iter().map(without_summary).collect()).boxed()
    };
    let batches = if parts.uidl {
        let store = store.clone();
        batches.and_then(move |batch| with_uidls(store.clone(), caller.owner, mailbox, batch)).boxed()
    } else {
        batches
    };
    let signed = batches.map_ok(move |mut batch| {
        if parts.permit {
            store.sign_permit(&caller, &mut batch);
        }
        batch
    });
    signed.boxed()
}

/// Returns the records of the messages in batches.
fn records_of(
    store: AccountStore,
    wanted: MessageSelection,
) -> impl Stream<Item = Result<Vec<MessageRecord>, StoreError>> {
    let pages = try_unfold((store, wanted), |(store, mut wanted)| async move {
        if wanted.uids.is_empty() {
            return Ok::<_, StoreError>(None);
        }
        let mailbox = wanted.mailbox;
        let uids = wanted.uids.clone();
        let page = store.read_messages(wanted.caller.owner, uids.len(), move |rows| {
            read::messages(rows, mailbox, &uids, PAGE_MESSAGES).map_err(StoreError::from)
        });
        let page = page.await?;
        let Some(last) = page.last().map(|record| record.uid) else {
            return Ok(None);
        };
        wanted.uids = uids_after(&wanted.uids, last);
        Ok(Some((page, (store, wanted))))
    });
    let batches = pages.map_ok(|page| {
        let batches: Vec<_> = in_whole_pages(&page, BATCH_MESSAGES).map(<[_]>::to_vec).collect();
        futures::stream::iter(batches.into_iter().map(Ok))
    });
    batches.try_flatten()
}

/// Returns the UIDs of the set that are greater than `last`.
fn uids_after(uids: &UidSet, last: Uid) -> UidSet {
    last.next().map_or_else(UidSet::new, |next| uids.intersection(&UidSet::range(next, Uid::MAX)))
}

pub(super) fn without_summary(record: MessageRecord) -> FetchedMessage {
    FetchedMessage { record, summary: None, permit: None, uidl: None }
}

/// Adds the POP3 UIDLs that imported messages had on their source servers.
async fn with_uidls(
    store: AccountStore,
    account: AccountId,
    mailbox: MailboxId,
    mut batch: Vec<FetchedMessage>,
) -> Result<Vec<FetchedMessage>, StoreError> {
    let uids: UidSet = batch.iter().map(|message| message.record.uid).collect();
    let found = store.read_messages(account, uids.len(), move |rows| {
        read::uidls(rows, mailbox, &uids).map_err(StoreError::from)
    });
    let mut found = found.await?;
    for message in &mut batch {
        message.uidl = found.remove(&message.record.uid);
    }
    Ok(batch)
}

/// Adds summaries to records, reading ahead of the consumer.
fn with_summaries(
    store: AccountStore,
    owner: Owner,
    mailbox: MailboxId,
    form: SummaryForm,
    records: impl Stream<Item = Result<Vec<MessageRecord>, StoreError>> + Send,
) -> impl Stream<Item = Result<Vec<FetchedMessage>, StoreError>> + Send {
    let reader = store.clone();
    let read_summaries = records
        .map_ok(move |batch| describe(reader.clone(), owner, mailbox, form, batch))
        .try_buffered(CONCURRENT_BATCHES);
    let whole = read_summaries.map_ok(move |(messages, rest)| {
        let rest = try_unfold((store.clone(), rest), move |(store, rest)| async move {
            if rest.is_empty() {
                return Ok(None);
            }
            let (messages, rest) = describe(store.clone(), owner, mailbox, form, rest).await?;
            Ok(Some((messages, (store, rest))))
        });
        futures::stream::iter([Ok(messages)]).chain(rest)
    });
    whole.try_flatten()
}

/// Reads the summaries of messages. Also returns the records that did not fit into the batch, or would have delayed it.
pub(super) async fn describe(
    store: AccountStore,
    owner: Owner,
    mailbox: MailboxId,
    form: SummaryForm,
    records: Vec<MessageRecord>,
) -> Result<(Vec<FetchedMessage>, Vec<MessageRecord>), StoreError> {
    let records = Arc::new(records);
    let listed = records.iter().map(|record| Listed::of(mailbox, record)).collect();
    let wanted = Arc::clone(&records);
    let describe = move |range: Range<usize>, content: &GroupContent| read_summaries(content, &wanted[range]);
    let steps = store.scan_in_form(owner, ScanKind::Listing, form, listed, describe).first().await?;
    // A step that has ended early fills the batch by itself, so no message is skipped.
    let mut bytes = 0;
    let messages: Vec<_> = steps
        .into_iter()
        .flatten()
        .take_while(|message| {
            let has_room = bytes < BATCH_BYTES;
            bytes += message.summary.as_ref().map_or(0, Bytes::len);
            has_room
        })
        .collect();
    let rest = records.get(messages.len()..).unwrap_or_default().to_vec();
    Ok((messages, rest))
}

/// Returns as many messages with summaries as fit into one batch. An unreadable message gets no summary and does not
/// fail the others.
fn read_summaries(
    content: &GroupContent,
    records: &[MessageRecord],
) -> Result<Vec<FetchedMessage>, StoreError> {
    let mut messages = Vec::with_capacity(records.len());
    let mut bytes = 0;
    for record in records {
        let summary = match content.current_summary(record.blob) {
            Ok(summary) => Some(summary),
            Err(StoreError::ContentUnavailable) => None,
            Err(error) => return Err(error),
        };
        bytes += summary.as_ref().map_or(0, Bytes::len);
        messages.push(FetchedMessage { summary, ..without_summary(*record) });
        if bytes >= BATCH_BYTES {
            break;
        }
    }
    Ok(messages)
}
