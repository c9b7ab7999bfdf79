//! Runs scripts on one stored message and commits their decision.

use std::time::Duration;

use account_store::{MailEvent, Proposal};
use mailstore::command::{Command, InlineBlob, NewDelivery};
use mailstore::fallback::FallbackCopy;
use mailstore::flags::FlagBits;
use mailstore::ids::RequestId;
use mailstore::imapsieve_event::{
    ImapSieveCause, ImapSieveCommand, ImapSieveContext, ImapSieveEvent, MessageDisposition, ScriptDecision,
};
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState, NewMessage};
use mailstore::ports::{DeliveryEnvelope, StoredBlob};
use mailstore::query::MailboxRef;
use mailstore::script::TrackingKey;
use mailstore::{ErrorKind, MailboxId, ReachedLimit, Rejection, StoreError, Uid, UidSet};
use mailstore_engine::read;
use replicas::random;
use sieve::{ImapCause, ImapEvent};

use super::ImapSieve;
use crate::copies::{attach_fallbacks, delivery_of, store_generated_content};
use crate::decision::{DECISIONS_MAX, Decision, Keep};
use crate::incoming::{Incoming, Owner};
use crate::mail_log::{DecisionLog, attribution, log_committed};
use crate::sieve_filter::{ScriptSet, ScriptTrigger, SieveFilter, flag_names};

/// A message to run scripts on.
#[derive(Clone, Copy)]
pub(super) struct ScriptTarget<'a> {
    pub(super) owner: Owner<'a>,
    pub(super) script_set: &'a ScriptSet,
    pub(super) mailbox: MailboxId,
    pub(super) uid: Uid,
    pub(super) reason: RunReason<'a>,
}

/// What triggered the scripts.
#[derive(Clone, Copy)]
pub(super) enum RunReason<'a> {
    /// A change by the user with this address.
    Change(&'a ImapSieveEvent, &'a str),
    /// FILTER, with the request id that makes the message's entry idempotent, and whether the site has an IMAPSIEVE
    /// script for the mailbox.
    Filter(RequestId, ImapSieveContext),
}

/// The result of running scripts on a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// The message no longer exists.
    Gone,
    /// The message is unchanged, and nothing was committed.
    Untouched,
    /// The scripts' decision was committed.
    Done,
    /// The message is unchanged because of an error in a script, described for the user. It can quote the message.
    Aborted(String),
    /// The message is unchanged because the decision was refused, for this reason.
    Failed(String),
}

/// A consistent snapshot of a message.
struct MessageSnapshot {
    mailbox: Mailbox,
    record: MessageRecord,
    state: MessageState,
}

impl ImapSieve {
    /// Runs scripts on a message and commits their decision atomically. Also returns their run time.
    ///
    /// # Errors
    /// If the caller should retry.
    pub(super) async fn run_scripts(
        &self,
        sieve: &SieveFilter,
        script_target: ScriptTarget<'_>,
    ) -> Result<(Outcome, Duration), StoreError> {
        match self.decide_and_commit(sieve, script_target).await {
            // Content that the scripts have generated does not fit.
            Err(
                error @ (StoreError::Limit(ReachedLimit::UploadBudget)
                | StoreError::Rejected(Rejection::OverQuota)),
            ) => Ok((Outcome::Failed(error.to_string()), Duration::ZERO)),
            other => other,
        }
    }

