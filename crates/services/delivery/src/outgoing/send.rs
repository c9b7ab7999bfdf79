//! Makes one attempt to send a message and commits its result.

use std::time::Duration;

use accounts::AccountRouter;
use mailstore::command::{Command, Subject};
use mailstore::login_method::MISSING_DURATION;
use mailstore::outgoing::Route;
use mailstore::outgoing::{Outgoing, OutgoingCommand, OutgoingMail, OutgoingNumber, OutgoingRecipient};
use mailstore::ports::DeliveryContent;
use mailstore::time::Timestamp;
use mailstore::{AccountId, ErrorKind, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use opentelemetry::KeyValue;
use smarthost::{Connection, Message, RecipientResult, Refusal, SmarthostError};
use throttle::Backoff;

use super::original::Original;
use super::purge::Hold;
use super::report::{SOURCE_DOWN, UNCONFIRMED, reason};
use super::status::{RecipientStatus, failures};
use super::{BACKOFF, Outbox, ThrottledProblem};
use crate::queues::AccountQueue;

/// Base timeout of an attempt. The smarthost alone may take ten minutes for its final reply.
const ATTEMPT_MAX: Duration = Duration::from_secs(20 * 60);
/// Minimum transfer rate, which extends the timeout for larger messages.
const BYTES_PER_SECOND_MIN: u64 = 100 * 1024;

/// Target of the mail log, the only log lines that may contain users' addresses.
pub(super) const LOG_TARGET: &str = "facteur::mail_log";

/// Why a sender task could not make an attempt. It is unrelated to the message.
pub(super) enum SendFailure {
    Storage(StoreError),
    Smarthost(SmarthostError),
}

impl From<StoreError> for SendFailure {
    fn from(error: StoreError) -> Self {
        Self::Storage(error)
    }
}

/// A delivery attempt, made or impossible to make.
pub(super) struct Attempt {
    pub(super) outgoing: Outgoing,
    /// The number of attempts, including this one.
    pub(super) count: u32,
    /// Until when no other attempt starts.
    pub(super) until: Timestamp,
    /// Whether the smarthost is unreachable, so that no DSN can be sent either.
    pub(super) is_unreachable: bool,
}

/// Marks an entry as being sent by this node, until it is dropped.
struct Sending<'a>(&'a Outbox, (AccountId, OutgoingNumber));

impl<'a> Sending<'a> {
    fn begin(outbox: &'a Outbox, entry: (AccountId, OutgoingNumber)) -> Self {
        outbox.sending.lock().insert(entry);
        Self(outbox, entry)
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        self.0.sending.lock().remove(&self.1);
    }
}

impl Outbox {
    /// Logs why nothing could be sent.
    pub(super) fn log_send_failure(&self, failure: &SendFailure) {
        match failure {
            SendFailure::Storage(error) => {
                tracing::info!(%error, "storage error while sending outgoing mail; will retry")
            }
            SendFailure::Smarthost(error) => {
                if let Some(suppressed) = self.suppressed(ThrottledProblem::SmarthostUnreachable) {
                    let error = error.detail();
                    tracing::warn!(
                        error,
                        suppressed,
                        "failed to connect to the smarthost; outgoing mail stays queued"
                    );
                }
            }
        }
    }

