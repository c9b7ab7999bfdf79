//! Reports delivery status: to the sender by a DSN, or to the account's owner if none can be sent.

use std::time::Duration;

use account_store::tables;
use mailstore::outgoing::{Outgoing, OutgoingMail, OutgoingRecipient};
use mailstore::script::TrackingKey;
use mailstore::{ErrorKind, StoreError};
use replicas::random;

use super::Outbox;
use super::original::Original;
use super::report::{Report, ReportRecipient};
use super::send::Attempt;
use super::status::RecipientStatus;
use crate::owner_notices::OwnerNotice;
use crate::queues::AccountQueue;

/// How long a failure notice to the owner is deduplicated. It only has to last until the mail's status is committed.
const DEDUPLICATION_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// The delivery status of a message for each recipient.
pub(super) type RecipientStatuses<'a> = [(&'a OutgoingRecipient, RecipientStatus)];

impl Outbox {
    /// Reports the delivery status, if anyone should be notified. Returns the DSN to queue for the sender.
    ///
    /// # Errors
    /// If the account's owner should be notified and that failed.
    pub(super) async fn report_status(
        &self,
        queue: AccountQueue,
        attempt: &Attempt,
        statuses: &RecipientStatuses<'_>,
    ) -> Result<Option<OutgoingMail>, StoreError> {
        let mail = &attempt.outgoing.mail;
        let has_sender = !mail.sender.is_empty();
        if has_sender && !attempt.is_unreachable {
            return Ok(self.report(queue, &attempt.outgoing, statuses).await);
        }
        let is_wanted = statuses.iter().any(|(recipient, status)| status.is_reported(recipient));
        if ((has_sender && is_wanted) || mail.notify_owner)
            && self.report_to_owner(queue, &attempt.outgoing, statuses).await?
        {
            self.count_returned();
        }
        Ok(None)
    }

    /// Returns the DSN for the sender, if they requested one and no other server sends it.
    pub(super) async fn report(
        &self,
        queue: AccountQueue,
        outgoing: &Outgoing,
        statuses: &RecipientStatuses<'_>,
    ) -> Option<OutgoingMail> {
        let wanted = statuses.iter().filter(|(recipient, status)| status.is_reported(recipient));
        let wanted: Vec<_> = wanted.cloned().collect();
        if wanted.is_empty() {
            return None;
        }
        let report = self.report_for(queue, ReportRecipient::Sender, outgoing, &wanted).await;
        Some(report.mail())
    }

    /// Stores a report in INBOX. It is not sent anywhere, so it cannot bounce. Returns whether it was stored now.
    pub(super) async fn report_to_owner(
        &self,
        queue: AccountQueue,
        outgoing: &Outgoing,
        statuses: &RecipientStatuses<'_>,
    ) -> Result<bool, StoreError> {
        let failures: Vec<_> = statuses.iter().filter(|(_, status)| status.is_failure()).cloned().collect();
        if failures.is_empty() {
            return Ok(false);
        }
        let owner = self.store.read_account(queue.account, tables::account).await?.address;
        let reader = ReportRecipient::Owner(owner.as_str());
        let report = self.report_for(queue, reader, outgoing, &failures).await;
        let recipients: Vec<&str> = failures.iter().map(|(to, _)| to.address.as_str()).collect();
        let number = outgoing.number.0.to_be_bytes();
        let recipients = recipients.join("\0");
        let notice = OwnerNotice {
            bytes: report.message_bytes().into(),
            about: TrackingKey::of(&[b"undelivered", &number, recipients.as_bytes()]),
            pause: DEDUPLICATION_PERIOD,
        };
        match self.notifier.notify_owner(queue.account, notice).await {
            // The account was removed, so there is no one to notify.
            Err(StoreError::Rejected(rejection)) if rejection.kind() != ErrorKind::Transient => {
                tracing::info!(
                    account = %queue.account, %rejection,
                    "failed to store a bounce for the account's owner; dropping it"
                );
                Ok(false)
            }
            stored => stored,
        }
    }

    async fn report_for<'a>(
        &'a self,
        queue: AccountQueue,
        reader: ReportRecipient<'a>,
        outgoing: &'a Outgoing,
        statuses: &'a RecipientStatuses<'a>,
    ) -> Report<'a> {
        let original = Original::read(&self.store, queue, &outgoing.mail).await.ok();
        Report {
            host_name: &self.options.host_name,
            reader,
            outgoing,
            statuses,
            returned: original.map(|original| original.returned(outgoing.mail.reported)),
            now: self.store.environment().now(),
            name: random(self.store.environment()),
        }
    }
}
