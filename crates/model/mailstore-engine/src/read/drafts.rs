//! The earlier versions of drafts, among the deleted mail.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::flags::SystemFlag;
use mailstore::ids::MailboxId;
use mailstore::mailbox::SpecialUse;
use mailstore::message::MessageRecord;
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

use super::selection::each_message;
use super::{ReadError, mailbox, mailboxes, origins};
use crate::rows::ReadRows;

/// A client deletes a draft at most this long before or after it stores the successor.
const REPLACEMENT_SECONDS: i64 = 60;

/// Returns the deleted drafts, in the order of their deletion. Not every client gives its drafts the flag.
pub fn deleted_drafts(rows: &dyn ReadRows) -> Result<Vec<MessageRecord>, ReadError> {
    let mut deleted = Vec::new();
    if let Some(retained) = mailbox(rows, &MailboxRef::Id(MailboxId::DELETED))? {
        each_message(rows, &retained, &mut |flags, record| deleted.push((flags, record)))?;
    }
    let origins = origins(rows, &deleted.iter().map(|(_, record)| record.uid).collect())?;
    let drafts =
        mailboxes(rows)?.into_iter().find(|mailbox| mailbox.special_use.contains(SpecialUse::DRAFTS));
    deleted.retain(|(flags, record)| {
        flags.has(SystemFlag::Draft)
            || drafts.as_ref().is_some_and(|drafts| origins.get(&record.uid) == Some(&drafts.id))
    });
    Ok(deleted.into_iter().map(|(_, record)| record).collect())
}

/// Returns the drafts that were deleted just when another draft or a sent message was stored. Clients link the versions in no other way:
/// many change the Message-ID, and the user changes the rest.
pub(super) fn superseded_drafts(rows: &dyn ReadRows) -> Result<UidSet, ReadError> {
    let deleted = deleted_drafts(rows)?;
    if deleted.is_empty() {
        return Ok(UidSet::new());
    }
    // For each second of arrival, when its messages were deleted.
    let mut successors = BTreeMap::<_, BTreeSet<_>>::new();
    for draft in &deleted {
        successors.entry(draft.internal_date.seconds).or_default().insert((draft.saved, draft.email_id));
    }
    for mailbox in mailboxes(rows)? {
        if mailbox.special_use.contains(SpecialUse::DRAFTS) || mailbox.special_use.contains(SpecialUse::SENT)
        {
            each_message(rows, &mailbox, &mut |_, record| {
                successors
                    .entry(record.internal_date.seconds)
                    .or_default()
                    .insert((Timestamp(u64::MAX), record.email_id));
            })?;
        }
    }
    let mut superseded = UidSet::new();
    for draft in deleted {
        let deletion = draft.saved.seconds().cast_signed();
        let first = draft.internal_date.seconds.clamp(deletion - REPLACEMENT_SECONDS, deletion);
        // Each message replaces only one draft, which it outlives.
        let successor =
            successors.range_mut(first..=deletion + REPLACEMENT_SECONDS).find_map(|(_, arrived)| {
                while arrived.first()?.0 <= draft.saved {
                    arrived.pop_first();
                }
                arrived.pop_first()
            });
        superseded.extend(successor.map(|_| draft.uid));
    }
    Ok(superseded)
}
