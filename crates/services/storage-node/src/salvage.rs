//! Salvage from the last surviving node of a cluster: reads mail as it is stored, and invalidates whatever clients may
//! have cached of lost changes.

use account_store::{read_extras, tables};
use mailstore::ids::ModSeq;
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState};
use mailstore::ports::AccountExtras;
use mailstore::query::{MailboxRef, MailboxTree};
use mailstore::{AccountId, GroupId, StoreError, UidSet};
use mailstore_engine::read;

use crate::node::Node;

/// Size of one read.
const CHUNK_BYTES: u32 = 1024 * 1024;

/// A mailbox as it is stored.
#[derive(Clone, Debug)]
pub struct StoredMailbox {
    /// The mailbox.
    pub mailbox: Mailbox,
    /// Its messages, ascending by UID.
    pub messages: Vec<(MessageRecord, MessageState)>,
}

impl Node {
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
            stored.push(StoredMailbox {
                messages: messages.await?,
                mailbox,
            });
        }
        Ok(stored)
    }

    /// Returns an account's scripts, rights and annotations, and all its subscriptions.
    ///
    /// # Errors
    /// As [`stored_mailboxes`](Self::stored_mailboxes).
    pub async fn stored_extras(&self, account: AccountId) -> Result<AccountExtras, StoreError> {
        self.store
            .read_account(account, move |rows| read_extras(rows, account))
            .await
    }

    /// Returns the content of a message.
    ///
    /// # Errors
    /// [`StoreError::ContentUnavailable`] if it is corrupt or missing on this node.
    pub async fn stored_content(
        &self,
        account: AccountId,
        message: MessageRecord,
    ) -> Result<Vec<u8>, StoreError> {
        let (store, group) = (self.store.clone(), self.store.group_of(account));
        if !store.content_store().has(group, message.blob) {
            store.fetch_offloaded((group, account), message.blob).await?;
        }
        let read = move || {
            let mut bytes = Vec::new();
            while let Some(offset) = u32::try_from(bytes.len()).ok().filter(|at| *at < message.size) {
                let chunk = store
                    .content_store()
                    .read(group, message.blob, offset, CHUNK_BYTES)?;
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
    pub async fn renew_uid_validity(&self) -> Result<u64, StoreError> {
        let mut renewed = 0;
        for group in self.groups() {
            renewed += self.renew_group(group, None).await?;
        }
        Ok(renewed)
    }
}
