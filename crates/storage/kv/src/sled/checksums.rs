//! An order-independent checksum of each table's rows, updated in the batch that changes them.
//!
//! sled's own checksums detect most corruption, but a corrupt file may also open with some rows missing. After a clean
//! shutdown the files' fingerprint detects that. After a kill there is no fingerprint, so a table's checksum is
//! verified before its first read: an older state of a table is harmless, an inconsistent one is not.
//!
//! ```text
//! 00 table        the checksum of the table's rows
//! 01 table key    a row
//! ```

use std::collections::BTreeSet;

use xxhash_rust::xxh3::Xxh3;

use super::scan::Scan;
use crate::engine::TableId;

const SUM: u8 = 0;
const ROW: u8 = 1;
const TABLE_BYTES: usize = 9;

/// The prefix of every key of a table.
pub(super) type Prefix = [u8; TABLE_BYTES];

/// Returns the prefix of a table's rows.
pub(super) fn row_prefix(table: TableId) -> Prefix {
    let mut prefix = [ROW; TABLE_BYTES];
    let (_, number) = prefix.split_at_mut(1);
    number.copy_from_slice(&table.get().to_be_bytes());
    prefix
}

/// A table's row count and the order-independent sum of its row hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Checksum {
    rows: u64,
    hash: u128,
}

impl Checksum {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        self.rows = self.rows.wrapping_add(1);
        self.hash = self.hash.wrapping_add(hash(key, value));
    }

    fn subtract(&mut self, key: &[u8], value: &[u8]) {
        self.rows = self.rows.wrapping_sub(1);
        self.hash = self.hash.wrapping_sub(hash(key, value));
    }

    fn encode(self) -> Vec<u8> {
        [&self.rows.to_be_bytes()[..], &self.hash.to_be_bytes()].concat()
    }

    fn decode(row: &[u8]) -> sled::Result<Self> {
        let (rows, hash) = row.split_first_chunk().ok_or_else(invalid_checksum)?;
        Ok(Self {
            rows: u64::from_be_bytes(*rows),
            hash: u128::from_be_bytes(hash.try_into().map_err(|_| invalid_checksum())?),
        })
    }
}

/// Applies changes to one table, given as distinct full keys, together with its new checksum. The caller must exclude
/// concurrent writes to the table.
pub(super) fn apply(
    db: &sled::Db,
    prefix: &Prefix,
    changes: Vec<(sled::IVec, Option<sled::IVec>)>,
) -> sled::Result<()> {
    let mut sum = stored(db, prefix)?;
    let mut batch = sled::Batch::default();
    for (key, value) in changes {
        if let Some(old) = db.get(&key)? {
            sum.subtract(&key, &old);
        }
        match value {
            Some(value) => {
                sum.add(&key, &value);
                batch.insert(key, value);
            }
            None => batch.remove(key),
        }
    }
    batch.insert(&of_kind(SUM, prefix), sum.encode());
    db.apply_batch(batch)
}

/// Reads every row of a table and returns whether they match its checksum. The caller must exclude concurrent writes to
/// the table.
pub(super) fn verify(db: &sled::Db, prefix: &Prefix) -> sled::Result<bool> {
    let mut rest = stored(db, prefix)?;
    for row in Scan::prefix(db, prefix) {
        let (key, value) = row?;
        rest.subtract(&key, &value);
        crate::progress::record(key.len() + value.len());
    }
    Ok(rest == Checksum::default())
}

/// Returns the tables whose checksum says that they have rows.
pub(super) fn tables_with_rows(db: &sled::Db) -> sled::Result<BTreeSet<Prefix>> {
    let mut tables = BTreeSet::new();
    for row in db.scan_prefix([SUM]) {
        let (key, value) = row?;
        let table = key.first_chunk().ok_or_else(invalid_checksum)?;
        if Checksum::decode(&value)? != Checksum::default() {
            tables.insert(of_kind(ROW, table));
        }
    }
    Ok(tables)
}

/// Returns a table's stored checksum.
fn stored(db: &sled::Db, prefix: &Prefix) -> sled::Result<Checksum> {
    let row = db.get(of_kind(SUM, prefix))?;
    row.map_or(Ok(Checksum::default()), |row| Checksum::decode(&row))
}

fn hash(key: &[u8], value: &[u8]) -> u128 {
    let mut hash = Xxh3::new();
    hash.update(&key.len().to_le_bytes());
    hash.update(key);
    hash.update(value);
    hash.digest128()
}

/// Returns the prefix of the same table for keys of another kind.
fn of_kind(kind: u8, prefix: &Prefix) -> Prefix {
    let mut other = *prefix;
    let [first, ..] = &mut other;
    *first = kind;
    other
}

fn invalid_checksum() -> sled::Error {
    sled::Error::ReportableBug("a table's stored checksum is corrupt".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(table: u64, name: &str) -> sled::IVec {
        [&row_prefix(TableId::new(table))[..], name.as_bytes()].concat().into()
    }

    fn filled() -> sled::Db {
        let db = sled::Config::new().temporary(true).open().expect("a temporary database");
        for table in [1, 2] {
            let change = |name: &str, value: Option<&str>| (key(table, name), value.map(sled::IVec::from));
            let prefix = row_prefix(TableId::new(table));
            apply(&db, &prefix, vec![change("a", Some("1")), change("b", Some("2"))]).expect("applied");
            apply(&db, &prefix, vec![change("a", Some("3")), change("b", None), change("c", None)])
                .expect("applied");
        }
        db
    }

    /// Returns whether each of tables 1 to 3 matches its checksum.
    fn verified(db: &sled::Db) -> [bool; 3] {
        [1, 2, 3].map(|table| verify(db, &row_prefix(TableId::new(table))).expect("read"))
    }

    #[test]
    fn checksum_matches_after_any_sequence_of_changes() {
        let db = filled();
        let tables = [1, 2].map(|table| row_prefix(TableId::new(table)));
        assert_eq!(verified(&db), [true; 3]);
        assert_eq!(tables_with_rows(&db).expect("read"), BTreeSet::from(tables));
        apply(&db, &tables[0], vec![(key(1, "a"), None)]).expect("applied");
        assert_eq!(verified(&db), [true; 3]);
        assert_eq!(tables_with_rows(&db).expect("read"), BTreeSet::from([tables[1]]));
    }

    type Damage = fn(&sled::Db) -> sled::Result<Option<sled::IVec>>;

    #[test]
    fn missing_changed_or_extra_row_is_detected() {
        let damages: [(u64, Damage); 5] = [
            (1, |db| db.remove(key(1, "a"))),
            (2, |db| db.insert(key(2, "a"), "4")),
            (2, |db| db.insert(key(2, "z"), "")),
            (3, |db| db.insert(key(3, "z"), "")),
            (2, |db| db.remove(of_kind(SUM, &row_prefix(TableId::new(2))))),
        ];
        for (number, (table, damage)) in damages.into_iter().enumerate() {
            let db = filled();
            damage(&db).expect("damaged");
            assert_eq!(verified(&db), [1, 2, 3].map(|other| other != table), "damage {number}");
        }
    }
}
