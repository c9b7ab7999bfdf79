//! Stored POP3 unique-ids.

use std::collections::BTreeMap;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::import::{decode_uidls, encode_uidls};
use crate::layout::{block, key};
use mailstore::ids::{MailboxId, Uid};
use mailstore::import::Uidl;
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;

/// Stores the unique-ids of those messages that exist.
pub(super) fn pin(work: &mut Workspace<'_>, id: MailboxId, uidls: &[(Uid, Uidl)]) -> Result<Reply, Abort> {
    let states = work.select(id, &uidls.iter().map(|(uid, _)| *uid).collect())?;
    let existing: UidSet = states.iter().map(|state| state.uid).collect();
    record(work, id, uidls.iter().filter(|(uid, _)| existing.contains(*uid)).cloned())?;
    Ok(Reply::Done)
}

/// Stores the unique-ids of existing messages; at most once for a mailbox in one entry.
pub(super) fn record(
    work: &mut Workspace<'_>,
    id: MailboxId,
    uidls: impl Iterator<Item = (Uid, Uidl)>,
) -> Result<(), Abort> {
    let mut blocks: BTreeMap<u32, Vec<(Uid, Uidl)>> = BTreeMap::new();
    for (uid, uidl) in uidls {
        blocks.entry(block::of(uid)).or_default().push((uid, uidl));
    }
    for (block, new) in blocks {
        let key = key::uidls(id, block);
        let mut all = match work.stored().get(&key)? {
            Some(row) => decode_uidls(&row)?,
            None => BTreeMap::new(),
        };
        for (uid, uidl) in new {
            if uidl.is_pinned() || !all.contains_key(&uid) {
                all.insert(uid, uidl);
            }
        }
        work.put(key, encode_uidls(&all));
    }
    Ok(())
}
