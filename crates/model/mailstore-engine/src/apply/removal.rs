//! An administrator's removal of selected mail, and its undo.

use super::workspace::Workspace;
use super::{Abort, undelete, virtual_mailbox};
use crate::layout::key;
use crate::read;
use mailstore::account::{QuotaLimits, QuotaUsage};
use mailstore::error::Rejection;
use mailstore::flags::SystemFlag;
use mailstore::ids::{MailboxId, Uid};
use mailstore::message::MessageState;
use mailstore::query::MailboxRef;
use mailstore::reply::Reply;
use mailstore::support::RemoveMail;
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

pub(super) fn remove(work: &mut Workspace<'_>, command: &RemoveMail) -> Result<Reply, Abort> {
    let id = command.mailbox;
    virtual_mailbox::check_real(work, id)?;
    let is_marked = |state: &MessageState| state.flags.has(SystemFlag::Deleted);
    let originals = work.select(id, &command.originals)?;
    if work.mailbox(id)?.mailbox.uid_validity != command.uid_validity
        || originals.len() as u64 != command.originals.len()
        || originals.iter().any(is_marked)
    {
        return Err(Rejection::DecisionConflict.into());
    }
    let mut states = work.select(id, &command.uids)?;
    states.retain(|state| !command.is_marked_deleted || is_marked(state));
    let usage = QuotaUsage {
        storage_bytes: work
            .records(id, &states)?
            .iter()
            .map(|record| u64::from(record.size))
            .sum(),
        messages: states.len() as u64,
    };
    if !read::deleted_has_room(work.stored(), usage)? {
        return Err(Rejection::OverQuota.into());
    }
    let deleted = read::mailbox(work.stored(), &MailboxRef::Id(MailboxId::DELETED))?;
    let first = deleted.map_or(Some(Uid::MIN), |deleted| deleted.uid_next);
    let mut removal = read::removal(work.stored(), &command.id)?.unwrap_or_default();
    removal.time = work.counters.log_time;
    removal.rank = removal.rank.max(command.rank);
    removal.is_hidden |= command.is_hidden;
    removal
        .uids
        .extend(std::iter::successors(first, |uid| uid.next()).take(states.len()));
    if !states.is_empty() {
        work.put(key::removal(&command.id), removal.encode());
    }
    undelete::remove_and_retain(
        work,
        id,
        states.iter().map(|state| state.uid).collect(),
        Some(&command.self_service),
    )
}

pub(super) fn undo(work: &mut Workspace<'_>, id: &str) -> Result<Reply, Abort> {
    let mut removal = read::removal(work.stored(), id)?.ok_or(Rejection::NoSuchMessage)?;
    let retained = retained(work, &removal.uids)?;
    removal.uids = removal.uids.difference(&retained);
    work.put(key::removal(id), removal.encode());
    work.entry_limits = Some(QuotaLimits::default());
    undelete::restore(work, &retained, &[])
}

/// Forgets the old removals that have no messages left besides the `expired` ones.
pub(super) fn forget(work: &mut Workspace<'_>, before: Timestamp, expired: &UidSet) -> Result<(), Abort> {
    for (key, removal) in read::all_removals(work.stored())? {
        if removal.time < before && retained(work, &removal.uids.difference(expired))?.is_empty() {
            work.delete(key);
        }
    }
    Ok(())
}

fn retained(work: &Workspace<'_>, uids: &UidSet) -> Result<UidSet, Abort> {
    Ok(work
        .select(MailboxId::DELETED, uids)?
        .iter()
        .map(|state| state.uid)
        .collect())
}
