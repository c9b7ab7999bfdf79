//! The parts of a [`MessageCommand::StoreBatch`].

use super::MessageCommand;
use crate::flags::{FlagOperation, NamedFlags};
use crate::ids::{MailboxId, ModSeq};
use crate::limits::{BATCH_MESSAGES_MAX, BATCH_STORES_MAX};
use crate::uid_set::UidSet;

/// A [`MessageCommand::Store`] without its mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchedStore {
    /// The messages; nonexistent UIDs are skipped.
    pub uids: UidSet,
    /// The operation.
    pub operation: FlagOperation,
    /// The flags to apply.
    pub flags: NamedFlags,
    /// Skips messages that changed after this modification sequence.
    pub unchanged_since: Option<ModSeq>,
}

impl BatchedStore {
    /// Returns the command that does the same by itself.
    #[must_use]
    pub fn in_mailbox(self, mailbox: MailboxId) -> MessageCommand {
        let Self { uids, operation, flags, unchanged_since } = self;
        MessageCommand::Store { mailbox, uids, operation, flags, unchanged_since }
    }

    /// Returns whether these commands are few and small enough for one batch.
    #[must_use]
    pub fn fit_one_entry(stores: &[Self]) -> bool {
        stores.len() <= BATCH_STORES_MAX && Self::messages(stores) <= BATCH_MESSAGES_MAX
    }

    /// Returns how many UIDs these commands name, counting a repeated one each time.
    pub(super) fn messages(stores: &[Self]) -> u64 {
        stores.iter().map(|store| store.uids.len()).sum()
    }
}
