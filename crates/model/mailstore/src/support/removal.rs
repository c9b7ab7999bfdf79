//! The removal of selected mail by an administrator.

use std::collections::BTreeMap;

use super::{MailSelection, RemovalRequest, RemovalSender};
use crate::error::Refusal;
use crate::flags::NamedFlags;
use crate::ids::{MailboxId, UidValidity};
use crate::mailbox::{Mailbox, SpecialUse};
use crate::name::MailboxName;
use crate::uid_set::UidSet;
use crate::undelete::SelfServicePolicy;

const ID_BYTES_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 998;
/// Maximum number of senders that a count lists, and that a selection names.
const SENDERS_MAX: usize = 500;
const SUBJECTS_MAX: usize = 5;

/// Moves messages to the deleted mail. It is rejected with `OverQuota` if that would evict any, and with `DecisionConflict` if the
/// mailbox is not as expected. Missing messages are skipped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoveMail {
    /// Names the removal.
    pub id: String,
    /// The lowest [rank](super::Attribution::rank) that may undo it.
    pub rank: u32,
    /// Whether an ordinary undelete skips the messages.
    pub is_hidden: bool,
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The mailbox's expected UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The messages.
    pub uids: UidSet,
    /// The messages that the removed messages duplicate, which must still be there.
    pub originals: UidSet,
    /// Whether messages without `\Deleted` are skipped.
    pub is_marked_deleted: bool,
    /// Whether the removal may evict older deleted mail after all.
    pub may_evict: bool,
    /// Whether an undo sets `\Deleted` again.
    pub remembers_marks: bool,
    /// What earlier entries have added to the `originals`. It is only recorded for an undo.
    pub inherited: Vec<InheritedFlags>,
    /// What the owner may do with deleted mail.
    pub self_service: SelfServicePolicy,
}

/// Flags that messages have taken over from their removed duplicates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InheritedFlags {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The messages that stay.
    pub uids: UidSet,
    /// The flags that the messages lacked.
    pub flags: NamedFlags,
}

/// Adds up matching messages by sender.
///
/// It keeps the first senders in the order of their addresses. A sender that is among the first of a sum is so in each part, so every
/// listed number is complete.
#[derive(Default)]
pub struct SenderCounts(BTreeMap<String, RemovalSender>);

impl SenderCounts {
    /// Adds some messages of a sender.
    pub fn add(&mut self, new: RemovalSender) {
        let known = self.0.entry(new.address.clone()).or_default();
        known.address = new.address;
        known.messages += new.messages;
        known.withheld += new.withheld;
        let pattern = |subject: &str| subject.replace(char::is_numeric, "");
        for subject in new.subjects {
            if known.subjects.len() < SUBJECTS_MAX
                && known.subjects.iter().all(|old| pattern(old) != pattern(&subject))
            {
                known.subjects.push(subject);
            }
        }
        if self.0.len() > SENDERS_MAX {
            self.0.pop_last();
        }
    }

    /// Returns the senders, ordered by address.
    #[must_use]
    pub fn into_list(self) -> Vec<RemovalSender> {
        self.0.into_values().collect()
    }
}

impl RemoveMail {
    /// Returns whether the removal's messages are deleted already, so that it only keeps an undelete from restoring them.
    #[must_use]
    pub fn withholds(&self) -> bool {
        self.mailbox == MailboxId::DELETED
    }
}

/// Checks the name of a removal.
pub fn check_removal_id(id: &str) -> Result<(), Refusal> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    if (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(is_allowed) {
        Ok(())
    } else {
        Err(Refusal::RemovalId)
    }
}

impl RemovalRequest {
    /// Checks that the request is meaningful and narrow enough.
    pub fn check(&self, spans_accounts: bool) -> Result<(), Refusal> {
        if self.expected.is_some() {
            check_removal_id(&self.id)?;
        }
        let selection = self.selection.clone().unwrap_or_default();
        let mut texts = [&selection.message_id, &selection.sender, &selection.subject].into_iter().flatten();
        let is_telling = |character: char| !character.is_whitespace() && !character.is_ascii_punctuation();
        let mailbox = selection.mailbox.as_deref();
        let is_unknown = |name: &str| {
            SpecialUse::named(name).is_none() && (name.starts_with('\\') || MailboxName::parse(name).is_err())
        };
        if texts.any(|text| text.len() > TEXT_BYTES_MAX || !text.contains(is_telling)) {
            Err(Refusal::SelectionText)
        } else if selection.exact_senders.len() > SENDERS_MAX {
            Err(Refusal::SelectionSenders)
        } else if mailbox.is_some_and(is_unknown) {
            Err(Refusal::SelectionMailbox)
        } else if selection.since.zip(selection.before).is_some_and(|(since, before)| before <= since) {
            Err(Refusal::SelectionPeriod)
        } else if selection.is_duplicate && selection.since.is_some() {
            Err(Refusal::SelectionDuplicates)
        } else if !(selection.has_header() || mailbox.is_some() || selection.is_clutter()) {
            Err(Refusal::SelectionTooWide)
        } else if selection.includes_subfolders
            && (spans_accounts || (mailbox.is_none() && !selection.is_in_trash))
        {
            Err(Refusal::SelectionSubfolders)
        } else if spans_accounts && self.may_evict {
            Err(Refusal::SelectionEviction)
        } else if spans_accounts && !selection.is_narrow() {
            Err(Refusal::SelectionTooWideForAccounts)
        } else {
            Ok(())
        }
    }
}