    /// Returns why the mail of a decision may not be sent, if that is so.
    async fn refusal(
        &self,
        script_target: &ScriptTarget<'_>,
        decision: &Decision,
    ) -> Result<Option<&'static str>, StoreError> {
        if !decision.outgoing.is_empty() && !script_target.script_set.may_send {
            return Ok(Some("The message was not sent: this login may not send mail."));
        }
        self.outbox.admit(script_target.owner.account, decision).await
    }

    async fn decide_and_commit(
        &self,
        sieve: &SieveFilter,
        script_target: ScriptTarget<'_>,
    ) -> Result<(Outcome, Duration), StoreError> {
        let envelope = script_target.envelope();
        let mut spent = Duration::ZERO;
        for _ in 0..DECISIONS_MAX {
            let Some(found) = script_target.find().await? else {
                return Ok((Outcome::Gone, spent));
            };
            let content = StoredBlob { blob: found.record.blob, size: found.record.size };
            let incoming = Incoming::from_stored(
                script_target.owner,
                content,
                &envelope,
                self.outbox.sender_rewriting(),
            );
            let trigger = script_target.reason.trigger(&found);
            let result = sieve
                .run_on_stored(&incoming, script_target.script_set, &found.mailbox.name, trigger)
                .await?;
            spent += result.spent;
            let decision = match result.decision {
                Ok(decision) => decision,
                Err(fault) => return Ok((Outcome::Aborted(fault), spent)),
            };
            if let Some(refusal) = self.refusal(&script_target, &decision).await? {
                return Ok((Outcome::Failed(refusal.to_owned()), spent));
            }
            let log = DecisionLog::new(&decision);
            let (outcome, made) = self.prepare_decision(&incoming, &script_target, &found, decision).await?;
            if outcome.disposition == MessageDisposition::Kept && outcome.delivery == NewDelivery::default() {
                return Ok((Outcome::Untouched, spent));
            }
            let events = script_target.events(&log, &outcome);
            let version = script_target.script_set.account.account.credentials_version;
            let by = attribution(&incoming, &events, version);
            let command = Command::ImapSieveEvent(ImapSieveCommand::ScriptDecision(Box::new(outcome)));
            let request = script_target.reason.request();
            let proposal = Proposal {
                request,
                origin: mailstore::policy::Origin::User,
                by,
                ..Proposal::with_content(incoming.account, command, made)
            };
            match self.store.propose(proposal).await {
                Ok(_) => {
                    log_committed(&self.store, incoming.account, events).await;
                    return Ok((Outcome::Done, spent));
                }
                Err(StoreError::Rejected(Rejection::DecisionConflict)) => {}
                Err(StoreError::Rejected(rejection)) if rejection.kind() == ErrorKind::Client => {
                    return Ok((Outcome::Failed(rejection.to_string()), spent));
                }
                Err(error) => return Err(error),
            }
        }
        Err(StoreError::unavailable("the message keeps changing while scripts run"))
    }

    /// Builds the command for a decision, and its inline blobs.
    async fn prepare_decision(
        &self,
        incoming: &Incoming<'_>,
        script_target: &ScriptTarget<'_>,
        found: &MessageSnapshot,
        decision: Decision,
    ) -> Result<(ScriptDecision, Vec<InlineBlob>), StoreError> {
        let now = found.state.flags.named(&found.mailbox.keywords);
        let here = Keep { mailbox: found.mailbox.name.clone(), flags: now.clone(), create: false };
        let mut decision = self.outbox.drop_unsendable(incoming.account, decision, here, None).await?;
        // The original gets `\Deleted` and may be expunged long before a queued action fails.
        let fallback =
            (!decision.keeps_it()).then(|| found.fallback(TrackingKey(random(self.store.environment()))));
        // Deviates from RFC 6785 §3.3: a message filed into its own mailbox stays there, and is not replaced by a copy.
        let kept = decision.keeps.extract_if(.., |keep| keep.mailbox == found.mailbox.name);
        let disposition = match kept.last() {
            Some(keep) if keep.flags == now => MessageDisposition::Kept,
            Some(keep) => MessageDisposition::Flagged(keep.flags, found.state.modseq),
            None => MessageDisposition::Deleted,
        };
        let made = store_generated_content(incoming, &decision).await?;
        let mut delivery = delivery_of(incoming, decision, self.grace_bytes)?;
        attach_fallbacks(&mut delivery, fallback.as_ref());
        // A copy has the dates and the EMAILID of the message, as after COPY.
        let shared = delivery.shared_copies.iter_mut().map(|shared| &mut shared.copy);
        let copies = delivery.copies.iter_mut().chain(shared).map(|copy| &mut copy.message);
        for copy in copies.filter(|copy| copy.blob == found.record.blob) {
            copy.internal_date = found.record.internal_date;
            copy.email_id = found.record.email_id;
        }
        if delivery.copies.is_empty() {
            delivery.grace_bytes = 0;
        }
        let (event, context) = match script_target.reason {
            RunReason::Change(event, _) => {
                let context = ImapSieveContext { user: event.user, has_site_script: true };
                (Some(event.number), context)
            }
            RunReason::Filter(_, context) => (None, context),
        };
        let outcome = ScriptDecision {
            imapsieve_event: event,
            mailbox: script_target.mailbox,
            uid: script_target.uid,
            disposition,
            delivery,
            context,
        };
        Ok((outcome, made))
    }
}

