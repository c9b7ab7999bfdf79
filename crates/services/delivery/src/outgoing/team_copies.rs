//! Passes on the copies that team addresses and forwards have queued for targets in this cluster.
//!
//! A target gets its copy by the path of incoming mail, where the message's key makes a repeated attempt harmless, so no attempt is
//! committed beforehand. One that turns out to be elsewhere is queued again for the smarthost. A deferred copy that has no account yet
//! is queued again too, bound to it.

use std::collections::BTreeSet;

use accounts::AccountRouter;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::command::{Command, Subject};
use mailstore::outgoing::{
    DsnNotify, Expansion, Outgoing, OutgoingCommand, OutgoingMail, OutgoingRecipient, Route,
};
use mailstore::ports::{
    AccountSelector, Administration, Delivery, DeliveryEnvelope, DeliveryOutcome, MessageKey, Overlap,
    Recipient, RecipientRefusal,
};
use mailstore::time::Timestamp;
use mailstore::{Rejection, SourceOutage, StoreError};
use replicas::random;
use smarthost::{RecipientResult, Refusal};
use tokio_util::sync::CancellationToken;

use super::original::Original;
use super::report::{SOURCE_DOWN, UNCONFIRMED};
use super::send::{Attempt, attempt_timeout};
use super::{BACKOFF, Outbox};
use crate::owner_notices::date;
use crate::queues::AccountQueue;

/// Maximum size of one piece of an upload.
const PIECE_BYTES_MAX: usize = 64 * 1024;
/// Marks a team's copy that waits only for an outage of the identity source, while another target has the message. It asks for the same
/// reports as no value does.
const SKIPS_LEAVER: Option<DsnNotify> = Some(DsnNotify::FAILURE);

impl Outbox {
    /// Passes on one entry at a time, earliest due first, until the token is cancelled.
    pub(super) async fn run_local_sender(&self, router: &AccountRouter, stop: &CancellationToken) {
        let next = || stop.run_until_cancelled(self.local_schedule.next(|| self.store.steady_now()));
        while let Some(queue) = next().await {
            let Some(passed) = stop.run_until_cancelled(Box::pin(self.pass_on_next(router, queue))).await
            else {
                return;
            };
            let mut status = self.queue_status(queue, Route::Local).await;
            let now = self.store.steady_now();
            if let (Err(error), Some(status)) = (passed, &mut status) {
                tracing::info!(account = %queue.account, %error, "failed to pass on mail to local targets; will retry");
                status.due = status.due.max(now.after(BACKOFF.pause(0)));
            }
            self.local_schedule.release(queue, status, now);
        }
    }

    async fn pass_on_next(&self, router: &AccountRouter, queue: AccountQueue) -> Result<(), StoreError> {
        let next = self.outgoing_in(queue, Route::Local).await?.map(|found| found.next);
        let Some(mut outgoing) = next.filter(|next| next.due <= self.store.steady_now()) else {
            return Ok(());
        };
        // A target's script could send it on.
        if self.hold_for_other_cluster(queue.account, &outgoing).await? {
            return Ok(());
        }
        let mut targets = std::mem::take(&mut outgoing.mail.recipients);
        let unbound = targets.iter().filter(|target| target.account.is_none());
        let mut changed: BTreeSet<_> = unbound.map(|target| target.address.clone()).collect();
        let resolved = join_all(targets.iter_mut().map(|target| resolve(router, target))).await;
        let mut external = Vec::new();
        let mut local = Vec::new();
        let mut results = Vec::new();
        for (found, target) in resolved.into_iter().zip(targets) {
            match found {
                Ok(None) => external.push(target),
                Ok(Some(recipient)) => local.push((target, recipient)),
                Err(result) => results.push((target, result)),
            }
        }
        if !external.is_empty() {
            self.hand_over(queue, &outgoing, external).await?;
        }
        if let (Some(key), false) = (outgoing.mail.local_key(), local.is_empty()) {
            let (targets, recipients): (Vec<_>, Vec<_>) = local.into_iter().unzip();
            let mut outcomes = vec![deferred(); targets.len()];
            let stored = self.store_copies(router, queue, &outgoing.mail, key, &recipients, &mut outcomes);
            if let Err(error) = stored.await {
                tracing::info!(account = %queue.account, %error, "failed to store the copies for local targets; deferring them");
            }
            // A disaster must not keep the removal from the queue, but lose the copies.
            let groups: BTreeSet<_> =
                recipients.iter().map(|target| self.store.group_of(target.account)).collect();
            let others = groups.into_iter().filter(|group| *group != queue.group);
            join_all(others.map(|group| self.store.replication().is_on_standby(group))).await;
            results.extend(targets.into_iter().zip(outcomes));
        }
        if outgoing.mail.is_of_team() {
            changed.extend(Box::pin(skip_leavers(router, &mut results)).await);
        }
        let bound = results.extract_if(.., |(target, result)| {
            matches!(result, RecipientResult::Deferred(_))
                && target.account.is_some()
                && changed.contains(&target.address)
        });
        let recipients: Vec<_> = bound.map(|(target, _)| target).collect();
        if !recipients.is_empty() {
            self.requeue(queue, &outgoing, OutgoingMail { recipients, ..outgoing.mail.clone() }).await?;
        }
        let outcomes;
        (outgoing.mail.recipients, outcomes) = results.into_iter().unzip();
        self.finish_attempt(router, queue, &self.attempt_on(outgoing), outcomes).await;
        Ok(())
    }

