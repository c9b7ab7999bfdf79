//! Imports from another server or from a backup.
//!
//! Imported messages are recorded by local UID in rows that outlive them, so repeating a command changes nothing,
//! whatever has happened to them since. The local UID is derived from the source UID (see `layout/import.rs`).

mod tracked;

use std::collections::BTreeMap;

use super::messages::Incoming;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, annotation, expunge, keywords, mailbox, recent, script, uidls, virtual_mailbox};
use crate::layout::import::ImportReservations;
use crate::layout::row::MailboxRow;
use crate::layout::{expunge_log, key};
use crate::read;
use mailstore::account::QuotaLimits;
use mailstore::border::AccountMarks;
use mailstore::error::Rejection;
use mailstore::flags::NamedFlags;
use mailstore::ids::{MailboxId, ModSeq, Uid, UidValidity};
use mailstore::import::{ImportCommand, ImportReply, ImportedMailbox, ImportedMessage};
use mailstore::limits::{IMPORT_MESSAGES_MAX, IMPORT_UID_HEADROOM};
use mailstore::mailbox::SpecialUse;
use mailstore::message::MessageState;
use mailstore::reply::Reply;
use mailstore::uid_set::UidSet;

/// The largest modification sequence that is adopted from a source. The other half of the range is left for later
/// changes.
const MODSEQ_MAX: ModSeq = ModSeq(ModSeq::MAX.0 / 2);

pub(super) fn run(work: &mut Workspace<'_>, command: &ImportCommand) -> Result<Reply, Abort> {
    work.entry_limits = Some(QuotaLimits::default());
    match command {
        ImportCommand::Mailbox(source) => import_mailbox(work, source),
        ImportCommand::Messages { mailbox, messages } => import_messages(work, *mailbox, messages),
        ImportCommand::Changes { mailbox, flags, gone } => apply_changes(work, *mailbox, flags, gone),
        ImportCommand::Script(new) => script::import(work, new),
        ImportCommand::WithheldScript(new) => script::import_withheld(work, new),
        ImportCommand::Tracked(import) => tracked::run(work, import),
    }
}

pub(super) fn import_mailbox(work: &mut Workspace<'_>, source: &ImportedMailbox) -> Result<Reply, Abort> {
    let id = match work.name(&source.name)?.mailbox {
        Some(id) => id,
        None => {
            let modseq = work.next_modseq()?;
            mailbox::make(work, &source.name, SpecialUse::NONE, modseq)?
        }
    };
    virtual_mailbox::check_real(work, id)?;
    if was_never_used(work.mailbox(id)?) {
        adopt_source(work, id, source)?;
    }
    work.mailbox_mut(id)?.imports.source = source.uid_validity;
    if source.uid_validity.is_some() || source.uid_next.is_some() {
        let next = source.uid_next.unwrap_or(Uid::MIN);
        reserve(work, id, next)?;
        let row = work.mailbox_mut(id)?;
        row.mailbox.uid_next = row.mailbox.uid_next.max(row.imports.local(next));
    }
    let preserves_uids = preserves_uids(work.mailbox(id)?);
    raise_modseq(work, id, source.highest_modseq, preserves_uids)?;
    let imported = imported_before(work, id)?;
    import_reply(work, id, imported, 0)
}

fn was_never_used(row: &MailboxRow) -> bool {
    row.mailbox.uid_next == Some(Uid::MIN) && !row.mailbox.is_virtual
}

