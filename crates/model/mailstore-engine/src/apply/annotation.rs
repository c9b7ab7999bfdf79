//! Annotations of mailboxes and of the server.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::workspace::{WorkEvent, Workspace};
use super::{Abort, imapsieve_event, virtual_mailbox};
use crate::layout::key::AnnotationKey;
use crate::layout::{key, raw_value};
use mailstore::annotation::{Annotate, EntryName};
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::ids::{AccountId, MailboxId};
use mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use mailstore::limits::{
    ANNOTATION_BYTES_MAX, ANNOTATION_OVERHEAD_BYTES, ANNOTATIONS_BYTES_MAX, GUEST_ANNOTATIONS_BYTES_MAX,
    OWNER_ANNOTATIONS_BYTES_MAX,
};
use mailstore::mailbox::SpecialUse;
use mailstore::policy::Origin;
use mailstore::reply::Reply;

/// Sets and removes entries atomically (RFC 5464 §4.3). This is a mailbox change and raises its modification sequence
/// (RFC 7162 §3.2). Watchers of annotations are notified through the tree event.
pub(super) fn annotate(work: &mut Workspace<'_>, annotate: &Annotate) -> Result<Reply, Abort> {
    let mailbox = match &annotate.mailbox {
        Some(name) => Some(work.name(name)?.mailbox.ok_or(Rejection::NoSuchMailbox)?),
        None => None,
    };
    let is_for_use = annotate.special_use.is_some() || annotate.search.is_some();
    if mailbox == Some(MailboxId::DELETED) && is_for_use {
        return Err(Rejection::VirtualMailbox.into());
    }
    let changes = annotate.changes.iter();
    // If an entry occurs twice, the last value wins.
    let changes: BTreeMap<_, _> = changes.map(|change| (&change.entry, &change.value)).collect();
    let is_guest = work.origin == Some(Origin::User) && annotate.user != work.profile.id;
    if is_guest {
        check_guest(work, mailbox, annotate.user, &changes)?;
    }
    let mut total_bytes = work.counters.annotation_bytes;
    for (entry, value) in changes {
        let key = key::annotation(mailbox, annotate.user, entry);
        if let Some(row) = work.stored().get(&key)? {
            total_bytes = total_bytes.saturating_sub(cost(entry, &raw_value::decode(&row)?));
        }
        match value {
            Some(value) if value.len() > ANNOTATION_BYTES_MAX => {
                return Err(Rejection::AnnotationTooLarge.into());
            }
            Some(value) => {
                total_bytes += cost(entry, value);
                work.put(key, raw_value::encode(value));
            }
            None => work.delete(key),
        }
        if entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY && work.trigger.is_some() {
            imapsieve_event::update_script_flag(work, mailbox, value.is_some())?;
        }
    }
    set_total_bytes(work, total_bytes, is_guest)?;
    if let Some(mailbox) = mailbox {
        let modseq = work.next_modseq()?;
        work.touch(mailbox, modseq)?;
    }
    if let (Some(mailbox), Some(special_use)) = (mailbox, annotate.special_use) {
        set_special_use(work, mailbox, special_use)?;
    }
    if let (Some(mailbox), Some(search)) = (mailbox, &annotate.search) {
        virtual_mailbox::set_search(work, mailbox, search)?;
    }
    work.notify(WorkEvent::Tree);
    Ok(Reply::Done)
}

fn cost(entry: &EntryName, value: &[u8]) -> u64 {
    ANNOTATION_OVERHEAD_BYTES + (entry.as_str().len() + value.len()) as u64
}

/// Checks the changes of a user other than the owner against their limits on one mailbox. A reduction is never rejected.
fn check_guest(
    work: &Workspace<'_>,
    mailbox: Option<MailboxId>,
    user: AccountId,
    changes: &BTreeMap<&EntryName, &Option<Bytes>>,
) -> Result<(), Abort> {
    for author in [Some(user), None] {
        let is_affected = |entry: &EntryName| entry.is_private() == author.is_some();
        let set = changes.iter().filter(|(entry, _)| is_affected(entry));
        let added: u64 = set.filter_map(|(entry, value)| Some(cost(entry, value.as_ref()?))).sum();
        if added == 0 {
            continue;
        }
        let mut before = 0;
        let mut after = added;
        for (key, value) in stored_in(work, &key::annotations_by(mailbox, author))? {
            before += cost(&key.entry, &value);
            if !changes.contains_key(&key.entry) {
                after += cost(&key.entry, &value);
            }
        }
        if after > GUEST_ANNOTATIONS_BYTES_MAX.max(before) {
            return Err(Rejection::TooManyAnnotations.into());
        }
    }
    Ok(())
}

