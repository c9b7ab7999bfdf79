//! Executes one transfer or sharing notice.

use std::collections::{BTreeMap, BTreeSet};

use account_store::MailEvent;
use accounts::AccountRouter;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::command::{Command, Subject};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::rights::SharingNotice;
use mailstore::transfer::{
    Transfer, TransferCommand, TransferId, TransferKind, TransferNumber, TransferOutcome, TransferPayload,
};
use mailstore::undelete::SelfServicePolicy;
use mailstore::{BlobId, Rejection, StoreError};
use mailstore_engine::read;

use super::Transfers;
use crate::queues::AccountQueue;
use crate::sieve_filter::NO_ACCESS;

/// Number of attempts after which a transfer fails if no replica has its content.
const CONTENT_ATTEMPTS_MAX: u32 = 32;
/// Number of attempts, in about 20 seconds, after which a transfer fails if its offloaded content cannot be read. The transfer gets
/// only one while later transfers of the account wait for it.
const OFFLOADED_ATTEMPTS_MAX: u32 = 8;

/// Number of blobs of one transfer that are copied concurrently.
const CONCURRENT_BLOBS: usize = 16;

/// An item in an account's transfer queue.
pub(super) enum TransferJob {
    Messages(Box<Transfer>),
    /// Whether mailboxes are shared with the other account.
    Notice(SharingNotice),
}

impl Transfers {
    /// Returns the next item of a queue.
    pub(super) async fn next_transfer_job(
        &self,
        queue: AccountQueue,
    ) -> Result<Option<TransferJob>, StoreError> {
        let account = Subject::Account(queue.account);
        self.store
            .query_group(queue.group, account, |rows| {
                let transfer = read::next_transfer(rows).map_err(StoreError::from)?;
                if let Some(transfer) = transfer {
                    return Ok(Some(TransferJob::Messages(Box::new(transfer))));
                }
                let notice = read::next_sharing_notice(rows).map_err(StoreError::from)?;
                Ok(notice.map(TransferJob::Notice))
            })
            .await
    }

    /// Tells another account whether mailboxes are shared with it, and commits the acknowledgement.
    pub(super) async fn send_sharing_notice(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        notice: SharingNotice,
    ) -> Result<(), StoreError> {
        let SharingNotice { account, number, .. } = notice;
        let outgoing_notice = SharingNotice { account: queue.account, ..notice };
        router.notify_sharing(account, outgoing_notice).await?;
        self.commit_transfer_command(queue, TransferCommand::SharingAcknowledged { account, number }).await
    }

    /// Executes all steps of a transfer. Any of them may already have been executed, by this node or another.
    ///
    /// # Errors
    /// If a step has to be retried. After enough `failures`, unreadable content fails the transfer instead.
    pub(super) async fn execute_transfer(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        transfer: Transfer,
        failures: u32,
    ) -> Result<(), StoreError> {
        let to = transfer.to;
        let number = transfer.number;
        let id = TransferId { from: queue.account, number };
        let is_move = transfer.kind == TransferKind::Move;
        let is_by_owner = transfer.payload.sender == Some(queue.account);
        let fallback = transfer.fallback.clone();
        let mailbox = transfer.payload.mailbox.clone();
        let event = Box::new(describe(&transfer));
        let copied = self.copy_contents(router, queue, transfer).await;
        let is_in_the_way =
            matches!(copied, Err(StoreError::OffloadUnavailable)) && self.has_later_transfers(queue).await?;
        let gives_up = |error: &StoreError| match error {
            StoreError::ContentUnavailable => failures >= CONTENT_ATTEMPTS_MAX,
            // The source keeps the messages, and a script's copy has no client that could repeat it.
            StoreError::OffloadUnavailable => {
                (is_in_the_way || failures >= OFFLOADED_ATTEMPTS_MAX) && fallback.is_none()
            }
            _ => false,
        };
        // Content must always arrive before the reference to it.
        let command = match copied {
            Ok(payload) => TransferCommand::Receive { transfer: id, payload },
            Err(error) if gives_up(&error) => {
                TransferCommand::Refuse { transfer: id, reason: Rejection::ContentLost }
            }
            Err(error) => return Err(error),
        };
        let outcome = router.deliver_transfer(to, command).await?;
        with_outcome(*event, &outcome).log(queue.account);
        match (&outcome, fallback) {
            (Ok(_), _) => {}
            (Err(rejection), None) => {
                tracing::info!(account = %queue.account, %to, %rejection, "the target account rejected a transfer");
            }
            (Err(rejection), Some(fallback)) => {
                let owner = router.account_show(&AccountSelector::Id(to)).await;
                let owner =
                    owner.map_or_else(|_| to.to_string(), |info| info.account.address.as_str().to_owned());
                let cause = format!(
                    "Cannot file into the shared mailbox \"{mailbox}\" of {owner}: {}.",
                    public_reason(rejection)
                );
                let kept = self
                    .fallbacks
                    .fall_back(queue.account, &fallback, Vec::new(), &cause, Some(number))
                    .await;
                match kept {
                    // It can never be stored, and would block all later transfers of the account.
                    Err(error) if *rejection == Rejection::ContentLost => {
                        tracing::error!(
                            account = %queue.account, %error,
                            "no replica has the content of a filed message; it is lost"
                        );
                    }
                    kept => kept?,
                }
                tracing::warn!(account = %queue.account, owner = %to, %rejection, "fileinto a shared mailbox failed");
            }
        }
        // A disaster must not keep the removal from the queue, but lose the arrival.
        let group = self.store.group_of(to);
        let is_safe =
            outcome.is_err() || group == queue.group || self.store.replication().is_on_standby(group).await;
        let undelete = match self.store.undelete_policy() {
            // A colleague's mail client deletes by moving to their own Trash, where the owner and the members cannot get the message back.
            Some(policy) if is_move && (!is_safe || !is_by_owner || self.has_members(queue).await?) => {
                Some(policy.clone())
            }
            Some(_) | None => None,
        };
        self.settle(queue, number, outcome, undelete).await
    }

