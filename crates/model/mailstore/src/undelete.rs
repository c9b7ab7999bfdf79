//! Undelete: retention and restore of deleted mail.
//!
//! Expunged messages, and the messages of a deleted mailbox, move to a dedicated mailbox, [`MailboxId::DELETED`]. They
//! do not count towards the quota there, and are removed when their retention period expires or when they take up more
//! space than the quota. The properties of each deleted mailbox are recorded. Only deletions wrapped in
//! [`UndeleteCommand::Keep`] retain anything: a message that is moved, replaced or auto-expunged from Trash is not
//! deleted in this sense.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::command::{Command, MailboxCommand, MessageCommand};
use crate::ids::{MailboxId, Uid};
use crate::import::ImportCommand;
use crate::name::MailboxName;
use crate::time::Timestamp;
use crate::uid_set::UidSet;

/// What account owners may do with their own deleted mail.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SelfServicePolicy {
    /// The mailbox name under which they see it, unless they have another mailbox with that name. `None` hides it.
    pub mailbox: Option<MailboxName>,
    /// Whether owners may purge their deleted mail permanently.
    pub purge: bool,
}

/// A command that deletes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Deletion {
    /// As [`MessageCommand::Expunge`].
    Messages {
        /// The mailbox.
        mailbox: MailboxId,
        /// Restricts the command to these UIDs; `None` for all.
        uids: Option<UidSet>,
    },
    /// As [`MailboxCommand::Delete`].
    Mailbox(MailboxName),
}

/// Commands on deleted mail.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UndeleteCommand {
    /// Performs a deletion and retains the deleted mail. The reply is that of the plain deletion.
    Keep {
        /// The deletion.
        deletion: Deletion,
        /// What the owner may do with it.
        self_service: SelfServicePolicy,
    },
    /// Atomically restores messages and mailboxes. Messages get new UIDs in their original mailbox. A mailbox gets its
    /// old name, or a numbered variant, and a greater UIDVALIDITY. Anything no longer retained is skipped.
    Restore {
        /// UIDs in the mailbox of deleted messages. Their original mailboxes are restored too.
        messages: UidSet,
        /// Deleted mailboxes, by their former ids.
        mailboxes: Vec<MailboxId>,
    },
    /// Permanently removes mail deleted before a time: oldest first, at most
    /// [`EXPIRED_MESSAGES_MAX`](crate::limits::EXPIRED_MESSAGES_MAX) messages.
    Expire {
        /// The cutoff.
        deleted_before: Timestamp,
        /// See [`SelfServicePolicy::mailbox`].
        mailbox: Option<MailboxName>,
    },
    /// An administrator removes selected messages.
    Remove(Box<crate::support::RemoveMail>),
    /// Restores the messages of the removal with this ID, regardless of the quota.
    Undo(String),
    /// Permanently removes all deleted mail.
    Purge,
    /// Replaces the dates by which deleted mail, Trash, Junk, queued mail and a removed account expire.
    Redate {
        /// The dates that a wrong clock has given.
        wrong: RangeInclusive<Timestamp>,
        /// The true time of its correction.
        to: Timestamp,
    },
}

impl Command {
    /// Converts a deleting command into one that retains the deleted mail. Other commands are returned unchanged.
    #[must_use]
    pub fn with_undelete(self, self_service: &SelfServicePolicy) -> Self {
        let deletion = match self {
            Self::Message(MessageCommand::Expunge { mailbox, uids }) => Deletion::Messages { mailbox, uids },
            Self::Mailbox(MailboxCommand::Delete { name }) => Deletion::Mailbox(name),
            Self::Import(ImportCommand::Tracked(mut import)) => {
                import.undelete = Some(self_service.clone());
                return Self::Import(ImportCommand::Tracked(import));
            }
            Self::Emails(mut command) => {
                command.undelete = Some(self_service.clone());
                return Self::Emails(command);
            }
            other => return other,
        };
        Self::Undelete(UndeleteCommand::Keep { deletion, self_service: self_service.clone() })
    }
}

/// A point in time as specified by an administrator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PointInTime {
    /// An absolute time.
    At(Timestamp),
    /// A time relative to now.
    Ago(Duration),
}

impl PointInTime {
    /// Resolves the point to an absolute time.
    #[must_use]
    pub fn as_of(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::Ago(duration) => now.before(duration),
        }
    }
}

/// A query for deleted mail. All conditions must match.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeletedQuery {
    /// The mail was in the mailbox with this name. If that mailbox was itself deleted, this matches its contents at
    /// that time and the subfolders that went with it, and nothing expunged from it earlier.
    pub mailbox: Option<MailboxName>,
    /// The mail was deleted at or after this time.
    pub since: Option<PointInTime>,
    /// The mail was deleted before this time.
    pub before: Option<PointInTime>,
    /// `From:` contains this.
    pub sender: Option<String>,
    /// `Subject:` contains this.
    pub subject: Option<String>,
    /// Whether drafts match that a later version, or the sent message, has replaced.
    pub includes_old_drafts: bool,
    /// The message has this [UID](DeletedMessage::uid).
    pub uid: Option<Uid>,
    /// A listing describes only messages with a lower UID. It still counts all, and a restore ignores this.
    pub listed_below: Option<Uid>,
}

impl DeletedQuery {
    /// Returns whether the number of matches reveals senders or subjects.
    #[must_use]
    pub fn reads_headers(&self) -> bool {
        self.sender.is_some() || self.subject.is_some()
    }
}

/// The deleted mail that matches a query.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeletedMail {
    /// The mailboxes, in deletion order. Empty for a query on sender or subject.
    pub mailboxes: Vec<DeletedMailbox>,
    /// The number of messages, including those of the mailboxes.
    pub messages: u64,
    /// The most recently deleted messages that fit in a response, in deletion order.
    pub last: Vec<DeletedMessage>,
}

impl DeletedMail {
    /// Clears the senders and subjects.
    pub fn hide_headers(&mut self) {
        for message in &mut self.last {
            message.sender.clear();
            message.subject.clear();
        }
    }
}

/// A mailbox that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeletedMailbox {
    /// The mailbox's former id.
    pub id: MailboxId,
    /// The mailbox's former name.
    pub name: MailboxName,
    /// When the mailbox was deleted.
    pub deleted: Timestamp,
    /// The number of the mailbox's messages that can be restored.
    pub messages: u64,
}

/// A message that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeletedMessage {
    /// The message's UID among the deleted mail.
    pub uid: Option<Uid>,
    /// The current or last name of its original mailbox; `None` if no longer known.
    pub mailbox: Option<MailboxName>,
    /// When the message was deleted.
    pub deleted: Timestamp,
    /// The size, in bytes.
    pub size: u32,
    /// The start of `From:`; empty if the message cannot be read.
    pub sender: String,
    /// The start of `Subject:`; empty if the message cannot be read.
    pub subject: String,
}

/// The deleted mail found in an account's rows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FoundDeleted {
    /// The mailboxes, in deletion order.
    pub mailboxes: Vec<DeletedMailbox>,
    /// Messages, by their UIDs in the mailbox of deleted messages.
    pub messages: UidSet,
    /// The messages grouped by original mailbox. Those whose mailbox is no longer known are omitted.
    pub source_mailboxes: Vec<(MailboxName, UidSet)>,
}
