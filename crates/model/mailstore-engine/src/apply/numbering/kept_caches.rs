//! A takeover after which clients keep their caches, because no UIDVALIDITY changes.
//!
//! The takeover raises the expunge floor of each mailbox above every modification sequence that clients know. The messages below that
//! floor are those that still need a new one, so no other progress is recorded.

use mailstore::backend::BackendState;
use mailstore::border::AccountMarks;
use mailstore::ids::{MailboxId, ModSeq, Uid};
use mailstore::numbering::Leap;
use mailstore::uid_set::UidSet;

use super::{leap_of, prepare_remedies, skip_ahead};
use crate::apply::workspace::Workspace;
use crate::apply::{Abort, mailbox};
use crate::layout::row::Profile;

pub(super) fn take_over(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let leap = leap_of(work)?;
    let Some(skipped) = skipped_uids(work, leap)? else {
        return super::take_over(work);
    };
    skip_ahead(work)?;
    prepare_remedies(work);
    work.counters.modseq = leap.kept_modseq(work.counters.modseq).min(ModSeq(ModSeq::MAX.0 - 1));
    let modseq = work.next_modseq()?;
    for (id, next) in skipped {
        let row = work.mailbox_mut(id)?;
        debug_assert!(row.mailbox.uid_next.is_some_and(|own| own <= next));
        row.mailbox.uid_next = Some(next);
        // The expunge log lacks the lost arrivals, which QRESYNC must report as vanished (RFC 7162 §3.2.6).
        row.mailbox.expunge_floor = modseq;
        // A salvage has this UIDVALIDITY too. Taken for the source of an earlier import, it would renew it.
        row.imports.disown();
        work.touch(id, modseq)?;
    }
    work.profile.marks.set(AccountMarks::KEPT_CACHES, true);
    work.profile.marks.set(AccountMarks::NEEDS_NEW_MODSEQS, true);
    mailbox::skip_lost_uid_validities(&mut work.counters);
    mailbox::renew_access(work)
}

/// Returns the UID with which each mailbox continues; `None` if the account needs new UIDVALIDITY values.
fn skipped_uids(work: &mut Workspace<'_>, leap: Leap) -> Result<Option<Vec<(MailboxId, Uid)>>, Abort> {
    if has_unknown_losses(&work.profile) {
        return Ok(None);
    }
    let mut skipped = Vec::new();
    for id in mailbox::stored_mailboxes(work)? {
        let row = work.mailbox(id)?;
        // New mail continues after the UIDs that are reserved for an import.
        let unused = row.mailbox.uid_next.map(|next| next.max(row.imports.end()));
        let Some(next) = unused.and_then(|unused| leap.kept_uid(unused)) else {
            return Ok(None);
        };
        skipped.push((id, next));
    }
    Ok(Some(skipped))
}

/// Returns whether the lost changes may include an import, a restore or a renumbering, which assign any number of UIDs at once.
fn has_unknown_losses(profile: &Profile) -> bool {
    let is_migrating = profile.backend.as_ref().is_some_and(|backend| backend.state != BackendState::Local);
    let is_restoring = profile
        .restoration
        .is_some_and(|restoration| !restoration.is_complete || restoration.partial_at.is_some());
    is_migrating || is_restoring || profile.marks.has(AccountMarks::NEEDS_RENUMBERING)
}

pub(super) fn raise_modseqs(work: &mut Workspace<'_>, messages_max: u32) -> Result<(), Abort> {
    if !work.profile.marks.has(AccountMarks::NEEDS_NEW_MODSEQS) {
        return Ok(());
    }
    // No mail changes, so the webhook gets no event for each message.
    work.journal.kinds = Default::default();
    let modseq = work.next_modseq()?;
    let mut room = messages_max as usize;
    for id in mailbox::stored_mailboxes(work)? {
        let floor = work.mailbox(id)?.mailbox.expunge_floor;
        let mut states = Vec::new();
        work.scan_hot(id, &UidSet::range(Uid::MIN, Uid::MAX), &mut |_, block| {
            states.extend(block.states.into_iter().filter(|state| state.modseq < floor));
            states.len() < room
        })?;
        states.truncate(room);
        if states.is_empty() {
            continue;
        }
        for state in &mut states {
            state.modseq = modseq;
        }
        work.change(id, &states)?;
        work.touch(id, modseq)?;
        room -= states.len();
        if room == 0 {
            return Ok(());
        }
    }
    work.profile.marks.set(AccountMarks::NEEDS_NEW_MODSEQS, false);
    Ok(())
}