    /// Sends the earliest message of a queue, if it is due.
    ///
    /// # Errors
    /// If no attempt was made.
    pub(super) async fn send_next(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        kept: &mut Option<Box<dyn Connection>>,
    ) -> Result<(), SendFailure> {
        let found = self.outgoing_in(queue, Route::Smarthost).await?;
        let now = self.store.steady_now();
        let Some(outgoing) =
            found.map(|found| found.next).filter(|next| self.due_within_budget(queue, next) <= now)
        else {
            return Ok(());
        };
        let is_held = self.withhold_own(queue.account, &outgoing).await?
            || self.hold_for_other_cluster(queue.account, &outgoing).await?;
        if is_held || self.give_up_throttled(router, queue, &outgoing).await {
            return Ok(());
        }
        let connected = self.connected(kept.take()).await;
        self.record_connection(connected.as_ref().err());
        let mut connection = match connected {
            Ok(connection) => connection,
            Err(error) => {
                return if self.give_up_overdue(router, queue).await {
                    Ok(())
                } else {
                    Err(SendFailure::Smarthost(error))
                };
            }
        };
        self.size_limit.record(connection.message_bytes_max(), self.store.steady_now());
        let released = Box::pin(self.release(router, queue, &outgoing)).await;
        if released != Ok(true) {
            *kept = Some(connection);
            return released.map(drop).map_err(SendFailure::Storage);
        }
        let time = attempt_timeout(&outgoing.mail);
        let attempt = Attempt {
            count: outgoing.attempts.saturating_add(1),
            until: self.store.steady_now().after(time),
            is_unreachable: false,
            outgoing,
        };
        let _sending = Sending::begin(self, (queue.account, attempt.outgoing.number));
        let claimed = self.claim(queue, &attempt).await;
        if claimed != Ok(true) {
            *kept = Some(connection);
            return claimed.map(drop).map_err(SendFailure::Storage);
        }
        let mail = &attempt.outgoing.mail;
        if mail.is_of_team() && attempt.count == 1 {
            self.store.charge_copies(queue.account, mail.recipients.len());
        }
        let sent = tokio::time::timeout(time, self.send(queue, mail, &mut *connection)).await;
        let results = match sent.unwrap_or(Err(SmarthostError::Timeout(time))) {
            Ok(results) => {
                *kept = Some(connection);
                results
            }
            Err(error) => {
                let error = error.detail();
                tracing::info!(account = %queue.account, error, "SMTP transaction failed; deferring the message");
                let lost = RecipientResult::Deferred(Refusal::local("4.4.2"));
                vec![lost; mail.recipients.len()]
            }
        };
        let now = self.store.steady_now();
        self.stall.lock().record_attempt(queue.account, attempt.outgoing.number, &results, now);
        self.finish_attempt(router, queue, &attempt, results).await;
        Ok(())
    }

    /// Commits the start of an attempt, so that no other leader sends the message. Returns whether it is still queued.
    async fn claim(&self, queue: AccountQueue, attempt: &Attempt) -> Result<bool, StoreError> {
        self.commit_attempt(queue, attempt, attempt.until, None).await?;
        match self.entry(queue.account, attempt.outgoing.number).await {
            // A cancellation is a promise, but an administrator's removal is not worth delaying all other mail.
            Err(_) if attempt.outgoing.mail.hold_until().is_none() => Ok(true),
            entry => Ok(entry?.is_some()),
        }
    }

    /// Gives up an account's expired mail while the smarthost is unreachable. One extra retry delay allows for a brief
    /// outage. Returns whether any mail was given up.
    async fn give_up_overdue(&self, router: &AccountRouter, queue: AccountQueue) -> bool {
        let options = &self.options;
        let mut after = None;
        let mut has_given_up = false;
        let Ok(hold) = self.store.read_account(queue.account, Hold::read).await else {
            return false;
        };
        loop {
            let query =
                move |rows: &dyn ReadRows| read::outgoing_after(rows, after, 1).map_err(StoreError::from);
            let found = self.store.query_group(queue.group, Subject::Account(queue.account), query);
            let oldest = found.await.ok().and_then(|mut found| found.pop());
            let now = self.store.steady_now();
            let is_overdue = |mail: &Outgoing| {
                mail.lifetime_start.after(options.lifetime).after(options.pause_max)
                    <= self.store.environment().expiry_now()
            };
            let Some(mut outgoing) =
                oldest.filter(|queued| is_overdue(queued) || queued.mail.hold_until().is_some())
            else {
                return has_given_up;
            };
            after = Some(outgoing.number);
            self.discount_hold(&mut outgoing);
            hold.discount(&mut outgoing);
            // An account that is being purged keeps nothing, so its mail waits until the sender can be told.
            let awaits_bounce = hold != Hold::None && !outgoing.mail.sender.is_empty();
            if awaits_bounce
                || !is_overdue(&outgoing)
                || outgoing.due > now
                || outgoing.mail.route() == Route::Local
                || self.may_be_sent_elsewhere(&outgoing).await
            {
                // It is scheduled, the previous leader may still be sending it, it needs no smarthost, or it is held.
                continue;
            }
            let unreachable = RecipientResult::Deferred(Refusal::local("4.4.1"));
            let results = vec![unreachable; outgoing.mail.recipients.len()];
            let attempt = Attempt {
                count: outgoing.attempts,
                until: now.after(BACKOFF.pause(u32::MAX)),
                is_unreachable: true,
                outgoing,
            };
            self.finish_attempt(router, queue, &attempt, results).await;
            has_given_up = true;
        }
    }