    pub(super) fn attempt_on(&self, outgoing: Outgoing) -> Attempt {
        let until = self.store.steady_now().after(attempt_timeout(&outgoing.mail));
        Attempt { count: outgoing.attempts.saturating_add(1), until, is_unreachable: false, outgoing }
    }

    /// Moves targets to the smarthost's route.
    async fn hand_over(
        &self,
        queue: AccountQueue,
        outgoing: &Outgoing,
        targets: Vec<OutgoingRecipient>,
    ) -> Result<(), StoreError> {
        let sender = &outgoing.mail.sender;
        let now = self.store.environment().now();
        let mail = OutgoingMail {
            sender: self
                .sender_rewriting()
                .map_or_else(|| sender.clone(), |rewriting| rewriting.rewritten(sender, now)),
            recipients: targets,
            expansion: outgoing.mail.is_of_team().then_some(Expansion::TeamRelayed),
            ..outgoing.mail.clone()
        };
        self.requeue(queue, outgoing, mail).await
    }

    /// Moves the recipients of `mail` from an entry of the queue to a new one, atomically.
    async fn requeue(
        &self,
        queue: AccountQueue,
        from: &Outgoing,
        mail: OutgoingMail,
    ) -> Result<(), StoreError> {
        let account = queue.account;
        let number = from.number;
        let requeue = OutgoingCommand::Requeue { number, mail: Box::new(mail) };
        self.store.propose_for(Subject::Account(account), None, Command::Outgoing(requeue)).await?;
        tracing::debug!(%account, number = number.0, "moved recipients to a new entry of the outgoing queue");
        Ok(())
    }

    /// Delivers the message, and replaces the outcome of each recipient that has one.
    async fn store_copies(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        mail: &OutgoingMail,
        key: MessageKey,
        recipients: &[Recipient],
        outcomes: &mut [RecipientResult],
    ) -> Result<(), StoreError> {
        let original = Original::read(&self.store, queue, mail).await?;
        // As after LMTP, the search for a loop begins below the first `Received`.
        let host = &self.options.host_name;
        let now = date(self.store.environment().now());
        let with = if original.is_international() { " with UTF8LMTP" } else { "" };
        let by = if mail.is_of_team() { "team address" } else { "forward" };
        let trace = format!("Return-Path: <{}>\r\nReceived: by {host} ({by}){with}; {now}\r\n", mail.sender);
        let mut upload = router.upload(recipients, trace.len() as u64 + original.size()).await?;
        let mut content = stream::iter([Ok(trace.into())]).chain(original.into_stream(&self.store, queue));
        while let Some(mut bytes) = content.try_next().await? {
            while !bytes.is_empty() {
                upload.push(bytes.split_to(bytes.len().min(PIECE_BYTES_MAX))).await?;
            }
        }
        // A transaction begins with its time. Each attempt is one of its own, because a refusal is recorded for it.
        let mut transaction: [u8; 16] = random(self.store.environment());
        transaction[..6].copy_from_slice(&self.store.steady_now().0.to_be_bytes()[2..]);
        let envelope = DeliveryEnvelope {
            sender: mail.sender.clone(),
            transaction,
            overlap: Overlap::FromTeam(key),
            ..DeliveryEnvelope::default()
        };
        let mut delivered = upload.deliver(envelope).await?;
        while let Some((index, outcome)) = delivered.next().await {
            if let Some(result) = outcomes.get_mut(index) {
                *result = result_of(&outcome);
            }
        }
        Ok(())
    }

    /// Returns when an entry may be sent. External copies also wait for the budget of their team address.
    pub(super) fn due_within_budget(&self, queue: AccountQueue, outgoing: &Outgoing) -> Timestamp {
        let pause = self.store.copies_pause(queue.account);
        if outgoing.mail.expansion == Some(Expansion::TeamRelayed) && !pause.is_zero() {
            outgoing.due.max(self.store.steady_now().after(pause))
        } else {
            outgoing.due
        }
    }

