//! STORE.

use super::workspace::Workspace;
use super::{Abort, keywords, virtual_mailbox};
use mailstore::error::Rejection;
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags};
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::limits::COMMAND_MESSAGES_MAX;
use mailstore::message::MessageState;
use mailstore::reply::{Reply, Stored};
use mailstore::uid_set::UidSet;

/// What STORE does to each message.
pub(super) struct Change<'a> {
    pub(super) operation: FlagOperation,
    pub(super) flags: &'a NamedFlags,
    pub(super) unchanged_since: Option<ModSeq>,
}

impl Change<'_> {
    /// Returns the command's flags as bits of a mailbox's keyword table.
    fn named_in(&self, work: &mut Workspace<'_>, id: MailboxId) -> Result<FlagBits, Abort> {
        match self.operation {
            FlagOperation::Remove => Ok(keywords::bits_known(&work.mailbox(id)?.mailbox, self.flags)),
            FlagOperation::Replace | FlagOperation::ReplaceWithin(_) | FlagOperation::Add => {
                keywords::bits_adding(work, id, self.flags)
            }
        }
    }

    fn applied_to(&self, old: FlagBits, named: FlagBits) -> FlagBits {
        match self.operation {
            FlagOperation::Replace => named,
            FlagOperation::Add => old.with(named),
            FlagOperation::Remove => old.without(named),
            FlagOperation::ReplaceWithin(rights) => old.without(rights.changeable_flags()).with(named),
        }
    }
}

/// Changes flags. A message whose flags already match keeps its modification sequence, and a command that changes no
/// message allocates none (RFC 7162 §3.1.3 compares per message).
pub(super) fn store(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: &UidSet,
    change: &Change<'_>,
) -> Result<Reply, Abort> {
    let states = work.select_to_change(id, uids)?;
    let mut states = virtual_mailbox::current(work, id, states)?;
    let mailbox = work.mailbox(id)?.mailbox.clone();
    let named = change.named_in(work, id)?;
    if states.len() > COMMAND_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    let mut stored = Stored {
        modseq: mailbox.highest_modseq,
        previous: mailbox.highest_modseq,
        changed: UidSet::new(),
        modified: UidSet::new(),
        missing: missing(uids, &states, mailbox.uid_next),
        states: Vec::new(),
    };
    let mut changes = Vec::new();
    let mut step = None;
    for state in &mut states {
        if change.unchanged_since.is_some_and(|since| state.modseq > since) {
            stored.modified.insert(state.uid);
            continue;
        }
        let flags = change.applied_to(state.flags, named);
        if flags != state.flags {
            let modseq = match step {
                Some(modseq) => modseq,
                None => *step.insert(work.next_modseq()?),
            };
            *state = MessageState { flags, modseq, ..*state };
            changes.push(*state);
            stored.changed.insert(state.uid);
        }
    }
    if let Some(modseq) = step {
        stored.modseq = modseq;
        work.change(id, &changes)?;
        if mailbox.is_saved_search() {
            store_in_sources(work, id, &stored.changed, change, modseq)?;
        }
        work.touch(id, modseq)?;
    } else if work.mailbox(id)?.mailbox.keywords != mailbox.keywords {
        // No message got the new keywords.
        work.mailbox_mut(id)?.mailbox.keywords = mailbox.keywords;
    }
    stored.states = states;
    Ok(Reply::Stored(stored))
}

/// Applies a STORE on a virtual mailbox to the source messages.
fn store_in_sources(
    work: &mut Workspace<'_>,
    id: MailboxId,
    shown: &UidSet,
    change: &Change<'_>,
    modseq: ModSeq,
) -> Result<(), Abort> {
    for (mailbox, uids) in virtual_mailbox::locations(work, id, shown)? {
        let named = change.named_in(work, mailbox)?;
        let mut states = work.select_to_change(mailbox, &uids)?;
        for state in &mut states {
            state.flags = change.applied_to(state.flags, named);
            state.modseq = modseq;
        }
        work.change(mailbox, &states)?;
        work.touch(mailbox, modseq)?;
    }
    Ok(())
}

/// Returns the requested UIDs that were assigned once and no longer exist.
fn missing(uids: &UidSet, states: &[MessageState], next: Option<Uid>) -> UidSet {
    let last = match next {
        Some(next) => Uid::new(next.get() - 1),
        None => Some(Uid::MAX),
    };
    let Some(last) = last else { return UidSet::new() };
    let existing: UidSet = states.iter().map(|state| state.uid).collect();
    uids.intersection(&UidSet::range(Uid::MIN, last)).difference(&existing)
}
