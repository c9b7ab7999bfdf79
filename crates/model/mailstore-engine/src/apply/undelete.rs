//! Undelete: retention and restore of deleted mail.
//!
//! Deleted messages move to a dedicated mailbox, under new UIDs in deletion order, and each one's original mailbox is
//! recorded. They can therefore be read, searched and moved like any other messages.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::Incoming;
use super::virtual_mailbox::{self, SourceRefs};
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, eviction, expunge, keywords, mailbox, removal};
use crate::layout::key;
use crate::layout::row::{MailboxRow, NameRow};
use crate::layout::undelete::DeletedMailboxRow;
use crate::layout::virtual_mailbox::MessageLocation;
use crate::read;
use mailstore::account::QuotaUsage;
use mailstore::error::Rejection;
use mailstore::flags::{FlagBits, Keyword, SystemFlag};
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::limits::{DELETED_MAILBOXES_MAX, EXPIRED_MESSAGES_MAX};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::MessageRecord;
use mailstore::name::MailboxName;
use mailstore::reply::{Reply, Restored};
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;
use mailstore::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};

/// The mailbox of deleted messages.
const DELETED_MAILBOX: MailboxId = MailboxId::DELETED;

pub(super) fn run(work: &mut Workspace<'_>, command: &UndeleteCommand) -> Result<Reply, Abort> {
    match command {
        UndeleteCommand::Keep { deletion: Deletion::Messages { mailbox, uids }, self_service } => {
            work.check_active()?;
            expunge_and_retain(work, *mailbox, uids.as_ref(), self_service)
        }
        UndeleteCommand::Keep { deletion: Deletion::Mailbox(name), self_service } => {
            work.check_not_removed()?;
            delete_and_retain(work, name, self_service)
        }
        UndeleteCommand::Restore { messages, mailboxes } => {
            work.check_not_removed()?;
            restore(work, messages, mailboxes, &UidSet::new())
        }
        // Allowed in every account state.
        UndeleteCommand::Expire { deleted_before, mailbox } => {
            expire(work, *deleted_before, mailbox.as_ref())
        }
        UndeleteCommand::Remove(command) => removal::remove(work, command),
        UndeleteCommand::Undo(id) => removal::undo(work, id),
        UndeleteCommand::Purge => purge(work),
        UndeleteCommand::Redate { wrong, to } => super::redate::run(work, wrong, *to),
    }
}

/// Expunges messages with `\Deleted` and retains them. Messages that are already in the mailbox of deleted messages are
/// purged, if the owner may do that.
fn expunge_and_retain(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: Option<&UidSet>,
    self_service: &SelfServicePolicy,
) -> Result<Reply, Abort> {
    if id == DELETED_MAILBOX {
        return if self_service.purge {
            expunge::expunge(work, id, uids)
        } else {
            Err(Rejection::VirtualMailbox.into())
        };
    }
    let gone = expunge::marked(work, id, uids)?;
    remove_and_retain(work, id, gone, Some(self_service))
}

/// Removes existing messages, and retains them unless undelete is off.
pub(super) fn remove_and_retain(
    work: &mut Workspace<'_>,
    id: MailboxId,
    gone: UidSet,
    self_service: Option<&SelfServicePolicy>,
) -> Result<Reply, Abort> {
    let Some(self_service) = self_service else {
        return expunge::expunge_uids(work, id, gone);
    };
    retain_after(work, id, &gone, self_service, |work| expunge::expunge_uids(work, id, gone.clone()))
}

