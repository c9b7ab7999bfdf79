//! Imports mail from another server or a backup, preserving its UIDs so that clients need not download it again.
//!
//! An import is idempotent and may be split into arbitrary batches, applied in any order. A message that was imported
//! before is recognised by its source UID and skipped, even if it has since been deleted here.
//!
//! Mail may arrive during an import. The source's UIDs, plus [`IMPORT_UIDS_RESERVED`](crate::limits::IMPORT_UIDS_RESERVED)
//! more, are reserved for the import, and other mail is numbered above them. Only if the source outgrows the
//! reservation do its newest messages get different UIDs, and the mailbox a new UIDVALIDITY. No existing message
//! changes its UID, and only imported messages that the source has expunged are removed.
//!
//! A client that selects a mailbox before the import completes treats the missing messages as expunged, so the account
//! should not be used until then. `facteur import` therefore uses the commands of [`tracked`], which have no such
//! restriction.

pub mod tracked;

use std::fmt;

use crate::flags::NamedFlags;
use crate::ids::{BlobId, MailboxId, ModSeq, Uid, UidValidity};
use crate::mailbox::SpecialUse;
use crate::message::{NewMessage, ThreadId};
use crate::name::MailboxName;
use crate::script::Script;
use crate::time::Timestamp;
use crate::uid_set::UidSet;
use tracked::{ImportStep, TrackedImport};

/// Maximum length of a POP3 unique-id, in octets (RFC 1939 §7).
pub const UIDL_BYTES_MAX: usize = 70;

/// A mailbox with the identifiers that it had at the source: another server or a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportedMailbox {
    /// The name. A missing mailbox is created.
    pub name: MailboxName,
    /// The mailbox's special uses. Uses held by another mailbox that has ever held a message are skipped.
    pub special_use: SpecialUse,
    /// Whether the mailbox is subscribed. Like special uses, this is applied only while the mailbox is unused here.
    pub subscribed: bool,
    /// The source's UIDVALIDITY. Adopted if no client can have seen a different one here, that is, if the mailbox is
    /// new or unused. It also identifies the source: UIDs in later commands refer to the source that was named last.
    pub uid_validity: Option<UidValidity>,
    /// From now on the mailbox assigns no UID below this. Sent again once all messages are imported.
    pub uid_next: Option<Uid>,
    /// The source's HIGHESTMODSEQ (RFC 7162). It becomes a floor for the mailbox, and the account's modification
    /// sequences continue above it. Send [`ModSeq::ZERO`] until all messages are imported and the real value
    /// afterwards: it then matches exactly, and clients that know the mailbox see no changes. Messages imported later
    /// count as changed.
    pub highest_modseq: ModSeq,
}

/// A message with its identifiers at the source.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportedMessage {
    /// The message. Keywords that do not fit in the mailbox's keyword table are dropped.
    pub message: NewMessage,
    /// The source UID. `None` assigns the next local UID each time the message is imported.
    pub uid: Option<Uid>,
    /// The save date (RFC 8514); `None` if the source does not report it.
    pub saved: Option<Timestamp>,
    /// The POP3 unique-id at the source.
    pub uidl: Option<Uidl>,
    /// The thread that a restored message had joined, if its own headers name another.
    pub joined_thread: Option<ThreadId>,
}

/// A message's imported or pinned POP3 unique-id (RFC 1939 §7): 1 to 70 printable octets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Uidl {
    text: Box<str>,
    position: Option<u32>,
    is_pinned: bool,
}

impl Uidl {
    /// Validates a unique-id from another server.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let has_valid_length = (1..=UIDL_BYTES_MAX).contains(&text.len());
        let is_valid = has_valid_length && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then(|| Self { text: text.into(), position: None, is_pinned: false })
    }

    /// Sets an explicit position in POP3 listings. Messages without one follow the others in UID order.
    #[must_use]
    pub fn at(self, position: u32) -> Self {
        Self { position: Some(position), ..self }
    }

    /// Marks the UIDL as one that this server assigned.
    #[must_use]
    pub fn pinned(self) -> Self {
        Self { is_pinned: true, ..self }
    }

    /// Returns whether this server assigned it, so that it is shown as it is.
    #[must_use]
    pub fn is_pinned(&self) -> bool {
        self.is_pinned
    }

    /// Returns the text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the message's position in POP3 listings, if it differs from UID order.
    #[must_use]
    pub fn position(&self) -> Option<u32> {
        self.position
    }
}

