//! The index for JMAP, and its log.

use std::collections::BTreeMap;

use mailstore::emails::State;
use mailstore::emails::index::{Change, IndexHeader, IndexedEmail, IndexedMailbox};
use mailstore::ids::MailboxId;
use mailstore::message::{EmailId, MessageRecord};

use super::ReadError;
use super::changes::scan;
use crate::layout::fixed::decode_removed;
use crate::layout::{email_index as layout, key};
use crate::rows::ReadRows;

/// Returns the counters of the index; the default if there is none.
pub fn email_index(rows: &dyn ReadRows) -> Result<IndexHeader, ReadError> {
    let header = rows.get(key::EMAIL_INDEX)?.map(|row| layout::decode_header(&row));
    Ok(header.transpose()?.unwrap_or_default())
}

/// Calls `visit` with each indexed Email.
pub fn indexed_emails(rows: &dyn ReadRows, visit: &mut dyn FnMut(IndexedEmail)) -> Result<(), ReadError> {
    scan(rows, &key::all_indexed_emails(), &mut |_, row| {
        layout::decode_emails(row)?.into_iter().for_each(&mut *visit);
        Ok(true)
    })
}

/// Returns the indexed mailboxes, ascending by ID.
pub fn indexed_mailboxes(rows: &dyn ReadRows) -> Result<Vec<IndexedMailbox>, ReadError> {
    let mut mailboxes = BTreeMap::new();
    for key in [key::INDEXED_MAILBOXES, key::RECENT_INDEXED_MAILBOXES] {
        if let Some(row) = rows.get(key)? {
            mailboxes
                .extend(layout::decode_mailboxes(&row)?.into_iter().map(|mailbox| (mailbox.id, mailbox)));
        }
    }
    Ok(mailboxes.into_values().collect())
}

/// Visits the rows of the log in order, from the first that has this change or a later one, until `visit` returns `false`.
pub fn each_change_row(
    rows: &dyn ReadRows,
    from: State,
    visit: &mut dyn FnMut(Vec<(State, Change)>) -> bool,
) -> Result<(), ReadError> {
    scan(rows, &key::email_changes_from(from.0), &mut |_, row| Ok(visit(layout::decode_changes(row)?)))
}

/// Returns an expunged copy of an Email whose record is still retained.
pub fn expunged_copy(
    rows: &dyn ReadRows,
    id: EmailId,
) -> Result<Option<(MailboxId, MessageRecord)>, ReadError> {
    let mut found = None;
    scan(rows, &key::all_expunged(), &mut |key, row| {
        let mailbox = key::owner_in(key)?;
        let record = decode_removed(row)?
            .into_iter()
            .map(|removed| removed.record)
            .find(|record| record.email_id == id);
        found = if mailbox == MailboxId::DELETED { None } else { record.map(|record| (mailbox, record)) };
        Ok(found.is_none())
    })?;
    Ok(found)
}
