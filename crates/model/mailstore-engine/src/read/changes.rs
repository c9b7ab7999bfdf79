//! Mailboxes and their changes.

use std::collections::HashMap;

use super::ReadError;
use super::rights::{memberships, sharers};
use crate::layout::hot::{HotBlock, HotHeader};
use crate::layout::row::{MailboxRow, NameRow};
use crate::layout::{block, expunge_log, key};
use crate::rows::{ReadRows, RowsError};
use mailstore::error::DecodeError;
use mailstore::flags::SystemFlag;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::name::{MailboxName, NAME_BYTES_MAX, SEPARATOR};
use mailstore::query::{MailboxChanges, MailboxRef, MailboxSummary, MailboxTree, TreeEntry, Vanished};
use mailstore::uid_set::UidSet;

/// Maximum number of message blocks that [`mailbox_summary`] decodes.
const SUMMARY_BLOCKS_MAX: usize = 16;
/// Maximum number of blocks that it probes. Imports leave gaps in the UIDs, so some do not exist.
const SUMMARY_PROBES_MAX: usize = 64;
/// Maximum number of mailboxes that [`mailbox_tree_with_prefix`] looks up. A lookup costs more than a row of a scan.
const PREFIX_NAMES_MAX: usize = 256;

/// Visits one row and returns whether to continue.
pub(super) type VisitRow<'a> = dyn FnMut(&[u8], &bytes::Bytes) -> Result<bool, DecodeError> + 'a;

/// Scans rows until `visit` fails.
pub(super) fn scan(
    rows: &dyn ReadRows,
    range: &key::KeyRange,
    visit: &mut VisitRow<'_>,
) -> Result<(), ReadError> {
    let mut failed = None;
    let scanned: Result<(), RowsError> = rows.scan(&range.start, &range.end, &mut |key, value| {
        visit(key, value).unwrap_or_else(|error| {
            failed = Some(error);
            false
        })
    });
    scanned?;
    match failed {
        Some(error) => Err(error.into()),
        None => Ok(()),
    }
}

/// Returns all mailboxes and subscriptions, sorted by name, and the accounts that share mailboxes with this one.
/// Hierarchy levels with neither a mailbox nor a subscription are omitted; their descendants imply them.
pub fn mailbox_tree(rows: &dyn ReadRows) -> Result<MailboxTree, ReadError> {
    let by_id = mailboxes(rows)?.into_iter().map(|mailbox| (mailbox.id, mailbox));
    let mut mailboxes: HashMap<_, _> = by_id.collect();
    let mut entries = Vec::with_capacity(mailboxes.len());
    scan(rows, &key::names(), &mut |key, value| {
        let row = NameRow::decode(value)?;
        let missing = DecodeError::Missing("mailbox");
        let mailbox = row.mailbox.map(|id| mailboxes.remove(&id).ok_or(missing));
        entries.push(TreeEntry {
            name: key::name_in(key)?,
            mailbox: mailbox.transpose()?,
            subscribed: row.subscribed,
        });
        Ok(true)
    })?;
    tree_with_sharers(rows, entries)
}

