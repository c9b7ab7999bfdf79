//! Reads encrypted rows in plaintext key order.

use std::collections::VecDeque;
use std::iter::Peekable;

use super::EncryptedTable;
use crate::KvError;
use crate::engine::Table;
use crate::range::{Direction, KeyRange, Row, Rows};

impl EncryptedTable {
    /// Returns the decrypted rows of a range; `read` fetches the stored ones.
    pub(super) fn rows<'r>(
        &'r self,
        range: &KeyRange,
        direction: Direction,
        read: impl FnOnce(&KeyRange) -> Result<Rows<'r>, KvError>,
    ) -> Result<Rows<'r>, KvError> {
        if let Some(stored) = self.codec.exact_range(range) {
            let rows = read(&stored)?;
            return Ok(Box::new(rows.map(move |row| self.open(&row?))));
        }
        let rows = read(&self.codec.covering_range(range))?;
        Ok(Box::new(SortedRows {
            table: self,
            rows: rows.peekable(),
            range: range.clone(),
            direction,
            next: VecDeque::new(),
        }))
    }

    fn open(&self, stored: &Row) -> Result<Row, KvError> {
        self.codec.open(stored).ok_or_else(|| self.lost.lose(self.shard()))
    }
}

/// Sorts runs of rows whose keys differ only in their text.
struct SortedRows<'r> {
    table: &'r EncryptedTable,
    rows: Peekable<Rows<'r>>,
    range: KeyRange,
    direction: Direction,
    next: VecDeque<Row>,
}

impl SortedRows<'_> {
    /// Decrypts and sorts a row and all following rows with the same prefix before the text.
    fn take_neighbours(&mut self, first: &Row, before: &[u8]) -> Result<(), KvError> {
        let is_neighbour =
            |row: &Result<Row, KvError>| row.as_ref().is_ok_and(|row| row.key.starts_with(before));
        let mut found = vec![self.table.open(first)?];
        while let Some(row) = self.rows.next_if(is_neighbour) {
            found.push(self.table.open(&row?)?);
        }
        found.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        if self.direction == Direction::Reverse {
            found.reverse();
        }
        self.next = found.into();
        Ok(())
    }
}

impl Iterator for SortedRows<'_> {
    type Item = Result<Row, KvError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(row) = self.next.pop_front() {
                return Some(Ok(row));
            }
            let stored = match self.rows.next()? {
                Ok(stored) => stored,
                Err(error) => return Some(Err(error)),
            };
            let before = self.table.codec.before_text(&stored.key).map(<[u8]>::to_vec);
            let taken = match before {
                Some(before) => self.take_neighbours(&stored, &before),
                None => self.table.open(&stored).map(|row| self.next.push_back(row)),
            };
            if let Err(error) = taken {
                return Some(Err(error));
            }
            // The underlying scan covers more than the requested range.
            self.next.retain(|row| self.range.contains(&row.key));
        }
    }
}
