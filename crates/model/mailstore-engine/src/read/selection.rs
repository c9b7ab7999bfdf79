//! Selects the messages that an administrator removes or restores.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto_convert::messages;

use super::account::profile_and_counters;
use super::changes::{changes, mailbox, mailboxes, scan};
use super::{ReadError, deleted_mailbox_rows, messages, origins, with_records};
use crate::layout::{key, row};
use crate::rows::ReadRows;
use mailstore::account::QuotaUsage;
use mailstore::codec::field::NoneIfDefault;
use mailstore::codec::{Required, Wire, proto};
use mailstore::error::DecodeError;
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::message::MessageRecord;
use mailstore::query::MailboxRef;
use mailstore::support::{InheritedFlags, MailSelection};
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;
use mailstore::undelete::FoundDeleted;

/// Some messages of one mailbox.
pub struct Candidates {
    /// The mailbox.
    pub mailbox: Mailbox,
    /// The messages with their flags, ascending by UID.
    pub messages: Vec<(FlagBits, MessageRecord)>,
}

/// What an administrator has removed from an account.
#[derive(Clone, Default)]
pub struct Removal {
    pub(crate) time: Timestamp,
    pub(crate) is_hidden: bool,
    /// The lowest rank that may undo it.
    pub rank: u32,
    /// The deleted messages that no undo has restored.
    pub uids: UidSet,
    /// The removed messages that had `\Deleted`.
    pub(crate) marked: UidSet,
    /// The matching messages that were deleted before.
    pub withheld: UidSet,
    /// What the originals of removed duplicates have gained.
    pub inherited: Vec<InheritedFlags>,
}

messages! {
    Removal => RemovalRow {
        time, rank, is_hidden, uids as Required, marked as NoneIfDefault, withheld as NoneIfDefault, inherited,
    };
}

impl Removal {
    pub(crate) fn encode(&self) -> Bytes {
        row::encode(self)
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        row::decode(bytes)
    }
}

/// Returns the removal with this ID.
pub fn removal(rows: &dyn ReadRows, id: &str) -> Result<Option<Removal>, ReadError> {
    Ok(rows.get(&key::removal(id))?.as_ref().map(Removal::decode).transpose()?)
}

/// Returns all removals with their keys.
pub(crate) fn all_removals(rows: &dyn ReadRows) -> Result<Vec<(Vec<u8>, Removal)>, ReadError> {
    let mut all = Vec::new();
    scan(rows, &key::all_removals(), &mut |key, row| {
        all.push((key.to_vec(), Removal::decode(row)?));
        Ok(true)
    })?;
    Ok(all)
}

/// Returns by how much the deleted mail would exceed its limits with this much more.
pub fn deleted_surplus(rows: &dyn ReadRows, mut more: QuotaUsage) -> Result<QuotaUsage, ReadError> {
    if let Some(deleted) = mailbox(rows, &MailboxRef::Id(MailboxId::DELETED))? {
        more.storage_bytes += deleted.size_bytes;
        more.messages += u64::from(deleted.messages);
    }
    let limits = profile_and_counters(rows)?.map(|(profile, _)| profile.limits).unwrap_or_default();
    Ok(QuotaUsage {
        storage_bytes: more.storage_bytes.saturating_sub(limits.storage_bytes.unwrap_or(u64::MAX)),
        messages: more.messages.saturating_sub(limits.messages.unwrap_or(u64::MAX)),
    })
}

/// Returns the deleted messages that an administrator has removed.
pub fn removed_uids(rows: &dyn ReadRows) -> Result<UidSet, ReadError> {
    let removals = all_removals(rows)?;
    Ok(removals.iter().flat_map(|(_, removal)| removal.uids.iter().chain(removal.withheld.iter())).collect())
}

/// Returns the deleted messages that an ordinary undelete skips.
fn hidden_uids(rows: &dyn ReadRows) -> Result<UidSet, ReadError> {
    let mut hidden = UidSet::new();
    for (_, removal) in all_removals(rows)?.iter().filter(|(_, removal)| removal.is_hidden) {
        hidden.extend(removal.uids.iter().chain(removal.withheld.iter()));
    }
    Ok(hidden)
}

