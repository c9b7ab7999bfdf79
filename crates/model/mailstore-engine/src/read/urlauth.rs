//! URLAUTH lookups: a mailbox's access key, and the message that a URL refers to.

use super::ReadError;
use super::account::account;
use super::changes::mailbox;
use crate::layout::fixed::FixedBlock;
use crate::layout::{access_key, block, key};
use crate::rows::ReadRows;
use mailstore::account::AccountState;
use mailstore::ids::MailboxId;
use mailstore::message::MessageRecord;
use mailstore::name::MailboxName;
use mailstore::query::MailboxRef;
use mailstore::urlauth::{AccessKey, UrlAuth};

/// Returns the access key of a mailbox; `None` when there is no such mailbox or it has none yet.
pub fn access_key_of(rows: &dyn ReadRows, name: &MailboxName) -> Result<Option<AccessKey>, ReadError> {
    let Some(mailbox) = mailbox(rows, &MailboxRef::Name(name.clone()))? else {
        return Ok(None);
    };
    let row = rows.get(&key::access_key(mailbox.id))?;
    Ok(row.map(|row| access_key::decode(&row)).transpose()?)
}

/// Returns the message that a URLAUTH URL refers to, without checking authorisation; `None` if it does not exist or the
/// account is not active. An expunged message becomes unreachable immediately.
pub fn urlauth_target(
    rows: &dyn ReadRows,
    url: &UrlAuth,
) -> Result<Option<(MailboxId, MessageRecord)>, ReadError> {
    if account(rows)?.is_none_or(|account| account.state != AccountState::Active) {
        return Ok(None);
    }
    let found = mailbox(rows, &MailboxRef::Name(url.mailbox.clone()))?;
    let is_match = |validity| url.uid_validity.is_none_or(|matching| matching == validity);
    let Some(mailbox) = found.filter(|mailbox| is_match(mailbox.uid_validity)) else {
        return Ok(None);
    };
    let block = block::of(url.uid);
    let Some(row) = rows.get(&key::fixed(mailbox.id, block))? else {
        return Ok(None);
    };
    let records = FixedBlock::decode(block, &row)?;
    Ok(records.get(url.uid).map(|record| (mailbox.id, *record)))
}
