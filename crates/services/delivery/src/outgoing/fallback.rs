//! Keeps the message when outgoing mail cannot be queued or fails permanently ([`crate::fallback`]).

use account_store::tables;
use mailstore::account::AccountState;
use mailstore::command::{InlineBlob, Subject};
use mailstore::fallback::{Fallback, FallbackCopy};
use mailstore::limits::OUTGOING_MAX;
use mailstore::login::Protocols;
use mailstore::message::EmailId;
use mailstore::outgoing::{Outgoing, OutgoingMail};
use mailstore::ports::DeliveryContent;
use mailstore::script::TrackingKey;
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use replicas::random;

use super::Outbox;
use super::bounce::RecipientStatuses;
use super::report::{FROM_PREFIX, reason};
use crate::copies::copy_for;
use crate::decision::{Decision, Keep, failure_of};

impl Outbox {
    /// Drops the replies and notifications of an account whose sending is switched off. They carry its user's own text.
    pub(crate) async fn drop_forbidden(
        &self,
        account: AccountId,
        decision: &mut Decision,
    ) -> Result<(), StoreError> {
        let is_authored = |mail: &OutgoingMail| !mail.notify_owner && mail.expansion.is_none();
        if decision.outgoing.iter().any(is_authored) {
            let rules = self.store.read_account(account, |rows| Ok(read::login_rules(rows)?));
            if !rules.await?.protocols.contains(Protocols::SUBMISSION) {
                let dropped: Vec<_> = decision.outgoing.extract_if(.., |mail| is_authored(mail)).collect();
                let cause = "The message was not sent: sending is switched off for the account.";
                self.record_dropped(decision, dropped, cause);
                // The sender is not told of the rejection, so the message must not vanish.
                if decision.origins.is_rejected && !decision.keeps_it() {
                    decision.keeps.push(Keep::inbox());
                }
            }
        }
        Ok(())
    }

    /// Notes the cause for the script, and drops what belongs to mail that is not sent.
    fn record_dropped(&self, decision: &mut Decision, dropped: Vec<OutgoingMail>, cause: &str) {
        let source = dropped.into_iter().find_map(|mail| mail.fallback?.source);
        let failed = source.map(|source| failure_of(source, cause, self.store.steady_now()));
        decision.failed_action = decision.failed_action.take().or(failed);
        decision.copies.clear();
        decision.shared.retain(|shared| !shared.is_fcc);
        decision.reply_records.clear();
    }

