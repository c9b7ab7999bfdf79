//! Chooses the deleted messages that are purged when there are too many.
//!
//! Deleted messages get a separate allowance equal to the account's quota. Clients delete a draft each time that they save it
//! again, so drafts never push other mail out.

use super::Abort;
use super::workspace::Workspace;
use crate::read;
use mailstore::account::QuotaUsage;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::ids::{MailboxId, Uid};
use mailstore::limits::DRAFT_SEARCH_MESSAGES;
use mailstore::mailbox::SpecialUse;
use mailstore::message::MessageRecord;
use mailstore::uid_set::UidSet;

/// Returns whether a message from this mailbox counts as a draft. Not every client sets the flag.
pub(super) fn is_draft(work: &mut Workspace<'_>, flags: FlagBits, origin: MailboxId) -> Result<bool, Abort> {
    if !work.has_wide_limits {
        return Ok(false);
    }
    let is_in_drafts = match work.mailbox(origin) {
        Ok(row) => row.mailbox.special_use.contains(SpecialUse::DRAFTS),
        Err(Abort::Rejected(_)) => false,
        Err(failed) => return Err(failed),
    };
    Ok(is_in_drafts || flags.has(SystemFlag::Draft))
}

/// Returns the deleted messages that must be purged for the rest to fit: drafts, and then the oldest. Those that this entry has
/// `added` stay, and the drafts among them may exceed the allowance until the next deletion.
pub(super) fn surplus(
    work: &mut Workspace<'_>,
    added: &UidSet,
    new_drafts: QuotaUsage,
) -> Result<UidSet, Abort> {
    let limits = work.limits();
    let fits = |usage: &QuotaUsage| {
        limits.storage_bytes.is_none_or(|limit| usage.storage_bytes <= limit)
            && limits.messages.is_none_or(|limit| usage.messages <= limit)
    };
    let here = &work.mailbox(MailboxId::DELETED)?.mailbox;
    let mut usage = QuotaUsage { storage_bytes: here.size_bytes, messages: u64::from(here.messages) };
    let mut drafts = UidSet::new();
    if fits(&usage) {
        return Ok(drafts);
    }
    for record in earlier_drafts(work, added)? {
        if !fits(&usage) {
            drafts.insert(record.uid);
            subtract(&mut usage, 1, record.size.into());
        }
    }
    subtract(&mut usage, new_drafts.messages, new_drafts.storage_bytes);
    // This entry's own additions are not in the stored rows.
    let mut surplus = read::first_messages(work.stored(), MailboxId::DELETED, &mut |record| {
        let is_surplus = !fits(&usage);
        if !drafts.contains(record.uid) {
            subtract(&mut usage, 1, record.size.into());
        }
        is_surplus
    })?;
    drafts.ranges().for_each(|(first, last)| surplus.insert_range(first, last));
    Ok(surplus)
}

/// Returns the drafts among the messages that were deleted just before `added`, oldest first.
fn earlier_drafts(work: &mut Workspace<'_>, added: &UidSet) -> Result<Vec<MessageRecord>, Abort> {
    if !work.has_wide_limits {
        return Ok(Vec::new());
    }
    let Some(last) = added.first().and_then(|first| Uid::new(first.get() - 1)) else {
        return Ok(Vec::new());
    };
    let first = Uid::new(last.get().saturating_sub(DRAFT_SEARCH_MESSAGES - 1));
    let recent = UidSet::range(first.unwrap_or(Uid::MIN), last);
    let origins = read::origins(work.stored(), &recent)?;
    let mut drafts = Vec::new();
    for state in work.select(MailboxId::DELETED, &recent)? {
        let origin = origins.get(&state.uid).copied().unwrap_or(MailboxId::DELETED);
        if is_draft(work, state.flags, origin)? {
            drafts.push(state);
        }
    }
    Ok(work.records(MailboxId::DELETED, &drafts)?)
}

fn subtract(usage: &mut QuotaUsage, messages: u64, bytes: u64) {
    usage.messages = usage.messages.saturating_sub(messages);
    usage.storage_bytes = usage.storage_bytes.saturating_sub(bytes);
}
