//! Transfers of messages between accounts: calls between storage nodes, and the administration API.

use mailstore::command::{Command, Subject};
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, StartedTransfer, TransferRequest};
use mailstore::rights::SharingNotice;
use mailstore::transfer::{NewTransfer, TransferCommand, TransferNumber, TransferOutcome, TransferState};
use mailstore::{
    AccountId, BlobId, ErrorKind, GroupId, MailboxId, Rejection, Reply, StoreError, Uid, UidSet,
};

use crate::router::Router;

impl Router {
    /// Copies a blob from another group and makes it durable on a quorum of the account's group.
    ///
    /// # Errors
    /// When durability is not confirmed.
    pub async fn bring_content(
        &self,
        account: AccountId,
        blob: BlobId,
        from: GroupId,
    ) -> Result<(), StoreError> {
        self.at_leader(account, |node| async move { node.copy_content_from_group(account, blob, from).await })
            .await
    }

    /// Delivers a transfer to an account, or tells it that the transfer is cancelled. Returns the account's outcome,
    /// which is the same on every retry.
    pub async fn deliver_transfer(
        &self,
        account: AccountId,
        command: TransferCommand,
    ) -> Result<TransferOutcome, StoreError> {
        // The transfer has its own id, which the account retains longer than a request id.
        let subject = &Subject::Account(account);
        let command = &Command::Transfer(command);
        let reply = self.at_leader(account, |node| async move {
            node.propose(subject.clone(), None, command.clone()).await
        });
        match reply.await {
            Ok(Reply::Copied(copied)) => Ok(Ok(copied)),
            Ok(other) => Err(StoreError::Internal(format!("unexpected reply to a transfer: {other:?}"))),
            Err(StoreError::Rejected(rejection)) if rejection.kind() != ErrorKind::Transient => {
                Ok(Err(rejection))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns whether a mailbox of `owner` exists and scripts of `user` may file messages into it.
    pub async fn may_file_into(
        &self,
        owner: AccountId,
        user: AccountId,
        mailbox: &MailboxName,
    ) -> Result<bool, StoreError> {
        self.at_leader(owner, |node| async move { node.may_file_into(owner, user, mailbox).await }).await
    }

    /// Notifies an account of whether another one shares mailboxes with it. A permanent rejection is logged and not
    /// retried.
    pub async fn notify_sharing(&self, account: AccountId, notice: SharingNotice) -> Result<(), StoreError> {
        self.notify(account, TransferCommand::RecordSharing(notice)).await
    }

    /// Notifies an account that one of its grantees was deleted.
    pub async fn notify_grantee_deleted(
        &self,
        account: AccountId,
        deleted: AccountId,
    ) -> Result<(), StoreError> {
        self.notify(account, TransferCommand::RemoveGrantee(deleted)).await
    }

    async fn notify(&self, account: AccountId, command: TransferCommand) -> Result<(), StoreError> {
        let command = &Command::Transfer(command);
        let result = self.at_leader(account, |node| async move {
            node.propose(Subject::Account(account), None, command.clone()).await
        });
        match result.await {
            Err(StoreError::Rejected(rejection)) if rejection.kind() != ErrorKind::Transient => {
                tracing::info!(%account, %rejection, "account rejected a sharing update; dropping it");
                Ok(())
            }
            result => result.map(drop),
        }
    }

    /// See [`Administration::transfer_begin`](mailstore::ports::Administration::transfer_begin).
    ///
    /// # Errors
    /// A rejection or a storage error.
    pub async fn begin_transfer(
        &self,
        from: &AccountSelector,
        order: TransferRequest,
    ) -> Result<StartedTransfer, StoreError> {
        let from = self.select(from).await?;
        let to = self.select(&order.to).await?;
        // The target must already exist, so that it is not created while the messages are in transit.
        self.at_leader(to, |node| async move { node.account(to).await }).await?;
        let new = NewTransfer {
            kind: order.kind,
            mailbox: self.mailbox_of(from, &order.mailbox).await?,
            uids: UidSet::range(order.first, order.last),
            to,
            target: order.target,
            sender: None,
            requires_all: false,
        };
        let begin = Command::Transfer(TransferCommand::Begin(new));
        match self.propose(Subject::Account(from), begin).await? {
            Reply::TransferBegun(begun) => Ok(StartedTransfer {
                number: begun.number,
                messages: begun.uids.len(),
                next: if begun.more { begun.uids.last().and_then(Uid::next) } else { None },
            }),
            other => Err(StoreError::Internal(format!("unexpected reply to a new transfer: {other:?}"))),
        }
    }

    async fn mailbox_of(&self, account: AccountId, name: &MailboxName) -> Result<MailboxId, StoreError> {
        let tree = self.at_leader(account, |node| async move { node.account_tree(account).await });
        let entries = tree.await?.entries.into_iter();
        let mut named = entries.filter(|entry| entry.name == *name);
        let mailbox = named.find_map(|entry| entry.mailbox);
        mailbox.map(|mailbox| mailbox.id).ok_or_else(|| Rejection::NoSuchMailbox.into())
    }

    /// See [`Administration::transfer_arrived`](mailstore::ports::Administration::transfer_arrived).
    ///
    /// # Errors
    /// Why the transfer has failed, or a storage error.
    pub async fn has_arrived(
        &self,
        from: &AccountSelector,
        number: TransferNumber,
    ) -> Result<bool, StoreError> {
        let from = self.select(from).await?;
        let state = self.at_leader(from, |node| async move { node.transfer_state(from, number).await });
        match state.await? {
            Some(TransferState::Waiting) => Ok(false),
            Some(TransferState::Settled(outcome)) => Ok(outcome.map(|_| true)?),
            None => Err(StoreError::OutcomeUnknown),
        }
    }
}
