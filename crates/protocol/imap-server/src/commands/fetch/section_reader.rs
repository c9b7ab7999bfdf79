//! Reads a section of one message for inclusion in another (RFC 4469 §3).

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use imap_wire::types::FetchItem;
use mailstore::query::{FetchedMessage, MessageParts, ReadPermit};
use mailstore::{MailboxId, StoreError, Uid, UidSet};

use super::content::read_summary;
use super::pieces::{self, Piece};
use super::plan::Plan;
use super::reader::ContentReader;
use crate::account_handle::AccountHandle;
use crate::commands::urlauth::AuthorizedMessage;

/// The bytes that FETCH would return for one section, read lazily.
pub(in crate::commands) struct SectionReader {
    buffered: Option<Bytes>,
    reader: Option<ContentReader>,
}

impl SectionReader {
    /// Finds a section; `None` if there is no such message or part.
    pub(in crate::commands) async fn open(
        store: &Arc<AccountHandle>,
        mailbox: MailboxId,
        uid: Uid,
        section: FetchItem,
    ) -> Result<Option<Self>, StoreError> {
        let plan = Plan::new(&[section]);
        let parts = MessageParts { summary: plan.needs_summary(), permit: true, ..MessageParts::default() };
        let mut batches = store.messages(mailbox, &UidSet::range(uid, uid), parts).await?;
        let batch = batches.next().await.transpose()?.unwrap_or_default();
        Self::of(store, mailbox, &batch, &plan).await
    }

    /// Like [`open`](Self::open), for a message that a URLAUTH URL authorizes.
    pub(in crate::commands) async fn for_url(
        authorized: &AuthorizedMessage,
        section: FetchItem,
    ) -> Result<Option<Self>, StoreError> {
        let batch = std::slice::from_ref(&authorized.linked.message);
        Self::of(&authorized.store, authorized.linked.mailbox, batch, &Plan::new(&[section])).await
    }

    async fn of(
        store: &Arc<AccountHandle>,
        mailbox: MailboxId,
        batch: &[FetchedMessage],
        plan: &Plan,
    ) -> Result<Option<Self>, StoreError> {
        let (Some(fetched), Some(item)) = (batch.first(), plan.sections.first()) else {
            return Ok(None);
        };
        let summary = if plan.needs_summary() {
            // Clients use the part numbers they were given, and the IMAP4rev2 structure includes all of those.
            Some(read_summary(fetched)?.in_rev2())
        } else {
            None
        };
        let found = pieces::pieces(plan, fetched.record.size, summary);
        let ranges = pieces::ranges(fetched.record.uid, &found).collect();
        let mut reader = ContentReader::new(Arc::clone(store), mailbox, ReadPermit::of(batch), ranges);
        let header = summary.and_then(|summary| summary.header()).unwrap_or_default();
        let buffered = match found.first() {
            Some(Piece::Content(_)) => {
                return Ok(Some(Self { buffered: None, reader: Some(reader) }));
            }
            Some(Piece::HeaderContent(span)) => item.of_header(&reader.collect(*span).await?),
            Some(Piece::Inline) => item.of_header(header),
            Some(Piece::Empty) => Vec::new(),
            _ => return Ok(None),
        };
        Ok(Some(Self { buffered: Some(buffered.into()), reader: None }))
    }

    /// Returns the next bytes, or `None` at the end.
    pub(in crate::commands) async fn next(&mut self) -> Result<Option<Bytes>, StoreError> {
        if let Some(data) = self.buffered.take() {
            return Ok(Some(data));
        }
        let Some(reader) = &mut self.reader else {
            return Ok(None);
        };
        let chunk = reader.next().await?;
        if chunk.last {
            self.reader = None;
        }
        Ok(Some(chunk.bytes))
    }
}
