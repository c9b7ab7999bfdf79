//! Skips the identifiers that lost changes may have assigned.

mod kept_caches;

use super::workspace::{WorkEvent, Workspace};
use std::collections::BTreeSet;

use super::messages::Incoming;
use super::{Abort, expunge, import, mailbox, offload, outgoing, transfer, uidls};
use crate::layout::fixed::Removed;
use crate::layout::key;
use crate::layout::row::Counters;
use crate::read;
use mailstore::BlobId;
use mailstore::account::QuotaLimits;
use mailstore::border::AccountMarks;
use mailstore::error::Rejection;
use mailstore::ids::{MailboxId, ModSeq, Uid, UidValidity};
use mailstore::limits::COMMAND_MESSAGES_MAX;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::numbering::{LOST_NUMBERS, Leap, NumberingCommand, discarded_message_key};
use mailstore::time::Timestamp;
use mailstore::uid_set::UidSet;

pub(super) fn run(work: &mut Workspace<'_>, command: &NumberingCommand) -> Result<(), Abort> {
    match command {
        NumberingCommand::SkipAhead => skip_ahead(work),
        NumberingCommand::TakeOver => take_over(work),
        NumberingCommand::Renumber => renumber(work),
        NumberingCommand::KeepCaches => kept_caches::take_over(work),
        NumberingCommand::RaiseModSeqs { messages_max } => kept_caches::raise_modseqs(work, *messages_max),
        NumberingCommand::Discard { saved_since, blobs } => {
            discard(work, *saved_since, &blobs.iter().copied().collect())
        }
        NumberingCommand::RestoreIds { next, mailboxes, empty } => {
            restore_ids(work, *next, mailboxes)?;
            empty.iter().try_for_each(|source| import::import_mailbox(work, source).map(drop))
        }
    }
}

/// Returns the leap for the time since the account's previous entry.
fn leap_of(work: &Workspace<'_>) -> Result<Leap, Abort> {
    let stored = work.stored().get(key::COUNTERS)?.ok_or(Rejection::NoSuchAccount)?;
    let saved = Counters::decode(&stored)?.log_time;
    Ok(Leap::since(saved, work.counters.log_time))
}

fn skip_ahead(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let leap = leap_of(work)?;
    let counters = &mut work.counters;
    counters.next_mailbox = leap.mailbox_id(MailboxId(counters.next_mailbox)).0;
    counters.uid_validity =
        UidValidity::new(leap.number(counters.uid_validity.get())).unwrap_or(counters.uid_validity);
    // A session may have logged in with a password that was lost.
    work.profile.credentials_version = work.profile.credentials_version.saturating_add(LOST_NUMBERS.into());
    // No client has seen it, and the restore must still be able to store its UIDs.
    if is_being_restored(work) {
        return Ok(());
    }
    work.counters.modseq = leap.modseq(work.counters.modseq).min(ModSeq(ModSeq::MAX.0 - 1));
    let modseq = work.next_modseq()?;
    let awaits_import = work.profile.backend.is_some();
    for id in mailbox::stored_mailboxes(work)? {
        let next = &mut work.mailbox_mut(id)?.mailbox.uid_next;
        // An import keeps the source's UIDs only in an unused mailbox.
        if !(awaits_import && *next == Some(Uid::MIN)) {
            *next = next.and_then(|next| Uid::new(leap.number(next.get())));
        }
        work.mailbox_mut(id)?.mailbox.highest_modseq = modseq;
        work.notify(WorkEvent::Mailbox(id));
    }
    Ok(())
}

fn take_over(work: &mut Workspace<'_>) -> Result<(), Abort> {
    skip_ahead(work)?;
    prepare_remedies(work);
    let has_known_uids = work.counters.usage.messages > 0 && !is_being_restored(work);
    work.profile.marks.set(AccountMarks::NEEDS_RENUMBERING, has_known_uids);
    work.profile.marks.set(AccountMarks::NEEDS_NEW_MODSEQS, false);
    mailbox::renew_uid_validity(work)
}

/// Keeps what `queue import` and [`discard`] need to know of the state before a takeover.
fn prepare_remedies(work: &mut Workspace<'_>) {
    if work.has_remedies {
        work.counters.outgoing_at_takeover = work.counters.transfer_newest.0;
        work.keeps_expunged = true;
    }
}

fn renumber(work: &mut Workspace<'_>) -> Result<(), Abort> {
    if !work.profile.marks.has(AccountMarks::NEEDS_RENUMBERING) {
        return Ok(());
    }
    work.profile.marks.set(AccountMarks::NEEDS_RENUMBERING, false);
    // No mail has changed, so the webhook is only told to read the account again.
    work.is_discarding = true;
    work.journal.kinds = Default::default();
    let modseq = work.next_modseq()?;
    let mut room = COMMAND_MESSAGES_MAX;
    for id in mailbox::stored_mailboxes(work)? {
        let mailbox = &work.mailbox(id)?.mailbox;
        let count = mailbox.messages as usize;
        if !mailbox.is_virtual && (1..=room).contains(&count) {
            room -= count;
            match renumber_mailbox(work, id, modseq) {
                // Nothing has changed yet. This mailbox is left to its new UIDVALIDITY.
                Err(Abort::Rejected(Rejection::UidsExhausted)) => {}
                // A transfer rejects the whole entry, and the next login tries again.
                renumbered => renumbered?,
            }
        }
    }
    Ok(())
}

