//! A session's string collation (RFC 5255 §4).

use mailstore::search::{Comparator, SortCriterion, SortKey};

/// The collation chosen with COMPARATOR.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Collation {
    pub(crate) comparator: Comparator,
    /// Reverses the comparator's order (RFC 4790 §3.3).
    pub(crate) is_descending: bool,
}

impl Collation {
    /// Applies this collation's direction to a SORT criterion. It affects all string keys (RFC 5255 §4.2, RFC 5957 §7).
    pub(crate) fn criterion(self, criterion: SortCriterion) -> SortCriterion {
        let compares_texts = match criterion.key {
            SortKey::Arrival | SortKey::Date | SortKey::Size | SortKey::Relevancy => false,
            SortKey::Cc
            | SortKey::From
            | SortKey::Subject
            | SortKey::To
            | SortKey::DisplayFrom
            | SortKey::DisplayTo => true,
        };
        SortCriterion { reverse: criterion.reverse != (self.is_descending && compares_texts), ..criterion }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descending_collation_reverses_only_string_keys() {
        let check = |is_descending, key, reverse, expected| {
            let collation = Collation { is_descending, ..Collation::default() };
            let criterion = collation.criterion(SortCriterion { key, reverse });
            assert_eq!((criterion.key, criterion.reverse), (key, expected));
        };
        check(false, SortKey::Subject, true, true);
        check(true, SortKey::Subject, false, true);
        check(true, SortKey::DisplayTo, true, false);
        check(true, SortKey::Size, false, false);
        check(true, SortKey::Date, true, true);
        check(true, SortKey::Relevancy, false, false);
    }
}
