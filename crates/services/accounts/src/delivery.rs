//! The delivery port, and what a sender is told of a failure.

use async_trait::async_trait;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Delivery, DeliveryUpload, Recipient, RecipientRefusal};
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::recipients::Purpose;

#[async_trait]
impl Delivery for AccountRouter {
    async fn resolve(&self, address: &EnvelopeAddress, size: u64) -> Result<Recipient, RecipientRefusal> {
        Box::pin(self.for_mta().resolve_recipient(address, Purpose::Delivery(size))).await
    }

    async fn record_refusal(&self, account: AccountId, sender: &str, reason: &str) {
        let router = self.for_mta();
        let recorded = router.at_leader(account, |node| async move {
            node.record_refusal(account, sender.to_owned(), reason.to_owned()).await
        });
        if let Err(error) = recorded.await {
            tracing::info!(%account, %error, "failed to add a refused message to the history");
        }
    }

    async fn upload(
        &self,
        recipients: &[Recipient],
        size: u64,
    ) -> Result<Box<dyn DeliveryUpload>, StoreError> {
        self.for_mta().begin_delivery(recipients, size).await
    }
}

/// Returns what a sender is told about an error.
#[must_use]
pub fn refusal(error: &StoreError) -> RecipientRefusal {
    match error {
        StoreError::Rejected(rejection) => rejected(rejection),
        StoreError::NoSpace => RecipientRefusal::NoSpace,
        StoreError::SourceUnavailable(_) => RecipientRefusal::Undecided,
        StoreError::Unauthorized
        | StoreError::Unavailable(_)
        | StoreError::NotLeader { .. }
        | StoreError::WrongGroup { .. }
        | StoreError::Overloaded
        | StoreError::OutcomeUnknown
        | StoreError::ContentUnavailable
        | StoreError::OffloadUnavailable
        | StoreError::Limit(_)
        | StoreError::Refused(_)
        | StoreError::Internal(_) => RecipientRefusal::Temporary,
    }
}

/// Only a nonexistent account bounces mail. Any other rejection may be transient, so the sending MTA retries.
fn rejected(rejection: &Rejection) -> RecipientRefusal {
    match rejection {
        Rejection::OverQuota => RecipientRefusal::OverQuota,
        Rejection::NoSuchAccount
        | Rejection::NoSuchAddress
        | Rejection::AccountNotActive
        | Rejection::AccountState => RecipientRefusal::Unknown,
        Rejection::AccountExists
        | Rejection::AddressTaken
        | Rejection::NoSuchMailbox
        | Rejection::NoSuchMessage
        | Rejection::MailboxExists
        | Rejection::MailboxHasChildren
        | Rejection::Inbox
        | Rejection::Name(_)
        | Rejection::RenameBelowItself
        | Rejection::SpecialUseTaken
        | Rejection::TooManyKeywords
        | Rejection::TooManyMailboxes
        | Rejection::TooManyMessages
        | Rejection::UidsExhausted
        | Rejection::Secret
        | Rejection::MessageTooLarge
        | Rejection::OutcomeUnknown
        | Rejection::MessagesInTransfer
        | Rejection::TransferQueueFull
        | Rejection::ContentLost
        | Rejection::AnnotationTooLarge
        | Rejection::TooManyAnnotations
        | Rejection::NotPermitted
        | Rejection::TooManyGrants
        | Rejection::VirtualMailbox
        | Rejection::MailboxHasMessages
        | Rejection::NoSuchScript
        | Rejection::ScriptExists
        | Rejection::ScriptActive
        | Rejection::ScriptTooLarge
        | Rejection::TooManyScripts
        | Rejection::TooManyAliases
        | Rejection::UnusableAddress
        | Rejection::AppPassword(_)
        | Rejection::DecisionConflict
        | Rejection::OutgoingQueueFull
        | Rejection::ImapSieveQueueFull
        | Rejection::BeingRestored
        | Rejection::ImpliedMessageLimit
        | Rejection::Border(_)
        | Rejection::Forwarding(_)
        | Rejection::Members(_)
        | Rejection::Domain(_)
        | Rejection::SlotMoving
        | Rejection::WrongGroup
        | Rejection::SlotStep => RecipientRefusal::Temporary,
    }
}
