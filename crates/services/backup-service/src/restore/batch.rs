//! Stores a batch of messages that have been read from the backup.

use std::collections::BTreeMap;

use accounts::MessageIdentity;
use mailstore::import::Uidl;
use mailstore::message::MessageRecord;
use mailstore::ports::{AccountSelector, MessageWithContent, in_batches};
use mailstore::{BlobId, MailboxId, ReachedLimit, Rejection, StoreError, Uid};
use tokio::sync::Notify;

use super::Restorer;

/// A message that is ready to be stored.
pub(super) struct Prepared {
    saved_uid: Uid,
    message: MessageWithContent,
    identity: Option<MessageIdentity>,
}

/// The result of a batch. UIDs are those in the backup.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) stored: u64,
    pub(super) present: usize,
    pub(super) lost: Vec<(Uid, BlobId)>,
    pub(super) refused: Vec<(Uid, Rejection)>,
    pub(super) keywords_dropped: u32,
}

impl Restorer {
    /// Given the stored UIDLs of its mailbox, the message keeps its identity.
    pub(super) fn prepare(
        saved: &MessageRecord,
        mut message: MessageWithContent,
        uidls: Option<&BTreeMap<Uid, Uidl>>,
    ) -> Prepared {
        message.uidl = uidls.and_then(|uidls| uidls.get(&saved.uid).cloned());
        let identity =
            uidls.map(|_| MessageIdentity { email_id: saved.email_id, joined_thread: saved.joined_thread });
        Prepared { saved_uid: saved.uid, message, identity }
    }

    /// Stores messages. If several are rejected together, they are tried one by one.
    pub(super) async fn store(
        &self,
        account: &AccountSelector,
        mailbox: MailboxId,
        messages: Vec<Prepared>,
        outcome: &mut Outcome,
        waits: &Notify,
    ) -> Result<(), StoreError> {
        // A message without a UID would be stored twice by a retry, so each call must then be a single change.
        let lengths = if messages.iter().all(|prepared| prepared.message.uid.is_some()) {
            vec![messages.len()]
        } else {
            in_batches(contents(&messages)).iter().map(Vec::len).collect()
        };
        let mut rest = &messages[..];
        for length in lengths.into_iter().filter(|length| *length > 0) {
            let (batch, later) = rest.split_at(length);
            rest = later;
            match self.import(account, mailbox, batch, outcome, waits).await {
                Err(StoreError::Rejected(rejection)) if rejection != Rejection::OutcomeUnknown => {}
                imported => {
                    imported?;
                    continue;
                }
            }
            for prepared in batch {
                match self.import(account, mailbox, std::slice::from_ref(prepared), outcome, waits).await {
                    Err(StoreError::Rejected(rejection)) => {
                        outcome.refused.push((prepared.saved_uid, rejection))
                    }
                    imported => imported?,
                }
            }
        }
        Ok(())
    }

    /// Imports messages as soon as the disks have room.
    async fn import(
        &self,
        account: &AccountSelector,
        mailbox: MailboxId,
        batch: &[Prepared],
        outcome: &mut Outcome,
        waits: &Notify,
    ) -> Result<(), StoreError> {
        let reply = loop {
            let messages =
                batch.iter().map(|prepared| (prepared.message.clone(), prepared.identity)).collect();
            match self.service.router.restore_messages(account, mailbox, messages).await {
                // The call has waited, and has stored nothing.
                Err(StoreError::Limit(ReachedLimit::Offloading)) => waits.notify_one(),
                reply => break reply?,
            }
        };
        outcome.stored += batch.len() as u64;
        outcome.keywords_dropped += reply.keywords_dropped;
        Ok(())
    }
}

fn contents(messages: &[Prepared]) -> Vec<MessageWithContent> {
    messages.iter().map(|prepared| prepared.message.clone()).collect()
}
