//! Converts the actions of scripts into a delivery decision.

use std::time::Duration;

use bytes::Bytes;
use log_lines::LogRate;
use mailstore::fallback::{Fallback, ScriptLine};
use mailstore::flags::{FlagBits, KEYWORDS_MAX, Keyword, NamedFlags};
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore::outgoing::{DeliverBy, DsnNotify, DsnReturn, OutgoingMail, OutgoingRecipient};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use sieve::{
    Action, Edited, MailboxChoice, Origin, Outcome, Outgoing, OutgoingKind, Redirect, Reject, Store, Target,
    TrackingEntry,
};

use super::authors::{is_as_written, with_own_author};
use super::destination::Destination;
use super::environment::ScriptEnvironment;
use super::site::NamedScript;
use super::stored::{SYSTEM_FLAGS, ScriptTrigger};
use super::{SieveFilter, generated, own_script};
use crate::decision::{Decision, Keep, RefusalReason, SharedKeep, failure_of};
use crate::incoming::Incoming;

/// Limits the log lines about failed actions of one account.
const FAILURE_PACE: LogRate = LogRate { window: Duration::from_secs(600), lines_max: 10 };

/// Maximum total size of the modified messages of one delivery. Beyond it, the original message is used.
const MODIFIED_BYTES_MAX: usize = 64 << 20;

/// Builds the decision from the actions of one message's scripts.
pub(super) struct DecisionBuilder<'a> {
    filter: &'a SieveFilter,
    scripts: &'a [NamedScript],
    incoming: &'a Incoming<'a>,
    context: &'a ScriptEnvironment,
    /// The mailbox that the message goes to without scripts, or is already in.
    usual: MailboxName,
    decision: Decision,
    /// The modified messages rendered so far.
    made: Vec<(Edited, Bytes)>,
}

impl<'a> DecisionBuilder<'a> {
    pub(super) fn new(
        filter: &'a SieveFilter,
        incoming: &'a Incoming<'a>,
        scripts: &'a [NamedScript],
        context: &'a ScriptEnvironment,
        usual: MailboxName,
    ) -> Self {
        Self { filter, scripts, incoming, context, usual, decision: Decision::default(), made: Vec::new() }
    }

    pub(super) async fn decide(mut self, outcome: Outcome) -> Result<Decision, StoreError> {
        self.decision.origins.dropped = outcome.dropped_by.as_ref().map(|origin| self.locate(origin));
        let mut actions = outcome.actions;
        let is_refusal = |action: &Action| matches!(action, Action::Reject(_));
        if let Some(index) = actions.iter().position(is_refusal)
            && let Action::Reject(reject) = actions.swap_remove(index)
        {
            return self.refuse(reject).await;
        }
        let mut is_looping = false;
        for action in actions {
            match action {
                Action::Store(store) => self.store(store).await?,
                Action::Redirect(redirect) => is_looping |= !self.redirect(redirect).await?,
                Action::Send(outgoing) => self.send(outgoing).await?,
                // Handled above.
                Action::Reject(_) => {}
            }
        }
        // Otherwise the message would be lost.
        if is_looping && !self.decision.keeps_it() {
            let trigger = self.context.trigger.as_ref();
            let flags = trigger.map(ScriptTrigger::flags).unwrap_or_default();
            self.add(keep(self.usual.clone(), flags));
        }
        for remember in &outcome.remember {
            let memory = self.memory(remember);
            if remember.is_reply {
                self.decision.reply_records.push(memory);
            } else {
                self.decision.tracking_records.push(memory);
            }
        }
        Ok(self.decision)
    }

    /// A rejected message was not received, so all other actions are dropped, including those of site scripts.
    async fn refuse(mut self, reject: Reject) -> Result<Decision, StoreError> {
        self.decision.origins.is_rejected = true;
        match reject.report {
            None => self.decision.refusal = Some(RefusalReason::Script(reject.reason)),
            Some(report) => self.send(report).await?,
        }
        Ok(self.decision)
    }

