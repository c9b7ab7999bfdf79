//! Key ranges, rows and scan direction.

use std::ops::{Bound, RangeBounds};

use bytes::Bytes;

use crate::KvError;

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The key, without any prefix that the engine adds.
    pub key: Bytes,
    /// The value, as it was put.
    pub value: Bytes,
}

/// Rows in key order, read as the iterator advances. It ends after the first error.
pub type Rows<'a> = Box<dyn Iterator<Item = Result<Row, KvError>> + 'a>;

/// The order in which a range is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Smallest key first.
    Forward,
    /// Largest key first.
    Reverse,
}

/// A lower and an upper bound, borrowed.
pub(crate) type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// A contiguous range of keys, ordered as unsigned bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    from: Bound<Vec<u8>>,
    to: Bound<Vec<u8>>,
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> Self {
        Self { from: Bound::Unbounded, to: Bound::Unbounded }
    }

    /// Returns the range of the keys that start with `prefix`.
    pub fn prefix(prefix: &[u8]) -> Self {
        Self { from: Bound::Included(prefix.to_vec()), to: prefix_end(prefix) }
    }

    /// Returns the range between two bounds. It is empty if `from` is greater than `to`.
    pub fn between(from: Bound<&[u8]>, to: Bound<&[u8]>) -> Self {
        Self { from: from.map(<[u8]>::to_vec), to: to.map(<[u8]>::to_vec) }
    }

    /// Returns the lower bound.
    pub fn from(&self) -> Bound<&[u8]> {
        self.from.as_ref().map(Vec::as_slice)
    }

    /// Returns the upper bound.
    pub fn to(&self) -> Bound<&[u8]> {
        self.to.as_ref().map(Vec::as_slice)
    }

    /// Returns whether the range contains a key.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        RangeBounds::<[u8]>::contains(&(self.from(), self.to()), key)
    }

    /// Returns the bounds, or `None` if the range is empty.
    ///
    /// `BTreeMap::range` and sled panic on inverted bounds, so every engine checks this first.
    pub(crate) fn bounds(&self) -> Option<Bounds<'_>> {
        let crossed = match (self.from(), self.to()) {
            (Bound::Included(from), Bound::Included(to)) => from > to,
            (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(to))
            | (Bound::Excluded(from), Bound::Included(to)) => from >= to,
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        };
        (!crossed).then(|| (self.from(), self.to()))
    }

    /// Returns the same range with each key prefixed by `table`, for engines that share one key space.
    pub(crate) fn within(&self, table: &[u8]) -> Self {
        let join = |key: &[u8]| [table, key].concat();
        Self {
            from: match self.from() {
                Bound::Unbounded => Bound::Included(table.to_vec()),
                bound => bound.map(join),
            },
            to: match self.to() {
                Bound::Unbounded => prefix_end(table),
                bound => bound.map(join),
            },
        }
    }
}

/// Returns the upper bound of the keys that start with `prefix`.
pub(crate) fn prefix_end(prefix: &[u8]) -> Bound<Vec<u8>> {
    let kept = prefix.iter().rposition(|byte| *byte != u8::MAX);
    let Some((last, head)) = kept.and_then(|at| prefix.get(..=at)).and_then(<[u8]>::split_last) else {
        return Bound::Unbounded;
    };
    let mut end = head.to_vec();
    end.push(last.saturating_add(1));
    Bound::Excluded(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_the_next_sibling() {
        assert_eq!(prefix_end(b"ab"), Bound::Excluded(b"ac".to_vec()));
        assert_eq!(prefix_end(&[1, 255, 255]), Bound::Excluded(vec![2]));
        assert_eq!(prefix_end(&[255, 255]), Bound::Unbounded);
        assert_eq!(prefix_end(b""), Bound::Unbounded);
    }

    #[test]
    fn inverted_bounds_are_empty_and_do_not_panic() {
        let bounds = |from, to| KeyRange::between(from, to).bounds().is_some();
        assert!(bounds(Bound::Included(b"a"), Bound::Included(b"a")));
        assert!(!bounds(Bound::Included(b"a"), Bound::Excluded(b"a")));
        assert!(!bounds(Bound::Excluded(b"a"), Bound::Excluded(b"a")));
        assert!(!bounds(Bound::Excluded(b"a"), Bound::Included(b"a")));
        assert!(!bounds(Bound::Included(b"b"), Bound::Included(b"a")));
    }

    #[test]
    fn a_range_within_a_table_never_leaves_it() {
        let inside = KeyRange::all().within(&[7, 255]);
        assert_eq!(inside.from(), Bound::Included(&[7, 255][..]));
        assert_eq!(inside.to(), Bound::Excluded(&[8][..]));
    }
}
