//! Skips the identifiers that lost changes may have assigned.

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, import, mailbox};
use crate::layout::key;
use crate::layout::row::Counters;
use mailstore::account::QuotaLimits;
use mailstore::error::Rejection;
use mailstore::ids::{MailboxId, ModSeq, Uid, UidValidity};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::numbering::{Leap, NumberingCommand};

pub(super) fn run(work: &mut Workspace<'_>, command: &NumberingCommand) -> Result<(), Abort> {
    match command {
        NumberingCommand::SkipAhead => skip_ahead(work),
        NumberingCommand::RestoreIds {
            next,
            mailboxes,
            empty,
        } => {
            restore_ids(work, *next, mailboxes)?;
            empty
                .iter()
                .try_for_each(|source| import::import_mailbox(work, source).map(drop))
        }
    }
}

fn skip_ahead(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let stored = work
        .stored()
        .get(key::COUNTERS)?
        .ok_or(Rejection::NoSuchAccount)?;
    let counters = &mut work.counters;
    let leap = Leap::since(Counters::decode(&stored)?.log_time, counters.log_time);
    counters.next_mailbox = leap.mailbox_id(MailboxId(counters.next_mailbox)).0;
    counters.uid_validity =
        UidValidity::new(leap.number(counters.uid_validity.get())).unwrap_or(counters.uid_validity);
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
    let mut ids = std::collections::BTreeSet::new();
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
    work.profile
        .restoration
        .is_some_and(|restoration| !restoration.is_complete)
}
