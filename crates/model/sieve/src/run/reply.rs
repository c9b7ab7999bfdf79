//! Executes `vacation` (RFC 5230), `reject` (RFC 5429) and `notify` (RFC 5435, RFC 5436).

use super::{Halt, Run};
use crate::compose::Body;
use crate::compose::notify::{Mailto, Notification};
use crate::compose::report::Report;
use crate::compose::vacation::Reply;
use crate::context::Location;
use crate::extension::Extension;
use crate::mail::address::{NamedAddress, mailbox_list, outbound};
use crate::outcome::{MailboxChoice, Outgoing, OutgoingKind, Reject};
use crate::program::{Mailbox, Notify, Text, Vacation};
use crate::tracking::{TrackingEntry, TrackingKey};

/// Default interval between replies to the same sender (RFC 5230 §4.1).
const REPLY_SECONDS: u64 = 7 * 86_400;
/// Minimum interval for `:days`.
const DAY_SECONDS: u64 = 86_400;

/// `vacation` replies only if the account is named in one of these fields (RFC 5230 §4.5).
const RECIPIENTS: [&str; 6] = ["to", "cc", "bcc", "resent-to", "resent-cc", "resent-bcc"];

/// Local parts of automated senders (RFC 5230 §4.6, RFC 3834 §2).
const AUTOMATIC: [&str; 7] =
    ["mailer-daemon", "listserv", "majordomo", "noreply", "no-reply", "donotreply", "do-not-reply"];

/// Returns the original of a sender, in lower case, that SRS or BATV has rewritten. Their tags change every day.
fn without_tag(sender: &str) -> Option<String> {
    if let Some(tagged) = sender.strip_prefix("prvs=") {
        return tagged.split_once('=').map(|(_, original)| original.to_owned());
    }
    crate::srs::original(sender)
}

impl Run<'_, '_> {
    pub(super) fn vacation(&mut self, vacation: &Vacation) -> Result<(), Halt> {
        if !self.check_delivery_only("vacation")? {
            return Ok(());
        }
        self.plan.reply()?;
        let Some(envelope) = self.context.envelope().cloned() else {
            return Ok(());
        };
        let addresses = self.further_addresses(vacation)?;
        if let Some(reason) = self.suppression_reason(&envelope.from, &envelope.to, &addresses) {
            self.trace_value(format!("no reply: {reason}").as_bytes());
            return Ok(());
        }
        let seconds = vacation.seconds.unwrap_or(REPLY_SECONDS);
        let seconds = if vacation.may_repeat { seconds } else { seconds.max(DAY_SECONDS) };
        let handle = vacation.handle.as_ref().map(|handle| self.value(handle)).transpose()?;
        let (kind, name) = match &handle {
            Some(handle) => (b"handle".as_slice(), handle.as_ref()),
            None => (b"text".as_slice(), vacation.identity.as_slice()),
        };
        let sender = envelope.from.to_lowercase();
        let sender = without_tag(&sender).unwrap_or(sender);
        let key = TrackingKey::new(&[b"vacation", kind, name, sender.as_bytes()]);
        if seconds > 0 {
            if self.context.is_remembered(key)? {
                self.trace_value(b"no reply: the sender was answered recently");
                return Ok(());
            }
            self.plan.remember(TrackingEntry { key, until: self.until(seconds), is_reply: true });
        }
        let own = self.own_address().to_owned();
        let text = self.value(&vacation.reason)?;
        let from = vacation.from.as_ref().map(|from| self.value(from)).transpose()?;
        let reply = Reply {
            date: self.date_now(),
            to: &self.context.written_address(&envelope.from),
            address: &own,
            from: from.and_then(|from| self.permitted_authors(&from)),
            subject: self.some_text(vacation.subject.as_ref())?,
            body: if vacation.mime {
                Body::of_entity(&text)
            } else {
                Body::of_text(&String::from_utf8_lossy(&text))
            },
        };
        let message = reply.message(&self.mail);
        self.trace_value(format!("reply to {}", envelope.from).as_bytes());
        let copy = self.copy(vacation.copy.as_ref())?;
        self.plan.send(Outgoing {
            kind: OutgoingKind::Vacation,
            from: self.options.vacation_sender.address(own),
            to: vec![envelope.from],
            message,
            copy,
        });
        Ok(())
    }