    async fn store(&mut self, store: Store) -> Result<(), StoreError> {
        let content = store.message.and_then(|message| self.render(message));
        let keep = match &store.target {
            Target::Keep => keep(self.usual.clone(), &store.flags),
            Target::Mailbox(choice) => match self.chosen(choice, &store.flags).await? {
                (None, keep) => keep,
                (Some(owner), keep) => {
                    self.add_shared(owner, keep, &choice.origin, content, false);
                    return Ok(());
                }
            },
        };
        match content {
            None => self.add(keep),
            Some(rendered) => {
                let is_it =
                    |(other, made): &(Keep, Bytes)| other.mailbox == keep.mailbox && *made == rendered;
                if !self.decision.modified.iter().any(is_it) {
                    self.decision.modified.push((keep, rendered));
                }
            }
        }
        Ok(())
    }

    /// Different names may resolve to one mailbox, which gets one copy (RFC 5228 §2.10.3).
    fn add(&mut self, keep: Keep) {
        let mut keeps = self.decision.keeps.iter_mut();
        match keeps.find(|other| other.mailbox == keep.mailbox) {
            Some(other) => other.flags = keep.flags,
            None => self.decision.keeps.push(keep),
        }
    }

    fn add_shared(
        &mut self,
        owner: AccountId,
        keep: Keep,
        origin: &Origin,
        content: Option<Bytes>,
        is_fcc: bool,
    ) {
        let is_same = |other: &SharedKeep| {
            (other.owner, &other.keep.mailbox, other.is_fcc) == (owner, &keep.mailbox, is_fcc)
        };
        self.decision.shared.retain(|other| !is_same(other));
        let source = self.source(origin);
        self.decision.shared.push(SharedKeep { owner, keep, content, is_fcc, source });
    }

    /// Returns the mailbox that a script has chosen, and its owner if that is another account. If it cannot be used, the message
    /// goes to INBOX or stays where it is.
    async fn chosen(
        &mut self,
        choice: &MailboxChoice,
        flags: &[String],
    ) -> Result<(Option<AccountId>, Keep), StoreError> {
        let destination = self.filter.destination(self.incoming.owner(), self.context, choice);
        let (owner, mailbox) = match destination.await? {
            Destination::Own(found) => (None, found.name),
            Destination::Shared(owner, name) => (Some(owner), name),
            Destination::Unusable(reason) => {
                self.record_failure(&choice.origin, "fileinto", &choice.name, &reason);
                let otherwise = match self.context.trigger {
                    Some(_) => self.usual.clone(),
                    None => MailboxName::inbox(),
                };
                // The flag was meant for another mailbox; here the next CLOSE would expunge the only copy.
                let mut flags = flags.to_vec();
                flags.retain(|flag| !flag.eq_ignore_ascii_case("\\Deleted"));
                return Ok((None, keep(otherwise, &flags)));
            }
        };
        let origin = self.locate(&choice.origin);
        self.decision.origins.filed.insert((owner, mailbox.to_string()), origin);
        let keep = Keep { mailbox, flags: named_flags(flags), create: choice.create && owner.is_some() };
        Ok((owner, keep))
    }

    /// Returns the script name and line of a command.
    fn locate(&self, origin: &Origin) -> (String, u32) {
        let top = self.scripts.get(origin.script).map(|script| &script.name);
        let name = origin.included.as_ref().or(top);
        (name.cloned().unwrap_or_default(), origin.line())
    }

    /// Returns whether a command is the user's, and not the site's.
    fn is_in_user_script(&self, origin: &Origin) -> bool {
        match &origin.included {
            Some(name) => self.context.included.contains_key(name),
            None => self.scripts.get(origin.script).is_some_and(|script| script.is_own),
        }
    }

    /// Returns the line to record a failure for. Only deliveries record one: FILTER also runs scripts that are not stored.
    fn source(&self, origin: &Origin) -> Option<ScriptLine> {
        if self.context.trigger.is_some() {
            return None;
        }
        let script = own_script(self.scripts, self.context, origin.script, origin.included.as_ref())?;
        Some(ScriptLine { script, line: origin.line() })
    }

