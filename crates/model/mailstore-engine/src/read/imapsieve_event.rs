//! IMAPSIEVE events and scripts (RFC 6785).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::ReadError;
use super::account::counters;
use super::changes::scan;
use crate::layout::key::AnnotationKey;
use crate::layout::{imapsieve_event as event_row, key, raw_value};
use crate::rows::ReadRows;
use mailstore::annotation::EntryName;
use mailstore::ids::{AccountId, MailboxId};
use mailstore::imapsieve_event::{IMAPSIEVE_SCRIPT_ENTRY, ImapSieveEvent};
use mailstore::script::ScriptName;

/// Returns whether the account has pending IMAPSIEVE events.
pub fn has_imapsieve_events(rows: &dyn ReadRows) -> Result<bool, ReadError> {
    Ok(counters(rows)?.is_some_and(|counters| counters.imapsieve_events > 0))
}

/// Returns the oldest pending IMAPSIEVE event, if any.
pub fn next_imapsieve_event(rows: &dyn ReadRows) -> Result<Option<ImapSieveEvent>, ReadError> {
    let mut next = None;
    scan(rows, &key::all_imapsieve_events(), &mut |_, value| {
        next = Some(event_row::decode(value)?);
        Ok(false)
    })?;
    Ok(next)
}

/// Returns the name of the user's IMAPSIEVE script for a mailbox, verbatim. The mailbox annotation takes precedence,
/// even if empty; without one, the server annotation applies (RFC 6785 §2.3.1).
pub fn imapsieve_script(rows: &dyn ReadRows, mailbox: MailboxId) -> Result<Option<Bytes>, ReadError> {
    // The entry is shared, so the user does not matter.
    let any_user = AccountId([0; 16]);
    let entry =
        EntryName::parse(IMAPSIEVE_SCRIPT_ENTRY).expect("invariant: the constant is a valid entry name");
    for scope in [Some(mailbox), None] {
        if let Some(row) = rows.get(&key::annotation(scope, any_user, &entry))? {
            let name = raw_value::decode(&row)?;
            return Ok(Some(name).filter(|name| !name.is_empty()));
        }
    }
    Ok(None)
}

/// Returns the IMAPSIEVE scripts that the server's annotation and those of the mailboxes name. They need not exist.
pub fn imapsieve_scripts(rows: &dyn ReadRows) -> Result<BTreeSet<ScriptName>, ReadError> {
    let mut names = BTreeSet::new();
    if !counters(rows)?.is_some_and(|counters| counters.has_imapsieve_script) {
        return Ok(names);
    }
    for range in [key::annotations_of(None), key::annotations_of_mailboxes()] {
        scan(rows, &range, &mut |key, row| {
            if AnnotationKey::read(key)?.entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY {
                let name = raw_value::decode(row)?;
                names.extend(std::str::from_utf8(&name).ok().and_then(ScriptName::parse));
            }
            Ok(true)
        })?;
    }
    Ok(names)
}

/// Returns whether another mailbox, or the server, names an IMAPSIEVE script.
pub(crate) fn has_other_imapsieve_script(
    rows: &dyn ReadRows,
    mailbox: Option<MailboxId>,
) -> Result<bool, ReadError> {
    let mut is_found = false;
    for range in [key::annotations_of(None), key::annotations_of_mailboxes()] {
        scan(rows, &range, &mut |key, _| {
            let key = AnnotationKey::read(key)?;
            is_found = key.mailbox != mailbox && key.entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY;
            Ok(!is_found)
        })?;
        if is_found {
            break;
        }
    }
    Ok(is_found)
}
