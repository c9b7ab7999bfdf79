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
    if command.withholds() {
        return withhold(work, command);
    }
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
        storage_bytes: work.records(id, &states)?.iter().map(|record| u64::from(record.size)).sum(),
        messages: states.len() as u64,
    };
    if !command.may_evict && read::deleted_surplus(work.stored(), usage)? != QuotaUsage::default() {
        return Err(Rejection::OverQuota.into());
    }
    let deleted = read::mailbox(work.stored(), &MailboxRef::Id(MailboxId::DELETED))?;
    let first = if deleted.is_some() {
        work.skip_lost_uids(MailboxId::DELETED)?;
        work.mailbox(MailboxId::DELETED)?.mailbox.uid_next
    } else {
        Some(Uid::MIN)
    };
    let mut removal = continued(work, command)?;
    for (uid, state) in std::iter::successors(first, |uid| uid.next()).zip(&states) {
        removal.uids.insert(uid);
        if command.remembers_marks && is_marked(state) {
            removal.marked.insert(uid);
        }
    }
    removal.inherited.extend_from_slice(&command.inherited);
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

fn withhold(work: &mut Workspace<'_>, command: &RemoveMail) -> Result<Reply, Abort> {
    let mut removal = continued(work, command)?;
    removal.withheld.extend(retained(work, &command.uids)?.iter());
    work.put(key::removal(&command.id), removal.encode());
    Ok(Reply::Done)
}

/// Returns the removal that a command begins or adds to.
fn continued(work: &Workspace<'_>, command: &RemoveMail) -> Result<read::Removal, Abort> {
    let mut removal = read::removal(work.stored(), &command.id)?.unwrap_or_default();
    removal.time = work.counters.log_time;
    removal.rank = removal.rank.max(command.rank);
    removal.is_hidden |= command.is_hidden;
    Ok(removal)
}

pub(super) fn undo(work: &mut Workspace<'_>, id: &str) -> Result<Reply, Abort> {
    let mut removal = read::removal(work.stored(), id)?.ok_or(Rejection::NoSuchMessage)?;
    let retained = retained(work, &removal.uids)?;
    removal.uids = removal.uids.difference(&retained);
    removal.withheld = UidSet::new();
    removal.inherited.clear();
    let marked = std::mem::take(&mut removal.marked);
    work.put(key::removal(id), removal.encode());
    work.entry_limits = Some(QuotaLimits::default());
    undelete::restore(work, &retained, &[], &marked)
}

/// Forgets the old removals that have no messages left besides the `expired` ones.
pub(super) fn forget(work: &mut Workspace<'_>, before: Timestamp, expired: &UidSet) -> Result<(), Abort> {
    for (key, removal) in read::all_removals(work.stored())? {
        let uids: UidSet = removal.uids.iter().chain(removal.withheld.iter()).collect();
        if removal.time < before && retained(work, &uids.difference(expired))?.is_empty() {
            work.delete(key);
        }
    }
    Ok(())
}

fn retained(work: &Workspace<'_>, uids: &UidSet) -> Result<UidSet, Abort> {
    Ok(work.select(MailboxId::DELETED, uids)?.iter().map(|state| state.uid).collect())
}