/// Like [`mailbox_tree`], for the names that start with `prefix`; the prefix `a/` also covers `a`. Returns the whole tree if
/// the prefix is empty, is longer than any name, or covers many names.
pub fn mailbox_tree_with_prefix(rows: &dyn ReadRows, prefix: &str) -> Result<MailboxTree, ReadError> {
    if prefix.is_empty() || prefix.len() > NAME_BYTES_MAX {
        return mailbox_tree(rows);
    }
    let mut names = Vec::new();
    if let Some(parent) = prefix.strip_suffix(SEPARATOR)
        && let Ok(parent) = MailboxName::parse(parent)
        && let Some(value) = rows.get(&key::name(&parent))?
        // Parsing normalises, and a name that it changed could be out of order.
        && prefix.starts_with(parent.as_str())
    {
        names.push((parent, NameRow::decode(&value)?));
    }
    scan(rows, &key::names_with_prefix(prefix), &mut |key, value| {
        names.push((key::name_in(key)?, NameRow::decode(value)?));
        Ok(names.len() <= PREFIX_NAMES_MAX)
    })?;
    if names.len() > PREFIX_NAMES_MAX {
        return mailbox_tree(rows);
    }
    let mut entries = Vec::with_capacity(names.len());
    for (name, row) in names {
        let found = match row.mailbox {
            Some(id) => Some(mailbox(rows, &MailboxRef::Id(id))?.ok_or(DecodeError::Missing("mailbox"))?),
            None => None,
        };
        entries.push(TreeEntry { name, mailbox: found, subscribed: row.subscribed });
    }
    tree_with_sharers(rows, entries)
}

fn tree_with_sharers(rows: &dyn ReadRows, entries: Vec<TreeEntry>) -> Result<MailboxTree, ReadError> {
    let mut tree = MailboxTree { entries, sharers: sharers(rows)?, ..MailboxTree::default() };
    if !tree.sharers.is_empty() {
        tree.memberships = memberships(rows)?.into_keys().collect();
        tree.unsubscribed = super::rights::unsubscribed(rows)?;
    }
    Ok(tree)
}

/// Returns the matching names of mailboxes and subscriptions, sorted. Decodes no mailbox.
pub fn names_where(
    rows: &dyn ReadRows,
    is_match: &dyn Fn(&str) -> bool,
) -> Result<Vec<MailboxName>, ReadError> {
    let mut names = Vec::new();
    scan(rows, &key::names(), &mut |key, _| {
        if is_match(key::name_text_in(key)?) {
            names.push(key::name_in(key)?);
        }
        Ok(true)
    })?;
    Ok(names)
}

/// Returns all mailboxes, ascending by ID.
pub fn mailboxes(rows: &dyn ReadRows) -> Result<Vec<Mailbox>, ReadError> {
    let mut mailboxes = Vec::new();
    scan(rows, &key::mailboxes(), &mut |_, value| {
        mailboxes.push(MailboxRow::decode(value)?.mailbox);
        Ok(true)
    })?;
    Ok(mailboxes)
}

/// Returns one mailbox; `None` when there is none.
pub fn mailbox(rows: &dyn ReadRows, mailbox: &MailboxRef) -> Result<Option<Mailbox>, ReadError> {
    Ok(mailbox_row(rows, mailbox)?.map(|row| row.mailbox))
}

pub(super) fn mailbox_row(
    rows: &dyn ReadRows,
    mailbox: &MailboxRef,
) -> Result<Option<MailboxRow>, ReadError> {
    let id = match mailbox {
        MailboxRef::Id(id) => Some(*id),
        MailboxRef::Name(name) => match rows.get(&key::name(name))? {
            Some(row) => NameRow::decode(&row)?.mailbox,
            None => None,
        },
    };
    let Some(id) = id else { return Ok(None) };
    match rows.get(&key::mailbox(id))? {
        Some(row) => Ok(Some(MailboxRow::decode(&row)?)),
        None => Ok(None),
    }
}

/// Returns the data for SELECT at a cost independent of mailbox size. Returns `None` if the mailbox does not exist, or
/// if finding the first unseen message would require reading all flags.
pub fn mailbox_summary(
    rows: &dyn ReadRows,
    reference: &MailboxRef,
) -> Result<Option<MailboxSummary>, ReadError> {
    let Some(mailbox) = mailbox(rows, reference)? else {
        return Ok(None);
    };
    let first_unseen = match mailbox.unseen {
        0 => None,
        unseen if unseen == mailbox.messages => Some(1),
        _ => match first_unseen(rows, &mailbox)? {
            None => return Ok(None),
            found => found,
        },
    };
    Ok(Some(MailboxSummary { mailbox, first_unseen }))
}