impl fmt::Display for Uidl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

/// An import command. All are idempotent and bypass the quota.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ImportCommand {
    /// Creates a mailbox, or gives an unused one the source's identifiers.
    Mailbox(ImportedMailbox),
    /// Adds at most [`IMPORT_MESSAGES_MAX`](crate::limits::IMPORT_MESSAGES_MAX) messages, skipping those already
    /// imported.
    Messages {
        /// The target mailbox.
        mailbox: MailboxId,
        /// The messages. Either all have a UID, or none.
        messages: Vec<ImportedMessage>,
    },
    /// Updates imported messages to their current state at the source.
    Changes {
        /// The mailbox that holds the messages.
        mailbox: MailboxId,
        /// Flags by source UID, at most [`IMPORT_MESSAGES_MAX`](crate::limits::IMPORT_MESSAGES_MAX).
        flags: Vec<(Uid, NamedFlags)>,
        /// Source UIDs of expunged messages. They are expunged here too, if still present.
        gone: UidSet,
    },
    /// Adds a Sieve script. An existing script with the same name and different content is renamed.
    Script(Script),
    /// As [`Script`](Self::Script), for a script that is [withheld](crate::script::ScriptList::withheld).
    WithheldScript(Script),
    /// A step of an import that records where each message came from.
    Tracked(TrackedImport),
}

impl ImportCommand {
    /// Returns the blobs of the messages that the command adds.
    pub fn new_blobs(&self) -> impl Iterator<Item = BlobId> {
        let messages: &[ImportedMessage] = match self {
            Self::Messages { messages, .. } => messages,
            Self::Tracked(import) => match &import.step {
                ImportStep::Messages { messages, .. } => messages,
                ImportStep::Open(_)
                | ImportStep::Link { .. }
                | ImportStep::Unlink { .. }
                | ImportStep::Changes { .. }
                | ImportStep::Finish { .. }
                | ImportStep::Retire { .. } => &[],
            },
            Self::Mailbox(_) | Self::Changes { .. } | Self::Script(_) | Self::WithheldScript(_) => &[],
        };
        messages.iter().map(|message| message.message.blob)
    }
}

/// The reply to an import command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportReply {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The UIDVALIDITY of the mailbox.
    pub uid_validity: UidValidity,
    /// Whether the UIDs and the UIDVALIDITY match the source's.
    pub preserves_uids: bool,
    /// The mailbox's UIDNEXT.
    pub uid_next: Option<Uid>,
    /// For messages: their local UIDs, one per message in the order given, whether imported now or earlier. For a
    /// mailbox: the source UIDs already imported, so that a run can resume.
    pub imported: UidSet,
    /// The number of keywords dropped because the keyword table is full, summed over the messages.
    pub keywords_dropped: u32,
}

impl ImportReply {
    /// Merges the replies to two parts of one import.
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        for (first, last) in other.imported.ranges() {
            self.imported.insert_range(first, last);
        }
        // A replacement UIDVALIDITY is always greater.
        self.uid_validity = self.uid_validity.max(other.uid_validity);
        self.preserves_uids &= other.preserves_uids;
        self.uid_next = self.uid_next.max(other.uid_next);
        self.keywords_dropped = self.keywords_dropped.saturating_add(other.keywords_dropped);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 1939 §7.
    #[test]
    fn unique_ids_are_printable() {
        let longest = "x".repeat(UIDL_BYTES_MAX);
        for text in ["1", "00000a1b5f3c2d1e", "1.7", "<!~>", &longest] {
            assert_eq!(Uidl::parse(text).as_ref().map(Uidl::as_str), Some(text));
        }
        for text in ["", "a b", "a\r\n", "é", "\u{7f}", &format!("{longest}x")] {
            assert_eq!(Uidl::parse(text), None, "{text:?}");
        }
    }
}
