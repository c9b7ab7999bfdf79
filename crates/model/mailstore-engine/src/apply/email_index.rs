//! Updates the index for JMAP, and keeps its log bounded.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::emails::index::{
    Change, ChangeKind, IndexHeader, IndexUpdate, IndexedMailbox, LOG_CHANGES_MAX, LOG_RETENTION,
};
use mailstore::emails::{ObjectType, State, States};
use mailstore::error::{Rejection, TableError};
use mailstore::time::Timestamp;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::{email_index as rows, key};
use crate::read;

/// Maximum number of rows that one update removes from the log.
const TRIMMED_ROWS_MAX: usize = 4_096;
/// Maximum number of changed mailboxes that are kept apart from the row of all mailboxes.
const RECENT_MAILBOXES_MAX: usize = 64;

pub(super) fn update(work: &mut Workspace<'_>, update: &IndexUpdate) -> Result<(), Abort> {
    work.check_not_removed()?;
    let mut header = read::email_index(work.stored())?;
    if header.version != update.version {
        return Err(Rejection::DecisionConflict.into());
    }
    if header.version == State::default() {
        header.upload_key = update.upload_key.ok_or(Rejection::DecisionConflict)?;
    }
    header.previous = header.version;
    header.version = State(header.version.0.saturating_add(1)).max(state_at(work.counters.log_time));
    change_emails(work, update)?;
    if header.is_complete {
        append(work, &mut header, &update.changes);
        trim(work, &mut header)?;
    }
    if !update.changed_mailboxes.is_empty() {
        change_mailboxes(work, &update.changed_mailboxes)?;
    }
    if !update.mailboxes.is_empty() {
        replace_mailboxes(work, &update.mailboxes)?;
        if !std::mem::replace(&mut header.is_complete, true) {
            let [mailbox, thread, email, delivery] = [header.version; 4];
            header.states = States { mailbox, thread, email, delivery };
            header.floors = header.states;
        }
    }
    work.put(key::EMAIL_INDEX.to_vec(), rows::encode_header(&header));
    Ok(())
}

fn state_at(time: Timestamp) -> State {
    State(time.0.saturating_mul(1_000))
}

fn change_emails(work: &mut Workspace<'_>, update: &IndexUpdate) -> Result<(), TableError> {
    let ids = update.emails.iter().map(|email| &email.id).chain(&update.removed);
    for first in ids.map(|id| id.0[0]).collect::<BTreeSet<u8>>() {
        let key = key::indexed_emails(first);
        let stored = work.stored().get(&key)?.map(|row| rows::decode_emails(&row)).transpose()?;
        let new = update.emails.iter().copied().filter(|email| email.id.0[0] == first);
        let mut emails: BTreeMap<_, _> =
            stored.into_iter().flatten().chain(new).map(|email| (email.id, email)).collect();
        for id in update.removed.iter().filter(|id| id.0[0] == first) {
            emails.remove(id);
        }
        if emails.is_empty() {
            work.delete(key);
        } else {
            work.put(key, rows::encode_emails(emails.into_values()));
        }
    }
    Ok(())
}

/// Writes only the small row of recent changes, until that is full.
fn change_mailboxes(work: &mut Workspace<'_>, changed: &[IndexedMailbox]) -> Result<(), TableError> {
    let stored = work.stored().get(key::RECENT_INDEXED_MAILBOXES)?;
    let recent = stored.map(|row| rows::decode_mailboxes(&row)).transpose()?.unwrap_or_default();
    let recent = merged(&recent, changed);
    if recent.len() <= RECENT_MAILBOXES_MAX {
        work.put(key::RECENT_INDEXED_MAILBOXES.to_vec(), rows::encode_mailboxes(&recent));
        return Ok(());
    }
    let all = merged(&read::indexed_mailboxes(work.stored())?, changed);
    replace_mailboxes(work, &all)
}

fn replace_mailboxes(work: &mut Workspace<'_>, all: &[IndexedMailbox]) -> Result<(), TableError> {
    if work.stored().get(key::RECENT_INDEXED_MAILBOXES)?.is_some() {
        work.delete(key::RECENT_INDEXED_MAILBOXES.to_vec());
    }
    work.put(key::INDEXED_MAILBOXES.to_vec(), rows::encode_mailboxes(all));
    Ok(())
}

fn merged(older: &[IndexedMailbox], newer: &[IndexedMailbox]) -> Vec<IndexedMailbox> {
    let mut by_id = BTreeMap::new();
    by_id.extend(older.iter().chain(newer).map(|mailbox| (mailbox.id, *mailbox)));
    by_id.into_values().collect()
}

/// Numbers the changes from the header's version on, and leaves that at the last.
fn append(work: &mut Workspace<'_>, header: &mut IndexHeader, changes: &[Change]) {
    let first = header.version;
    for (change, number) in changes.iter().zip((first.0..).map(State)) {
        header.version = number;
        *header.states.of_mut(change.of) = number;
        if (change.of, change.kind) == (ObjectType::Email, ChangeKind::Created) {
            header.states.delivery = number;
        }
    }
    if !changes.is_empty() {
        header.changes += changes.len() as u64;
        work.put(key::email_changes(header.version.0), rows::encode_changes(first, changes));
    }
}

fn trim(work: &mut Workspace<'_>, header: &mut IndexHeader) -> Result<(), TableError> {
    let oldest = state_at(super::retention::expiry_time(work).before(LOG_RETENTION));
    let mut trimmed = Vec::new();
    read::each_change_row(work.stored(), State::default(), &mut |changes| {
        let last = changes.last().map_or(State::default(), |(number, _)| *number);
        if last >= oldest && header.changes <= LOG_CHANGES_MAX {
            return false;
        }
        header.changes = header.changes.saturating_sub(changes.len() as u64);
        for (number, change) in changes {
            *header.floors.of_mut(change.of) = number;
        }
        trimmed.push(last);
        trimmed.len() < TRIMMED_ROWS_MAX
    })?;
    trimmed.into_iter().for_each(|last| work.delete(key::email_changes(last.0)));
    Ok(())
}
