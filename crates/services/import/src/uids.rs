//! Sets of UIDs as text (RFC 3501 §9, `sequence-set`).

use mailstore::{Uid, UidSet};

/// Formats UIDs as `1:3,7`.
pub(crate) fn written(uids: &UidSet) -> String {
    let ranges = uids.ranges().map(|(first, last)| {
        if first == last { first.get().to_string() } else { format!("{}:{}", first.get(), last.get()) }
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// Parses a sequence set, ignoring invalid ranges.
pub(crate) fn read(text: &str) -> UidSet {
    let mut set = UidSet::new();
    for range in text.split(',') {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        let uid = |text: &str| text.parse().ok().and_then(Uid::new);
        if let (Some(first), Some(last)) = (uid(first), uid(last)) {
            set.insert_range(first, last);
        }
    }
    set
}

/// Adds all UIDs of another set.
pub(crate) fn add(set: &mut UidSet, other: &UidSet) {
    other.ranges().for_each(|(first, last)| set.insert_range(first, last));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn sets_are_formatted_as_ranges() {
        let uids: UidSet = [1, 2, 3, 7].into_iter().filter_map(Uid::new).collect();
        assert_eq!(written(&uids), "1:3,7");
        assert_eq!(read("x,7,3:1,0:9,:"), uids);
    }

    proptest! {
        #[test]
        fn sets_round_trip(uids in proptest::collection::btree_set(1_u32..100, 0..50)) {
            let uids: UidSet = uids.into_iter().filter_map(Uid::new).collect();
            prop_assert_eq!(read(&written(&uids)), uids);
        }
    }
}
