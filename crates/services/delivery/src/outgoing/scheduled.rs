//! Decides whether a message that a user has scheduled may leave, now that it is due. Much can have changed since its submission.

use account_store::tables;
use accounts::AccountRouter;
use mailstore::emails::SendRefusal;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::login::Protocols;
use mailstore::outgoing::Outgoing;
use mailstore::ports::{MtaDirectory, RecipientRefusal};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use smarthost::{RecipientResult, Refusal};

use super::Outbox;
use super::report::{NOT_ALLOWED, OVER_BUDGET};
use crate::queues::AccountQueue;

enum Verdict {
    Send,
    Postpone(&'static str),
    /// It fails with this status code.
    Refuse(&'static str),
}

impl Outbox {
    /// Returns whether an attempt may begin. Otherwise the mail has been postponed or returned.
    pub(super) async fn release(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        outgoing: &Outgoing,
    ) -> Result<bool, StoreError> {
        if outgoing.attempts > 0 || outgoing.mail.hold_until().is_none() {
            return Ok(true);
        }
        let number = outgoing.number;
        match self.judge(router, queue.account, outgoing).await? {
            Verdict::Send => return Ok(true),
            Verdict::Postpone(reason) => {
                if Some(outgoing.due) <= outgoing.mail.hold_until() {
                    tracing::info!(account = %queue.account, number = number.0, reason, "postponed scheduled mail");
                }
                self.postpone(queue.account, outgoing, reason).await?;
            }
            Verdict::Refuse(status) => {
                let results =
                    vec![RecipientResult::Refused(Refusal::local(status)); outgoing.mail.recipients.len()];
                let mut attempt = self.attempt_on(outgoing.clone());
                // The report goes to INBOX, because the sender's address may be somebody else's by now.
                attempt.is_unreachable = true;
                self.finish_attempt(router, queue, &attempt, results).await;
            }
        }
        Ok(false)
    }

    /// Charges the recipients if the verdict is to send.
    async fn judge(
        &self,
        router: &AccountRouter,
        account: AccountId,
        outgoing: &Outgoing,
    ) -> Result<Verdict, StoreError> {
        if self.awaits_backup(account, outgoing) {
            return Ok(Verdict::Postpone(
                "held: the backup may show that it was cancelled or sent",
            ));
        }
        let info = self.store.read_account(account, tables::account_info).await?;
        let sender = EnvelopeAddress::parse(&outgoing.mail.sender);
        let Some(sender) = sender.filter(|_| info.login_rules.protocols.contains(Protocols::SUBMISSION))
        else {
            return Ok(Verdict::Refuse(NOT_ALLOWED));
        };
        match router.sender_logins(&sender).await {
            Ok(logins) if logins.contains(&info.account.address) => {}
            Ok(_) | Err(RecipientRefusal::Unknown) => return Ok(Verdict::Refuse(NOT_ALLOWED)),
            Err(_) => return Ok(Verdict::Postpone("held: the sender cannot be looked up")),
        }
        let has_time =
            self.store.environment().expiry_now() < outgoing.lifetime_start.after(self.options.lifetime);
        Ok(
            match self
                .store
                .admit_submission(account, outgoing.mail.recipients.len(), false)
                .await?
            {
                None => Verdict::Send,
                Some(SendRefusal::Budget) if has_time => {
                    Verdict::Postpone("held: the account has reached its sending limit")
                }
                Some(_) => Verdict::Refuse(OVER_BUDGET),
            },
        )
    }

    /// Returns whether an abandoned history that knew this mail has yet to be merged.
    fn awaits_backup(&self, account: AccountId, outgoing: &Outgoing) -> bool {
        let Some((label, known)) = outgoing
            .mail
            .submission
            .as_ref()
            .zip(self.store.replication().known_topology())
        else {
            return false;
        };
        let is_restored = outgoing.mail.fallback.is_none();
        let precedes_fork = known
            .backup
            .forks
            .keys()
            .any(|takeover| Timestamp(label.submitted).seconds() <= takeover.0);
        (precedes_fork && known.backup.awaits_changes_of(account))
            || (is_restored && !known.backup.restores.is_empty())
    }
}
