//! COPY and MOVE within one account.

use super::messages::Incoming;
use super::workspace::Workspace;
use super::{Abort, keywords, transfer, trash, virtual_mailbox};
use mailstore::account::QuotaUsage;
use mailstore::error::Rejection;
use mailstore::flags::FlagBits;
use mailstore::ids::MailboxId;
use mailstore::limits::COMMAND_MESSAGES_MAX;
use mailstore::message::MessageState;
use mailstore::name::MailboxName;
use mailstore::reply::{Copied, Reply};
use mailstore::uid_set::UidSet;

/// Copies messages: all or none (RFC 9051 §6.4.7). Flags, keywords, INTERNALDATE and EMAILID are kept.
pub(super) fn copy(
    work: &mut Workspace<'_>,
    source: MailboxId,
    uids: &UidSet,
    target: &MailboxName,
    trash_allowance: QuotaUsage,
    requires_all: bool,
) -> Result<Reply, Abort> {
    let (states, target) = find(work, source, uids, target)?;
    if requires_all {
        check_all_exist(work, uids, states.len())?;
    }
    let incoming = incoming(work, source, &states, target)?;
    // A copy of an already deleted message, or within Trash, deletes nothing.
    let deletes =
        source != MailboxId::DELETED && source != target && work.mailbox(target)?.mailbox.is_trash();
    if deletes && trash_allowance != QuotaUsage::default() {
        let added = QuotaUsage { storage_bytes: total_bytes(&incoming), messages: incoming.len() as u64 };
        trash::charge(work, added, trash_allowance)?;
    } else {
        charge(work, &incoming)?;
    }
    add_to_target(work, &states, target, incoming)
}

/// Rejects a copy that found fewer messages than it names.
pub(super) fn check_all_exist(work: &Workspace<'_>, uids: &UidSet, found: usize) -> Result<(), Rejection> {
    if work.has_policy && (found as u64) < uids.len() { Err(Rejection::NoSuchMessage) } else { Ok(()) }
}

fn charge(work: &mut Workspace<'_>, incoming: &[Incoming]) -> Result<(), Rejection> {
    work.charge(incoming.len(), total_bytes(incoming))
}

fn total_bytes(incoming: &[Incoming]) -> u64 {
    incoming.iter().map(|message| u64::from(message.size)).sum()
}

/// Moves messages in one step (RFC 6851 §3.3): no reader ever sees one in both mailboxes or in neither.
/// Within one mailbox the messages get new UIDs.
pub(super) fn r#move(
    work: &mut Workspace<'_>,
    source: MailboxId,
    uids: &UidSet,
    target: &MailboxName,
) -> Result<Reply, Abort> {
    let (states, target) = find(work, source, uids, target)?;
    transfer::check_not_in_transfer(work, source, &states)?;
    let incoming = incoming(work, source, &states, target)?;
    if source == MailboxId::DELETED {
        // Deleted messages did not count towards the quota.
        charge(work, &incoming)?;
    }
    let reply = add_to_target(work, &states, target, incoming)?;
    if !states.is_empty() {
        let modseq = work.counters.modseq;
        let gone = states.iter().map(|state| state.uid).collect();
        virtual_mailbox::remove(work, source, &gone, modseq)?;
    }
    Ok(reply)
}

/// Moves messages between two real mailboxes as part of a change that has already allocated its modification sequence.
pub(super) fn move_states(
    work: &mut Workspace<'_>,
    source: MailboxId,
    states: &[MessageState],
    target: MailboxId,
) -> Result<(), Abort> {
    if states.is_empty() {
        return Ok(());
    }
    let modseq = work.counters.modseq;
    let incoming = incoming(work, source, states, target)?;
    work.add(target, incoming, modseq)?;
    work.remove(source, &states.iter().map(|state| state.uid).collect(), modseq)
}

fn find(
    work: &mut Workspace<'_>,
    source: MailboxId,
    uids: &UidSet,
    target: &MailboxName,
) -> Result<(Vec<MessageState>, MailboxId), Abort> {
    work.mailbox(source)?;
    let target = work.name(target)?.mailbox.ok_or(Rejection::NoSuchMailbox)?;
    virtual_mailbox::check_real(work, target)?;
    // Trash collects the keywords of all mailboxes, which must not keep the user from deleting.
    work.drops_keywords = work.has_policy && work.mailbox(target)?.mailbox.is_trash();
    let states = work.select(source, uids)?;
    let states = virtual_mailbox::current(work, source, states)?;
    if states.len() > COMMAND_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    Ok((states, target))
}

fn incoming(
    work: &mut Workspace<'_>,
    source: MailboxId,
    states: &[MessageState],
    target: MailboxId,
) -> Result<Vec<Incoming>, Abort> {
    let flags = if work.mailbox(source)?.mailbox.is_saved_search() {
        virtual_mailbox::flags_in(work, source, states, target)?
    } else {
        flags_in(work, source, states, target)?
    };
    let records = work.records(source, states)?;
    let incoming = records.iter().zip(flags);
    Ok(incoming.map(|(record, flags)| Incoming::from_record(record, flags)).collect())
}

/// Translates the flags of messages to the target mailbox's keyword table.
pub(super) fn flags_in(
    work: &mut Workspace<'_>,
    source: MailboxId,
    states: &[MessageState],
    target: MailboxId,
) -> Result<Vec<FlagBits>, Abort> {
    let table = work.mailbox(source)?.mailbox.keywords.clone();
    let mut all = Vec::with_capacity(states.len());
    // Adjacent messages usually have the same flags.
    let mut last = None;
    for state in states {
        let flags = match last {
            _ if source == target => state.flags,
            Some((flags, translated)) if flags == state.flags => translated,
            _ => keywords::translated(work, &table, target, state.flags)?,
        };
        last = Some((state.flags, flags));
        all.push(flags);
    }
    Ok(all)
}

fn add_to_target(
    work: &mut Workspace<'_>,
    states: &[MessageState],
    target: MailboxId,
    incoming: Vec<Incoming>,
) -> Result<Reply, Abort> {
    let (uids, modseq) = if incoming.is_empty() {
        (UidSet::new(), work.mailbox(target)?.mailbox.highest_modseq)
    } else {
        let modseq = work.next_modseq()?;
        (work.add(target, incoming, modseq)?, modseq)
    };
    Ok(Reply::Copied(Copied {
        target,
        uid_validity: work.mailbox(target)?.mailbox.uid_validity,
        source: states.iter().map(|state| state.uid).collect(),
        uids,
        modseq,
        quota_reached: work.has_reached_quota(),
    }))
}