/// Records the new total size of annotations. A reduction is never rejected.
fn set_total_bytes(work: &mut Workspace<'_>, bytes: u64, is_guest: bool) -> Result<(), Rejection> {
    let bytes_max =
        if work.origin.is_some() && !is_guest { OWNER_ANNOTATIONS_BYTES_MAX } else { ANNOTATIONS_BYTES_MAX };
    let total_bytes = &mut work.counters.annotation_bytes;
    if bytes > bytes_max.max(*total_bytes) {
        return Err(Rejection::TooManyAnnotations);
    }
    *total_bytes = bytes;
    Ok(())
}

/// Sets a mailbox's special uses. As for a new mailbox, each use may belong to only one mailbox per account.
pub(super) fn set_special_use(
    work: &mut Workspace<'_>,
    mailbox: MailboxId,
    special_use: SpecialUse,
) -> Result<(), Abort> {
    let before = work.mailbox(mailbox)?.mailbox.special_use;
    if before == special_use {
        return Ok(());
    }
    let others = work.counters.special_uses.0 & !before.0;
    if others & special_use.0 != 0 {
        return Err(Rejection::SpecialUseTaken.into());
    }
    work.counters.special_uses = SpecialUse(others | special_use.0);
    work.mailbox_mut(mailbox)?.mailbox.special_use = special_use;
    Ok(())
}

/// Releases the space charged for the annotations of a mailbox whose rows are being deleted.
pub(super) fn release(work: &mut Workspace<'_>, mailbox: MailboxId) -> Result<(), TableError> {
    for (key, value) in stored(work, mailbox)? {
        let total_bytes = &mut work.counters.annotation_bytes;
        *total_bytes = total_bytes.saturating_sub(cost(&key.entry, &value));
        if key.entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY && work.counters.has_imapsieve_script {
            imapsieve_event::update_script_flag(work, Some(mailbox), false)?;
        }
    }
    Ok(())
}

/// Removes the annotations that select IMAPSIEVE scripts or hold identities.
pub(super) fn remove_passing(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let modseq = work.next_modseq()?;
    for (found, value) in crate::read::passing_annotations(work.stored())? {
        work.counters.annotation_bytes =
            work.counters.annotation_bytes.saturating_sub(cost(&found.entry, &value));
        work.delete(key::annotation(found.mailbox, found.user, &found.entry));
        if let Some(mailbox) = found.mailbox {
            work.touch(mailbox, modseq)?;
        }
    }
    work.counters.has_imapsieve_script = false;
    Ok(())
}

/// Copies the annotations of one mailbox to a new one.
pub(super) fn copy(work: &mut Workspace<'_>, from: MailboxId, to: MailboxId) -> Result<(), Abort> {
    let mut total_bytes = work.counters.annotation_bytes;
    for (key, value) in stored(work, from)? {
        total_bytes += cost(&key.entry, &value);
        work.put(key.at(to), raw_value::encode(&value));
    }
    set_total_bytes(work, total_bytes, false)?;
    Ok(())
}

fn stored(work: &Workspace<'_>, mailbox: MailboxId) -> Result<Vec<(AnnotationKey, Bytes)>, TableError> {
    stored_in(work, &key::annotations_of(Some(mailbox)))
}

fn stored_in(
    work: &Workspace<'_>,
    range: &Range<Vec<u8>>,
) -> Result<Vec<(AnnotationKey, Bytes)>, TableError> {
    let mut found = Vec::new();
    if work.counters.annotation_bytes == 0 {
        return Ok(found);
    }
    let mut failed: Result<(), DecodeError> = Ok(());
    work.stored().scan(&range.start, &range.end, &mut |key, row| {
        match AnnotationKey::read(key).and_then(|key| Ok((key, raw_value::decode(row)?))) {
            Ok(annotation) => found.push(annotation),
            Err(error) => failed = Err(error),
        }
        failed.is_ok()
    })?;
    failed?;
    Ok(found)
}
