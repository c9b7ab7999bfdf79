//! Content-defined chunking of an account's rows or a group's header, so that unchanged rows yield unchanged items.

use bytes::Bytes;
use mailstore_engine::rows::{MemoryRows, Rows};
use prost::Message;

/// Minimum item size in bytes.
const ITEM_BYTES_MIN: usize = 16 * 1024;
/// An item always ends once it reaches this size in bytes.
const ITEM_BYTES_MAX: usize = 256 * 1024;
/// Between the limits, one in this many keys ends an item, chosen by hash. Adding or removing a row thus changes one
/// item.
const BOUNDARY_INTERVAL: u8 = 8;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireRows {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<WireRow>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WireRow {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

impl WireRows {
    pub(crate) fn of(rows: impl IntoIterator<Item = (Bytes, Bytes)>) -> Self {
        let rows = rows.into_iter().map(|(key, value)| WireRow { key, value });
        Self { rows: rows.collect() }
    }

    pub(crate) fn add_to(self, rows: &mut MemoryRows) {
        for WireRow { key, value } in self.rows {
            rows.put(key.to_vec(), value);
        }
    }
}

/// Splits rows, sorted by key, into items.
pub(crate) fn chunk(rows: Vec<(Bytes, Bytes)>) -> Vec<Bytes> {
    let mut items = Vec::new();
    let mut item = Vec::new();
    let mut bytes = 0;
    for (key, value) in rows {
        bytes += key.len() + value.len();
        let ends =
            bytes >= ITEM_BYTES_MIN && blake3::hash(&key).as_bytes()[0].is_multiple_of(BOUNDARY_INTERVAL);
        item.push((key, value));
        if ends || bytes >= ITEM_BYTES_MAX {
            items.push(std::mem::take(&mut item));
            bytes = 0;
        }
    }
    items.push(item);
    let full = items.into_iter().filter(|item| !item.is_empty());
    full.map(|item| WireRows::of(item).encode_to_vec().into()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn rows(numbers: impl IntoIterator<Item = u32>) -> Vec<(Bytes, Bytes)> {
        let row = |number: u32| {
            let value = blake3::hash(&number.to_be_bytes()).as_bytes().repeat(30);
            (Bytes::copy_from_slice(&number.to_be_bytes()), value.into())
        };
        numbers.into_iter().map(row).collect()
    }

    #[test]
    fn items_hold_all_rows() {
        assert_eq!(chunk(Vec::new()), Vec::<Bytes>::new());
        let mut back = MemoryRows::new();
        let items = chunk(rows(0..2_000));
        assert!(items.iter().all(|item| item.len() < 2 * ITEM_BYTES_MAX));
        for item in items {
            WireRows::decode(item).expect("rows").add_to(&mut back);
        }
        let back: Vec<_> = back.iter().map(|(key, value)| (key.to_vec(), value.clone())).collect();
        let expected = rows(0..2_000).into_iter().map(|(key, value)| (key.to_vec(), value));
        assert_eq!(back, expected.collect::<Vec<_>>());
    }

    #[test]
    fn removing_a_row_changes_few_items() {
        let before: BTreeSet<Bytes> = chunk(rows(0..4_000)).into_iter().collect();
        let after: BTreeSet<Bytes> = chunk(rows((0..4_000).filter(|n| *n != 700))).into_iter().collect();
        assert!(before.len() > 40, "{}", before.len());
        assert!(after.difference(&before).count() <= 3);
    }
}
