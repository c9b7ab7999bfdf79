//! Decides whether a message that a user has scheduled may leave, now that it is due. Much can have changed since its submission.

use std::time::Duration;

use account_store::tables;
use accounts::AccountRouter;
use mailstore::emails::SendRefusal;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::login::Protocols;
use mailstore::outgoing::{Outgoing, OutgoingQueue};
use mailstore::ports::{MtaDirectory, RecipientRefusal};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use smarthost::{RecipientResult, Refusal};

use super::Outbox;
use super::report::{NOT_ALLOWED, OVER_BUDGET};
use crate::queues::AccountQueue;

/// How often waiting mail is looked at again, since the limit may be raised or the clock confirmed.
const RECHECK: Duration = Duration::from_secs(30);

enum Verdict {
    Send,
    /// Other mail has just used up the budget.
    Wait,
    Postpone(&'static str),
    /// The mail fails with this status code.
    Refuse(&'static str),
}

impl Outbox {
    /// Moves scheduled mail that has to wait for the clock or the sending limit behind the rest of its queue. Nothing is committed,
    /// and the wait does not count as the queue's age.
    pub(super) async fn pass_over_waiting(
        &self,
        account: AccountId,
        mut found: OutgoingQueue,
    ) -> Result<OutgoingQueue, StoreError> {
        let now = self.store.steady_now();
        if !found.next.awaits_release() || found.next.due > now {
            self.limited.lock().remove(&account);
            return Ok(found);
        }
        let pause = self.release_pause(account, &found.next).await?;
        if pause.is_zero() {
            return Ok(found);
        }
        found.next.due = now.after(pause.min(RECHECK));
        found.oldest = now;
        let others = self.store.read_account(account, |rows| Ok(read::released_queue(rows)?));
        if let Some(others) = others.await? {
            found.oldest = others.oldest;
            if others.next.due <= found.next.due {
                found.next = others.next;
                self.discount_hold(&mut found.next);
            }
        }
        Ok(found)
    }

    async fn release_pause(&self, account: AccountId, outgoing: &Outgoing) -> Result<Duration, StoreError> {
        let reached = self.store.environment().expiry_now();
        if outgoing.mail.earliest(reached) > reached {
            return Ok(RECHECK);
        }
        if !self.has_time(outgoing) {
            return Ok(Duration::ZERO);
        }
        let pause = self.store.sending_pause(account, outgoing.mail.recipients.len()).await?;
        if !pause.is_zero() && self.limited.lock().insert(account) {
            tracing::info!(%account, "scheduled mail waits for the sending limit");
            self.store.report_sending_limit(account).await;
        }
        Ok(pause)
    }

    fn has_time(&self, outgoing: &Outgoing) -> bool {
        self.store.environment().expiry_now() < outgoing.lifetime_start.after(self.options.lifetime)
    }

    /// Returns whether an attempt may begin. Otherwise the mail waits, or has been returned.
    pub(super) async fn release(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        outgoing: &Outgoing,
    ) -> Result<bool, StoreError> {
        if !outgoing.awaits_release() {
            return Ok(true);
        }
        let number = outgoing.number;
        match self.judge(router, queue.account, outgoing).await? {
            Verdict::Send => return Ok(true),
            Verdict::Wait => {}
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
            return Ok(Verdict::Postpone("held: the backup may show that it was cancelled or sent"));
        }
        let info = self.store.read_account(account, tables::account_info).await?;
        if !info.login_rules.protocols.contains(Protocols::SUBMISSION) {
            return Ok(Verdict::Refuse(NOT_ALLOWED));
        }
        let Some(sender) = EnvelopeAddress::parse(&outgoing.mail.sender) else {
            return Ok(Verdict::Refuse(NOT_ALLOWED));
        };
        match router.sender_logins(&sender).await {
            Ok(logins) if logins.contains(&info.account.address) => {}
            Ok(_) | Err(RecipientRefusal::Unknown) => return Ok(Verdict::Refuse(NOT_ALLOWED)),
            Err(_) => return Ok(Verdict::Postpone("held: the sender cannot be looked up")),
        }
        Ok(match self.store.admit_submission(account, outgoing.mail.recipients.len(), false).await? {
            None => Verdict::Send,
            Some(SendRefusal::Budget) if self.has_time(outgoing) => Verdict::Wait,
            Some(_) => Verdict::Refuse(OVER_BUDGET),
        })
    }

    /// Returns whether an abandoned history that knew this mail has yet to be merged.
    fn awaits_backup(&self, account: AccountId, outgoing: &Outgoing) -> bool {
        let Some((label, known)) =
            outgoing.mail.submission.as_ref().zip(self.store.replication().known_topology())
        else {
            return false;
        };
        let is_restored = outgoing.mail.fallback.is_none();
        let precedes_fork =
            known.backup.forks.keys().any(|takeover| Timestamp(label.submitted).seconds() <= takeover.0);
        (precedes_fork && known.backup.awaits_changes_of(account))
            || (is_restored && !known.backup.restores.is_empty())
    }
}