/// Returns the messages that match the mailbox, the period and the flag of a selection.
pub fn candidates(rows: &dyn ReadRows, selection: &MailSelection) -> Result<Vec<Candidates>, ReadError> {
    // An internal date has whole seconds.
    let period = selection.since.map_or(0, |since| since / 1000 * 1000)..selection.before.unwrap_or(u64::MAX);
    // As for expiry, the age of mail in Trash or Junk counts from when it was put there.
    let is_by_save_date = selection.is_clutter() && !selection.has_header();
    let mut found = Vec::new();
    let all = mailboxes(rows)?;
    let skipped = selection.skipped(&all);
    let mut covered = selection.covered(all);
    if selection.covers_deleted() {
        covered.extend(mailbox(rows, &MailboxRef::Id(MailboxId::DELETED))?);
    }
    for mailbox in covered {
        let mut messages = Vec::new();
        each_message(rows, &mailbox, &mut |flags, record| {
            let dated = u64::try_from(record.internal_date.seconds).unwrap_or(0).saturating_mul(1000);
            let arrival = if is_by_save_date { record.saved.0 } else { dated.min(record.saved.0) };
            if period.contains(&arrival) && (!selection.is_marked_deleted || flags.has(SystemFlag::Deleted)) {
                messages.push((flags, record));
            }
        })?;
        if mailbox.id == MailboxId::DELETED {
            let hidden = hidden_uids(rows)?;
            messages.retain(|(_, record)| !hidden.contains(record.uid));
            if !skipped.is_empty() {
                let uids: UidSet = messages.iter().map(|(_, record)| record.uid).collect();
                let origins = origins(rows, &uids)?;
                messages
                    .retain(|(_, record)| origins.get(&record.uid).is_none_or(|id| !skipped.contains(id)));
            }
        }
        if !messages.is_empty() {
            found.push(Candidates { mailbox, messages });
        }
    }
    Ok(found)
}

/// Returns those of the deleted messages that the user has lost: all of a deleted mailbox, and otherwise one copy of each that the
/// account no longer has, preferably from outside Trash. No copy of a hidden removal's messages counts.
pub fn lost(
    rows: &dyn ReadRows,
    found: &FoundDeleted,
    includes_old_drafts: bool,
) -> Result<UidSet, ReadError> {
    let content = |record: &MessageRecord| (record.email_id, record.size);
    let hidden = messages(rows, MailboxId::DELETED, &hidden_uids(rows)?, usize::MAX)?;
    let hidden: BTreeSet<_> = hidden.iter().map(content).collect();
    let mut records = messages(rows, MailboxId::DELETED, &found.messages, usize::MAX)?;
    records.retain(|record| !hidden.contains(&content(record)));
    let wanted: UidSet = records.iter().map(|record| record.uid).collect();
    let returning: BTreeSet<_> = found.mailboxes.iter().map(|mailbox| mailbox.id).collect();
    let mut lost = BTreeSet::new();
    for row in deleted_mailbox_rows(rows)?.iter().filter(|row| returning.contains(&row.id)) {
        lost.extend(row.messages.intersection(&wanted).iter());
    }
    let mailboxes = mailboxes(rows)?;
    let origins = origins(rows, &wanted)?;
    let trash = mailboxes.iter().find(|mailbox| mailbox.special_use.contains(SpecialUse::TRASH));

    if !includes_old_drafts {
        let old = super::drafts::superseded_drafts(rows)?;
        records.retain(|record| lost.contains(&record.uid) || !old.contains(record.uid));
    }
    // The last copy wins.
    records.sort_by_key(|record| {
        (lost.contains(&record.uid), trash.is_none_or(|trash| origins.get(&record.uid) != Some(&trash.id)))
    });
    let mut missing = BTreeMap::new();
    missing.extend(records.iter().map(|record| (content(record), record.uid)));
    for mailbox in mailboxes.iter().filter(|mailbox| !mailbox.is_virtual && !records.is_empty()) {
        each_message(rows, mailbox, &mut |flags, record| {
            if !flags.has(SystemFlag::Deleted) {
                missing.remove(&content(&record));
            }
        })?;
    }
    lost.extend(missing.into_values());
    Ok(lost.into_iter().collect())
}

pub(super) fn each_message(
    rows: &dyn ReadRows,
    mailbox: &Mailbox,
    visit: &mut dyn FnMut(FlagBits, MessageRecord),
) -> Result<(), ReadError> {
    if mailbox.messages > 0
        && let Some(all) = changes(rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO)?
    {
        with_records(rows, mailbox.id, &all.changed, &mut |state, record| visit(state.flags, record))?;
    }
    Ok(())
}
