//! Serves a [`SmallRead`]. It leaves out whatever is large, slow or missing: the other calls know how to wait for it.

use std::time::Duration;

use account_store::{Owner, SummaryForm};
use bytes::Bytes;
use mailstore::message::MessageRecord;
use mailstore::ports::Caller;
use mailstore::query::{ContentRange, FetchedMessage, MailboxChanges, Vanished};
use mailstore::small_read::{
    BYTES_MAX, FoundMessages, MESSAGES_MAX, STATES_MAX, SmallRead, SmallResponse, WantedMessages,
};
use mailstore::{GroupId, MailboxId, ModSeq, Rejection, StoreError, Uid, UidSet};
use mailstore_engine::read;
use tokio::time::timeout;

use super::{messages, ranges};
use crate::node::Node;

/// After this time, the content is left to a read that can turn to another replica.
const CONTENT_WAIT_MAX: Duration = Duration::from_millis(50);
/// A summary takes longer if it has to be fetched or rebuilt.
const SUMMARY_WAIT_MAX: Duration = Duration::from_secs(1);

impl Node {
    /// Responds to an authorised caller.
    pub(super) async fn read_small(
        &self,
        group: GroupId,
        caller: &Caller,
        request: &SmallRead,
    ) -> Result<SmallResponse, StoreError> {
        let reference = &request.mailbox;
        let mut response = SmallResponse::default();
        let mut states = 0;
        if request.since == ModSeq::ZERO {
            let named = reference.clone();
            let found = self.store.read_account(caller.owner, move |rows| Ok(read::mailbox(rows, &named)?));
            states = found.await?.ok_or(Rejection::NoSuchMailbox)?.messages;
        }
        let mailbox = if states > STATES_MAX {
            response.summary = self.current_summary(caller, reference).await?;
            response.summary.as_ref().map(|summary| summary.mailbox.id)
        } else {
            let changes = self.current_changes(caller, reference, request.since, states.into()).await?;
            let mailbox = changes.mailbox.id;
            response.changes = Some(changes).filter(is_small);
            Some(mailbox)
        };
        if let Some(mailbox) = mailbox
            && (1..=MESSAGES_MAX).contains(&request.messages.uids.len())
        {
            response.messages = self.find_messages(group, caller, mailbox, &request.messages).await?;
        }
        Ok(response)
    }

    async fn find_messages(
        &self,
        group: GroupId,
        caller: &Caller,
        mailbox: MailboxId,
        wanted: &WantedMessages,
    ) -> Result<FoundMessages, StoreError> {
        let uids = wanted.uids.clone();
        let records = self.store.read_messages(caller.owner, uids.len(), move |rows| {
            Ok(read::messages(rows, mailbox, &uids, usize::MAX)?)
        });
        let records = records.await?;
        let count = records.len();
        let mut batch = self.with_parts(group, caller, mailbox, records, wanted).await;
        let answered = match batch.last() {
            _ if batch.len() == count => wanted.uids.clone(),
            Some(last) => wanted.uids.intersection(&UidSet::range(Uid::MIN, last.record.uid)),
            None => UidSet::new(),
        };
        let mut room = wanted.content_bytes_max.min(BYTES_MAX);
        let fitting = batch.iter().map_while(|FetchedMessage { record, .. }| {
            let length = record.size.saturating_sub(wanted.offset).min(wanted.length);
            room = room.checked_sub(length.max(1))?;
            let uid = record.uid;
            let offset = wanted.offset;
            Some((*record, ContentRange { uid, offset, length }))
        });
        let content = ranges::local_content(&self.store, group, fitting.collect());
        let content = timeout(CONTENT_WAIT_MAX, content).await.unwrap_or_default();
        if wanted.parts.permit && content.iter().filter(|chunk| chunk.last).count() < batch.len() {
            self.store.sign_permit(caller, &mut batch);
        }
        Ok(FoundMessages { answered, batch, content })
    }

    /// Returns as many of the first messages as have a small summary at hand, if that is wanted.
    async fn with_parts(
        &self,
        group: GroupId,
        caller: &Caller,
        mailbox: MailboxId,
        records: Vec<MessageRecord>,
        wanted: &WantedMessages,
    ) -> Vec<FetchedMessage> {
        if !wanted.parts.summary {
            return records.into_iter().map(messages::without_summary).collect();
        }
        let form = SummaryForm::slim_if(wanted.parts.accepts_slim);
        let described = messages::describe(
            self.store.clone(),
            Owner { group, account: caller.owner },
            mailbox,
            form,
            records,
        );
        let Ok(Ok((described, _))) = timeout(SUMMARY_WAIT_MAX, described).await else {
            return Vec::new();
        };
        let mut bytes = 0;
        let fitting = described.into_iter().take_while(|message| {
            bytes += message.summary.as_ref().map_or(0, Bytes::len);
            bytes <= BYTES_MAX as usize
        });
        fitting.collect()
    }
}

fn is_small(changes: &MailboxChanges) -> bool {
    let (Vanished::Exactly(listed) | Vanished::AllBut { present: listed }) = &changes.vanished;
    changes.changed.len().max(listed.ranges().len()) <= STATES_MAX as usize
}