    /// Logs that an action cannot be performed, and records the first such failure for the user's script.
    fn record_failure(&mut self, origin: &Origin, action: &str, target: &str, reason: &str) {
        if self.incoming.is_for_team() {
            // It has none of the mailboxes that the site's scripts expect.
            return;
        }
        let account = self.incoming.account;
        if let Some(logged) = self.filter.failed_actions.record(account, FAILURE_PACE) {
            let top = self.scripts.get(origin.script).map(|script| &script.name);
            tracing::warn!(
                %account,
                script = origin.included.as_ref().or(top).map(String::as_str),
                line = origin.line(),
                action,
                reason,
                suppressed = logged.suppressed,
                "a Sieve action failed; the message is kept"
            );
        }
        if self.decision.failed_action.is_none() {
            let cause = format!("{action} \"{target}\" failed: {reason}.");
            let now = self.incoming.store.steady_now();
            self.decision.failed_action = self.source(origin).map(|source| failure_of(source, &cause, now));
        }
    }

    /// Returns what a user's redirect sends in place of the original. Only a message that has just arrived, and is still as its author
    /// wrote it, keeps any `From`: the user may have appended a stored one.
    async fn with_checked_author(&self, changed: Option<Bytes>) -> Result<Option<Bytes>, StoreError> {
        let original = &self.context.message;
        let is_stored = self.incoming.is_stored;
        if !is_stored && changed.as_ref().is_none_or(|edited| is_as_written(original, edited)) {
            return Ok(changed);
        }
        let message = changed.as_ref().unwrap_or(original);
        let replaced = with_own_author(self.incoming.owner(), message, is_stored).await?;
        Ok(replaced.or(changed))
    }

    /// Redirects the message unless that would loop. Returns whether it is redirected.
    async fn redirect(&mut self, redirect: Redirect) -> Result<bool, StoreError> {
        let changed = redirect.message.and_then(|message| self.render(message));
        if self.scripts.get(redirect.origin.script).is_some_and(generated::is_expansion) {
            self.decision.passed_on = self.incoming.forwarded(Vec::new(), changed).await?;
            return Ok(self.decision.passed_on.is_some());
        }
        let changed = if self.is_in_user_script(&redirect.origin) {
            Box::pin(self.with_checked_author(changed)).await?
        } else {
            changed
        };
        let to = OutgoingRecipient {
            address: redirect.to.clone(),
            reports: redirect.notify.as_deref().map(DsnNotify::named),
            original: None,
            account: None,
        };
        let Some(mut forwarded) = self.incoming.forwarded(vec![to], changed).await? else {
            self.record_failure(&redirect.origin, "redirect", &redirect.to, "mail loop detected");
            return Ok(false);
        };
        // The user who requests DSNs receives them (RFC 6009 §6.1, §7.1).
        let is_reported = redirect.notify.is_some() || redirect.ret.is_some() || redirect.by.is_some();
        if let Some(own) = self.context.addresses.first()
            && is_reported
            && !forwarded.sender.is_empty()
        {
            forwarded.sender.clone_from(own);
        }
        let origin = self.locate(&redirect.origin);
        self.decision.origins.redirected.insert(redirect.to.clone(), origin);
        let source = self.source(&redirect.origin);
        self.decision.outgoing.push(OutgoingMail {
            fallback: Some(Box::new(Fallback { source, copy: None })),
            reported: redirect.ret.map(|ret| {
                if ret.eq_ignore_ascii_case("FULL") { DsnReturn::Full } else { DsnReturn::Headers }
            }),
            deliver_by: redirect.by.map(|by| DeliverBy {
                time: self.time(by.time),
                returns: by.returns,
                traces: by.traces,
            }),
            ..forwarded
        });
        Ok(true)
    }

