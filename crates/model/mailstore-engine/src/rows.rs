//! The key-value interface through which `apply` and the readers access the model's rows.
//!
//! A key is relative to one account or address record; the implementor of [`Rows`] prefixes it with group and subject.
//! The row format is private to this crate.

mod chunks;
mod memory;
mod overlay;

use bytes::Bytes;

pub use crate::layout::key::kind::ROW_KINDS;
pub use chunks::into_chunks;
pub use mailstore::error::RowsError;
pub use memory::MemoryRows;
pub(crate) use overlay::{Overlay, Writes};

/// Returns the offset at which user-supplied text starts in a row key, if it has any. That text extends to the end of
/// the key. Everything else in keys is numbers, ids and protocol-defined names.
#[must_use]
pub fn text_in_key(key: &[u8]) -> Option<usize> {
    crate::layout::key::text_in(key)
}

/// Returns whether a slot move copies the row with this key.
#[must_use]
pub fn is_copied(key: &[u8]) -> bool {
    crate::layout::key::is_copied(key)
}

/// Returns whether a row is part of an account's history, which backups leave out. No other row and no reply depends on it.
#[must_use]
pub fn is_of_history(key: &[u8]) -> bool {
    let range = crate::layout::key::all_history();
    *range.start <= *key && *key < *range.end
}

/// Removes the packs from a copy of an account whose bodies are all on the nodes again.
pub fn forget_packs(rows: &mut dyn Rows) -> Result<(), mailstore::TableError> {
    let packs = crate::layout::key::all_packs();
    Ok(rows.delete_range(&packs.start, &packs.end)?)
}

/// Reads rows of one subject.
pub trait ReadRows {
    /// Returns the value at `key`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError>;

    /// Calls `visit` with each row from `start` (included) to `end` (excluded), ascending, until it returns `false`.
    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError>;
}

/// Reads and writes rows of one subject. Reads see earlier writes of the same entry.
pub trait Rows: ReadRows {
    /// Sets the value at `key`.
    fn put(&mut self, key: Vec<u8>, value: Bytes);

    /// Removes the value at `key`, if there is one.
    fn delete(&mut self, key: Vec<u8>);

    /// Removes all values from `start` (included) to `end` (excluded).
    fn delete_range(&mut self, start: &[u8], end: &[u8]) -> Result<(), RowsError> {
        let mut keys = Vec::new();
        self.scan(start, end, &mut |key, _| {
            keys.push(key.to_vec());
            true
        })?;
        keys.into_iter().for_each(|key| self.delete(key));
        Ok(())
    }
}