impl MailSelection {
    /// Returns whether the selection has a condition on a header field.
    #[must_use]
    pub fn has_header(&self) -> bool {
        self.message_id.is_some()
            || self.sender.is_some()
            || self.subject.is_some()
            || !self.exact_senders.is_empty()
    }

    /// Returns whether the selection names exact senders, spares Drafts and Sent, or covers Trash.
    #[must_use]
    pub fn has_exact_conditions(&self) -> bool {
        !self.exact_senders.is_empty() || self.skips_drafts_and_sent || self.is_in_trash
    }

    /// Returns whether the selection takes only Trash, Junk, duplicates or messages with `\Deleted`.
    #[must_use]
    pub fn is_clutter(&self) -> bool {
        self.is_duplicate
            || self.is_marked_deleted
            || self.is_in_trash
            || matches!(self.special_use(), Some(SpecialUse::TRASH | SpecialUse::JUNK))
    }

    /// Returns whether the selection names messages wherever they are, and so also those that their owner has deleted.
    #[must_use]
    pub fn covers_deleted(&self) -> bool {
        self.has_header() && self.mailbox.is_none() && !self.is_clutter()
    }

    /// Returns those of an account's mailboxes that the selection looks into.
    #[must_use]
    pub fn covered(&self, mut mailboxes: Vec<Mailbox>) -> Vec<Mailbox> {
        let skipped = self.skipped(&mailboxes);
        mailboxes.retain(|mailbox| !skipped.contains(&mailbox.id));
        let (mut named, mut others): (Vec<_>, Vec<_>) =
            mailboxes.into_iter().partition(|one| self.covers(one));
        others.retain(|other| {
            self.includes_subfolders
                && !other.is_virtual
                && named.iter().any(|one| other.name.is_below(&one.name))
        });
        named.append(&mut others);
        named
    }

    /// Returns those of an account's mailboxes that the selection leaves out as Drafts or Sent.
    #[must_use]
    pub fn skipped(&self, mailboxes: &[Mailbox]) -> Vec<MailboxId> {
        let is_root = |mailbox: &&Mailbox| {
            self.skips_drafts_and_sent
                && (mailbox.special_use.contains(SpecialUse::DRAFTS)
                    || mailbox.special_use.contains(SpecialUse::SENT))
        };
        let roots: Vec<_> = mailboxes.iter().filter(is_root).collect();
        let is_skipped = |mailbox: &&Mailbox| {
            roots.iter().any(|root| mailbox.id == root.id || mailbox.name.is_below(&root.name))
        };
        mailboxes.iter().filter(is_skipped).map(|mailbox| mailbox.id).collect()
    }

    /// Returns whether the selection names a mailbox, or all.
    #[must_use]
    pub fn covers(&self, mailbox: &Mailbox) -> bool {
        !mailbox.is_virtual
            && (!self.is_in_trash || mailbox.is_trash())
            && match self.special_use() {
                Some(wanted) => mailbox.special_use.contains(wanted),
                None => self
                    .mailbox
                    .as_deref()
                    .is_none_or(|name| MailboxName::parse(name).is_ok_and(|name| name == mailbox.name)),
            }
    }

    fn is_narrow(&self) -> bool {
        (self.has_header() && self.since.is_some())
            || (self.is_clutter() && self.before.is_some())
            || self.is_duplicate
    }

    fn special_use(&self) -> Option<SpecialUse> {
        SpecialUse::named(self.mailbox.as_deref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(address: &str, subject: &str) -> RemovalSender {
        RemovalSender {
            address: address.to_owned(),
            messages: 1,
            withheld: 0,
            subjects: vec![subject.to_owned()],
        }
    }

    #[test]
    fn numbered_subjects_do_not_displace_another() {
        let mut counts = SenderCounts::default();
        for number in 0..60 {
            counts.add(one("bank@example.net", &format!("Invoice {number}")));
        }
        counts.add(one("bank@example.net", "Your real invoice"));
        let senders = counts.into_list();
        assert_eq!(senders.len(), 1);
        assert_eq!(senders[0].messages, 61);
        assert_eq!(senders[0].subjects, ["Invoice 0", "Your real invoice"]);
    }

    #[test]
    fn every_listed_sender_is_counted_completely() {
        let mut counts = SenderCounts::default();
        for number in (0..2 * SENDERS_MAX).rev().chain(0..2 * SENDERS_MAX) {
            counts.add(one(&format!("{number}@example.net"), "Invoice"));
        }
        let senders = counts.into_list();
        assert_eq!(senders.len(), SENDERS_MAX);
        assert!(senders.iter().all(|sender| sender.messages == 2));
    }
}
