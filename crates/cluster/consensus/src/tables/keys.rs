//! The keys of a group's rows.
//!
//! ```text
//! 00                          the applied state
//! 01 length name              index of the entry that last changed the subject
//! 02 length name key          a row of the state machine
//! ```
//! The length is two bytes, big-endian, so that the rows of different subjects never interleave.

use std::ops::Range;

use bytes::Bytes;

use crate::machine::Subject;
use crate::wire::DecodeError;

pub(super) const APPLIED: &[u8] = &[0];
const SUBJECT: u8 = 1;
pub(super) const SUBJECTS: &[u8] = &[SUBJECT];
const ROWS: u8 = 2;

/// Returns the key of a subject's last-modified index.
pub(super) fn subject(subject: &Subject) -> Vec<u8> {
    named(SUBJECT, subject)
}

/// Returns the prefix of a subject's rows.
pub(super) fn rows(subject: &Subject) -> Vec<u8> {
    named(ROWS, subject)
}

/// Parses the key of a subject's last-modified index; `None` for the header's.
pub(super) fn parse_subject(key: &Bytes) -> Result<Option<Subject>, DecodeError> {
    let name = key.get(3..).ok_or(DecodeError::Encoding("a subject's key"))?;
    if name.is_empty() {
        return Ok(None);
    }
    let name = key.slice_ref(name);
    Subject::new(name).map(Some).ok_or(DecodeError::Encoding("a subject's key"))
}

/// Returns the range of the subject's name in a key, which may be truncated inside the name.
pub(crate) fn name_in(key: &[u8]) -> Option<Range<usize>> {
    let (kind, rest) = key.split_first()?;
    let length = usize::from(u16::from_be_bytes(*rest.first_chunk()?));
    matches!(*kind, SUBJECT | ROWS).then_some(3..3 + length)
}

pub(super) fn encode_index(index: u64) -> Vec<u8> {
    index.to_be_bytes().to_vec()
}

pub(super) fn decode_index(row: &[u8]) -> Result<u64, DecodeError> {
    row.try_into().map(u64::from_be_bytes).map_err(|_| DecodeError::Encoding("a subject's index"))
}

fn named(kind: u8, subject: &Subject) -> Vec<u8> {
    let name = subject.name();
    let length = u16::try_from(name.len()).expect("invariant: a subject's name is at most 512 bytes");
    let mut key = Vec::with_capacity(3 + name.len());
    key.push(kind);
    key.extend_from_slice(&length.to_be_bytes());
    key.extend_from_slice(name);
    key
}
