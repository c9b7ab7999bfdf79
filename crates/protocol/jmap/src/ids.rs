//! The text of IDs and states. Those of mailboxes, Emails and threads are IMAP's (RFC 8474).

use mailstore::emails::{ObjectId, ObjectType, State};
use mailstore::message::{EmailId, ThreadId};
use mailstore::{AccountId, MailboxId};
use serde_json::Value;

pub(crate) fn hex(prefix: &str, bytes: &[u8]) -> String {
    [prefix, &hex::encode(bytes)].concat()
}

/// The inverse of [`hex()`]. Each value has one text.
pub(crate) fn parse_hex<const N: usize>(prefix: &str, text: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text.strip_prefix(prefix)?, &mut bytes).ok()?;
    (hex(prefix, &bytes) == text).then_some(bytes)
}

pub(crate) fn account(id: AccountId) -> String {
    hex("A", &id.0)
}

pub(crate) fn parse_account(text: &str) -> Option<AccountId> {
    parse_hex("A", text).map(AccountId)
}

pub(crate) fn email(id: EmailId) -> String {
    hex("M", &id.0)
}

pub(crate) fn parse_email(text: &str) -> Option<EmailId> {
    parse_hex("M", text).map(EmailId)
}

pub(crate) fn thread(id: ThreadId) -> String {
    hex("T", &id.0)
}

pub(crate) fn parse_thread(text: &str) -> Option<ThreadId> {
    parse_hex("T", text).map(ThreadId)
}

/// The IDs of an account's mailboxes. Those of a shared account name it, so that the ID of a user's own mailbox finds none there.
#[derive(Clone, Copy, Default)]
pub(crate) struct MailboxIds {
    pub(crate) shared_by: Option<AccountId>,
}

impl MailboxIds {
    pub(crate) fn text(self, id: MailboxId) -> String {
        match self.shared_by {
            Some(owner) => format!("{}-{owner}", id.object_id()),
            None => id.object_id(),
        }
    }

    pub(crate) fn parse(self, text: &str) -> Option<MailboxId> {
        let id = MailboxId(text.strip_prefix('F')?.split('-').next()?.parse().ok()?);
        (self.text(id) == text).then_some(id)
    }
}

pub(crate) fn object(of: ObjectType, id: ObjectId, mailboxes: MailboxIds) -> String {
    match of {
        ObjectType::Mailbox => mailboxes.text(id.mailbox()),
        ObjectType::Thread => thread(ThreadId(id.0)),
        ObjectType::Email => email(EmailId(id.0)),
    }
}

pub(crate) fn state(state: State) -> String {
    hex("S", &state.0.to_be_bytes())
}

pub(crate) fn parse_state(text: &str) -> Option<State> {
    parse_hex("S", text).map(u64::from_be_bytes).map(State)
}

/// Returns the state of objects that have no log.
pub(crate) fn digest(value: &Value) -> String {
    hex("H", &blake3::hash(value.to_string().as_bytes()).as_bytes()[..8])
}
