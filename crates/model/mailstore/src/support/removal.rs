//! The removal of selected mail by an administrator.

use super::{MailSelection, RemovalRequest};
use crate::flags::NamedFlags;
use crate::ids::{MailboxId, UidValidity};
use crate::mailbox::{Mailbox, SpecialUse};
use crate::name::MailboxName;
use crate::uid_set::UidSet;
use crate::undelete::SelfServicePolicy;

const ID_BYTES_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 998;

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
    /// Its expected UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The messages.
    pub uids: UidSet,
    /// The messages that they duplicate, which must still be there.
    pub originals: UidSet,
    /// Whether messages without `\Deleted` are skipped.
    pub is_marked_deleted: bool,
    /// Whether it may evict older deleted mail after all.
    pub may_evict: bool,
    /// Whether an undo sets `\Deleted` again, as from feature level 14 on.
    pub remembers_marks: bool,
    /// What earlier entries have added to the `originals`. It is only recorded for an undo, as from feature level 14 on.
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
    /// The flags that they lacked.
    pub flags: NamedFlags,
}

impl RemoveMail {
    /// Returns whether its messages are deleted already, so that it only keeps an undelete from restoring them.
    #[must_use]
    pub fn withholds(&self) -> bool {
        self.mailbox == MailboxId::DELETED
    }
}

/// Checks the name of a removal.
///
/// # Errors
/// What is expected.
pub fn check_removal_id(id: &str) -> Result<(), &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    if (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(is_allowed) {
        Ok(())
    } else {
        Err("the ID of a removal must have 1 to 64 letters, digits and .-_")
    }
}

impl RemovalRequest {
    /// Checks that it is meaningful and narrow enough.
    ///
    /// # Errors
    /// Why it is not.
    pub fn check(&self, spans_accounts: bool) -> Result<(), &'static str> {
        if self.expected.is_some() {
            check_removal_id(&self.id)?;
        }
        let selection = self.selection.clone().unwrap_or_default();
        let mut texts = [&selection.message_id, &selection.sender, &selection.subject]
            .into_iter()
            .flatten();
        let is_telling = |character: char| !character.is_whitespace() && !character.is_ascii_punctuation();
        let mailbox = selection.mailbox.as_deref();
        let is_unknown = |name: &str| {
            SpecialUse::named(name).is_none() && (name.starts_with('\\') || MailboxName::parse(name).is_err())
        };
        if texts.any(|text| text.len() > TEXT_BYTES_MAX || !text.contains(is_telling)) {
            Err("a Message-ID, sender or subject must have a letter or digit, and at most 998 bytes")
        } else if mailbox.is_some_and(is_unknown) {
            Err("the mailbox is neither a valid name nor a special use such as \\Junk")
        } else if selection
            .since
            .zip(selection.before)
            .is_some_and(|(since, before)| before <= since)
        {
            Err("the end of the period is not after its start")
        } else if selection.is_duplicate && selection.since.is_some() {
            Err("duplicates cannot be selected by a start time, since their originals may be older")
        } else if !(selection.has_header() || mailbox.is_some() || selection.is_clutter()) {
            Err(
                "the selection is too wide: give a Message-ID, sender, subject or mailbox, or select duplicates or mail \
                 that is marked as deleted",
            )
        } else if selection.includes_subfolders && (spans_accounts || mailbox.is_none()) {
            Err("subfolders can be included only for a mailbox of one account")
        } else if spans_accounts && self.may_evict {
            Err("older deleted mail can be evicted only in one account at a time")
        } else if spans_accounts && !selection.is_narrow() {
            Err(
                "the selection is too wide for several accounts: give a start time with a Message-ID, sender or subject, \
                 or an end time with \\Junk, \\Trash or mail that is marked as deleted, or select duplicates",
            )
        } else {
            Ok(())
        }
    }
}

impl MailSelection {
    /// Returns whether it has a condition on a header field.
    #[must_use]
    pub fn has_header(&self) -> bool {
        self.message_id.is_some() || self.sender.is_some() || self.subject.is_some()
    }

    /// Returns whether it selects only Trash, Junk, duplicates or messages with `\Deleted`.
    #[must_use]
    pub fn is_clutter(&self) -> bool {
        self.is_duplicate
            || self.is_marked_deleted
            || matches!(self.special_use(), Some(SpecialUse::TRASH | SpecialUse::JUNK))
    }

    /// Returns whether it names messages wherever they are, and so also those that their owner has deleted.
    #[must_use]
    pub fn covers_deleted(&self) -> bool {
        self.has_header() && self.mailbox.is_none() && !self.is_clutter()
    }

    /// Returns those of an account's mailboxes that it looks into.
    #[must_use]
    pub fn covered(&self, mailboxes: Vec<Mailbox>) -> Vec<Mailbox> {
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

    /// Returns whether it names a mailbox, or all.
    #[must_use]
    pub fn covers(&self, mailbox: &Mailbox) -> bool {
        !mailbox.is_virtual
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
