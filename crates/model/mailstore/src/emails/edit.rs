//! Edits of Emails (RFC 8621 §4.6).
//!
//! A client's intent travels in one entry. `apply` turns it into IMAP's commands on the copies that exist at that moment, so no
//! concurrent change makes it fail, and each Email changes completely or not at all.

use std::collections::{BTreeMap, BTreeSet};

use super::{Scope, Submission};
use crate::account::QuotaUsage;
use crate::command::{Command, MessageCommand};
use crate::error::Rejection;
use crate::ids::{AccountId, MailboxId, ModSeq};
use crate::limits::{EDITED_EMAILS_MAX, EDITED_PLACES_MAX, MAILBOXES_PER_EMAIL_MAX};
use crate::message::{EmailId, NewMessage};
use crate::name::MailboxName;
use crate::outgoing::OutgoingMail;
use crate::reply::{Copied, Expunged, Reply};
use crate::uid_set::UidSet;
use crate::undelete::SelfServicePolicy;

/// A change of a set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SetPatch<T> {
    /// Whether all that is not added is removed.
    pub replaces: bool,
    /// The members that the set has afterwards.
    pub added: BTreeSet<T>,
    /// The members that the set lacks afterwards.
    pub removed: BTreeSet<T>,
}

impl<T> Default for SetPatch<T> {
    fn default() -> Self {
        Self { replaces: false, added: BTreeSet::new(), removed: BTreeSet::new() }
    }
}

impl<T: Ord> SetPatch<T> {
    /// Returns whether the patch removes a member.
    pub fn drops(&self, member: &T) -> bool {
        self.removed.contains(member) || (self.replaces && !self.added.contains(member))
    }
}

/// A change of an Email.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Patch {
    /// The change of the Email's mailboxes.
    pub mailboxes: SetPatch<MailboxId>,
    /// The change of the Email's keywords, which are in lower case.
    pub keywords: SetPatch<String>,
}

/// An Email to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewEmail {
    /// The message, which has been uploaded.
    pub message: NewMessage,
    /// The Email's mailboxes.
    pub mailboxes: BTreeSet<MailboxId>,
}

/// Edits that take effect together: the creations, then the updates, then the destructions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Edits {
    /// The Emails to create.
    pub create: Vec<NewEmail>,
    /// The Emails to change.
    pub update: BTreeMap<EmailId, Patch>,
    /// The Emails to destroy.
    pub destroy: BTreeSet<EmailId>,
    /// Whether no draft is destroyed, because an earlier creation has failed. A refused one of `create` has the same effect.
    pub keeps_drafts: bool,
}

impl Edits {
    /// Returns the number of edits.
    #[must_use]
    pub fn len(&self) -> usize {
        self.create.len() + self.update.len() + self.destroy.len()
    }

    /// Returns whether there is no edit.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether one entry may carry them.
    #[must_use]
    pub fn fit_one_entry(&self) -> bool {
        self.len() <= EDITED_EMAILS_MAX && self.targets().map(places).sum::<usize>() <= EDITED_PLACES_MAX
    }

    /// Removes and returns the first edits, as many as [fit one entry](Self::fit_one_entry).
    #[must_use]
    pub fn take_entry(&mut self) -> Self {
        let mut used = 0;
        let fitting = self.targets().take(EDITED_EMAILS_MAX).take_while(|mailboxes| {
            used += places(mailboxes);
            used <= EDITED_PLACES_MAX
        });
        let filed = fitting.count();
        let creations = filed.min(self.create.len());
        let create = self.create.drain(..creations).collect();
        let update = (creations..filed).map_while(|_| self.update.pop_first()).collect();
        let is_next = self.create.is_empty() && self.update.is_empty();
        let destructions = if is_next { EDITED_EMAILS_MAX - filed } else { 0 };
        Self {
            create,
            update,
            destroy: (0..destructions).map_while(|_| self.destroy.pop_first()).collect(),
            keeps_drafts: self.keeps_drafts,
        }
    }

    /// Returns the mailboxes that each creation and update files its Email into.
    pub fn targets(&self) -> impl Iterator<Item = &BTreeSet<MailboxId>> {
        let created = self.create.iter().map(|new| &new.mailboxes);
        created.chain(self.update.values().map(|patch| &patch.mailboxes.added))
    }

    /// Returns what is done to which Email.
    pub fn operations(&self) -> impl Iterator<Item = (Operation, EmailId)> {
        let created = self.create.iter().map(|new| (Operation::Create, new.message.email_id));
        let updated = self.update.keys().map(|id| (Operation::Update, *id));
        created.chain(updated).chain(self.destroy.iter().map(|id| (Operation::Destroy, *id)))
    }

    /// Returns the existing Emails that they concern.
    pub fn existing(&self) -> impl Iterator<Item = EmailId> {
        self.update.keys().chain(&self.destroy).copied()
    }

    /// Returns whether the edits ask for more messages than before, unlike a move.
    #[must_use]
    pub fn add_messages(&self) -> bool {
        let copies =
            |patch: &SetPatch<MailboxId>| patch.added.len() > patch.removed.len().max(patch.replaces.into());
        !self.create.is_empty() || self.update.values().any(|patch| copies(&patch.mailboxes))
    }
}

/// An edit that enters more mailboxes than the limit is refused before it does any work.
fn places(mailboxes: &BTreeSet<MailboxId>) -> usize {
    mailboxes.len().min(MAILBOXES_PER_EMAIL_MAX)
}

