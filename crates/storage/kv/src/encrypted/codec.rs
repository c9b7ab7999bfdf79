//! Converts between plaintext keys and their stored, encrypted form.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::{KEY_TEXT_OVERHEAD_BYTES, KeyTextLocator, RowCipher};
use crate::range::{KeyRange, Row, prefix_end};

/// Encodes and decodes the keys of one table.
pub(super) struct KeyCodec {
    pub(super) cipher: Arc<dyn RowCipher>,
    text_in: KeyTextLocator,
}

/// A key split around its user text.
struct KeyParts<'k> {
    before: &'k [u8],
    text: &'k [u8],
    after: &'k [u8],
    /// Whether the text is certainly complete.
    is_whole: bool,
}

impl KeyCodec {
    pub(super) fn new(cipher: Arc<dyn RowCipher>, text_in: KeyTextLocator) -> Self {
        Self { cipher, text_in }
    }

    /// Splits a key that contains user text, which is `overhead` bytes longer than its plaintext.
    fn parts<'k>(&self, key: &'k [u8], overhead: usize) -> Option<KeyParts<'k>> {
        let part = (self.text_in)(key)?;
        let end = part.end.saturating_add(overhead);
        let (before, from) = key.split_at_checked(part.start)?;
        let (text, after) = from.split_at((end - part.start).min(from.len()));
        (!text.is_empty()).then_some(KeyParts { before, text, after, is_whole: key.len() >= end })
    }

    /// Returns the stored form of a complete key.
    pub(super) fn stored_key(&self, key: &[u8]) -> Vec<u8> {
        match self.parts(key, 0) {
            Some(parts) => {
                [parts.before, self.cipher.encrypt_key_text(parts.text).as_slice(), parts.after].concat()
            }
            None => key.to_vec(),
        }
    }

    /// Returns the stored form of a key prefix; `None` if it ends inside a text.
    pub(super) fn stored_prefix(&self, prefix: &[u8]) -> Option<Vec<u8>> {
        match self.parts(prefix, 0) {
            Some(parts) if !parts.is_whole => None,
            Some(_) | None => Some(self.stored_key(prefix)),
        }
    }

    /// Decrypts a row; `None` if authentication fails.
    pub(super) fn open(&self, stored: &Row) -> Option<Row> {
        let key = match self.parts(&stored.key, KEY_TEXT_OVERHEAD_BYTES) {
            Some(parts) => {
                let text = self.cipher.decrypt_key_text(parts.text)?;
                Bytes::from([parts.before, text.as_slice(), parts.after].concat())
            }
            None => stored.key.clone(),
        };
        let value = self.cipher.open(&key, &stored.value)?;
        Some(Row { key, value })
    }

    /// Returns the part of a stored key before its text, if it has any text.
    pub(super) fn before_text<'k>(&self, stored_key: &'k [u8]) -> Option<&'k [u8]> {
        self.parts(stored_key, KEY_TEXT_OVERHEAD_BYTES).map(|parts| parts.before)
    }

    /// Returns the stored range that holds exactly the rows of `range` in order, if they all share the same text.
    pub(super) fn exact_range(&self, range: &KeyRange) -> Option<KeyRange> {
        let from = key_of(range.from())?;
        let parts = self.parts(from, 0).filter(|parts| parts.is_whole)?;
        let (common, _) = from.split_at(from.len() - parts.after.len());
        let stored = self.stored_key(common);
        let join = |key: &[u8]| [stored.as_slice(), key.get(common.len()..).unwrap_or_default()].concat();
        let from = range.from().map(join);
        let to = match range.to() {
            Bound::Included(key) | Bound::Excluded(key) if key.starts_with(common) => range.to().map(join),
            to if to == prefix_end(common).as_ref().map(Vec::as_slice) => prefix_end(&stored),
            _ => return None,
        };
        let from = from.as_ref().map(Vec::as_slice);
        let to = to.as_ref().map(Vec::as_slice);
        Some(KeyRange::between(from, to))
    }

    /// Returns a stored range that covers all rows of `range`, and possibly others.
    pub(super) fn covering_range(&self, range: &KeyRange) -> KeyRange {
        let before = |bound| self.parts(key_of(bound)?, 0).map(|parts| parts.before);
        let from = before(range.from()).map_or(range.from(), Bound::Included);
        let after = before(range.to()).map(prefix_end);
        let to = after.as_ref().map_or(range.to(), |end| end.as_ref().map(Vec::as_slice));
        KeyRange::between(from, to)
    }
}

fn key_of(bound: Bound<&[u8]>) -> Option<&[u8]> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
    }
}
