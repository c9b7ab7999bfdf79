//! The implicit keep after a failed action (RFC 5228 §2.10.6).
//!
//! An action that cannot even be queued is replaced by a keep in the entry of the delivery. One that is queued carries a
//! [`Fallback`]. When it fails, one entry stores the message and remembers the fallback's key, and only then is the action
//! removed from its queue. A leader that dies in between loses nothing, and its successor finds the key and stores no second copy.

use std::time::Duration;

use account_store::{AccountStore, MailEvent, Proposal, tables};
use mailstore::account::AccountState;
use mailstore::command::{Command, DeliveredCopy, InlineBlob, MessageCommand, NewDelivery};
use mailstore::fallback::{Fallback, FallbackCopy};
use mailstore::name::MailboxName;
use mailstore::script::TrackingRecord;
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;
use mailstore::{AccountId, Rejection, StoreError};

use crate::decision::failure_of;
use crate::mail_log::{DecisionLog, log_committed};

/// How long a key is remembered beyond the lifetime of queued mail, to cover retries and outages.
const KEY_MARGIN: Duration = Duration::from_secs(2 * 24 * 3600);

/// Stores the messages of queued actions that have failed.
#[derive(Clone)]
pub(crate) struct Fallbacks {
    pub(crate) store: AccountStore,
    /// The longest time for which an action stays queued.
    pub(crate) queued_max: Duration,
}

impl Fallbacks {
    /// Returns until when the key of a fallback has to be remembered: as long as another action for the message can be queued.
    pub(crate) fn key_expiry(&self) -> Timestamp {
        self.store.steady_now().after(self.queued_max).after(KEY_MARGIN)
    }

    /// Handles the permanent failure of a queued action: stores the message, regardless of quota, unless the account has it, and
    /// records the cause for the script. It may be repeated. `inline_blobs` is content of the copy that is not stored yet.
    ///
    /// # Errors
    /// When the message could not be stored. The action has to stay queued then.
    pub(crate) async fn fall_back(
        &self,
        account: AccountId,
        fallback: &Fallback,
        inline_blobs: Vec<InlineBlob>,
        cause: &str,
        transfer: Option<TransferNumber>,
    ) -> Result<(), StoreError> {
        let source = fallback.source.clone();
        let record = NewDelivery {
            failed_script: source.map(|source| failure_of(source, cause, self.store.steady_now())),
            ..NewDelivery::default()
        };
        let Some(copy) = &fallback.copy else {
            if record.failed_script.is_some()
                && let Err(error) = self.commit_fallback(account, transfer, record, Vec::new()).await
            {
                tracing::info!(%account, %error, "failed to record a failed Sieve action for its script");
            }
            return Ok(());
        };
        let mut delivery = self.delivery_of_fallback(copy, record);
        let mut stored =
            self.commit_fallback(account, transfer, delivery.clone(), inline_blobs.clone()).await;
        if let Err(StoreError::Rejected(
            Rejection::NoSuchMailbox | Rejection::VirtualMailbox | Rejection::TooManyKeywords,
        )) = stored
        {
            for copy in &mut delivery.copies {
                copy.mailbox = MailboxName::inbox();
                copy.create = true;
                copy.message.flags.keywords.clear();
            }
            stored = self.commit_fallback(account, transfer, delivery, inline_blobs).await;
        }
        match stored {
            Ok(()) => {
                tracing::warn!(%account, "a queued Sieve action failed permanently; the message was stored in the account");
                Ok(())
            }
            // Another action for the same message, or an earlier leader, has stored it.
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => Ok(()),
            Err(StoreError::Rejected(Rejection::AccountNotActive))
                if self.is_past_restore(account).await? =>
            {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    fn delivery_of_fallback(&self, copy: &FallbackCopy, record: NewDelivery) -> NewDelivery {
        NewDelivery {
            copies: vec![DeliveredCopy {
                mailbox: copy.mailbox.clone(),
                message: copy.message.clone(),
                create: false,
            }],
            tracking_records: vec![TrackingRecord {
                key: copy.key,
                until: self.key_expiry(),
                was_known: false,
            }],
            beyond_quota: true,
            ..record
        }
    }

    async fn commit_fallback(
        &self,
        account: AccountId,
        transfer: Option<TransferNumber>,
        delivery: NewDelivery,
        inline_blobs: Vec<InlineBlob>,
    ) -> Result<(), StoreError> {
        let event =
            MailEvent { transfer: transfer.map(|number| number.0), ..MailEvent::new("stored", "fallback") };
        let events = DecisionLog::default().destinations(&event, &delivery);
        let command = Command::Message(MessageCommand::Deliver(delivery));
        let committed = self.store.propose(Proposal::with_content(account, command, inline_blobs));
        committed.await?;
        log_committed(&self.store, account, events).await;
        Ok(())
    }

    /// Returns whether a removed account is due to be purged. Until then it can be restored, so its messages stay queued.
    async fn is_past_restore(&self, account: AccountId) -> Result<bool, StoreError> {
        Ok(match self.store.read_account(account, tables::account).await?.state {
            AccountState::Removed { purge_after } => purge_after <= self.store.environment().expiry_now(),
            AccountState::Active | AccountState::Suspended => false,
        })
    }
}
