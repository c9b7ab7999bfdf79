//! Imports that record where each message came from; see [`mailstore::import::tracked`].

use std::collections::BTreeMap;

use super::{
    adopt_source, adopt_special_uses, is_import_only, mark_import_only, raise_modseq, record_imported,
    set_flags, store, was_never_used,
};
use crate::apply::workspace::Workspace;
use crate::apply::{Abort, mailbox, undelete, virtual_mailbox};
use crate::layout::import::{decode_uid_map, encode_origin, encode_uid_map};
use crate::layout::key;
use crate::layout::row::MailboxRow;
use crate::read;
use mailstore::error::Rejection;
use mailstore::flags::NamedFlags;
use mailstore::ids::{MailboxId, Uid};
use mailstore::import::tracked::{ImportOrigin, ImportStep, OriginKey, TrackedImport, UidMap};
use mailstore::import::{ImportReply, ImportedMailbox, ImportedMessage};
use mailstore::limits::{IMPORT_MESSAGES_MAX, IMPORT_UID_HEADROOM, IMPORT_UIDS_RESERVED};
use mailstore::mailbox::SpecialUse;
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;

/// The highest UID that is preserved, so that UIDs remain for mail that arrives later.
const KEPT_UID_MAX: u32 = u32::MAX - IMPORT_UID_HEADROOM - IMPORT_UIDS_RESERVED - 1;

pub(super) fn run(work: &mut Workspace<'_>, import: &TrackedImport) -> Result<Reply, Abort> {
    let origin = &import.origin;
    let (id, count) = match &import.step {
        ImportStep::Open(imported_mailbox) => (open(work, origin, imported_mailbox)?, 0),
        ImportStep::Messages { mailbox, messages } => (*mailbox, messages.len()),
        ImportStep::Link { mailbox, uids } => (*mailbox, uids.len()),
        ImportStep::Changes { mailbox, flags, .. } => (*mailbox, flags.len()),
        ImportStep::Unlink { mailbox, .. }
        | ImportStep::Finish { mailbox, .. }
        | ImportStep::Retire { mailbox } => (*mailbox, 0),
    };
    if count > IMPORT_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    virtual_mailbox::check_real(work, id)?;
    let row = work.mailbox(id)?;
    let was_import_only = is_import_only(row) || was_never_used(row);
    let mut reply = reply(row, origin);
    let mut rows = OriginRows::new(id, origin);
    match &import.step {
        ImportStep::Open(_) => work.put(key::origin(id, &rows.origin), encode_origin(origin)),
        ImportStep::Messages { messages, .. } => reply = add(work, &mut rows, origin, messages)?,
        ImportStep::Link { uids, .. } => link(work, &mut rows, uids)?,
        ImportStep::Unlink { uids, .. } => {
            unlink(work, &mut rows, origin, uids)?;
        }
        ImportStep::Changes { flags, gone, .. } => {
            reply.imported = change(work, &mut rows, import, flags, gone)?
        }
        ImportStep::Finish { uid_next, highest_modseq, .. } => {
            if let Some(next) = *uid_next
                && reserve(work, id, origin, next)?
            {
                let mailbox = &mut work.mailbox_mut(id)?.mailbox;
                mailbox.uid_next = mailbox.uid_next.map(|own| own.max(next));
            }
            let preserves_uids = preserves_uids_of(work.mailbox(id)?, origin);
            raise_modseq(work, id, *highest_modseq, preserves_uids)?;
            reply = self::reply(work.mailbox(id)?, origin);
        }
        ImportStep::Retire { .. } => {
            reply.imported = retire(work, id, import, was_import_only)?;
            return Ok(Reply::Imported(reply));
        }
    }
    rows.write(work);
    mark_import_only(work, id, was_import_only)?;
    Ok(Reply::Imported(reply))
}

fn reply(row: &MailboxRow, origin: &ImportOrigin) -> ImportReply {
    ImportReply {
        mailbox: row.mailbox.id,
        uid_validity: row.mailbox.uid_validity,
        preserves_uids: preserves_uids_of(row, origin),
        uid_next: row.mailbox.uid_next,
        imported: UidSet::new(),
        keywords_dropped: 0,
    }
}

/// Returns whether clients that know the mailbox from the origin treat it as the same mailbox.
fn preserves_uids_of(row: &MailboxRow, origin: &ImportOrigin) -> bool {
    row.mailbox.uid_validity == origin.uid_validity && row.imports.owner == Some(origin.key())
}