/// Gives an unused mailbox the source's properties.
fn adopt_source(work: &mut Workspace<'_>, id: MailboxId, source: &ImportedMailbox) -> Result<(), Abort> {
    adopt_special_uses(work, id, source.special_use)?;
    mailbox::subscribe(work, &source.name, source.subscribed)?;
    let before = work.mailbox(id)?.mailbox.uid_validity;
    // A salvage must not bring back a value under which clients know a surviving mailbox, which may have been renamed or deleted since.
    let has_kept_caches = work.profile.marks.has(AccountMarks::KEPT_CACHES);
    let may_be_known = |taken: UidValidity| has_kept_caches && taken <= work.counters.uid_validity;
    // Leave headroom for greater values.
    let taken = source
        .uid_validity
        .filter(|taken| *taken != before && taken.get() <= u32::MAX - IMPORT_UID_HEADROOM)
        .filter(|taken| !may_be_known(*taken));
    if let Some(uid_validity) = taken {
        work.counters.uid_validity = work.counters.uid_validity.max(uid_validity);
        let modseq = work.next_modseq()?;
        work.mailbox_mut(id)?.mailbox.uid_validity = uid_validity;
        work.touch(id, modseq)?;
    }
    let row = work.mailbox_mut(id)?;
    row.imports = ImportReservations::beginning_at(row.mailbox.highest_modseq);
    work.notify(WorkEvent::Tree);
    Ok(())
}

/// Gives a mailbox special uses. Another mailbox that has one of them keeps it, unless it is unused: a new account has
/// default mailboxes that the source may name differently.
fn adopt_special_uses(work: &mut Workspace<'_>, id: MailboxId, uses: SpecialUse) -> Result<(), Abort> {
    let own = work.mailbox(id)?.mailbox.special_use;
    let mut taken = own.0 | uses.0;
    if taken == own.0 {
        return Ok(());
    }
    for other in mailbox::stored_mailboxes(work)? {
        let row = work.mailbox(other)?;
        let common = row.mailbox.special_use.0 & taken;
        if other == id || common == 0 {
            continue;
        }
        if was_never_used(row) {
            let name = row.mailbox.name.clone();
            let left = row.mailbox.special_use.0 & !common;
            annotation::set_special_use(work, other, SpecialUse(left))?;
            mailbox::subscribe(work, &name, false)?;
        } else {
            taken &= !common;
        }
    }
    annotation::set_special_use(work, id, SpecialUse(taken))
}

/// Reserves UIDs for the source's messages up to `uid`. If other mail already has some of them, the mailbox gets a new
/// UIDVALIDITY, so that clients that know it from the source do not confuse the messages.
fn reserve(work: &mut Workspace<'_>, id: MailboxId, uid: Uid) -> Result<(), Abort> {
    let row = work.mailbox_mut(id)?;
    let next = row.mailbox.uid_next.ok_or(Rejection::UidsExhausted)?;
    let is_known = row.imports.has_begun() && row.imports.source == Some(row.mailbox.uid_validity);
    let did_keep = is_known && row.imports.preserves_uids();
    row.imports.reserve(uid, next)?;
    if did_keep && !row.imports.preserves_uids() {
        let uid_validity = mailbox::next_uid_validity(&mut work.counters)?;
        let modseq = work.next_modseq()?;
        work.mailbox_mut(id)?.mailbox.uid_validity = uid_validity;
        work.touch(id, modseq)?;
    }
    Ok(())
}

/// Raises the mailbox's HIGHESTMODSEQ to the source's, or higher if it has been changed locally. All its messages get
/// that value, because their MODSEQs at the source are unknown. A client that is behind resyncs all of them, and one
/// that is current sees no changes.
fn raise_modseq(
    work: &mut Workspace<'_>,
    id: MailboxId,
    source: ModSeq,
    preserves_uids: bool,
) -> Result<(), Abort> {
    let source = source.min(MODSEQ_MAX);
    work.counters.modseq = work.counters.modseq.max(source);
    let row = work.mailbox(id)?;
    if source <= row.mailbox.expunge_floor || !preserves_uids {
        return Ok(());
    }
    let is_import_only = is_import_only(row);
    let modseq =
        if is_import_only && row.mailbox.highest_modseq <= source { source } else { work.next_modseq()? };
    let mut states = work.select_to_change(id, &UidSet::range(Uid::MIN, Uid::MAX))?;
    states.retain(|state| state.modseq <= source);
    for state in &mut states {
        state.modseq = modseq;
    }
    work.change(id, &states)?;
    work.mailbox_mut(id)?.mailbox.expunge_floor = modseq;
    work.touch(id, modseq)?;
    mark_import_only(work, id, is_import_only)
}

