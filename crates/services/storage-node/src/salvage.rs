//! Salvage from the last surviving node of a cluster: reads mail as it is stored, and invalidates whatever clients may
//! have cached of lost changes.

use account_store::{read_extras, tables};
use bytes::Bytes;
use mailstore::command::AccountCommand;
use mailstore::ids::ModSeq;
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState};
use mailstore::numbering::NumberingCommand;
use mailstore::ports::{AccountExtras, DeliveryContent, StoredBlob};
use mailstore::query::{MailboxRef, MailboxTree};
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId, StoreError, UidSet};
use mailstore_engine::read;
use topology::FeatureLevel;

use crate::node::Node;

/// Size of one read.
const CHUNK_BYTES: u32 = 1024 * 1024;

/// A mailbox as it is stored.
#[derive(Clone, Debug)]
pub struct StoredMailbox {
    /// The mailbox.
    pub mailbox: Mailbox,
    /// The mailbox's messages, ascending by UID.
    pub messages: Vec<(MessageRecord, MessageState)>,
}

/// An accepted message that waits in an account's queue, and may be in no mailbox.
#[derive(Clone, Debug)]
pub struct QueuedMessage {
    /// The message's number in the account.
    pub number: u64,
    /// When it was queued.
    pub created: Timestamp,
    /// Whom it has yet to reach.
    pub destination: String,
    /// Header fields that precede the content.
    pub head: Bytes,
    /// The content.
    pub content: DeliveryContent,
    /// The outgoing mail, unless a script has filed the message into another account.
    pub mail: Option<mailstore::outgoing::OutgoingMail>,
}

impl Node {
    /// Returns the copies for targets, the redirects, and the copies that scripts have filed into other accounts.
    ///
    /// # Errors
    /// As [`stored_mailboxes`](Self::stored_mailboxes).
    pub async fn queued_messages(&self, account: AccountId) -> Result<Vec<QueuedMessage>, StoreError> {
        let queues = self.store.read_messages(account, u64::MAX, |rows| {
            Ok((read::outgoing_after(rows, None, usize::MAX)?, read::transfers(rows)?))
        });
        let (mut outgoing, transfers) = queues.await?;
        outgoing.retain(|queued| queued.mail.notify_owner || queued.mail.expansion.is_some());
        let outgoing = outgoing.into_iter().map(|queued| QueuedMessage {
            mail: Some(queued.mail.clone()),
            number: queued.number.0,
            created: queued.created,
            destination: queued
                .mail
                .recipients
                .into_iter()
                .map(|to| to.address)
                .collect::<Vec<_>>()
                .join(", "),
            head: queued.mail.head,
            content: queued.mail.content,
        });
        // A script files one message. The messages of other transfers are still in their mailboxes.
        let filed = transfers.into_iter().filter(|transfer| transfer.fallback.is_some());
        let filed = filed.filter_map(|transfer| {
            let message = transfer.payload.messages.first()?;
            let mailbox = &transfer.payload.mailbox;
            let blob = message.blob;
            let size = message.size;
            Some(QueuedMessage {
                number: transfer.number.0,
                created: Timestamp(transfer.number.0),
                destination: format!("{mailbox} of account {}", transfer.to),
                head: Bytes::new(),
                mail: None,
                content: DeliveryContent::Stored(StoredBlob { blob, size }),
            })
        });
        Ok(outgoing.chain(filed).collect())
    }

    /// Returns an account with its credentials, which listings leave out.
    ///
    /// # Errors
    /// As [`stored_mailboxes`](Self::stored_mailboxes).
    pub async fn stored_account(
        &self,
        account: AccountId,
    ) -> Result<mailstore::account::Account, StoreError> {
        self.store.read_account(account, tables::account).await
    }

    /// Lists the groups of which this node has a replica.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.store.replication().groups()
    }

    /// Returns all mailboxes of an account with the records and flags of their messages. Virtual mailboxes are omitted,
    /// since their messages are stored in others.
    ///
    /// # Errors
    /// If this node does not lead the account's group, or its rows cannot be read.
    pub async fn stored_mailboxes(&self, account: AccountId) -> Result<Vec<StoredMailbox>, StoreError> {
        let tree: MailboxTree = self
            .store
            .read_account(account, |rows| read::mailbox_tree(rows).map_err(StoreError::from))
            .await?;
        let mut stored = Vec::new();
        let mailboxes = tree.entries.into_iter().filter_map(|entry| entry.mailbox);
        for mailbox in mailboxes.filter(|mailbox| !mailbox.is_virtual) {
            let id = mailbox.id;
            let messages = self.store.read_messages(account, u64::MAX, move |rows| {
                let states = tables::changes(rows, &MailboxRef::Id(id), ModSeq::ZERO)?.changed;
                let uids: UidSet = states.iter().map(|state| state.uid).collect();
                let records = read::messages(rows, id, &uids, states.len()).map_err(StoreError::from)?;
                Ok(records.into_iter().zip(states).collect())
            });
            stored.push(StoredMailbox { messages: messages.await?, mailbox });
        }
        Ok(stored)
    }

    /// Returns an account's scripts, rights and annotations, and all its subscriptions.
    ///
    /// # Errors
    /// As [`stored_mailboxes`](Self::stored_mailboxes).
    pub async fn stored_extras(&self, account: AccountId) -> Result<AccountExtras, StoreError> {
        self.store.read_account(account, move |rows| read_extras(rows, account)).await
    }

    /// Returns the content of a message.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] if it is corrupt or missing on this node.
    pub async fn stored_content(
        &self,
        account: AccountId,
        message: StoredBlob,
    ) -> Result<Vec<u8>, StoreError> {
        let store = self.store.clone();
        let group = self.store.group_of(account);
        if !store.content_store().has(group, message.blob) {
            store.fetch_offloaded(group, account, message.blob).await?;
        }
        let read = move || {
            let mut bytes = Vec::new();
            while let Some(offset) = u32::try_from(bytes.len()).ok().filter(|at| *at < message.size) {
                let chunk = store.content_store().read(group, message.blob, offset, CHUNK_BYTES)?;
                if chunk.is_empty() {
                    return Err(StoreError::ContentUnavailable);
                }
                bytes.extend_from_slice(&chunk);
            }
            Ok(bytes)
        };
        self.store.content_pool().run(read).await?
    }

    /// Increases the UIDVALIDITY of every mailbox of every local account, so that clients discard cached state from
    /// lost changes, and skips the IDs that those may have assigned. Returns the number of accounts.
    ///
    /// # Errors
    /// If this node does not lead a group. A retry changes the first accounts again, which is harmless.
    pub(crate) async fn renew_uid_validity(&self) -> Result<u64, StoreError> {
        let command = if self.store.feature_level() >= FeatureLevel::TAKEOVERS {
            AccountCommand::Numbering(NumberingCommand::TakeOver)
        } else {
            AccountCommand::RenewUidValidity
        };
        let mut renewed = 0;
        for group in self.groups() {
            renewed += self.change_accounts(group, |_| std::future::ready(Ok(vec![command.clone()]))).await?;
        }
        Ok(renewed)
    }
}