fn open(
    work: &mut Workspace<'_>,
    origin: &ImportOrigin,
    imported_mailbox: &ImportedMailbox,
) -> Result<MailboxId, Abort> {
    let id = match work.name(&imported_mailbox.name)?.mailbox {
        Some(id) => id,
        None => {
            let modseq = work.next_modseq()?;
            mailbox::make(work, &imported_mailbox.name, SpecialUse::NONE, modseq)?
        }
    };
    virtual_mailbox::check_real(work, id)?;
    let rows = work.stored();
    let owner = Some(origin.key());
    let row = work.mailbox(id)?;
    if was_never_used(row) && row.imports.owner != owner {
        adopt_source(work, id, imported_mailbox)?;
        work.mailbox_mut(id)?.imports.owner = owner;
    } else {
        let continues = row.imports.owner.is_none() && row.imports.has_kept_uids_of(origin.uid_validity);
        // Annotations and ACLs raise HIGHESTMODSEQ but do not count as using the mailbox.
        let is_unused = !read::is_mailbox_in_use(rows, row)?;
        if is_unused && !was_never_used(row) {
            // A mailbox that had the special use may have been deleted since.
            adopt_special_uses(work, id, imported_mailbox.special_use)?;
        }
        mark_import_only(work, id, is_unused)?;
        if continues {
            work.mailbox_mut(id)?.imports.owner = owner;
        }
    }
    reserve(work, id, origin, imported_mailbox.uid_next.unwrap_or(Uid::MIN))?;
    Ok(id)
}

/// Reserves the origin's UIDs up to `uid` against local mail, and returns whether the mailbox still preserves the
/// origin's UIDs. If local mail already has a UID that the source has assigned too, the mailbox gets a new UIDVALIDITY
/// so that clients do not confuse the two.
fn reserve(work: &mut Workspace<'_>, id: MailboxId, origin: &ImportOrigin, uid: Uid) -> Result<bool, Abort> {
    let row = work.mailbox_mut(id)?;
    if !preserves_uids_of(row, origin) {
        return Ok(false);
    }
    let end = row.imports.end();
    if row.mailbox.uid_next.is_some_and(|next| next <= end) && uid.get() <= KEPT_UID_MAX {
        row.imports.reserved = row.imports.reserved.max(Uid::new(uid.get() + 1 + IMPORT_UIDS_RESERVED));
    } else if uid >= end {
        let was_import_only = is_import_only(row);
        let uid_validity = mailbox::next_uid_validity(&mut work.counters)?;
        let modseq = work.next_modseq()?;
        work.mailbox_mut(id)?.mailbox.uid_validity = uid_validity;
        work.touch(id, modseq)?;
        mark_import_only(work, id, was_import_only)?;
        return Ok(false);
    }
    Ok(true)
}

fn add(
    work: &mut Workspace<'_>,
    rows: &mut OriginRows,
    origin: &ImportOrigin,
    messages: &[ImportedMessage],
) -> Result<ImportReply, Abort> {
    let id = rows.mailbox;
    let mut messages: Vec<&ImportedMessage> = messages.iter().collect();
    messages.sort_by_key(|message| message.uid);
    let last = messages.last().and_then(|message| message.uid);
    let has_numbers = reserve(work, id, origin, last.unwrap_or(Uid::MIN))?;
    let mut all = UidSet::new();
    let mut new = Vec::new();
    let mut preserves_uids = has_numbers;
    for message in messages {
        if let Some(source) = message.uid
            && let Some(known) = rows.block(work, source)?.get(&source)
        {
            all.insert(*known);
            continue;
        }
        let mailbox = &mut work.mailbox_mut(id)?.mailbox;
        let is_free = |uid: &Uid| has_numbers && mailbox.uid_next.is_some_and(|next| *uid >= next);
        let local = match message.uid.filter(is_free) {
            Some(uid) => {
                mailbox.uid_next = uid.next();
                uid
            }
            None => {
                preserves_uids = false;
                work.allocate_uids(id, 1)?.0
            }
        };
        if let Some(source) = message.uid {
            rows.block(work, source)?.insert(source, local);
        }
        all.insert(local);
        new.push((local, message));
    }
    record_imported(work, id, &all)?;
    let keywords_dropped = store(work, id, &new)?;
    Ok(ImportReply { preserves_uids, imported: all, keywords_dropped, ..reply(work.mailbox(id)?, origin) })
}

fn link(work: &mut Workspace<'_>, rows: &mut OriginRows, uids: &UidMap) -> Result<(), Abort> {
    // An unassigned UID would later identify a different message.
    let next = work.mailbox(rows.mailbox)?.mailbox.uid_next;
    let mut linked = UidSet::new();
    for (source, local) in uids.iter().filter(|(_, local)| next.is_none_or(|next| **local < next)) {
        linked.insert(*rows.block(work, *source)?.entry(*source).or_insert(*local));
    }
    record_imported(work, rows.mailbox, &linked).map(drop)
}

