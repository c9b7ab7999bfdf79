//! Reads an account for an archive. A stream cannot be resumed, so each call waits out a failover.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::message::EmailId;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{AccountSelector, Export, ExportItem, ExportQuery, ExportedMessage};
use mailstore::{ErrorKind, MailboxId, StoreError, Uid, UidSet};
use tokio::time::{Instant, sleep};

use crate::account::complete::find;

/// For how long a call is repeated.
const OUTAGE_MAX: Duration = Duration::from_mins(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Where the content of a message is.
#[derive(Clone, Copy)]
pub(super) enum ContentAt {
    Mailbox(MailboxId, Uid, EmailId),
    Queue(OutgoingNumber),
}

pub(super) struct PatientReader {
    pub(super) storage: Arc<dyn Export>,
    pub(super) account: AccountSelector,
}

impl PatientReader {
    pub(super) async fn items(&self) -> Result<Vec<ExportItem>, StoreError> {
        patiently(|| self.storage.export_items(&self.account)).await
    }

    /// Reads one batch of messages. Only the last may be truncated.
    pub(super) async fn batch(
        &self,
        mailbox: MailboxId,
        uids: UidSet,
        offset: u32,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        let query = ExportQuery { mailbox, uids, content_offset: Some(offset) };
        patiently(|| self.storage.export_messages(&self.account, query.clone())).await
    }

    /// Reads at least one byte of a message, from an offset before its end.
    pub(super) async fn piece(&self, content: ContentAt, offset: u32) -> Result<Bytes, StoreError> {
        let piece = match content {
            ContentAt::Mailbox(mailbox, uid, id) => {
                let batch = self.batch(mailbox, UidSet::range(uid, uid), offset).await?;
                find(&batch, uid, id)?.message.content.clone()
            }
            ContentAt::Queue(number) => {
                patiently(|| self.storage.export_queued(&self.account, number, offset)).await?
            }
        };
        if piece.is_empty() { Err(StoreError::ContentUnavailable) } else { Ok(piece) }
    }
}

async fn patiently<T, F>(call: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let deadline = Instant::now() + OUTAGE_MAX;
    loop {
        match call().await {
            Err(error) if error.kind() == ErrorKind::Transient && Instant::now() < deadline => {}
            result => return result,
        }
        sleep(RETRY_PAUSE).await;
    }
}
