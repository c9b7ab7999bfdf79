//! Keeps an account's identifiers unique after changes that clients have seen were lost.

use crate::BlobId;
use crate::ids::{MailboxId, ModSeq, Uid};
use crate::import::ImportedMailbox;
use crate::message::EmailId;
use crate::name::MailboxName;
use crate::outgoing::OutgoingNumber;
use crate::script::TrackingKey;
use crate::time::Timestamp;

/// How many UIDs, UIDVALIDITY values and mailbox IDs lost changes may have assigned.
pub const LOST_NUMBERS: u32 = 1 << 16;
/// Modification sequences that are skipped for each skipped UID.
const CHANGES_PER_UID: u64 = 256;
/// The fewest modification sequences that are skipped.
pub const LOST_CHANGES: u64 = LOST_NUMBERS as u64 * CHANGES_PER_UID;
/// How many UIDs a mailbox skips if it keeps its UIDVALIDITY: more than four of the largest commands assign.
pub const LOST_UIDS: u32 = 1 << 22;
/// The highest UID to which such a mailbox skips, because some clients store UIDs as signed numbers.
const KEPT_UID_MAX: u32 = (1 << 31) - 1;
/// About two years. Limits a skip, so that a wrong clock cannot exhaust a counter.
const AGE_SECONDS_MAX: u32 = 1 << 26;
/// No counter skips beyond this.
const SKIPPED_MAX: u32 = u32::MAX - (1 << 24);
/// Clients create mailboxes in bursts.
const MAILBOXES_PER_SECOND: u32 = 16;

/// How far the counters of a state skip. It grows with the state's age: its successors may have been lost for that long, and two
/// recoveries from one state must not continue from the same numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Leap {
    seconds: u32,
}

impl Leap {
    /// Returns the leap of a state from this time.
    #[must_use]
    pub fn since(saved: Timestamp, now: Timestamp) -> Self {
        let age = u32::try_from(now.seconds().saturating_sub(saved.seconds())).unwrap_or(u32::MAX);
        Self { seconds: age.min(AGE_SECONDS_MAX) }
    }

    /// Returns the UID or UIDVALIDITY with which to continue.
    #[must_use]
    pub fn number(self, next: u32) -> u32 {
        skipped(next, self.seconds)
    }

    /// Returns the mailbox ID with which to continue.
    #[must_use]
    pub fn mailbox_id(self, next: MailboxId) -> MailboxId {
        MailboxId(skipped(next.0, self.seconds * MAILBOXES_PER_SECOND))
    }

    /// Returns the modification sequence with which to continue.
    #[must_use]
    pub fn modseq(self, highest: ModSeq) -> ModSeq {
        ModSeq(highest.0.saturating_add(u64::from(LOST_NUMBERS + self.seconds) * CHANGES_PER_UID))
    }

    /// Returns the UID with which a mailbox continues under its old UIDVALIDITY; `None` if too few are left.
    #[must_use]
    pub fn kept_uid(self, next: Uid) -> Option<Uid> {
        let skipped = next.get().checked_add(LOST_UIDS + self.seconds)?;
        if skipped <= KEPT_UID_MAX { Uid::new(skipped) } else { None }
    }

    /// Returns the modification sequence with which such a mailbox continues.
    #[must_use]
    pub fn kept_modseq(self, highest: ModSeq) -> ModSeq {
        let lost = u64::from(LOST_UIDS + self.seconds) * CHANGES_PER_UID;
        ModSeq(highest.0.saturating_add(lost))
    }
}

fn skipped(number: u32, more: u32) -> u32 {
    number.saturating_add(LOST_NUMBERS + more).min(SKIPPED_MAX).max(number)
}

/// A change of an account's counters.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NumberingCommand {
    /// Advances UIDNEXT, MODSEQ and the counters of UIDVALIDITY and mailbox IDs past the values of lost changes, and ends all
    /// sessions.
    SkipAhead,
    /// Skips ahead, renews every UIDVALIDITY, and marks the account for [`Renumber`](Self::Renumber).
    TakeOver,
    /// Gives all messages new UIDs, once after a takeover. A lost EXPUNGE or MOVE has revived UIDs that clients saw vanish, and mbsync
    /// disregards a new UIDVALIDITY as long as its UIDs name the same messages.
    Renumber,
    /// Takes over without new UIDVALIDITY values: skips [`LOST_UIDS`], reports the lost arrivals as vanished, and marks the account for
    /// [`RaiseModSeqs`](Self::RaiseModSeqs). Acts as [`TakeOver`](Self::TakeOver) if a skip may not cover what the account has lost.
    KeepCaches,
    /// Gives new modification sequences to messages that have none since [`KeepCaches`](Self::KeepCaches), so that clients with CONDSTORE
    /// learn of revived messages and reverted flags (RFC 7162 §3.1). The entry that finds no more of them clears the mark.
    RaiseModSeqs {
        /// The most messages that this entry changes.
        messages_max: u32,
    },
    /// Removes the messages that a takeover has left without their bodies, also from the outgoing queue. Undelete does not keep them.
    /// Retires the packs that lack their summaries.
    Discard {
        /// Older messages stay: their bodies were lost otherwise, and a backup may have them.
        saved_since: Timestamp,
        /// The bodies that have not arrived.
        blobs: Vec<BlobId>,
    },
    /// Prepares an account that is being restored.
    RestoreIds {
        /// The lowest ID of a new mailbox.
        next: MailboxId,
        /// Mailboxes to create under their saved IDs, parents first. One whose name or ID is in use is left out.
        mailboxes: Vec<(MailboxId, MailboxName)>,
        /// Mailboxes without messages, which are then imported completely.
        empty: Vec<ImportedMailbox>,
    },
}

/// Returns the key by which an account remembers that [`NumberingCommand::Discard`] has removed a message.
#[must_use]
pub fn discarded_message_key(id: EmailId) -> TrackingKey {
    TrackingKey::of(&[b"discarded message", &id.0])
}

/// Returns the same key for an entry of the outgoing queue.
#[must_use]
pub fn discarded_outgoing_key(number: OutgoingNumber) -> TrackingKey {
    TrackingKey::of(&[b"discarded mail", &number.0.to_be_bytes()])
}