    /// Counts the recipients of a decision's outgoing mail. Returns the reason, worded for the user, if the account may not send
    /// it now.
    pub(crate) async fn admit(
        &self,
        account: AccountId,
        decision: &Decision,
    ) -> Result<Option<&'static str>, StoreError> {
        let sent = || decision.outgoing.iter().filter(|mail| mail.expansion.is_none());
        if sent().next().is_none() || self.smarthost.is_none() {
            return Ok(None);
        }
        if self.store.read_account(account, tables::account).await?.state != AccountState::Active {
            tracing::debug!(%account, "the account is not active; its script sends nothing");
            return Ok(Some("The message was not sent: the account is suspended."));
        }
        let recipients = sent().map(|mail| mail.recipients.len()).sum();
        let is_admitted = self.store.admit_recipients(account, recipients);
        Ok((!is_admitted).then_some(
            "The message was not sent: the scripts of the account have sent too much mail in the last hour.",
        ))
    }

    /// Drops the outgoing mail of a decision if there is a `refusal`, no smarthost or no room in the account's queue. Unless a
    /// mailbox of the account gets the message, it is then kept as `usual` says. Local copies need only the room, and a team address has
    /// its own rules.
    pub(crate) async fn drop_unsendable(
        &self,
        account: AccountId,
        mut decision: Decision,
        usual: Keep,
        refusal: Option<&str>,
    ) -> Result<Decision, StoreError> {
        if decision.outgoing.iter().all(OutgoingMail::is_of_team) {
            return Ok(decision);
        }
        let mut is_dropped: fn(&mut OutgoingMail) -> bool = |mail| mail.expansion.is_none();
        let cause = if let Some(refusal) = refusal {
            refusal
        } else if self.smarthost.is_none() && decision.outgoing.iter_mut().any(is_dropped) {
            self.log_missing_smarthost();
            "The message was not sent: no smarthost is configured."
        } else {
            let queued = self.store.read_account(account, |rows| Ok(read::outgoing_count(rows)?)).await?;
            if queued as usize + decision.outgoing.len() <= OUTGOING_MAX as usize {
                return Ok(decision);
            }
            self.log_full_queue(account);
            is_dropped = |mail| !mail.is_of_team();
            "The message was not sent: the outgoing queue of the account is full."
        };
        let dropped: Vec<_> = decision.outgoing.extract_if(.., is_dropped).collect();
        self.record_dropped(&mut decision, dropped, cause);
        if !decision.keeps_it() {
            decision.keeps.push(usual);
        }
        Ok(decision)
    }

    /// Makes sure that the account has the message if the mail has failed for one of these recipients. It may be repeated.
    ///
    /// # Errors
    /// When the message could not be stored. The failed recipients have to stay queued then.
    pub(super) async fn keep_if_failed(
        &self,
        account: AccountId,
        outgoing: &Outgoing,
        statuses: &RecipientStatuses<'_>,
    ) -> Result<(), StoreError> {
        let Some((recipient, status)) = statuses.iter().find(|(_, status)| status.is_failure()) else {
            return Ok(());
        };
        if outgoing.mail.is_of_team() && !outgoing.mail.sender.is_empty() {
            // A removed team address keeps nothing, so the copy waits until the sender can be told.
            let state = self.store.read_account(account, tables::account).await?.state;
            if matches!(state, AccountState::Removed { .. }) {
                return Err(Rejection::AccountNotActive.into());
            }
        }
        let reason = status.refusal().map(reason).unwrap_or_default();
        let cause = format!("The message was not sent to {}: {reason}", recipient.address);
        let (fallback, inline_blobs) = match &outgoing.mail.fallback {
            Some(fallback) => (Fallback::clone(fallback), Vec::new()),
            None if is_redirect(&outgoing.mail) || outgoing.mail.expansion.is_some() => {
                self.derive_fallback(account, outgoing).await?
            }
            None => return Ok(()),
        };
        self.fallbacks.fall_back(account, &fallback, inline_blobs, &cause, None).await
    }

    /// Returns the fallback of a team copy, or of an old redirect that was queued without one. Nothing records whether the
    /// account has the message, so it is searched for it.
    async fn derive_fallback(
        &self,
        account: AccountId,
        outgoing: &Outgoing,
    ) -> Result<(Fallback, Vec<InlineBlob>), StoreError> {
        let group = self.store.group_of(account);
        let (content, inline_blobs) = match &outgoing.mail.content {
            DeliveryContent::Stored(stored) => (*stored, Vec::new()),
            DeliveryContent::Inline(bytes) => self.store.stage_content(group, bytes.clone()).await?,
        };
        let is_stored = self.store.query_group(group, Subject::Account(account), move |rows| {
            Ok(read::holds_message(rows, content.blob)?)
        });
        if is_stored.await? {
            return Ok((Fallback::default(), Vec::new()));
        }
        let mut copy =
            copy_for(&self.store, Keep::inbox(), content, EmailId(random(self.store.environment())))?;
        copy.message.internal_date.seconds =
            i64::try_from(outgoing.created.seconds()).unwrap_or(copy.message.internal_date.seconds);
        let copy = FallbackCopy {
            // All redirects of one delivery were queued at the same time.
            key: TrackingKey::of(&[b"fallback", &content.blob.0, &outgoing.created.0.to_be_bytes()]),
            mailbox: copy.mailbox,
            message: copy.message,
        };
        let fallback = Fallback { source: None, copy: Some(copy) };
        Ok((fallback, inline_blobs))
    }
}

/// Returns whether mail without a fallback is a redirect, and not a reply, a notification or one of our reports.
fn is_redirect(mail: &OutgoingMail) -> bool {
    let is_report = mail.head.is_empty()
        && matches!(&mail.content, DeliveryContent::Inline(bytes) if bytes.starts_with(FROM_PREFIX.as_bytes()));
    mail.notify_owner && !is_report
}