/// Retains the existing messages that `remove` takes out of their mailbox.
pub(super) fn retain_after<T>(
    work: &mut Workspace<'_>,
    id: MailboxId,
    gone: &UidSet,
    self_service: &SelfServicePolicy,
    remove: impl FnOnce(&mut Workspace<'_>) -> Result<T, Abort>,
) -> Result<T, Abort> {
    let pending_deletions = pending_deletions(work, id, gone)?;
    let removed = remove(work)?;
    retain_messages(work, pending_deletions, self_service)?;
    Ok(removed)
}

/// Deletes a mailbox and retains its messages and properties. A virtual mailbox has no messages and is easy to
/// recreate, so nothing is retained.
pub(super) fn delete_and_retain(
    work: &mut Workspace<'_>,
    name: &MailboxName,
    self_service: &SelfServicePolicy,
) -> Result<Reply, Abort> {
    let row = work.name(name)?;
    let id = match row.mailbox {
        Some(id) if !name.is_inbox() && !work.mailbox(id)?.mailbox.is_virtual => id,
        _ => return mailbox::delete(work, name),
    };
    let pending_deletions = pending_deletions(work, id, &UidSet::range(Uid::MIN, Uid::MAX))?;
    let special_use = work.mailbox(id)?.mailbox.special_use;
    let reply = mailbox::delete(work, name)?;
    let deleted = DeletedMailboxRow {
        id,
        name: name.clone(),
        special_use,
        subscribed: row.subscribed,
        deleted: work.counters.log_time,
        messages: retain_messages(work, pending_deletions, self_service)?,
        restored: None,
    };
    evict_oldest(work)?;
    work.put(deleted.key(), deleted.encode());
    Ok(reply)
}

/// Evicts the oldest records of deleted mailboxes so that one more fits.
fn evict_oldest(work: &mut Workspace<'_>) -> Result<(), Abort> {
    if let Some(count) = &mut work.counters.deleted_mailboxes
        && (*count as usize) < DELETED_MAILBOXES_MAX
    {
        *count += 1;
        return Ok(());
    }
    let mut known = Vec::new();
    let range = key::deleted_mailboxes();
    work.stored().scan(&range.start, &range.end, &mut |key, _| {
        known.push(key.to_vec());
        true
    })?;
    let surplus = (known.len() + 1).saturating_sub(DELETED_MAILBOXES_MAX);
    work.counters.deleted_mailboxes = u32::try_from(known.len() + 1 - surplus).ok();
    known.into_iter().take(surplus).for_each(|key| work.delete(key));
    Ok(())
}

/// Messages of one mailbox that are about to be deleted.
struct PendingDeletion {
    mailbox: MailboxId,
    keywords: Vec<Keyword>,
    messages: Vec<(FlagBits, MessageRecord)>,
}

/// Returns the messages as they are in their source mailboxes.
fn pending_deletions(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uids: &UidSet,
) -> Result<Vec<PendingDeletion>, Abort> {
    let mut pending_deletions = Vec::new();
    for (mailbox, uids) in virtual_mailbox::locations(work, id, uids)? {
        let states = work.select_to_change(mailbox, &uids)?;
        let records = work.records(mailbox, &states)?;
        let flags = states.iter().map(|state| state.flags);
        pending_deletions.push(PendingDeletion {
            mailbox,
            keywords: work.mailbox(mailbox)?.mailbox.keywords.clone(),
            messages: flags.zip(records).collect(),
        });
    }
    Ok(pending_deletions)
}

/// Adds messages to the mailbox of deleted messages and returns their new UIDs. If it overflows, others are purged.
fn retain_messages(
    work: &mut Workspace<'_>,
    pending_deletions: Vec<PendingDeletion>,
    self_service: &SelfServicePolicy,
) -> Result<UidSet, Abort> {
    if pending_deletions.iter().all(|some| some.messages.is_empty()) {
        return Ok(UidSet::new());
    }
    let modseq = work.counters.modseq;
    ensure_mailbox(work, modseq)?;
    show(work, self_service.mailbox.as_ref())?;
    let mut incoming = Vec::new();
    let mut locations = Vec::new();
    let mut new_drafts = QuotaUsage::default();
    for some in pending_deletions {
        for (flags, record) in &some.messages {
            if eviction::is_draft(work, *flags, some.mailbox)? {
                new_drafts.messages += 1;
                new_drafts.storage_bytes += u64::from(record.size);
            }
            let flags = keywords::translated_lossy(work, &some.keywords, DELETED_MAILBOX, unmarked(*flags))?;
            incoming.push(Incoming::from_record(record, flags));
            locations.push(MessageLocation { mailbox: some.mailbox, uid: record.uid });
        }
    }
    let uids = work.add(DELETED_MAILBOX, incoming, modseq)?;
    let mut origins = SourceRefs::of(DELETED_MAILBOX);
    for (uid, location) in uids.iter().zip(locations) {
        origins.insert(work, uid, location)?;
    }
    let surplus = eviction::surplus(work, &uids, new_drafts)?;
    if !surplus.is_empty() {
        remove_messages(work, &mut origins, &surplus, modseq)?;
    }
    origins.write(work);
    Ok(uids)
}

/// Returns the flags without `\Deleted`, or the next EXPUNGE would remove the message again.
fn unmarked(flags: FlagBits) -> FlagBits {
    flags.without(FlagBits::system(SystemFlag::Deleted))
}

/// Creates the mailbox of deleted messages on first use. It does not count towards mailbox limits.
fn ensure_mailbox(work: &mut Workspace<'_>, modseq: ModSeq) -> Result<(), Abort> {
    if work.stored().get(&key::deleted_messages())?.is_some() {
        return Ok(());
    }
    work.skip_lost_mailboxes();
    let uid_validity = mailbox::next_uid_validity(&mut work.counters)?;
    // A placeholder: only names in the tree are resolved.
    let name = MailboxName::inbox();
    let created = work.counters.log_time;
    work.add_mailbox(MailboxRow::of(Mailbox {
        first_recent_uid: None,
        is_virtual: true,
        ..Mailbox::empty(DELETED_MAILBOX, name, uid_validity, modseq, created)
    }));
    Ok(())
}

/// Exposes deleted messages to the owner under this name, unless another mailbox has it.
fn show(work: &mut Workspace<'_>, name: Option<&MailboxName>) -> Result<(), Abort> {
    let now = work.mailbox(DELETED_MAILBOX)?.mailbox.name.clone();
    let is_shown = work.name(&now)?.mailbox == Some(DELETED_MAILBOX);
    if is_shown.then_some(&now) == name {
        return Ok(());
    }
    if is_shown {
        mailbox::subscribe(work, &now, false)?;
        work.set_name(now, NameRow::default());
        work.notify(WorkEvent::Tree);
    }
    let Some(name) = name else { return Ok(()) };
    let row = work.name(name)?;
    if row.mailbox.is_none() {
        let mailbox = Some(DELETED_MAILBOX);
        work.set_name(name.clone(), NameRow { mailbox, ..row });
        work.mailbox_mut(DELETED_MAILBOX)?.mailbox.name = name.clone();
        // Clients display subscribed mailboxes. At the subscription limit, it still appears in the full list.
        if let Err(Abort::Failed(error)) = mailbox::subscribe(work, name, true) {
            return Err(error.into());
        }
        work.notify(WorkEvent::Tree);
    }
    Ok(())
}

/// Removes existing messages from the mailbox of deleted messages.
pub(super) fn remove(work: &mut Workspace<'_>, uids: &UidSet, modseq: ModSeq) -> Result<(), Abort> {
    let mut origins = SourceRefs::of(DELETED_MAILBOX);
    remove_messages(work, &mut origins, uids, modseq)?;
    origins.write(work);
    Ok(())
}

fn remove_messages(
    work: &mut Workspace<'_>,
    origins: &mut SourceRefs,
    uids: &UidSet,
    modseq: ModSeq,
) -> Result<(), Abort> {
    for uid in uids.iter() {
        origins.remove(work, uid)?;
    }
    work.remove(DELETED_MAILBOX, uids, modseq)
}

/// Atomically restores messages to their original mailboxes, and mailboxes with or without their messages.
pub(super) fn restore(
    work: &mut Workspace<'_>,
    messages: &UidSet,
    mailboxes: &[MailboxId],
    marked: &UidSet,
) -> Result<Reply, Abort> {
    let states = work.select(DELETED_MAILBOX, messages)?;
    let uids: UidSet = states.iter().map(|state| state.uid).collect();
    let origins = read::origins(work.stored(), &uids)?;
    let modseq = work.next_modseq()?;
    let wanted = mailboxes.iter().chain(origins.values()).copied().collect();
    let targets = RestoreTargets::of(work, &wanted, modseq)?;
    if !uids.is_empty() {
        let records = work.records(DELETED_MAILBOX, &states)?;
        let bytes = records.iter().map(|record| u64::from(record.size)).sum();
        work.charge(records.len(), bytes)?;
        let table = work.mailbox(DELETED_MAILBOX)?.mailbox.keywords.clone();
        let mut incoming: BTreeMap<MailboxId, Vec<Incoming>> = BTreeMap::new();
        for (state, record) in states.iter().zip(&records) {
            let origin = origins.get(&state.uid);
            let target = targets.location(work, origin)?;
            let mut flags = keywords::translated_lossy(work, &table, target, unmarked(state.flags))?;
            if marked.contains(state.uid) {
                flags = flags.with(FlagBits::system(SystemFlag::Deleted));
            }
            let arrived = incoming.entry(target).or_default();
            arrived.push(Incoming::from_record(record, flags));
        }
        for (target, incoming) in incoming {
            work.add(target, incoming, modseq)?;
        }
        remove(work, &uids, modseq)?;
    }
    Ok(Reply::Restored(Restored { messages: uids.len(), mailboxes: targets.names }))
}

/// The mailboxes that deleted mail is restored to.
struct RestoreTargets {
    /// Maps deleted mailboxes to their restored successors.
    successors: BTreeMap<MailboxId, MailboxId>,
    /// The names of the mailboxes that this entry restored.
    names: Vec<MailboxName>,
}

impl RestoreTargets {
    /// Restores those of the wanted mailboxes that are deleted. Parents come first, because restoring a child would
    /// otherwise recreate them without their messages.
    fn of(work: &mut Workspace<'_>, wanted: &BTreeSet<MailboxId>, modseq: ModSeq) -> Result<Self, Abort> {
        let rows = read::deleted_mailbox_rows(work.stored())?;
        let mut targets = Self {
            successors: rows.iter().filter_map(|row| Some((row.id, row.restored?))).collect(),
            names: Vec::new(),
        };
        let wanted: BTreeSet<MailboxId> = wanted.iter().map(|id| targets.newest(*id)).collect();
        let mut missing: Vec<_> = rows.into_iter().filter(|row| wanted.contains(&row.id)).collect();
        missing.sort_by(|one, other| one.name.cmp(&other.name));
        for row in missing {
            let name = free_name(work, &row.name)?;
            let free_uses = row.special_use.0 & !work.counters.special_uses.0;
            let id = mailbox::make(work, &name, SpecialUse(free_uses), modseq)?;
            if row.subscribed {
                mailbox::subscribe(work, &name, true)?;
            }
            targets.successors.insert(row.id, id);
            targets.names.push(name);
            let restored = Some(id);
            work.put(row.key(), DeletedMailboxRow { restored, ..row }.encode());
        }
        Ok(targets)
    }

    /// Returns the latest restored successor of a mailbox.
    fn newest(&self, id: MailboxId) -> MailboxId {
        let later = |id: &MailboxId| self.successors.get(id).copied().filter(|next| next > id);
        std::iter::successors(Some(id), later).last().unwrap_or(id)
    }

    /// Returns the mailbox to restore a message to: INBOX if its original mailbox is no longer known.
    fn location(&self, work: &mut Workspace<'_>, origin: Option<&MailboxId>) -> Result<MailboxId, Abort> {
        if let Some(origin) = origin {
            let id = self.newest(*origin);
            match work.mailbox(id) {
                Ok(row) if !row.mailbox.is_virtual => return Ok(id),
                Ok(_) | Err(Abort::Rejected(_)) => {}
                Err(failed) => return Err(failed),
            }
        }
        let inbox = work.name(&MailboxName::inbox())?.mailbox;
        Ok(inbox.ok_or(Rejection::NoSuchMailbox)?)
    }
}

/// Returns the name, or a numbered variant if another mailbox now has it.
fn free_name(work: &Workspace<'_>, name: &MailboxName) -> Result<MailboxName, Abort> {
    let mut free = name.clone();
    let mut number = 1_u32;
    while work.name(&free)?.mailbox.is_some() {
        number += 1;
        free = MailboxName::parse(&format!("{name} {number}")).map_err(Rejection::Name)?;
    }
    Ok(free)
}

fn expire(
    work: &mut Workspace<'_>,
    deleted_before: Timestamp,
    name: Option<&MailboxName>,
) -> Result<Reply, Abort> {
    let rows = read::deleted_mailbox_rows(work.stored())?;
    for row in rows.iter().filter(|row| row.deleted < deleted_before) {
        work.delete(row.key());
    }
    if work.stored().get(&key::deleted_messages())?.is_none() {
        return Ok(Reply::Done);
    }
    show(work, name)?;
    let gone = read::saved_before(work.stored(), DELETED_MAILBOX, deleted_before, EXPIRED_MESSAGES_MAX)?;
    removal::forget(work, deleted_before, &gone)?;
    expunge::expunge_uids(work, DELETED_MAILBOX, gone)
}

/// Purges all deleted mail, and the records retained for sessions that have not been notified of recent expunges.
fn purge(work: &mut Workspace<'_>) -> Result<Reply, Abort> {
    for range in [key::deleted_mailboxes(), key::all_removals(), key::all_expunged(), key::all_expiries()] {
        work.delete_range(range);
    }
    work.erases_history = true;
    work.counters.expunged_records = 0;
    work.counters.expunged_oldest = None;
    let states = work.select(DELETED_MAILBOX, &UidSet::range(Uid::MIN, Uid::MAX))?;
    if states.is_empty() {
        Ok(Reply::Done)
    } else {
        expunge::expunge_uids(work, DELETED_MAILBOX, states.iter().map(|state| state.uid).collect())
    }
}
