//! The actions accumulated so far, and the rules for which of them conflict.

use super::Halt;
use crate::mail::Edited;
use crate::options::RunOptions;
use crate::outcome::{Action, MailboxChoice, Outgoing, Redirect, Reject, Store, Target};
use crate::tracking::TrackingEntry;

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Whether the message is already in a mailbox, because the scripts run for an IMAP command.
    is_stored: bool,
    actions: Vec<Action>,
    remember: Vec<TrackingEntry>,
    /// A snapshot of both from before the current script, for rollback.
    before: (Vec<Action>, Vec<TrackingEntry>),
    /// Whether something has cancelled the implicit keep (RFC 5228 §2.10.2).
    is_cancelled: bool,
    /// The flags and message of the last `keep`.
    kept: Option<(Vec<String>, Option<Edited>)>,
    /// Mutually exclusive actions taken by the current script.
    has_delivered: bool,
    has_rejected: bool,
    has_replied: bool,
    /// Whether an earlier script has run `vacation`.
    pub had_replied: bool,
}

const REJECTED_AND_KEPT: &str = "A rejected message cannot also be delivered.";
const REJECTED_AND_ANSWERED: &str = "A rejected message cannot also be answered by \"vacation\".";

impl Plan {
    pub fn new(is_stored: bool) -> Self {
        Self { is_stored, ..Self::default() }
    }

    /// Starts a script. Returns the flags of the previous script's explicit `keep`, if any.
    pub fn begin_script(&mut self) -> Option<Vec<String>> {
        self.before = (self.actions.clone(), self.remember.clone());
        self.is_cancelled = false;
        self.had_replied |= self.has_replied;
        self.has_delivered = false;
        self.has_rejected = false;
        self.has_replied = false;
        self.kept.take().map(|(flags, _)| flags)
    }

    /// Rolls back the current script's actions.
    pub fn roll_back_script(&mut self) {
        (self.actions, self.remember) = std::mem::take(&mut self.before);
        self.is_cancelled = false;
        self.kept = None;
    }

    /// Returns whether the message is kept, and so passed to the next script.
    pub fn is_kept(&self) -> bool {
        !self.is_cancelled || self.kept.is_some()
    }

    /// Returns whether only the implicit keep applies.
    pub fn is_kept_implicitly(&self) -> bool {
        !self.is_cancelled && self.kept.is_none()
    }

    pub fn cancel_keep(&mut self) {
        self.is_cancelled = true;
    }

    fn deliver(&mut self) -> Result<(), Halt> {
        self.has_delivered = true;
        if self.has_rejected {
            return Err(REJECTED_AND_KEPT.into());
        }
        Ok(())
    }

    pub fn keep_explicitly(&mut self, flags: Vec<String>, message: Option<Edited>) -> Result<(), Halt> {
        self.deliver()?;
        self.keep(flags, message);
        Ok(())
    }

    /// Keeps the message. Edits to an already stored message are dropped (RFC 6785 §3.1).
    pub fn keep(&mut self, flags: Vec<String>, message: Option<Edited>) {
        self.kept = Some((flags, if self.is_stored { None } else { message }));
    }

    /// Stores the message. Stores to the same mailbox are merged and the last flags win (RFC 5228 §2.10.3,
    /// RFC 5232 §3).
    pub fn store(&mut self, store: Store, options: &RunOptions) -> Result<(), Halt> {
        self.deliver()?;
        self.add_store(store);
        let count = self.actions.iter().filter(|action| matches!(action, Action::Store(_))).count();
        if count > options.stores_max {
            Err("The message is stored in too many mailboxes.".into())
        } else {
            Ok(())
        }
    }

    fn add_store(&mut self, store: Store) {
        let is_stored = self.is_stored;
        let stores = self.actions.iter_mut().filter_map(|action| match action {
            Action::Store(store) => Some(store),
            Action::Redirect(_) | Action::Reject(_) | Action::Send(_) => None,
        });
        let mut same = stores.filter(|other| is_same(&other.target, &store.target, is_stored));
        match same.next() {
            Some(other) => other.flags = store.flags,
            None => self.actions.push(Action::Store(store)),
        }
    }

    /// Redirects the message, ignoring duplicate addresses.
    pub fn redirect(&mut self, redirect: Redirect, options: &RunOptions) -> Result<(), Halt> {
        self.deliver()?;
        let redirects = || {
            self.actions.iter().filter_map(|action| match action {
                Action::Redirect(redirect) => Some(redirect),
                Action::Store(_) | Action::Reject(_) | Action::Send(_) => None,
            })
        };
        if redirects().any(|other| other.to.eq_ignore_ascii_case(&redirect.to)) {
            return Ok(());
        }
        if redirects().count() >= options.redirects_max {
            return Err("The message is redirected to too many addresses.".into());
        }
        self.actions.push(Action::Redirect(redirect));
        Ok(())
    }

    /// Rejects the message, which conflicts with delivery and `vacation` (RFC 5429 §2.4).
    pub fn reject(&mut self, reject: Reject) -> Result<(), Halt> {
        if self.has_rejected {
            return Err("A message can only be rejected once.".into());
        }
        if self.has_delivered {
            return Err(REJECTED_AND_KEPT.into());
        }
        if self.has_replied {
            return Err(REJECTED_AND_ANSWERED.into());
        }
        self.has_rejected = true;
        self.is_cancelled = true;
        self.actions.push(Action::Reject(reject));
        Ok(())
    }

    /// Records that `vacation` ran, whether or not it replies (RFC 5230 §4.7).
    pub fn reply(&mut self) -> Result<(), Halt> {
        if self.has_replied {
            return Err("\"vacation\" can only run once.".into());
        }
        if self.has_rejected {
            return Err(REJECTED_AND_ANSWERED.into());
        }
        self.has_replied = true;
        Ok(())
    }

    pub fn send(&mut self, outgoing: Outgoing) {
        self.actions.push(Action::Send(outgoing));
    }

    /// Iterates over the messages that scripts send.
    pub fn sent(&self) -> impl Iterator<Item = &Outgoing> {
        self.actions.iter().filter_map(|action| match action {
            Action::Send(outgoing) => Some(outgoing),
            Action::Store(_) | Action::Redirect(_) | Action::Reject(_) => None,
        })
    }

    /// Adds a tracking entry, replacing any with the same key.
    pub fn remember(&mut self, remember: TrackingEntry) {
        self.remember.retain(|other| other.key != remember.key);
        self.remember.push(remember);
    }

    pub fn remembered(&self) -> usize {
        self.remember.len()
    }

    pub fn finish(mut self) -> (Vec<Action>, Vec<TrackingEntry>) {
        if let Some((flags, message)) = self.kept.take() {
            let target = Target::Keep;
            self.add_store(Store { target, flags, message });
        }
        (self.actions, self.remember)
    }
}

/// Returns whether two targets are known to be the same mailbox.
fn is_same(one: &Target, other: &Target, is_stored: bool) -> bool {
    let is_inbox = |choice: &MailboxChoice| {
        choice.id.is_none() && choice.special_use.is_none() && choice.name.eq_ignore_ascii_case("INBOX")
    };
    match (one, other) {
        (Target::Keep, Target::Keep) => true,
        (Target::Keep, Target::Mailbox(choice)) | (Target::Mailbox(choice), Target::Keep) => {
            !is_stored && is_inbox(choice)
        }
        (Target::Mailbox(one), Target::Mailbox(other)) => {
            is_inbox(one) && is_inbox(other)
                || (&one.id, &one.special_use, &one.name) == (&other.id, &other.special_use, &other.name)
        }
    }
}
