//! A session's own changes, which need not be reported to it (RFC 5465 §5).

use mailstore::ModSeq;
use mailstore::annotation::EntryName;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;

use crate::cache::annotations::Fingerprint;
use crate::connection::location::MailboxKey;

/// Maximum number of changes tracked of each kind. Further ones are reported to the client, which is harmless.
const CHANGES_MAX: usize = 64;

/// Own changes to unselected mailboxes, kept until a view includes them.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnChanges {
    names: Vec<OwnName>,
    added: Vec<Added>,
}

/// A command's change to a name or an annotation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum OwnName {
    Created(MailboxName),
    Deleted(MailboxName),
    Subscribed(MailboxName),
    Unsubscribed(MailboxName),
    /// A mailbox or server entry was set to this value, or removed.
    Annotated(Option<MailboxName>, EntryName, Option<Fingerprint>),
}

/// Messages added by one commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Added {
    mailbox: MailboxKey,
    modseq: ModSeq,
    count: u32,
}

impl OwnChanges {
    pub(crate) fn add_name(&mut self, name: OwnName) {
        if self.names.len() < CHANGES_MAX {
            self.names.push(name);
        }
    }

    pub(crate) fn add_messages(&mut self, mailbox: MailboxKey, modseq: ModSeq, count: u32) {
        if self.added.len() < CHANGES_MAX {
            self.added.push(Added { mailbox, modseq, count });
        }
    }

    /// Returns whether this session created (if `exists`) or deleted the mailbox with this name.
    pub(super) fn explain_name(&self, name: &MailboxName, exists: bool) -> bool {
        self.names.iter().any(|own| match own {
            OwnName::Created(made) => exists && made == name,
            OwnName::Deleted(deleted) => !exists && deleted == name,
            OwnName::Subscribed(_) | OwnName::Unsubscribed(_) | OwnName::Annotated(..) => false,
        })
    }

    /// Returns whether this session made this subscription change.
    pub(super) fn explain_subscription(&self, name: &MailboxName, subscribed: bool) -> bool {
        self.names.iter().any(|own| match own {
            OwnName::Subscribed(own) => subscribed && own == name,
            OwnName::Unsubscribed(own) => !subscribed && own == name,
            OwnName::Created(_) | OwnName::Deleted(_) | OwnName::Annotated(..) => false,
        })
    }

    /// Returns whether this session set a mailbox or server entry to its current value.
    pub(super) fn explain_annotation(
        &self,
        mailbox: Option<&MailboxName>,
        entry: &str,
        value: Option<Fingerprint>,
    ) -> bool {
        let is_it = |own: &OwnName| match own {
            OwnName::Annotated(own, annotated, set) => {
                own.as_ref() == mailbox && annotated.as_str() == entry && *set == value
            }
            OwnName::Created(_) | OwnName::Deleted(_) | OwnName::Subscribed(_) | OwnName::Unsubscribed(_) => {
                false
            }
        };
        self.names.iter().any(is_it)
    }

    /// Returns whether this session's additions fully account for the change in a mailbox's counts.
    pub(super) fn explain_counts(&self, mailbox: MailboxKey, before: &Mailbox, now: &Mailbox) -> bool {
        let since = |added: &&Added| {
            added.mailbox == mailbox
                && added.modseq > before.highest_modseq
                && added.modseq <= now.highest_modseq
        };
        let added: u32 = self.added.iter().filter(since).map(|added| added.count).sum();
        let next = |mailbox: &Mailbox| mailbox.uid_next.map(mailstore::Uid::get);
        added > 0
            && before.uid_validity == now.uid_validity
            && now.messages.checked_sub(before.messages) == Some(added)
            && next(before).and_then(|next| next.checked_add(added)) == next(now)
    }

    /// Forgets the additions that the mailboxes' MODSEQs now cover.
    pub(crate) fn forget_messages(&mut self, highest_modseq: impl Fn(MailboxKey) -> Option<ModSeq>) {
        self.added.retain(|added| {
            let seen = highest_modseq(added.mailbox);
            seen.is_some_and(|seen| seen < added.modseq)
        });
    }

    /// Forgets the name changes, after a full refresh.
    pub(crate) fn forget_names(&mut self) {
        self.names.clear();
    }
}