    async fn has_members(&self, queue: AccountQueue) -> Result<bool, StoreError> {
        self.store.read_account(queue.account, |rows| Ok(!read::members(rows)?.is_empty())).await
    }

    async fn has_later_transfers(&self, queue: AccountQueue) -> Result<bool, StoreError> {
        self.store.read_account(queue.account, |rows| Ok(read::transfer_count(rows)? > 1)).await
    }

    /// Copies the content to the target account's group, decrypted from the source account's key. Returns the payload
    /// with the blob ids that apply there.
    async fn copy_contents(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        transfer: Transfer,
    ) -> Result<TransferPayload, StoreError> {
        let Transfer { to, mut payload, .. } = transfer;
        let blobs: BTreeSet<BlobId> = payload.messages.iter().map(|message| message.blob).collect();
        let copied = stream::iter(blobs).map(|blob| async move {
            // No body is offloaded while a transfer is queued.
            self.store.store_offloaded_again(queue.group, queue.account, blob).await?;
            let plain = self.store.content_store().decrypt(queue.group, blob).await?;
            router.bring_content(to, plain, queue.group).await?;
            Ok::<_, StoreError>((blob, plain))
        });
        let names: BTreeMap<BlobId, BlobId> = copied.buffer_unordered(CONCURRENT_BLOBS).try_collect().await?;
        for message in &mut payload.messages {
            message.blob = names.get(&message.blob).copied().unwrap_or(message.blob);
        }
        Ok(payload)
    }

    /// Commits the outcome of a transfer in the source account.
    async fn settle(
        &self,
        queue: AccountQueue,
        number: TransferNumber,
        outcome: TransferOutcome,
        undelete: Option<SelfServicePolicy>,
    ) -> Result<(), StoreError> {
        let reason = outcome.as_ref().map_or_else(ToString::to_string, |_| "it has arrived".to_owned());
        self.commit_transfer_command(queue, TransferCommand::Settle { number, outcome, undelete }).await?;
        tracing::info!(account = %queue.account, number = number.0, reason, "removed a transfer from its queue");
        Ok(())
    }

    async fn commit_transfer_command(
        &self,
        queue: AccountQueue,
        command: TransferCommand,
    ) -> Result<(), StoreError> {
        self.store
            .propose_for(Subject::Account(queue.account), None, Command::Transfer(command))
            .await
            .map(drop)
    }
}

/// Returns the mail log event of a transfer, without its outcome.
fn describe(transfer: &Transfer) -> MailEvent {
    let mut event = MailEvent {
        actor: transfer.payload.sender,
        to_account: Some(transfer.to),
        to_mailbox: Some(transfer.payload.mailbox.clone()),
        transfer: Some(transfer.number.0),
        ..MailEvent::new("transferred", "transfer")
    };
    let messages = &transfer.payload.messages;
    if transfer.payload.filing.is_some() {
        // A message that a script filed has no source mailbox.
        event.email_id = messages.first().map(|message| message.email_id);
    } else {
        event.mailbox_id = Some(transfer.mailbox);
        event.uids = Some(messages.iter().map(|message| message.uid).collect());
    }
    event
}

fn with_outcome(event: MailEvent, outcome: &TransferOutcome) -> MailEvent {
    match outcome {
        Ok(copied) => {
            MailEvent { to_mailbox_id: Some(copied.target), to_uids: Some(copied.uids.clone()), ..event }
        }
        Err(_) => MailEvent { event: "transfer_refused", ..event },
    }
}

/// Returns the reason for a refusal as the user may see it. It does not reveal which accounts and mailboxes exist (RFC 4314 §6).
fn public_reason(rejection: &Rejection) -> String {
    match rejection {
        Rejection::NoSuchAccount
        | Rejection::AccountNotActive
        | Rejection::NoSuchMailbox
        | Rejection::NotPermitted => NO_ACCESS.to_owned(),
        other => other.to_string(),
    }
}