    /// Returns a connection to the smarthost, reusing `kept` if it is still usable.
    async fn connected(
        &self,
        kept: Option<Box<dyn Connection>>,
    ) -> Result<Box<dyn Connection>, SmarthostError> {
        if let Some(mut connection) = kept
            && connection.is_ready().await
        {
            return Ok(connection);
        }
        match &self.smarthost {
            Some(smarthost) => smarthost.connect().await,
            None => Err(SmarthostError::Missing),
        }
    }

    async fn send(
        &self,
        queue: AccountQueue,
        mail: &OutgoingMail,
        connection: &mut dyn Connection,
    ) -> Result<Vec<RecipientResult>, SmarthostError> {
        let original = Original::read(&self.store, queue, mail).await;
        let original = original.map_err(SmarthostError::Content)?;
        let message = Message {
            mail,
            size: original.size(),
            is_international: original.is_international(),
            now: self.store.steady_now(),
            content: original.into_stream(&self.store, queue),
        };
        connection.send(message).await
    }

    /// Commits the start or the result of an attempt, and when the next one is due. Only the leader can do this.
    async fn commit_attempt(
        &self,
        queue: AccountQueue,
        attempt: &Attempt,
        due: Timestamp,
        last_result: Option<String>,
    ) -> Result<(), StoreError> {
        let record = Command::Outgoing(OutgoingCommand::RecordAttempt {
            number: attempt.outgoing.number,
            attempts: attempt.count,
            due,
            last_result,
        });
        let subject = Subject::Account(queue.account);
        self.store.propose_for(subject, None, record).await.map(drop)
    }

    /// Commits the result of an attempt, together with the DSN for the sender. Failed recipients stay queued until
    /// their failure could be reported.
    pub(super) async fn finish_attempt(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        attempt: &Attempt,
        results: Vec<RecipientResult>,
    ) {
        let options = &self.options;
        let outgoing = &attempt.outgoing;
        let now = self.store.environment().expiry_now();
        let statuses = outgoing.mail.recipients.iter().zip(results).map(|(recipient, result)| {
            let is_over = now >= outgoing.lifetime_start.after(self.lifetime_after(&result));
            (recipient, RecipientStatus::of(result, is_over))
        });
        let statuses: Vec<(&OutgoingRecipient, RecipientStatus)> = statuses.collect();
        for (recipient, status) in &statuses {
            self.log_status(queue, attempt, recipient, status);
        }
        let is_deferred = |(_, status): &(&OutgoingRecipient, RecipientStatus)| {
            matches!(status, RecipientStatus::Deferred(_))
        };
        let (mut waiting, mut settled): (Vec<_>, Vec<_>) = statuses.into_iter().partition(is_deferred);
        // A team address has nobody who would read a kept message, so the sender is told instead, if that is possible.
        let can_bounce = !outgoing.mail.sender.is_empty() && self.has_smarthost() && !attempt.is_unreachable;
        let is_reported = outgoing.mail.is_of_team() && can_bounce;
        let failed = if is_reported { &[] } else { settled.as_slice() };
        let handled = match self.keep_if_failed(queue.account, outgoing, failed).await {
            Ok(()) => self.report_status(queue, attempt, &settled).await,
            Err(error) => Err(error),
        };
        if settled.iter().any(|(_, status)| status.is_failure()) {
            self.kept_mail.account(queue.account);
        }
        let report = match handled {
            Ok(report) => report,
            Err(error) => {
                tracing::warn!(
                    account = %queue.account, %error,
                    "failed to keep or report undeliverable mail; it stays queued"
                );
                waiting.extend(settled.extract_if(.., |(_, status)| status.is_failure()));
                None
            }
        };
        if !settled.is_empty() {
            self.commit_statuses(router, queue, attempt, &settled, report).await;
        }
        if let Some((_, status)) = waiting.first() {
            let pause =
                Backoff::new(options.pause_min, options.pause_max).pause(attempt.count.saturating_sub(1));
            let due = self.store.steady_now().after(pause);
            let last_result = status.refusal().map(reason);
            if let Err(error) = self.commit_attempt(queue, attempt, due, last_result).await {
                // The due time committed before the attempt still applies.
                tracing::debug!(
                    account = %queue.account, %error,
                    "failed to commit the retry time; the next attempt is delayed"
                );
            }
        }
    }

