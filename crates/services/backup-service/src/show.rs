//! Lists an account's content in a backup.

use account_store::{listed_field, tables};
use backup::{AccountState, GroupState};
use bytes::Bytes;
use mailstore::mailbox::Mailbox;
use mailstore::message::{MessageRecord, MessageState};
use mailstore::name::MailboxName;
use mailstore::ports::backup::{BackedUpAccount, BackedUpMailbox, BackedUpMessage};
use mailstore::query::MailboxRef;
use mailstore::{ModSeq, Rejection, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use replicas::decrypt_body;

use crate::error::store_error;

/// Maximum number of messages listed per mailbox; the newest are chosen.
const LISTED_MESSAGES_MAX: usize = 1_000;
/// Number of messages read per batch for their headers.
const READ_AT_ONCE: usize = 100;

/// Why an account that was saved in the state `restoring` is incomplete.
pub(crate) const SAVED_WHILE_RESTORING: &str = "the account was saved while it was being restored, so mail and settings may be \
    missing; use a later time, or the backup that it was being restored from";

/// Returns the mailboxes of an account, or one with its messages.
pub(crate) async fn show_account(
    found: &AccountState,
    group: &GroupState,
    name: Option<&MailboxName>,
) -> Result<BackedUpAccount, StoreError> {
    let account = tables::account(&found.rows)?;
    let mut mailboxes = own_mailboxes(&found.rows)?;
    mailboxes.retain(|(mailbox, _)| name.is_none_or(|name| *name == mailbox.name));
    let messages = match (name, mailboxes.as_slice()) {
        (None, _) => Vec::new(),
        (Some(_), [(mailbox, _)]) => described(&found.rows, group, mailbox).await?,
        (Some(_), _) => return Err(Rejection::NoSuchMailbox.into()),
    };
    let saved = mailboxes.into_iter().map(|(mailbox, _)| BackedUpMailbox {
        name: mailbox.name,
        messages: mailbox.messages.into(),
        bytes: mailbox.size_bytes,
    });
    let mut damage: Vec<String> = found.damage.iter().map(ToString::to_string).collect();
    if account.is_being_restored() {
        damage.push(SAVED_WHILE_RESTORING.to_owned());
    }
    Ok(BackedUpAccount {
        address: account.address,
        as_of: found.as_of,
        mailboxes: saved.collect(),
        messages,
        damage,
    })
}

/// Returns the mailboxes that have messages of their own, by name, and whether each is subscribed.
pub(crate) fn own_mailboxes(rows: &MemoryRows) -> Result<Vec<(Mailbox, bool)>, StoreError> {
    let tree = read::mailbox_tree(rows).map_err(StoreError::from)?;
    let mailboxes = tree.entries.into_iter().filter_map(|entry| {
        let mailbox = entry.mailbox.filter(|mailbox| !mailbox.is_virtual)?;
        Some((mailbox, entry.subscribed))
    });
    Ok(mailboxes.collect())
}

/// Returns the messages of a mailbox, ascending by UID.
pub(crate) fn messages_of(
    rows: &MemoryRows,
    mailbox: &Mailbox,
) -> Result<Vec<(MessageRecord, MessageState)>, StoreError> {
    let changes = read::changes(rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO).map_err(StoreError::from)?;
    let states = changes.map(|changes| changes.changed).unwrap_or_default();
    let mut messages = Vec::with_capacity(states.len());
    let read = read::with_records(rows, mailbox.id, &states, &mut |state, record| {
        messages.push((record, *state));
    });
    read.map_err(StoreError::from)?;
    Ok(messages)
}

/// Returns the content of an account's messages, with `None` for lost ones.
pub(crate) async fn bodies_of(
    rows: &MemoryRows,
    group: &GroupState,
    messages: &[(MessageRecord, MessageState)],
) -> Result<Vec<Option<Bytes>>, StoreError> {
    let keys = read::body_keys(rows)?;
    let names: Vec<_> = messages.iter().map(|(record, _)| record.blob).collect();
    let stored = group.bodies(&names).await.map_err(store_error)?.into_iter();
    Ok(stored.map(|stored| decrypt_body(stored?, &keys)).collect())
}

async fn described(
    rows: &MemoryRows,
    group: &GroupState,
    mailbox: &Mailbox,
) -> Result<Vec<BackedUpMessage>, StoreError> {
    let messages = messages_of(rows, mailbox)?;
    let earlier = messages.len().saturating_sub(LISTED_MESSAGES_MAX);
    let mut described = Vec::new();
    for messages in messages.get(earlier..).unwrap_or_default().chunks(READ_AT_ONCE) {
        let bodies = bodies_of(rows, group, messages).await?;
        for ((record, _), body) in messages.iter().zip(bodies) {
            // A lost message is listed without sender and subject.
            let body = body.unwrap_or_default();
            let header = header_of(&body);
            described.push(BackedUpMessage {
                uid: record.uid,
                internal_date: record.internal_date,
                size: record.size,
                sender: listed_field(header, "from"),
                subject: listed_field(header, "subject"),
            });
        }
    }
    Ok(described)
}

/// Returns a message up to its first empty line.
fn header_of(message: &[u8]) -> &[u8] {
    let end = message.windows(4).position(|window| window == b"\r\n\r\n");
    end.and_then(|end| message.get(..end + 2)).unwrap_or(message)
}

/// Returns the UIDs of messages.
pub(crate) fn uids_of(messages: &[(MessageRecord, MessageState)]) -> UidSet {
    messages.iter().map(|(record, _)| record.uid).collect()
}
