//! Reads a point-in-time image of one subject in chunks while later batches are applied.
//!
//! The engine has no multi-version reads, so a row that has not been read yet is saved before a batch overwrites it.
//! Rows that have been read may change freely.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use kv::{Batch, Direction, KeyRange, KvError, Row, Table};

/// Some rows of a subject, with keys relative to it.
#[derive(Debug)]
pub(crate) struct CapturedRows {
    pub(crate) rows: Vec<Row>,
    pub(crate) is_last: bool,
}

/// A subject that is being read.
pub(super) struct Capture {
    prefix: Vec<u8>,
    // The range still to be read. It starts after the last key read, or initially at the prefix, inclusive because a
    // row's own key may be empty.
    rest: KeyRange,
    // Original values of overwritten rows in that range; `None` if the row did not exist.
    before: BTreeMap<Bytes, Option<Bytes>>,
}

impl Capture {
    pub(super) fn new(prefix: Vec<u8>) -> Self {
        let rest = KeyRange::prefix(&prefix);
        Self { prefix, rest, before: BTreeMap::new() }
    }

    /// Saves the rows that `batch` is about to overwrite.
    pub(super) fn save_originals(&mut self, table: &dyn Table, batch: &Batch) -> Result<(), KvError> {
        for (key, _) in batch.changes(&self.rest, Direction::Forward) {
            if !self.before.contains_key(key) {
                self.before.insert(key.clone(), table.get(key)?);
            }
        }
        if batch.clears_any() {
            for row in table.range(&self.rest, Direction::Forward)? {
                let row = row?;
                if batch.clears(&row.key) {
                    self.before.entry(row.key).or_insert(Some(row.value));
                }
            }
        }
        Ok(())
    }

    /// Returns the next rows with their original values, up to about `bytes_max`.
    pub(super) fn advance(&mut self, table: &dyn Table, bytes_max: usize) -> Result<CapturedRows, KvError> {
        let (mut found, reached) = self.read_live(table, bytes_max)?;
        let is_last = reached.is_none();
        let unread = match &reached {
            Some(key) => self.before.split_off(key),
            None => BTreeMap::new(),
        };
        let mut saved = std::mem::replace(&mut self.before, unread);
        if let Some(key) = &reached {
            // `split_off` puts the key itself in the unread half, but it has been read.
            saved.extend(self.before.remove_entry(key));
            self.rest = KeyRange::between(Bound::Excluded(key), self.rest.to());
        }
        for (key, value) in saved {
            match value {
                Some(value) => found.insert(key, value),
                None => found.remove(&key),
            };
        }
        let prefix = self.prefix.len();
        let rows = found.into_iter().map(|(key, value)| Row { key: key.slice(prefix..), value });
        Ok(CapturedRows { rows: rows.collect(), is_last })
    }

    /// Reads the current rows. Also returns the last key read, or `None` at the end of the subject.
    fn read_live(&self, table: &dyn Table, bytes_max: usize) -> Result<LiveRows, KvError> {
        let mut found = BTreeMap::new();
        let mut bytes = 0;
        for row in table.range(&self.rest, Direction::Forward)? {
            let row = row?;
            bytes += row.key.len() + row.value.len();
            let key = row.key.clone();
            found.insert(row.key, row.value);
            if bytes >= bytes_max {
                return Ok((found, Some(key)));
            }
        }
        Ok((found, None))
    }
}

type LiveRows = (BTreeMap<Bytes, Bytes>, Option<Bytes>);
