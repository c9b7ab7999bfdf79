//! The recent removals of messages.

use mailstore::ids::MailboxId;
use mailstore::time::Timestamp;

use super::ReadError;
use super::changes::scan;
use crate::layout::expunge_log::Expiry;
use crate::layout::fixed::{Removed, decode_removed};
use crate::layout::key;
use crate::rows::ReadRows;

/// Returns the retained messages that a command has removed alone, with the time and the mailbox, oldest first.
pub(crate) fn single_removals(
    rows: &dyn ReadRows,
) -> Result<Vec<(Timestamp, MailboxId, Removed)>, ReadError> {
    let mut commands = Vec::new();
    scan(rows, &key::all_expiries(), &mut |key, row| {
        commands.push((key::expiry_in(key)?, Expiry::decode(row)?));
        Ok(true)
    })?;
    let mut found = Vec::new();
    for ((modseq, mailbox), expiry) in commands.into_iter().filter(|(_, expiry)| expiry.records == 1) {
        scan(rows, &key::expunged_by(mailbox, modseq), &mut |_, row| {
            found.extend(
                decode_removed(row)?.into_iter().map(|removed| (expiry.removed_at, mailbox, removed)),
            );
            Ok(true)
        })?;
    }
    Ok(found)
}
