//! Changes on top of rows that stay as they are, for work that may be discarded.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::{ReadRows, Rows, RowsError};

/// The new value of each changed row; `None` if it is deleted.
pub(crate) type Writes = BTreeMap<Vec<u8>, Option<Bytes>>;

pub(crate) struct Overlay<'a> {
    base: &'a dyn ReadRows,
    pub(crate) writes: Writes,
}

impl<'a> Overlay<'a> {
    pub(crate) fn on(base: &'a dyn ReadRows) -> Self {
        let writes = Writes::new();
        Self { base, writes }
    }
}

impl ReadRows for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowsError> {
        if start >= end {
            return Ok(());
        }
        let bounds = (Bound::Included(start), Bound::Excluded(end));
        let mut written = self.writes.range::<[u8], _>(bounds).peekable();
        let mut goes_on = true;
        self.base.scan(start, end, &mut |key, value| {
            let mut is_replaced = false;
            while goes_on && let Some((own, value)) = written.next_if(|(own, _)| own.as_slice() <= key) {
                is_replaced = own == key;
                goes_on = value.as_ref().is_none_or(|value| visit(own, value));
            }
            goes_on = goes_on && (is_replaced || visit(key, value));
            goes_on
        })?;
        while goes_on && let Some((own, value)) = written.next() {
            goes_on = value.as_ref().is_none_or(|value| visit(own, value));
        }
        Ok(())
    }
}

impl Rows for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.writes.insert(key, Some(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.writes.insert(key, None);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::rows::MemoryRows;

    fn write(rows: &mut dyn Rows, changes: &[(u8, Option<u8>)]) {
        for (key, value) in changes {
            match value {
                Some(value) => rows.put(vec![*key], vec![*value].into()),
                None => rows.delete(vec![*key]),
            }
        }
    }

    fn read(rows: &dyn ReadRows, (start, end): (u8, u8), count: usize) -> Vec<(Vec<u8>, Option<Bytes>)> {
        let mut found = vec![(vec![start], rows.get(&[start]).expect("a row"))];
        let scanned = rows.scan(&[start], &[end], &mut |key, value| {
            found.push((key.to_vec(), Some(value.clone())));
            found.len() <= count
        });
        scanned.expect("a scan");
        found
    }

    proptest! {
        #[test]
        fn it_reads_like_rows_that_have_the_changes(
            before in vec((0..12_u8, any::<Option<u8>>()), 0..12),
            after in vec((0..12_u8, any::<Option<u8>>()), 0..12),
            range in (0..13_u8, 0..13_u8),
            count in 1..12_usize,
        ) {
            let mut base = MemoryRows::new();
            write(&mut base, &before);
            let mut changed = base.clone();
            write(&mut changed, &after);
            let mut overlay = Overlay::on(&base);
            write(&mut overlay, &after);
            prop_assert_eq!(read(&overlay, range, count), read(&changed, range, count));
        }
    }
}