/// Unmaps UIDs of the origin and returns the local UIDs that they mapped to.
fn unlink(
    work: &Workspace<'_>,
    rows: &mut OriginRows,
    origin: &ImportOrigin,
    uids: &UidSet,
) -> Result<UidSet, Abort> {
    let mut unlinked = UidSet::new();
    if !uids.is_empty() {
        let records = read::origins_of(work.stored(), Some(rows.mailbox))?;
        let own = records.iter().filter(|record| record.origin == *origin);
        for source in own.flat_map(|record| record.uids.keys()).filter(|source| uids.contains(**source)) {
            unlinked.extend(rows.block(work, *source)?.remove(source));
        }
    }
    Ok(unlinked)
}

fn change(
    work: &mut Workspace<'_>,
    rows: &mut OriginRows,
    import: &TrackedImport,
    flags: &[(Uid, NamedFlags)],
    gone: &UidSet,
) -> Result<UidSet, Abort> {
    check_may_change(work, import, !gone.is_empty())?;
    let id = rows.mailbox;
    let mut wanted = BTreeMap::new();
    let removed = unlink(work, rows, &import.origin, gone)?;
    for (source, flags) in flags {
        wanted.extend(rows.block(work, *source)?.get(source).map(|local| (*local, flags.clone())));
    }
    set_flags(work, id, &wanted)?;
    let removed = existing(work, id, &removed)?;
    undelete::remove_and_retain(work, id, removed.clone(), import.undelete.as_ref())?;
    Ok(removed)
}

fn retire(
    work: &mut Workspace<'_>,
    id: MailboxId,
    import: &TrackedImport,
    was_import_only: bool,
) -> Result<UidSet, Abort> {
    check_may_change(work, import, true)?;
    let records = read::origins_of(work.stored(), Some(id))?;
    let (own, others): (Vec<_>, Vec<_>) = records.iter().partition(|record| record.origin == import.origin);
    let Some(own) = own.first() else {
        return Ok(UidSet::new());
    };
    let shared: UidSet = others.iter().flat_map(|record| record.uids.values().copied()).collect();
    let own: UidSet = own.uids.values().copied().collect();
    let removed = existing(work, id, &own.difference(&shared))?;
    let mailbox = &work.mailbox(id)?.mailbox;
    let name = mailbox.name.clone();
    if others.is_empty() && !name.is_inbox() && removed.len() == u64::from(mailbox.messages) {
        match &import.undelete {
            Some(self_service) => undelete::delete_and_retain(work, &name, self_service)?,
            None => mailbox::delete(work, &name)?,
        };
        mailbox::subscribe(work, &name, false)?;
    } else {
        work.delete_range(key::rows_of_origin(id, &import.origin.key()));
        undelete::remove_and_retain(work, id, removed.clone(), import.undelete.as_ref())?;
        mark_import_only(work, id, was_import_only)?;
    }
    Ok(removed)
}

fn check_may_change(work: &Workspace<'_>, import: &TrackedImport, removes: bool) -> Result<(), Abort> {
    let is_final = removes && import.undelete.is_none();
    if !import.force && (is_final || read::is_in_use(work.stored())?) {
        Err(Rejection::AccountState.into())
    } else {
        Ok(())
    }
}

fn existing(work: &Workspace<'_>, id: MailboxId, uids: &UidSet) -> Result<UidSet, Abort> {
    Ok(work.select(id, uids)?.iter().map(|state| state.uid).collect())
}

/// The rows of an origin's UID map that an entry has read and may have changed.
struct OriginRows {
    mailbox: MailboxId,
    origin: OriginKey,
    blocks: BTreeMap<Vec<u8>, UidMap>,
}

impl OriginRows {
    fn new(mailbox: MailboxId, origin: &ImportOrigin) -> Self {
        Self { mailbox, origin: origin.key(), blocks: BTreeMap::new() }
    }

    /// Returns the part of the map that covers a UID of the source.
    fn block(&mut self, work: &Workspace<'_>, source: Uid) -> Result<&mut UidMap, Abort> {
        let key = key::uid_map(self.mailbox, &self.origin, source);
        if !self.blocks.contains_key(&key) {
            let stored = work.stored().get(&key)?.map(|row| decode_uid_map(&row));
            self.blocks.insert(key.clone(), stored.transpose()?.unwrap_or_default());
        }
        Ok(self.blocks.entry(key).or_default())
    }

    fn write(self, work: &mut Workspace<'_>) {
        for (key, map) in self.blocks {
            if map.is_empty() {
                work.delete(key);
            } else {
                work.put(key, encode_uid_map(&map));
            }
        }
    }
}
