//! Deleted mail that can be restored.

use std::collections::BTreeMap;
use std::time::Duration;

use super::ReadError;
use super::changes::{mailbox, scan};
use super::expiry::saved_before;
use crate::layout::row::NameRow;
use crate::layout::undelete::DeletedMailboxRow;
use crate::layout::virtual_mailbox::RefBlock;
use crate::layout::{block, key};
use crate::rows::ReadRows;
use mailstore::ids::{MailboxId, Uid};
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;
use mailstore::undelete::{DeletedMailbox, FoundDeleted};

/// Clients delete a tree mailbox by mailbox, within this time.
const TREE_TIME: Duration = Duration::from_mins(10);

/// Returns the mail deleted in `since..before`, from one mailbox or from all. See
/// [`DeletedQuery::mailbox`](mailstore::undelete::DeletedQuery::mailbox).
pub fn deleted(
    rows: &dyn ReadRows,
    name: Option<&MailboxName>,
    since: Timestamp,
    before: Timestamp,
) -> Result<FoundDeleted, ReadError> {
    let earlier = saved_before(rows, MailboxId::DELETED, since, u64::MAX)?;
    let messages = saved_before(rows, MailboxId::DELETED, before, u64::MAX)?.difference(&earlier);
    let mut deleted = deleted_mailbox_rows(rows)?;
    let source_mailboxes = source_mailboxes(rows, &messages, &deleted)?;
    deleted.retain(|row| row.restored.is_none() && since <= row.deleted && row.deleted < before);
    if let Some(name) = name {
        let times: Vec<_> = deleted.iter().filter(|row| row.name == *name).map(|row| row.deleted).collect();
        let is_only_parent = times.is_empty() && holder(rows, name)?.is_none();
        let went_along = |deleted: Timestamp| {
            is_only_parent
                || times
                    .iter()
                    .any(|time| (time.before(TREE_TIME)..=time.after(TREE_TIME)).contains(&deleted))
        };
        deleted.retain(|row| row.name == *name || (row.name.is_below(name) && went_along(row.deleted)));
    }
    let messages = match name {
        None => messages,
        Some(_) if !deleted.is_empty() => {
            let then = deleted.iter().map(|row| &row.messages);
            union(then).intersection(&messages)
        }
        Some(name) => {
            union(source_mailboxes.iter().filter(|(location, _)| location == name).map(|(_, uids)| uids))
        }
    };
    let mailboxes = deleted.into_iter().map(|row| DeletedMailbox {
        id: row.id,
        name: row.name,
        deleted: row.deleted,
        messages: row.messages.intersection(&messages).len(),
    });
    Ok(FoundDeleted { mailboxes: mailboxes.collect(), messages, source_mailboxes })
}

fn union<'a>(sets: impl Iterator<Item = &'a UidSet>) -> UidSet {
    let mut all = UidSet::new();
    for (first, last) in sets.flat_map(UidSet::ranges) {
        all.insert_range(first, last);
    }
    all
}

/// Groups deleted messages by the name of their original mailbox, where it is known.
fn source_mailboxes(
    rows: &dyn ReadRows,
    messages: &UidSet,
    deleted: &[DeletedMailboxRow],
) -> Result<Vec<(MailboxName, UidSet)>, ReadError> {
    let mut source_mailboxes: BTreeMap<MailboxId, UidSet> = BTreeMap::new();
    for (uid, id) in origins(rows, messages)? {
        source_mailboxes.entry(id).or_default().insert(uid);
    }
    let mut named = Vec::with_capacity(source_mailboxes.len());
    for (id, uids) in source_mailboxes {
        let name = match mailbox(rows, &MailboxRef::Id(id))? {
            Some(mailbox) => Some(mailbox.name),
            None => deleted.iter().find(|row| row.id == id).map(|row| row.name.clone()),
        };
        named.extend(name.map(|name| (name, uids)));
    }
    Ok(named)
}

/// Returns the original mailboxes of deleted messages.
pub(crate) fn origins(rows: &dyn ReadRows, uids: &UidSet) -> Result<BTreeMap<Uid, MailboxId>, ReadError> {
    let mut origins = BTreeMap::new();
    for (first, last) in block::runs(uids) {
        scan(rows, &key::origins(first, last), &mut |key, row| {
            let links = RefBlock::decode(key::block_in(key)?, row)?.links.into_iter();
            let matching = links.filter(|(uid, _)| uids.contains(*uid));
            origins.extend(matching.map(|(uid, location)| (uid, location.mailbox)));
            Ok(true)
        })?;
    }
    Ok(origins)
}

/// Returns the deleted mailboxes, including restored ones, in deletion order.
pub(crate) fn deleted_mailbox_rows(rows: &dyn ReadRows) -> Result<Vec<DeletedMailboxRow>, ReadError> {
    let mut found = Vec::new();
    scan(rows, &key::deleted_mailboxes(), &mut |_, value| {
        found.push(DeletedMailboxRow::decode(value)?);
        Ok(true)
    })?;
    Ok(found)
}

/// Returns the total size in bytes of an account's deleted messages, and whether
/// [`UndeleteCommand::Expire`](mailstore::undelete::UndeleteCommand::Expire) with this time and name would change anything.
pub fn deleted_maintenance_status(
    rows: &dyn ReadRows,
    deleted_before: Timestamp,
    name: Option<&MailboxName>,
) -> Result<(u64, bool), ReadError> {
    let mut is_due = false;
    scan(rows, &key::deleted_mailboxes(), &mut |_, value| {
        is_due = DeletedMailboxRow::decode(value)?.deleted < deleted_before;
        Ok(false)
    })?;
    let Some(mailbox) = mailbox(rows, &MailboxRef::Id(MailboxId::DELETED))? else {
        return Ok((0, is_due));
    };
    let is_shown = holder(rows, &mailbox.name)? == Some(MailboxId::DELETED);
    is_due |= match name {
        None => is_shown,
        Some(name) => !(is_shown && mailbox.name == *name) && holder(rows, name)?.is_none(),
    };
    is_due |= !saved_before(rows, MailboxId::DELETED, deleted_before, 1)?.is_empty();
    is_due |= super::all_removals(rows)?.iter().any(|(_, removal)| removal.time < deleted_before);
    Ok((mailbox.size_bytes, is_due))
}

/// Returns the mailbox with this name.
fn holder(rows: &dyn ReadRows, name: &MailboxName) -> Result<Option<MailboxId>, ReadError> {
    let row = rows.get(&key::name(name))?;
    let row = row.map(|row| NameRow::decode(&row)).transpose()?;
    Ok(row.and_then(|row| row.mailbox))
}