    /// `reject` preserves the author's reason; `ereject` always rejects at the protocol level (RFC 5429 §2.1, §2.2).
    pub(super) fn reject(&mut self, reason: &Text, by: Extension) -> Result<(), Halt> {
        const REFUSED: &str = "The recipient's mail filter has refused the message";
        if !self.check_delivery_only(by.name())? {
            return Ok(());
        }
        let reason = self.text(reason)?;
        let envelope = self.context.envelope();
        // Never send a report to the null sender (§2.2.1).
        let report = if by == Extension::Reject
            && !reason.is_ascii()
            && let Some(envelope) = envelope
            && !envelope.from.is_empty()
        {
            Some(Outgoing {
                kind: OutgoingKind::Rejection,
                from: String::new(),
                to: vec![envelope.from.clone()],
                message: Report {
                    reason: &reason,
                    date: self.date_now(),
                    address: self.own_address(),
                    sender: &self.context.written_address(&envelope.from),
                }
                .message(self.message),
                copy: None,
            })
        } else {
            None
        };
        let reason = if reason.is_ascii() { reason } else { REFUSED.to_owned() };
        self.plan.reject(Reject { reason, report })
    }

    /// Returns the address that mail of this account comes from.
    pub(super) fn own_address(&self) -> &str {
        let recipient = self.context.envelope().map(|envelope| &envelope.to);
        let own = self.context.addresses().first().or(recipient);
        own.map(String::as_str).unwrap_or_default()
    }

    /// Returns an address as it is written in a header field.
    fn written(&self, person: &NamedAddress) -> NamedAddress {
        NamedAddress { name: person.name.clone(), address: self.context.written_address(&person.address) }
    }

    /// Returns addresses as they are written in a header field.
    pub(super) fn written_list(&self, list: &[NamedAddress]) -> Vec<NamedAddress> {
        list.iter().map(|person| self.written(person)).collect()
    }

    /// Returns the `:addresses` of `vacation`, both as the script spells them and as they are written in mail.
    fn further_addresses(&self, vacation: &Vacation) -> Result<Vec<String>, Halt> {
        let mut addresses = Vec::new();
        for text in &vacation.addresses {
            // Nextcloud includes display names.
            if let Some(person) = outbound(&self.value(text)?) {
                addresses.push(self.context.written_address(&person.address));
                addresses.push(person.address);
            }
        }
        Ok(addresses)
    }

    /// Parses the `:from` of `vacation`. An invalid or forbidden address is ignored and the reply is still sent (RFC 5230 §4.3).
    fn permitted_authors(&self, text: &[u8]) -> Option<Vec<NamedAddress>> {
        let list = self.written_list(&mailbox_list(text)?);
        list.iter().all(|from| self.may_send_as(from)).then_some(list)
    }

    fn may_send_as(&self, from: &NamedAddress) -> bool {
        let is_site_script = match self.frame.chain.last() {
            Some((location, _)) => *location == Location::Global,
            None => self.context.is_site_script(self.frame.script),
        };
        is_site_script || self.context.may_send_as(&from.address)
    }