/// What a proxy asks the leader for.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EditRequest {
    /// The edits, which must [fit one entry](Edits::fit_one_entry).
    pub edits: Edits,
    /// The modification sequence that the account must have, if any.
    pub modseq: Option<ModSeq>,
    /// A message to send. If it is refused, nothing is edited; if an edit is refused, it leaves all the same. The edits must be those
    /// of its Email, and the request is rejected with `NoSuchMessage` if that no longer exists.
    pub submission: Option<Submission>,
}

/// The replicated command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EditCommand {
    /// The edits.
    pub edits: Edits,
    /// A message to queue before them.
    pub outgoing: Option<OutgoingMail>,
    /// Where the leader has found the Emails.
    pub located: Located,
    /// If the site has IMAPSIEVE scripts, mailboxes to which none applies. A change in any other queues an event.
    pub unscripted: Option<BTreeSet<MailboxId>>,
    /// What the owner may do with expunged copies; `None` if they are not retained.
    pub undelete: Option<SelfServicePolicy>,
    /// As for [`MessageCommand::Copy`].
    pub trash_allowance: QuotaUsage,
    /// Whether the creations may use the quota that the destructions free. It is unset in old entries.
    pub charges_net_size: bool,
    /// Who edits, unless it is the owner.
    pub reader: Option<Reader>,
}

/// Another user who edits. They find only the copies in their scope, and each step needs the rights that it needs in IMAP.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reader {
    /// The reader's account.
    pub account: AccountId,
    /// The reader's rights when the leader proposed the edits.
    pub scope: Scope,
}

/// The copies of some Emails at one moment. No row leads from an EMAILID to its copies, so `apply` starts from these, and looks for
/// further ones among the messages that have changed since.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Located {
    /// The account's modification sequence at that moment.
    pub at: ModSeq,
    /// The copies in each mailbox.
    pub copies: BTreeMap<MailboxId, UidSet>,
}

/// A kind of edit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Operation {
    /// A creation.
    Create,
    /// An update.
    Update,
    /// A destruction.
    Destroy,
}

impl Operation {
    /// All kinds, in the order of their numbers in messages.
    pub const ALL: [Self; 3] = [Self::Create, Self::Update, Self::Destroy];
}

/// The reply to an [`EditCommand`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Edited {
    /// The edits that have changed nothing. Besides the rejections of IMAP's commands, there are:
    ///
    /// | Rejection | Meaning |
    /// |---|---|
    /// | `NoSuchMessage` | The Email does not exist |
    /// | `NoSuchMailbox` | It would be in no mailbox, or in one that does not exist |
    /// | `TooManyMailboxes` | It would be in more than [`MAILBOXES_PER_EMAIL_MAX`] |
    /// | `NotPermitted` | It is a draft that [is kept](Edits::keeps_drafts), or a [`Reader`] lacks a right |
    pub refusals: BTreeMap<(Operation, EmailId), Rejection>,
    /// By how much the others have raised the account's modification sequence.
    pub modseq_steps: u64,
    /// What the edits have done to messages, in order.
    pub relocations: Vec<Relocation>,
}

/// A command with which an edit has copied, moved or expunged messages of a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Relocation {
    /// COPY, with its source and target.
    Copied(MailboxId, MailboxName, Copied),
    /// MOVE, likewise.
    Moved(MailboxId, MailboxName, Copied),
    /// UID EXPUNGE.
    Expunged(MailboxId, Expunged),
}

impl Relocation {
    /// Returns the command and the reply of an IMAP client that does the same, for those who observe such commands.
    #[must_use]
    pub fn as_imap(&self) -> (Command, Reply) {
        let (command, reply) = match self.clone() {
            Self::Copied(mailbox, target, copied) => {
                let copy = MessageCommand::Copy {
                    mailbox,
                    uids: copied.source.clone(),
                    target,
                    trash_allowance: QuotaUsage::default(),
                    requires_all: false,
                };
                (copy, Reply::Copied(copied))
            }
            Self::Moved(mailbox, target, moved) => {
                let uids = moved.source.clone();
                (MessageCommand::Move { mailbox, uids, target }, Reply::Copied(moved))
            }
            Self::Expunged(mailbox, expunged) => {
                let uids = Some(expunged.uids.clone());
                (MessageCommand::Expunge { mailbox, uids }, Reply::Expunged(expunged))
            }
        };
        (Command::Message(command), reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u32) -> EmailId {
        let mut id = [0; 12];
        id[..4].copy_from_slice(&number.to_be_bytes());
        EmailId(id)
    }

    #[test]
    fn entries_keep_the_order_of_edits_and_the_limits() {
        for (labels, expected) in
            [(1, &[(1_000, 0), (200, 800), (0, 700)][..]), (10, &[(400, 0), (400, 0), (400, 600), (0, 900)])]
        {
            let mut patch = Patch::default();
            patch.mailboxes.added = (0..labels).map(MailboxId).collect();
            let mut edits = Edits {
                update: (0..1_200).map(|number| (id(number), patch.clone())).collect(),
                destroy: (0..1_500).map(id).collect(),
                ..Edits::default()
            };
            assert!(!edits.fit_one_entry());
            for sizes in expected {
                let entry = edits.take_entry();
                assert!(entry.fit_one_entry());
                assert_eq!((entry.update.len(), entry.destroy.len()), *sizes);
            }
            assert!(edits.is_empty());
        }
    }
}