/// Returns whether only imports have changed the mailbox since it adopted the source's properties.
fn is_import_only(row: &MailboxRow) -> bool {
    row.imports.last_import_modseq == row.mailbox.highest_modseq
}

/// Records that only imports have changed the mailbox, if that was true before.
fn mark_import_only(work: &mut Workspace<'_>, id: MailboxId, was_import_only: bool) -> Result<(), Abort> {
    if was_import_only {
        let row = work.mailbox_mut(id)?;
        row.imports.last_import_modseq = row.mailbox.highest_modseq;
    }
    Ok(())
}

fn import_messages(
    work: &mut Workspace<'_>,
    id: MailboxId,
    messages: &[ImportedMessage],
) -> Result<Reply, Abort> {
    if messages.len() > IMPORT_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    virtual_mailbox::check_real(work, id)?;
    let is_import_only = is_import_only(work.mailbox(id)?);
    if let Some(last) = messages.iter().filter_map(|message| message.uid).max() {
        reserve(work, id, last)?;
    }
    let (uids, new) = assign_uids(work, id, messages)?;
    let dropped = store(work, id, &new)?;
    mark_import_only(work, id, is_import_only && !new.is_empty())?;
    import_reply(work, id, uids, dropped)
}

/// Adds messages under unused UIDs, ascending. Returns the number of keywords that did not fit in the keyword table.
fn store(work: &mut Workspace<'_>, id: MailboxId, new: &[(Uid, &ImportedMessage)]) -> Result<u32, Abort> {
    let mut dropped = 0;
    if let Some((last, _)) = new.last() {
        let bytes = new.iter().map(|(_, message)| u64::from(message.message.size));
        work.charge(new.len(), bytes.sum())?;
        recent::skip_through(work, id, *last)?;
        let mailbox = &mut work.mailbox_mut(id)?.mailbox;
        mailbox.uid_next = mailbox.uid_next.max(last.next());
        let mut incoming = Vec::with_capacity(new.len());
        for (uid, message) in new {
            let (flags, left_out) = keywords::bits_lossy(work, id, &message.message.flags)?;
            dropped += left_out;
            let saved = message.saved;
            let joined_thread = message.joined_thread;
            let message = Incoming::new(&message.message, flags);
            incoming.push((*uid, Incoming { saved, joined_thread, ..message }));
        }
        let modseq = work.next_modseq()?;
        work.add_with_uids(id, incoming.into_iter(), modseq)?;
        let named = new.iter().filter_map(|(uid, message)| Some((*uid, message.uidl.clone()?)));
        uidls::record(work, id, named)?;
    }
    Ok(dropped)
}

/// Messages with their assigned local UIDs.
type Placed<'m> = Vec<(Uid, &'m ImportedMessage)>;

/// Returns the local UIDs of all messages, and the messages that are new, ascending.
fn assign_uids<'m>(
    work: &mut Workspace<'_>,
    id: MailboxId,
    messages: &'m [ImportedMessage],
) -> Result<(UidSet, Placed<'m>), Abort> {
    let (numbered, others): (Vec<_>, Vec<_>) = messages.iter().partition(|message| message.uid.is_some());
    let imports = &work.mailbox(id)?.imports;
    let local = |message: &'m ImportedMessage| Some((imports.local(message.uid?)?, message));
    let mut placed: Placed<'m> = numbered.into_iter().filter_map(local).collect();
    placed.sort_by_key(|(uid, _)| *uid);
    placed.dedup_by_key(|(uid, _)| *uid);
    let mut uids: UidSet = placed.iter().map(|(uid, _)| *uid).collect();
    let new = record_imported(work, id, &uids)?;
    placed.retain(|(uid, _)| new.contains(*uid));
    if !others.is_empty() {
        let (first, last) = work.allocate_uids(id, others.len())?;
        placed.extend(UidSet::range(first, last).iter().zip(others));
        uids.insert_range(first, last);
    }
    Ok((uids, placed))
}