/// Moves the messages within their mailbox, with their save dates and POP3 unique-ids.
fn renumber_mailbox(work: &mut Workspace<'_>, id: MailboxId, modseq: ModSeq) -> Result<(), Abort> {
    let states = work.select_to_change(id, &UidSet::range(Uid::MIN, Uid::MAX))?;
    transfer::check_not_in_transfer(work, id, &states)?;
    let records = work.records(id, &states)?;
    let old = states.iter().map(|state| state.uid).collect();
    let mut stored = read::uidls(work.stored(), id, &old)?;
    let recent = work.mailbox(id)?.mailbox.recent;
    let (first, last) = work.allocate_uids(id, states.len())?;
    let new = UidSet::range(first, last);
    work.remove(id, &old, modseq)?;
    work.mailbox_mut(id)?.mailbox.first_recent_uid = (last.get() - recent).checked_add(1).and_then(Uid::new);
    let incoming = records.iter().zip(&states).map(|(record, state)| Incoming {
        saved: Some(record.saved),
        ..Incoming::from_record(record, state.flags)
    });
    work.add_with_uids(id, new.iter().zip(incoming), modseq)?;
    let moved = old.iter().zip(new.iter());
    uidls::record(work, id, moved.filter_map(|(old, new)| Some((new, stored.remove(&old)?))))
}

fn discard(work: &mut Workspace<'_>, saved_since: Timestamp, blobs: &BTreeSet<BlobId>) -> Result<(), Abort> {
    work.is_discarding = true;
    let found = read::messages_where(work.stored(), &|record| {
        record.saved >= saved_since && blobs.contains(&record.blob)
    })?;
    // They may have arrived by a transfer that its source has not settled, which must then arrive again.
    if !found.is_empty() {
        work.delete_range(key::all_receipts());
    }
    // No session is left that could read these.
    work.delete_range(key::all_expunged());
    work.delete_range(key::all_expiries());
    work.counters.expunged_records = 0;
    work.counters.expunged_oldest = None;
    let mut times = BTreeSet::new();
    let mut keys = BTreeSet::new();
    for (mailbox, uids) in found {
        for uid in uids.iter() {
            let record = work.record(mailbox.id, uid)?;
            times.insert(record.saved);
            keys.insert(discarded_message_key(record.email_id));
        }
        expunge::remove_messages(work, mailbox.id, &uids)?;
    }
    if work.has_remedies {
        revive_replaced(work, times, blobs)?;
        work.profile.marks.set(AccountMarks::HAS_DISCARDS, true);
        for key in keys {
            if !read::is_tracked(work.stored(), key, work.counters.log_time)? {
                outgoing::remember(work, key)?;
            }
        }
    }
    offload::retire_without_summaries(work, blobs)?;
    for queued in read::incomplete_outgoing(work.stored(), saved_since, blobs)? {
        outgoing::discard(work, &queued)?;
    }
    Ok(())
}

/// Puts back the messages that were removed by the entries which saved discarded messages at these times, as REPLACE does.
fn revive_replaced(
    work: &mut Workspace<'_>,
    mut times: BTreeSet<Timestamp>,
    missing: &BTreeSet<BlobId>,
) -> Result<(), Abort> {
    work.entry_limits = Some(QuotaLimits::default());
    for (time, mailbox, Removed { state, record }) in read::single_removals(work.stored())?.into_iter().rev()
    {
        if !times.contains(&time)
            || mailbox == MailboxId::DELETED
            || work.stored().get(&key::mailbox(mailbox))?.is_none()
        {
            continue;
        }
        if missing.contains(&record.blob) {
            // It may have replaced a still older version.
            times.insert(record.saved);
        } else if work.mailbox(mailbox)?.mailbox.uid_next.is_some()
            && work.charge(1, record.size.into()).is_ok()
        {
            let modseq = work.next_modseq()?;
            work.add(mailbox, vec![Incoming::from_record(&record, state.flags)], modseq)?;
        }
    }
    Ok(())
}

fn restore_ids(
    work: &mut Workspace<'_>,
    next: MailboxId,
    mailboxes: &[(MailboxId, MailboxName)],
) -> Result<(), Abort> {
    if !is_being_restored(work) {
        return Err(Rejection::NotPermitted.into());
    }
    work.entry_limits = Some(QuotaLimits::default());
    work.counters.next_mailbox = work.counters.next_mailbox.max(next.0);
    let mut ids = BTreeSet::new();
    for (id, name) in mailboxes {
        let is_free = *id < next && ids.insert(*id) && work.stored().get(&key::mailbox(*id))?.is_none();
        if is_free && work.name(name)?.mailbox.is_none() {
            let modseq = work.next_modseq()?;
            mailbox::make_parents(work, name, modseq)?;
            let counter = std::mem::replace(&mut work.counters.next_mailbox, id.0);
            mailbox::make(work, name, SpecialUse::NONE, modseq)?;
            work.counters.next_mailbox = counter;
        }
    }
    Ok(())
}

fn is_being_restored(work: &Workspace<'_>) -> bool {
    work.profile.restoration.is_some_and(|restoration| !restoration.is_complete)
}