    /// Returns the reason to suppress an auto-reply, if any (RFC 5230 §4.5, §4.6, RFC 3834 §2).
    fn suppression_reason(&self, sender: &str, recipient: &str, more: &[String]) -> Option<&'static str> {
        if self.options.has_one_vacation && self.plan.had_replied {
            return Some("the account has a vacation reply outside this script");
        }
        let own = || {
            self.context.addresses().iter().chain(more).map(String::as_str).chain(std::iter::once(recipient))
        };
        let is_own = |address: &str| own().any(|own| own.eq_ignore_ascii_case(address));
        let local = sender.rsplit_once('@').map_or(sender, |(local, _)| local).to_ascii_lowercase();
        if sender.is_empty() || outbound(sender.as_bytes()).is_none() {
            return Some("the message has no sender");
        }
        if is_own(sender) {
            return Some("the sender is the recipient");
        }
        let local = before_rewriting(&local);
        if AUTOMATIC.contains(&local) || local.starts_with("owner-") || local.ends_with("-request") {
            return Some("the sender is an automated address");
        }
        if let Some(reason) = self.automated_reason() {
            return Some(reason);
        }
        let is_named = |name: &str| {
            let mut fields = self.mail.named(name.as_bytes());
            fields.any(|field| {
                self.mail
                    .addresses(field)
                    .iter()
                    .any(|address| is_own(&format!("{}@{}", address.local, address.domain)))
            })
        };
        (!RECIPIENTS.iter().any(|name| is_named(name))).then_some("the message does not name the recipient")
    }

    /// Returns why the message counts as automated, if it does.
    fn automated_reason(&self) -> Option<&'static str> {
        let is_of_list = self.mail.fields().any(|field| {
            let start = self.mail.raw(field).get(..5).unwrap_or_default();
            start.eq_ignore_ascii_case(b"list-")
        });
        if is_of_list {
            return Some("the message comes from a mailing list");
        }
        if self.is_auto_submitted() {
            return Some("the message is auto-submitted");
        }
        let precedence = self.mail.first("precedence").unwrap_or_default().to_ascii_lowercase();
        let suppressed = self.mail.first("x-auto-response-suppress").unwrap_or_default().to_ascii_lowercase();
        let is_suppressed =
            suppressed.split(',').any(|what| matches!(what.trim(), "all" | "oof" | "autoreply"));
        let is_bulk = matches!(precedence.as_str(), "bulk" | "junk" | "list");
        (is_bulk || is_suppressed).then_some("the message is bulk mail or suppresses auto-replies")
    }

    /// RFC 3834 §5
    fn is_auto_submitted(&self) -> bool {
        let value = self.mail.first("auto-submitted");
        value.is_some_and(|value| {
            let word = value.split([';', ' ', '(']).next().unwrap_or_default();
            !word.eq_ignore_ascii_case("no")
        })
    }

    pub(super) fn notify(&mut self, notify: &Notify) -> Result<(), Halt> {
        let mut mailto = Mailto::parse(&self.text(&notify.method)?)?;
        for list in [&mut mailto.to, &mut mailto.cc, &mut mailto.bcc] {
            *list = self.written_list(list);
        }
        let importance = self.some_text(notify.importance.as_ref())?;
        let importance = importance.as_deref().unwrap_or("2");
        if !matches!(importance, "1" | "2" | "3") {
            return Err(
                format!("\":importance\" must be \"1\", \"2\" or \"3\", not \"{importance}\".").into()
            );
        }
        // Prevents notification loops (RFC 5436 §2.7).
        if self.is_auto_submitted() {
            self.trace_value(b"no notification: the message is auto-submitted");
            return Ok(());
        }
        let sent = || self.plan.sent().filter(|sent| sent.kind == OutgoingKind::Notification);
        let mut recipients = mailto.recipients();
        let is_notified = |recipient: &str| {
            let mut notified = sent().flat_map(|sent| &sent.to);
            notified.any(|notified| notified.eq_ignore_ascii_case(recipient))
        };
        recipients.retain(|recipient| !is_notified(recipient));
        if recipients.is_empty() {
            return Ok(());
        }
        if sent().count() >= self.options.notifies_max {
            return Err("There are too many notifications.".into());
        }
        let own = self.own_address().to_owned();
        let from = notify.from.as_ref().map(|from| self.value(from)).transpose()?;
        let notification = Notification {
            date: self.date_now(),
            owner: &own,
            from: from
                .and_then(|from| outbound(&from))
                .map(|from| self.written(&from))
                .filter(|from| self.may_send_as(from)),
            message: self.some_text(notify.message.as_ref())?,
            importance,
            mailto: &mailto,
        };
        let message = notification.message(&self.mail);
        self.trace_value(format!("notify {}", recipients.join(", ")).as_bytes());
        let copy = self.copy(notify.copy.as_ref())?;
        self.plan.send(Outgoing {
            kind: OutgoingKind::Notification,
            // A message with a null sender triggers a notification with a null sender (RFC 5436 §2.7).
            from: match self.context.envelope() {
                Some(envelope) if envelope.from.is_empty() => String::new(),
                _ => own,
            },
            to: recipients,
            message,
            copy,
        });
        Ok(())
    }

    /// Returns the `:fcc` mailbox (RFC 8580). The copy gets only the flags given there.
    fn copy(&self, mailbox: Option<&Mailbox>) -> Result<Option<(MailboxChoice, Vec<String>)>, Halt> {
        let copy = mailbox.map(|mailbox| {
            let flags = mailbox.flags.as_ref().map(|flags| self.flags_of(flags));
            Ok((self.choice(mailbox)?, flags.transpose()?.unwrap_or_default()))
        });
        copy.transpose()
    }
}

/// Returns the local part that a forwarder has wrapped by the Sender Rewriting Scheme, or else the given one. It is in lower case.
fn before_rewriting(local: &str) -> &str {
    crate::srs::unwrap(local).map_or(local, |(_, original)| original)
}