    /// Returns external copies to their sender if they have spent their whole lifetime waiting for the budget, so that the
    /// backlog cannot fill the queue for good. Returns whether it did.
    pub(super) async fn give_up_throttled(
        &self,
        router: &AccountRouter,
        queue: AccountQueue,
        outgoing: &Outgoing,
    ) -> bool {
        let is_over =
            outgoing.lifetime_start.after(self.options.lifetime) <= self.store.environment().expiry_now();
        // While the smarthost is unreachable, nobody can be told.
        let is_throttled = is_over
            && outgoing.mail.is_of_team()
            && outgoing.attempts == 0
            && self.has_smarthost()
            && self.send_error.lock().is_none();
        if is_throttled {
            let results =
                vec![RecipientResult::Deferred(Refusal::local("4.4.5")); outgoing.mail.recipients.len()];
            self.finish_attempt(router, queue, &self.attempt_on(outgoing.clone()), results).await;
        }
        is_throttled
    }
}

/// Returns the local recipient of a copy, and binds the target to its account. Returns `None` for the smarthost.
async fn resolve(
    router: &AccountRouter,
    target: &mut OutgoingRecipient,
) -> Result<Option<Recipient>, RecipientResult> {
    let Some(recipient) = router.resolve_copy(&target.address, target.account).await.map_err(refused)? else {
        return Ok(None);
    };
    target.account = Some(recipient.account);
    match router.check_account_with_cause(recipient.account).await {
        Ok(accepted) => Ok(accepted.map(|accepted| Recipient { passes_on: accepted.passes_on, ..recipient })),
        Err(StoreError::SourceUnavailable(SourceOutage::Timeout)) => {
            Err(RecipientResult::Deferred(Refusal::local(SOURCE_DOWN)))
        }
        Err(error) => Err(refused(accounts::refusal(&error))),
    }
}

/// A team address skips its leavers silently, but cannot tell who they are while the identity source is down. This drops the bounce if
/// another target has the message, and the source's next answer is that the user has left. Every other failure is reported, also that of
/// a user who stays missing. Returns the addresses of the targets that it has changed.
async fn skip_leavers(
    router: &AccountRouter,
    results: &mut [(OutgoingRecipient, RecipientResult)],
) -> Vec<String> {
    let is_stored = results.iter().any(|(_, result)| matches!(result, RecipientResult::Accepted { .. }));
    let is_from_source =
        async |id| router.account_show(&AccountSelector::Id(id)).await.is_ok_and(|info| info.is_from_source);
    let mut changed = Vec::new();
    for (target, result) in results {
        let may_skip = target.reports == SKIPS_LEAVER || (is_stored && target.reports.is_none());
        if !may_skip {
            continue;
        }
        let Some(account) = target.account else { continue };
        let reports = match &*result {
            RecipientResult::Deferred(refusal) if refusal.status == SOURCE_DOWN => SKIPS_LEAVER,
            RecipientResult::Deferred(refusal) if refusal.status == UNCONFIRMED => None,
            RecipientResult::Refused(refusal)
                if refusal.status == "5.1.1" && is_from_source(account).await =>
            {
                tracing::info!(%account, "skipping a team's copy without a bounce, because its user has left the identity source");
                Some(DsnNotify::NONE)
            }
            _ => continue,
        };
        if std::mem::replace(&mut target.reports, reports) != reports {
            changed.push(target.address.clone());
        }
    }
    changed
}

fn deferred() -> RecipientResult {
    RecipientResult::Deferred(Refusal::local("4.3.0"))
}

/// A full mailbox is tried again for as long as any other copy.
fn refused(refusal: RecipientRefusal) -> RecipientResult {
    match refusal {
        RecipientRefusal::Unknown => RecipientResult::Refused(Refusal::local("5.1.1")),
        RecipientRefusal::OverQuota => RecipientResult::Deferred(Refusal::local("4.2.2")),
        RecipientRefusal::Undecided => RecipientResult::Deferred(Refusal::local(UNCONFIRMED)),
        RecipientRefusal::NoSpace | RecipientRefusal::Temporary | RecipientRefusal::NoAccounts => deferred(),
    }
}

fn result_of(outcome: &DeliveryOutcome) -> RecipientResult {
    match outcome {
        DeliveryOutcome::Done => RecipientResult::Accepted { reports: false },
        DeliveryOutcome::Loop => RecipientResult::Refused(Refusal::local("5.4.6")),
        DeliveryOutcome::RejectedByScript(_) => RecipientResult::Refused(Refusal::local("5.7.1")),
        DeliveryOutcome::Refused(Rejection::OverQuota) => refused(RecipientRefusal::OverQuota),
        DeliveryOutcome::Refused(Rejection::MessageTooLarge) => {
            RecipientResult::Refused(Refusal::local("5.3.4"))
        }
        // If the account is gone, the next attempt finds that out.
        DeliveryOutcome::Refused(_) | DeliveryOutcome::Deferred(_) => deferred(),
    }
}