/// Records these UIDs as imported, and returns those that were not recorded before.
fn record_imported(work: &mut Workspace<'_>, id: MailboxId, uids: &UidSet) -> Result<UidSet, Abort> {
    let mut new = UidSet::new();
    let mut rest = uids.clone();
    while let Some(first) = rest.first() {
        let (key, last) = key::imported(id, first);
        let mut known = UidSet::new();
        if let Some(row) = work.stored().get(&key)? {
            expunge_log::decode_into(&row, &mut known)?;
        }
        let row = UidSet::range(Uid::MIN, last);
        let added = rest.intersection(&row).difference(&known);
        if !added.is_empty() {
            for (first, last) in added.ranges() {
                known.insert_range(first, last);
                new.insert_range(first, last);
            }
            work.put(key, expunge_log::encode(&known));
        }
        rest = rest.difference(&row);
    }
    Ok(new)
}

/// Returns the source UIDs of all messages imported so far.
fn imported_before(work: &mut Workspace<'_>, id: MailboxId) -> Result<UidSet, Abort> {
    let known = read::imported(work.stored(), id)?;
    Ok(work.mailbox(id)?.imports.to_source(&known))
}

/// Updates imported messages to their current state at the source.
fn apply_changes(
    work: &mut Workspace<'_>,
    id: MailboxId,
    flags: &[(Uid, NamedFlags)],
    gone: &UidSet,
) -> Result<Reply, Abort> {
    if flags.len() > IMPORT_MESSAGES_MAX {
        return Err(Rejection::TooManyMessages.into());
    }
    virtual_mailbox::check_real(work, id)?;
    let row = work.mailbox(id)?;
    let is_import_only = is_import_only(row);
    let imports = row.imports.clone();
    let local = |(uid, flags): &(Uid, NamedFlags)| Some((imports.local(*uid)?, flags.clone()));
    let wanted: BTreeMap<Uid, NamedFlags> = flags.iter().filter_map(local).collect();
    set_flags(work, id, &wanted)?;
    let gone = work.select(id, &imports.to_local(gone))?;
    if !gone.is_empty() {
        let gone = gone.iter().map(|state| state.uid).collect();
        expunge::remove_messages(work, id, &gone)?;
    }
    mark_import_only(work, id, is_import_only)?;
    Ok(Reply::Done)
}

/// Replaces the flags of those messages that exist, by local UID.
fn set_flags(
    work: &mut Workspace<'_>,
    id: MailboxId,
    wanted: &BTreeMap<Uid, NamedFlags>,
) -> Result<(), Abort> {
    work.mailbox(id)?;
    let mut states = Vec::new();
    for state in work.select_to_change(id, &wanted.keys().copied().collect())? {
        let Some(flags) = wanted.get(&state.uid) else {
            continue;
        };
        let (flags, _) = keywords::bits_lossy(work, id, flags)?;
        if flags != state.flags {
            states.push(MessageState { flags, ..state });
        }
    }
    if !states.is_empty() {
        let modseq = work.next_modseq()?;
        for state in &mut states {
            state.modseq = modseq;
        }
        work.change(id, &states)?;
        work.touch(id, modseq)?;
    }
    Ok(())
}

fn preserves_uids(row: &MailboxRow) -> bool {
    let source = row.imports.source;
    row.imports.preserves_uids() && source.is_none_or(|source| source == row.mailbox.uid_validity)
}

fn import_reply(
    work: &mut Workspace<'_>,
    id: MailboxId,
    imported: UidSet,
    keywords_dropped: u32,
) -> Result<Reply, Abort> {
    let row = work.mailbox(id)?;
    Ok(Reply::Imported(ImportReply {
        mailbox: id,
        uid_validity: row.mailbox.uid_validity,
        preserves_uids: preserves_uids(row),
        uid_next: row.mailbox.uid_next,
        imported,
        keywords_dropped,
    }))
}
