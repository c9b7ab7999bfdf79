//! The state machine of the mail groups: `mailstore`'s model over the rows of a group.

use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use mailstore::command::InlineBlob;
use mailstore::event::Event;
use mailstore::{AccountId, Entry, GroupId, Rejection, Reply, StoreError, TableError};
use mailstore_engine::rows::{ReadRows, Rows, RowsError};

use crate::format_version::Formats;
use crate::group::Group;
use crate::machine::{Applied, Machine, MachineError, Subject};
use crate::tables::{SubjectRows, name_in};
use crate::{CallCost, Error, LogPosition};

/// Maximum number of messages that an entry can change faster than another thread can be woken.
const SHORT_MESSAGES_MAX: u64 = 4;

/// Receives the events of committed entries, in log order. It must not block.
pub trait EventSink: Send + Sync + 'static {
    /// Receives the events of a batch whose rows are now readable.
    fn publish(&self, events: Vec<Event>);
}

/// Stores the inline blobs of entries. Its methods block.
pub trait InlineBlobSink: Send + Sync + 'static {
    /// Stores blobs so that they are readable from now on, even after a process crash. Returns `false`, and stores nothing,
    /// if that would take longer than `budget`.
    ///
    /// # Errors
    /// Any error stops the replica.
    fn store_blobs(
        &self,
        group: GroupId,
        inline_blobs: &[&InlineBlob],
        budget: CallCost,
    ) -> Result<bool, StoreError>;

    /// Restores previously stored blobs that are missing.
    ///
    /// # Errors
    /// As [`store_blobs`](Self::store_blobs).
    fn restore_blobs(&self, group: GroupId, inline_blobs: &[InlineBlob]) -> Result<(), StoreError>;

    /// Makes the stored blobs durable.
    ///
    /// # Errors
    /// As [`store_blobs`](Self::store_blobs).
    fn sync_blobs(&self) -> Result<(), StoreError>;
}

/// A sink for groups whose entries carry no inline blobs.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoInlineBlobs;

impl InlineBlobSink for NoInlineBlobs {
    fn store_blobs(&self, _: GroupId, _: &[&InlineBlob], _: CallCost) -> Result<bool, StoreError> {
        Err(StoreError::Internal("this group does not store inline blobs".to_owned()))
    }

    fn restore_blobs(&self, _: GroupId, _: &[InlineBlob]) -> Result<(), StoreError> {
        Ok(())
    }

