//! Verifies imported messages against their expected flags and sizes.

use mailstore::flags::NamedFlags;
use mailstore::{Uid, UidSet};

use crate::account::Contents;
use crate::error::ImportError;
use crate::uids::written;

/// A message that should exist locally. Unknown attributes are not compared.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Expected {
    pub(super) uid: Uid,
    pub(super) flags: Option<NamedFlags>,
    pub(super) size: Option<u32>,
}

/// Returns the mismatches.
pub(super) fn compare(expected: &[Expected], held: &Contents) -> Vec<ImportError> {
    let mut missing = UidSet::new();
    let mut flags = UidSet::new();
    let mut sizes = UidSet::new();
    for message in expected {
        let Some(held) = held.get(&message.uid) else {
            missing.insert(message.uid);
            continue;
        };
        if message.flags.as_ref().is_some_and(|flags| !are_same(flags, &held.flags)) {
            flags.insert(message.uid);
        }
        if message.size.is_some_and(|size| size != held.size) {
            sizes.insert(message.uid);
        }
    }
    let found = [("is missing", missing), ("has other flags", flags), ("has another size", sizes)];
    let found = found.into_iter().filter(|(_, uids)| !uids.is_empty());
    let wrong = found.map(|(what, uids)| ImportError::Differs { what, uids: written(&uids) });
    wrong.collect()
}

pub(super) fn are_same(one: &NamedFlags, other: &NamedFlags) -> bool {
    let has_all = |one: &NamedFlags, other: &NamedFlags| {
        one.keywords.iter().all(|keyword| other.keywords.contains(keyword))
    };
    one.system == other.system && has_all(one, other) && has_all(other, one)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::MessageInfo;
    use crate::flags::named;

    #[test]
    fn each_kind_of_mismatch_is_reported_once() {
        let uid = |value| Uid::new(value).expect("not zero");
        let expected = |value, flags: &str, size| Expected {
            uid: uid(value),
            flags: Some(named(flags.split(' '))),
            size,
        };
        let held = |value, flags: &str, size| {
            (uid(value), MessageInfo { flags: named(flags.split(' ')), size, is_imported: true })
        };
        let here =
            Contents::from([held(1, "a \\Seen B", 5), held(2, "a", 5), held(3, "", 5), held(9, "", 5)]);
        let there = [
            expected(1, "b A \\seen", Some(5)),
            expected(2, "a b", None),
            expected(3, "", Some(6)),
            expected(4, "", None),
            expected(5, "", None),
        ];
        let wrong: Vec<_> = compare(&there, &here).iter().map(ToString::to_string).collect();
        assert_eq!(wrong, ["UID 4:5 is missing", "UID 2 has other flags", "UID 3 has another size"]);
        assert!(compare(&there[..1], &here).is_empty());
    }
}