    /// Returns how long a recipient with this result stays queued. A missing user's copy waits as long as their other mail.
    fn lifetime_after(&self, result: &RecipientResult) -> Duration {
        let awaits_source = [UNCONFIRMED, SOURCE_DOWN].map(Refusal::local);
        if matches!(result, RecipientResult::Deferred(refusal) if awaits_source.contains(refusal)) {
            self.options.lifetime.max(MISSING_DURATION)
        } else {
            self.options.lifetime
        }
    }

    /// Commits that some recipients need no further attempt. Otherwise the next leader would send a duplicate, so this
    /// is retried until the attempt's claim expires.
    async fn commit_statuses(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        attempt: &Attempt,
        settled: &[(&OutgoingRecipient, RecipientStatus)],
        mut report: Option<OutgoingMail>,
    ) {
        loop {
            let settle = OutgoingCommand::Settle {
                number: attempt.outgoing.number,
                recipients: settled.iter().map(|(to, _)| to.address.clone()).collect(),
                report: report.clone().map(Box::new),
                failures: failures(&attempt.outgoing.mail, settled),
            };
            let Err(error) = router.record_outgoing(queue.account, settle).await else {
                return;
            };
            if error.kind() != ErrorKind::Transient {
                tracing::error!(account = %queue.account, %error, "failed to commit delivery status");
                // It may succeed without the report.
                if report.take().is_none() {
                    return;
                }
            } else if self.store.steady_now() >= attempt.until {
                tracing::warn!(
                    account = %queue.account, %error,
                    "timed out committing delivery status; the message may be sent again"
                );
                return;
            }
            tokio::time::sleep(BACKOFF.pause(0)).await;
        }
    }

    fn log_status(
        &self,
        queue: AccountQueue,
        attempt: &Attempt,
        recipient: &OutgoingRecipient,
        status: &RecipientStatus,
    ) {
        let result = status.label();
        if let Some(recipients) = self.recipients.get() {
            recipients.add(1, &[KeyValue::new("outcome", result)]);
        }
        // The smarthost's reply text can contain addresses; its codes cannot.
        let refusal = status.refusal();
        let reply = refusal.and_then(|refusal| refusal.reply.as_ref());
        tracing::info!(
            target: LOG_TARGET,
            account = %queue.account,
            number = attempt.outgoing.number.0,
            sender = attempt.outgoing.mail.sender.as_str(),
            recipient = recipient.address.as_str(),
            attempts = attempt.count,
            result,
            reply = reply.map(|reply| reply.code),
            status = refusal.map(|refusal| refusal.status.as_str()),
            "mail of a {}", if attempt.outgoing.mail.is_of_team() { "team address" } else { "script" }
        );
    }
}

/// Returns the timeout of an attempt to send a message.
pub(super) fn attempt_timeout(mail: &OutgoingMail) -> Duration {
    let bytes = match &mail.content {
        DeliveryContent::Stored(stored) => stored.size.into(),
        DeliveryContent::Inline(bytes) => bytes.len() as u64,
    };
    ATTEMPT_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}
