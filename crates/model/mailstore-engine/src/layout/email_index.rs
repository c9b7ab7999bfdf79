//! The rows of the index for JMAP, and of its log.

use bytes::Bytes;
use mailstore::emails::index::{Change, IndexHeader, IndexedEmail, IndexedMailbox, Stamp};
use mailstore::emails::{State, States};
use mailstore::error::DecodeError;
use mailstore::ids::MailboxId;
use mailstore::message::{EmailId, ThreadId};

use super::packing::{Reader, Writer};

const VERSION: u8 = 1;
const EMAIL_BYTES: usize = 33;

pub(crate) fn encode_header(header: &IndexHeader) -> Bytes {
    let mut writer = Writer::new(VERSION, 128);
    writer.number(header.version.0);
    writer.number(header.previous.0);
    writer.number(header.is_complete.into());
    for states in [header.states, header.floors] {
        for state in [states.mailbox, states.thread, states.email, states.delivery] {
            writer.number(state.0);
        }
    }
    writer.number(header.changes);
    writer.bytes(&header.upload_key);
    writer.finish()
}

pub(crate) fn decode_header(bytes: &[u8]) -> Result<IndexHeader, DecodeError> {
    let mut reader = Reader::new(VERSION, bytes)?;
    let header = IndexHeader {
        version: State(reader.number()?),
        previous: State(reader.number()?),
        is_complete: reader.number()? != 0,
        states: read_states(&mut reader)?,
        floors: read_states(&mut reader)?,
        changes: reader.number()?,
        upload_key: reader.array()?,
    };
    reader.finish().map(|()| header)
}

fn read_states(reader: &mut Reader<'_>) -> Result<States, DecodeError> {
    Ok(States {
        mailbox: State(reader.number()?),
        thread: State(reader.number()?),
        email: State(reader.number()?),
        delivery: State(reader.number()?),
    })
}

pub(crate) fn encode_emails(emails: impl ExactSizeIterator<Item = IndexedEmail>) -> Bytes {
    let mut writer = Writer::new(VERSION, 1 + EMAIL_BYTES * emails.len());
    for email in emails {
        writer.bytes(&email.id.0);
        writer.bytes(&email.stamp.thread.0);
        writer.number(email.stamp.has_attachment.into());
        writer.bytes(&email.digest.to_le_bytes());
    }
    writer.finish()
}

pub(crate) fn decode_emails(bytes: &[u8]) -> Result<Vec<IndexedEmail>, DecodeError> {
    decode_list(Reader::new(VERSION, bytes)?, |reader| {
        Ok(IndexedEmail {
            id: EmailId(reader.array()?),
            stamp: Stamp { thread: ThreadId(reader.array()?), has_attachment: reader.number()? != 0 },
            digest: u64::from_le_bytes(reader.array()?),
        })
    })
}

pub(crate) fn encode_mailboxes(mailboxes: &[IndexedMailbox]) -> Bytes {
    let mut writer = Writer::new(VERSION, 1 + 20 * mailboxes.len());
    for mailbox in mailboxes {
        writer.number(mailbox.id.0.into());
        writer.bytes(&mailbox.digest.to_le_bytes());
        writer.bytes(&mailbox.counts_digest.to_le_bytes());
    }
    writer.finish()
}

pub(crate) fn decode_mailboxes(bytes: &[u8]) -> Result<Vec<IndexedMailbox>, DecodeError> {
    decode_list(Reader::new(VERSION, bytes)?, |reader| {
        Ok(IndexedMailbox {
            id: MailboxId(reader.number32()?),
            digest: u64::from_le_bytes(reader.array()?),
            counts_digest: u64::from_le_bytes(reader.array()?),
        })
    })
}

/// The thread of a Message-ID.
pub(crate) struct ThreadLink {
    pub(crate) id: ThreadId,
    pub(crate) thread: ThreadId,
}

pub(crate) fn encode_links(links: &[ThreadLink]) -> Bytes {
    let mut writer = Writer::new(VERSION, 1 + size_of_val(links));
    for link in links {
        writer.bytes(&link.id.0);
        writer.bytes(&link.thread.0);
    }
    writer.finish()
}

pub(crate) fn decode_links(bytes: &[u8]) -> Result<Vec<ThreadLink>, DecodeError> {
    decode_list(Reader::new(VERSION, bytes)?, |reader| {
        Ok(ThreadLink { id: ThreadId(reader.array()?), thread: ThreadId(reader.array()?) })
    })
}

/// Encodes changes with consecutive numbers.
pub(crate) fn encode_changes(first: State, changes: &[Change]) -> Bytes {
    let mut writer = Writer::new(VERSION, 10 + Change::BYTES * changes.len());
    writer.number(first.0);
    changes.iter().for_each(|change| writer.bytes(&change.to_bytes()));
    writer.finish()
}

pub(crate) fn decode_changes(bytes: &[u8]) -> Result<Vec<(State, Change)>, DecodeError> {
    let mut reader = Reader::new(VERSION, bytes)?;
    let mut next = reader.number()?;
    decode_list(reader, |reader| {
        let change = Change::from_bytes(&reader.array::<{ Change::BYTES }>()?);
        let number = State(next);
        next = next.saturating_add(1);
        Ok((number, change.ok_or(DecodeError::Invalid("change"))?))
    })
}

fn decode_list<T>(
    mut reader: Reader<'_>,
    mut read: impl FnMut(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let mut list = Vec::new();
    while !reader.is_empty() {
        list.push(read(&mut reader)?);
    }
    Ok(list)
}
