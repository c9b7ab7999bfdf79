//! Tells the webhook and the history of mail that is refused before it has an entry.

use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::support::{HistoryItem, HistoryKind, clipped};
use mailstore::webhook::{EventKind, WebhookCommand};
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;

use crate::store::AccountStore;

impl AccountStore {
    /// Queues `QuotaExceed` if a check has failed because of the quota, unless the receiver knows. Returns the result unchanged.
    pub async fn report_refusal(
        &self,
        account: AccountId,
        checked: Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        if checked == Err(Rejection::OverQuota.into()) {
            self.tally(account, HistoryKind::OverQuota.into());
            if self.options().policy.events.contains(EventKind::QuotaExceed)
                && let Err(error) = Box::pin(self.queue_refusal(account)).await
            {
                tracing::debug!(%account, %error, "failed to queue a webhook event; the next refusal tries again");
            }
        }
        checked
    }

    /// Counts a message that was refused for another reason than the quota or a script.
    pub fn tally_refusal(&self, account: AccountId, sender: &str, reason: &str) {
        let item = HistoryItem { sender: clipped(sender), ..HistoryKind::Rejected.into() };
        self.tally(account, item.with_detail(reason));
    }

    async fn queue_refusal(&self, account: AccountId) -> Result<(), StoreError> {
        let queue = self.read_account(account, |rows| Ok(read::event_queue(rows)?));
        if !queue.await?.is_over_quota {
            let command = Command::Account(AccountCommand::Webhook(WebhookCommand::ReportRefusal));
            self.propose_for(Subject::Account(account), None, command).await?;
        }
        Ok(())
    }
}