impl MessageSnapshot {
    /// Returns a copy that restores the message as it is now.
    fn fallback(&self, key: TrackingKey) -> FallbackCopy {
        FallbackCopy {
            key,
            mailbox: self.mailbox.name.clone(),
            message: NewMessage {
                blob: self.record.blob,
                size: self.record.size,
                flags: self.state.flags.named(&self.mailbox.keywords),
                internal_date: self.record.internal_date,
                email_id: self.record.email_id,
            },
        }
    }
}

impl ScriptTarget<'_> {
    /// RFC 6785 §3.4: the owner is the sender of redirects.
    fn envelope(&self) -> DeliveryEnvelope {
        let address = self.script_set.account.account.address.to_string();
        DeliveryEnvelope { sender: address.clone(), recipient: address, ..DeliveryEnvelope::default() }
    }

    /// Returns the mail log events of a decision.
    fn events(&self, log: &DecisionLog, decision: &ScriptDecision) -> Vec<MailEvent> {
        let base = MailEvent {
            protocol: "sieve",
            actor: Some(decision.context.user.unwrap_or(self.owner.account)),
            mailbox_id: Some(self.mailbox),
            uids: Some(UidSet::range(self.uid, self.uid)),
            ..MailEvent::default()
        };
        let mut events = log.destinations(&base, &decision.delivery);
        if decision.disposition == MessageDisposition::Deleted {
            events.push(log.marked_deleted(&base));
        }
        events
    }

    async fn find(&self) -> Result<Option<MessageSnapshot>, StoreError> {
        let id = self.mailbox;
        let uid = self.uid;
        let found = self.owner.query(move |rows| {
            let Some(mailbox) = read::mailbox(rows, &MailboxRef::Id(id))? else {
                return Ok(None);
            };
            let this = UidSet::range(uid, uid);
            let record = read::messages(rows, id, &this, 1)?.pop();
            let state = read::states(rows, id, &this)?.pop();
            Ok(record.zip(state).map(|(record, state)| MessageSnapshot { mailbox, record, state }))
        });
        found.await
    }
}

impl RunReason<'_> {
    fn request(&self) -> Option<RequestId> {
        match self {
            Self::Change(..) => None,
            Self::Filter(request, _) => Some(*request),
        }
    }

    /// Returns the event as scripts see it (RFC 6785 §4).
    fn trigger(&self, found: &MessageSnapshot) -> ScriptTrigger {
        let keywords = &found.mailbox.keywords;
        let flags = flag_names(found.state.flags, keywords);
        let (event, user) = match self {
            Self::Change(event, user) => (event, *user),
            Self::Filter(..) => return ScriptTrigger::Refiltered(flags),
        };
        let (cause, changed) = match event.cause {
            ImapSieveCause::Append => (ImapCause::Append, FlagBits::EMPTY),
            ImapSieveCause::Copy => (ImapCause::Copy, FlagBits::EMPTY),
            ImapSieveCause::Flags(changed) => (ImapCause::Flag, changed),
        };
        ScriptTrigger::Changed(ImapEvent {
            cause,
            user: user.to_owned(),
            email: user.to_owned(),
            mailbox: found.mailbox.name.as_str().to_owned(),
            changed_flags: flag_names(changed, keywords),
            flags,
        })
    }
}