/// Finds the sequence number of the first unseen message. Scans backwards from the newest, because old messages are
/// usually seen.
fn first_unseen(rows: &dyn ReadRows, mailbox: &Mailbox) -> Result<Option<u32>, ReadError> {
    let mut number = mailbox.messages;
    let mut unseen = mailbox.unseen;
    let newest = block::of(mailbox.uid_next.unwrap_or(Uid::MAX));
    let mut blocks_left = SUMMARY_BLOCKS_MAX;
    for block in (0..=newest).rev().take(SUMMARY_PROBES_MAX) {
        let Some(row) = rows.get(&key::hot(mailbox.id, block))? else {
            continue;
        };
        if blocks_left == 0 {
            break;
        }
        blocks_left -= 1;
        for state in HotBlock::decode(block, &row)?.states.iter().rev() {
            unseen -= u32::from(!state.flags.has(SystemFlag::Seen));
            if unseen == 0 {
                return Ok(Some(number));
            }
            number = number.saturating_sub(1);
        }
    }
    Ok(None)
}

/// Returns what changed in a mailbox after `since`; `None` if there is no such mailbox. Reads only the changed
/// blocks of 64 UIDs if the mailbox still lists them, and otherwise the header of each block.
pub fn changes(
    rows: &dyn ReadRows,
    reference: &MailboxRef,
    since: ModSeq,
) -> Result<Option<MailboxChanges>, ReadError> {
    let Some(MailboxRow { mailbox, changed_blocks, .. }) = mailbox_row(rows, reference)? else {
        return Ok(None);
    };
    let exact = since >= mailbox.expunge_floor;
    let mut changed = Vec::new();
    let mut present = UidSet::new();
    if exact && let Some(blocks) = changed_blocks.and_then(|blocks| blocks.after(since)) {
        for block in blocks {
            let row = rows.get(&key::hot(mailbox.id, block))?.ok_or(DecodeError::Missing("changed block"))?;
            changed.extend(
                HotBlock::decode(block, &row)?.states.into_iter().filter(|state| state.modseq > since),
            );
        }
    } else if since < mailbox.highest_modseq || !exact {
        let blocks = key::hot_blocks(mailbox.id, 0, u32::MAX);
        scan(rows, &blocks, &mut |key, value| {
            let block = key::block_in(key)?;
            let header = HotHeader::peek(value)?;
            if header.highest > since {
                let after = |state: &MessageState| state.modseq > since;
                let states = HotBlock::decode(block, value)?.states;
                changed.extend(states.into_iter().filter(after));
            }
            if !exact {
                for uid in header.presence.uids(block) {
                    present.insert(uid?);
                }
            }
            Ok(true)
        })?;
    }
    let vanished = if since >= mailbox.highest_modseq && exact {
        Vanished::Exactly(UidSet::new())
    } else if exact {
        Vanished::Exactly(logged(rows, mailbox.id, since)?)
    } else {
        Vanished::AllBut { present }
    };
    Ok(Some(MailboxChanges { mailbox, since, changed, vanished }))
}

/// Returns the UIDs expunged after `since`; `None` if the expunge log does not reach back that far or there is no such
/// mailbox.
pub fn expunged(rows: &dyn ReadRows, id: MailboxId, since: ModSeq) -> Result<Option<UidSet>, ReadError> {
    match mailbox(rows, &MailboxRef::Id(id))? {
        Some(mailbox) if since >= mailbox.expunge_floor => logged(rows, id, since).map(Some),
        Some(_) | None => Ok(None),
    }
}

fn logged(rows: &dyn ReadRows, id: MailboxId, since: ModSeq) -> Result<UidSet, ReadError> {
    let mut uids = UidSet::new();
    scan(rows, &key::expunge_log_after(id, since), &mut |_, value| {
        expunge_log::decode_into(value, &mut uids)?;
        Ok(true)
    })?;
    Ok(uids)
}