    fn sync_blobs(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Applies `mailstore` entries in their encoded form, see [`MailMachine::encode`].
pub struct MailMachine {
    events: Arc<dyn EventSink>,
    inline_blobs: Arc<dyn InlineBlobSink>,
    formats: Formats,
}

impl MailMachine {
    /// Creates a machine that decodes entries in the given formats and passes their events to `events` and their blobs
    /// to `inline_blobs`.
    pub fn new(events: Arc<dyn EventSink>, inline_blobs: Arc<dyn InlineBlobSink>, formats: Formats) -> Self {
        Self { events, inline_blobs, formats }
    }

    /// Encodes an entry for proposal, in a format that every node in the cluster supports.
    pub fn encode(&self, entry: &Entry) -> Bytes {
        self.formats.encode_entry(entry)
    }
}

/// Returns the subject that holds the rows of an account, address record or domain.
pub fn mail_subject(subject: &mailstore::command::Subject) -> Subject {
    let name = match subject {
        mailstore::command::Subject::Account(id) => [&[ACCOUNT][..], &id.0].concat(),
        mailstore::command::Subject::Address(address) => {
            [&[ADDRESS][..], address.as_str().as_bytes()].concat()
        }
        mailstore::command::Subject::Domain(id) => [&[DOMAIN][..], &id.0].concat(),
        mailstore::command::Subject::Header => return Subject::header(),
    };
    Subject::new(name).expect("invariant: an address is at most 320 bytes long")
}

// The first byte of a subject's name. Persisted in tables and snapshots.
const ACCOUNT: u8 = b'a';
const ADDRESS: u8 = b'@';
const DOMAIN: u8 = b'd';

/// Returns the account that a subject names, or `None` for any other subject.
pub fn account_of(subject: &Subject) -> Option<AccountId> {
    let id = subject.name().strip_prefix(&[ACCOUNT])?;
    id.try_into().ok().map(AccountId)
}

/// Returns the account, address record or domain that a subject names, or `None` for any other subject.
pub fn subject_of(subject: &Subject) -> Option<mailstore::command::Subject> {
    if let Some(account) = account_of(subject) {
        return Some(mailstore::command::Subject::Account(account));
    }
    if let Some(id) = subject.name().strip_prefix(&[DOMAIN]) {
        return Some(mailstore::command::Subject::Domain(mailstore::domain::DomainId(id.try_into().ok()?)));
    }
    let address = subject.name().strip_prefix(&[ADDRESS])?;
    let address = mailstore::address::Address::parse(std::str::from_utf8(address).ok()?)?;
    Some(mailstore::command::Subject::Address(address))
}

/// Identifies the rules of [`text_in_key`]. Encrypted tables that were written under others cannot be read.
pub const KEY_TEXT_VERSION: u32 = 2;

/// Returns the range of a row key that holds user text: an address, or the name of a mailbox, script or
/// annotation. The key may be truncated. A change needs a new [`KEY_TEXT_VERSION`].
pub fn text_in_key(key: &[u8]) -> Option<Range<usize>> {
    let name = name_in(key).filter(|name| !name.is_empty())?;
    match *key.get(name.start)? {
        ADDRESS => Some(name.start + 1..name.end),
        ACCOUNT => {
            let text = mailstore_engine::rows::text_in_key(key.get(name.end..)?)?;
            Some(name.end + text..usize::MAX)
        }
        _ => None,
    }
}

impl Group<MailMachine> {
    /// Returns up to `count_max` accounts of the group after `after`, in ascending order. The result may include
    /// accounts whose data has been deleted.
    pub async fn accounts(
        &self,
        after: Option<AccountId>,
        count_max: usize,
    ) -> Result<Vec<AccountId>, Error> {
        let subject = |id| mail_subject(&mailstore::command::Subject::Account(id));
        // The largest id has no successor, so nothing follows it.
        let first = match after {
            None => AccountId([0; 16]),
            Some(AccountId(id)) => match u128::from_be_bytes(id).checked_add(1) {
                Some(next) => AccountId(next.to_be_bytes()),
                None => return Ok(Vec::new()),
            },
        };
        let last = AccountId([u8::MAX; 16]);
        let found = self.subjects_between(subject(first), subject(last), count_max).await?;
        Ok(found.iter().filter_map(account_of).collect())
    }
}

fn blob_error(error: StoreError) -> MachineError {
    MachineError::InlineBlob(Box::new(error))
}

impl Machine for MailMachine {
    type Reply = Result<Reply, Rejection>;
    type Event = Event;
    type Entry = Entry;

    fn read(&self, entry: &Bytes) -> Result<(Subject, Entry), MachineError> {
        let entry = self.formats.decode_entry(entry.clone());
        let entry = entry.map_err(|error| MachineError::UnknownEntry(Box::new(error)))?;
        Ok((mail_subject(&entry.subject), entry))
    }

    fn cost(&self, entry: &Entry) -> CallCost {
        let messages = entry.command.messages_max();
        if messages.is_some_and(|count| count <= SHORT_MESSAGES_MAX) {
            CallCost::Short
        } else {
            CallCost::Long
        }
    }

    fn store_blobs(
        &self,
        group: GroupId,
        entries: &[&Entry],
        budget: CallCost,
    ) -> Result<bool, MachineError> {
        let inline_blobs: Vec<_> = entries.iter().flat_map(|entry| &entry.inline_blobs).collect();
        if inline_blobs.is_empty() {
            return Ok(true);
        }
        self.inline_blobs.store_blobs(group, &inline_blobs, budget).map_err(blob_error)
    }

    fn restore_blobs(&self, group: GroupId, entry: &Entry) -> Result<(), MachineError> {
        let kept = self.inline_blobs.restore_blobs(group, &entry.inline_blobs);
        kept.map_err(blob_error)
    }

    fn sync_blobs(&self) -> Result<(), MachineError> {
        self.inline_blobs.sync_blobs().map_err(blob_error)
    }

    fn apply(
        &self,
        at: LogPosition,
        entry: Entry,
        rows: &mut SubjectRows<'_>,
    ) -> Result<Applied<Self::Reply, Event>, MachineError> {
        let header = rows.header();
        match mailstore_engine::apply_in_group(&header, rows, at.index, &entry) {
            Ok(applied) => Ok(Applied { reply: applied.reply, events: applied.events }),
            Err(TableError::Corrupt(error)) => Err(MachineError::DamagedRows(Box::new(error))),
            Err(TableError::Engine(error)) => Err(match rows.take_failure().or(header.take_failure()) {
                Some(failure) => MachineError::Engine(failure),
                None => MachineError::DamagedRows(Box::new(error)),
            }),
        }
    }

    fn publish(&self, events: Vec<Event>) {
        self.events.publish(events);
    }
}

impl ReadRows for SubjectRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        SubjectRows::get(self, key).map_err(|error| RowsError(error.to_string()))
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError> {
        let start = Bound::Included(start);
        let end = Bound::Excluded(end);
        SubjectRows::scan(self, start, end, visit).map_err(|error| RowsError(error.to_string()))
    }
}

impl Rows for SubjectRows<'_> {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        SubjectRows::put(self, &key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        SubjectRows::delete(self, &key);
    }
}