    /// Sends a new message, and keeps a copy where the script wants one (RFC 8580).
    async fn send(&mut self, outgoing: Outgoing) -> Result<(), StoreError> {
        let message = Bytes::from(outgoing.message);
        if let Some((choice, flags)) = &outgoing.copy {
            match self.chosen(choice, flags).await? {
                (None, keep) => self.decision.copies.push((keep, message.clone())),
                (Some(owner), keep) => {
                    self.add_shared(owner, keep, &choice.origin, Some(message.clone()), true)
                }
            }
        }
        let content = self.incoming.own_content(message).await?;
        // RFC 5230 §5.1: a reply that has an envelope sender must not bounce either.
        let is_silent = outgoing.kind == OutgoingKind::Vacation && !outgoing.from.is_empty();
        let recipients = outgoing.to.into_iter().map(|address| OutgoingRecipient {
            address,
            reports: is_silent.then_some(DsnNotify::NONE),
            original: None,
            account: None,
        });
        self.decision.outgoing.push(OutgoingMail {
            sender: outgoing.from,
            recipients: recipients.collect(),
            reported: None,
            envelope_id: None,
            deliver_by: None,
            head: Bytes::new(),
            content,
            notify_owner: false,
            fallback: None,
            expansion: None,
            submission: None,
        });
        Ok(())
    }

    /// Renders a message that a script has modified, unless that exceeds the size limit.
    fn render(&mut self, message: Edited) -> Option<Bytes> {
        if let Some((_, rendered)) = self.made.iter().find(|(made, _)| *made == message) {
            return Some(rendered.clone());
        }
        let bytes: usize = self.made.iter().map(|(_, rendered)| rendered.len()).sum();
        if bytes + message.len() > MODIFIED_BYTES_MAX {
            return None;
        }
        let rendered = Bytes::from(message.to_vec(&self.context.message));
        self.made.push((message, rendered.clone()));
        Some(rendered)
    }

    fn memory(&self, remember: &TrackingEntry) -> TrackingRecord {
        TrackingRecord {
            key: TrackingKey(remember.key.0),
            until: self.time(remember.until),
            was_known: self.context.tracking.was_known(remember.key),
        }
    }

    /// Converts a future wall clock time to the steady clock that entries use.
    fn time(&self, unix_seconds: i64) -> Timestamp {
        let left = u64::try_from(unix_seconds.saturating_sub(self.context.now)).unwrap_or(0);
        self.incoming.store.steady_now().after(Duration::from_secs(left))
    }
}

fn keep(mailbox: MailboxName, flags: &[String]) -> Keep {
    Keep { mailbox, flags: named_flags(flags), create: false }
}

/// Returns the valid flags, with no more keywords than a mailbox can have. The state machine knows which keywords are in use, and
/// drops those that do not fit: that is no reason to refuse the message.
fn named_flags(flags: &[String]) -> NamedFlags {
    let mut named = NamedFlags::default();
    for flag in flags {
        let system = SYSTEM_FLAGS.iter().find(|(name, _)| name.eq_ignore_ascii_case(flag));
        if let Some((_, system)) = system {
            named.system = named.system.with(FlagBits::system(*system));
        } else if let Some(keyword) = Keyword::new(flag)
            && !named.keywords.contains(&keyword)
            && named.keywords.len() < KEYWORDS_MAX
        {
            named.keywords.push(keyword);
        }
    }
    named
}

/// Returns the names of the mailboxes that scripts have chosen.
pub(super) fn chosen(outcome: &Outcome, style: &NameStyle) -> Vec<MailboxName> {
    let choices = outcome.actions.iter().filter_map(|action| match action {
        Action::Store(store) => match &store.target {
            Target::Mailbox(choice) => Some(choice),
            Target::Keep => None,
        },
        Action::Send(outgoing) => outgoing.copy.as_ref().map(|(choice, _)| choice),
        Action::Redirect(_) | Action::Reject(_) => None,
    });
    let names = choices.filter_map(|choice| style.parse_in_script(&choice.name).ok());
    names.flat_map(|name| style.candidates(&name).into_iter().chain([name])).collect()
}
