//! The list of an index's accounts. It outlives the index, so that a rebuild covers the same accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use mailstore::{AccountId, GroupId, ModSeq};

/// Size of an account id. The file is a sequence of them.
const ID_BYTES: usize = 16;

/// Reads the list. Missing or truncated entries return when their accounts are searched.
pub(super) fn read(list: &Path) -> BTreeSet<AccountId> {
    let bytes = fs::read(list).unwrap_or_default();
    let (ids, _) = bytes.as_chunks::<ID_BYTES>();
    ids.iter().copied().map(AccountId).collect()
}

/// Replaces the list atomically.
pub(super) fn write(list: &Path, accounts: &BTreeSet<AccountId>) -> io::Result<()> {
    let bytes: Vec<u8> = accounts.iter().flat_map(|account| account.0).collect();
    let next = list.with_extension("next");
    fs::write(&next, bytes)?;
    fs::rename(next, list)
}

/// Fully indexed accounts, each with its modification sequence at that time. While that is unchanged, no message has
/// arrived and the account need not be scanned.
#[derive(Default)]
pub(super) struct CompleteAccounts {
    accounts: BTreeMap<(GroupId, AccountId), ModSeq>,
    losses: u64,
}

impl CompleteAccounts {
    pub(super) fn has(&self, account: (GroupId, AccountId), modseq: ModSeq) -> bool {
        self.accounts.get(&account) == Some(&modseq)
    }

    /// Returns how often indexes have lost entries.
    pub(super) fn losses(&self) -> u64 {
        self.losses
    }

    /// Records that an account is fully indexed, unless [`losses`](Self::losses) has changed from the given value.
    pub(super) fn mark_complete(&mut self, account: (GroupId, AccountId), modseq: ModSeq, losses: u64) {
        if self.losses == losses {
            self.accounts.insert(account, modseq);
        }
    }

    /// Records that a group's index has lost entries.
    pub(super) fn lost(&mut self, group: GroupId) {
        self.losses += 1;
        self.retain(group, |_| false);
    }

    /// Forgets the accounts of a group that no longer exist.
    pub(super) fn retain(&mut self, group: GroupId, is_there: impl Fn(AccountId) -> bool) {
        self.accounts.retain(|(of, account), _| *of != group || is_there(*account));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_invalidates_completeness() {
        let (one, other) = ((GroupId(1), AccountId([1; 16])), (GroupId(2), AccountId([1; 16])));
        let mut complete = CompleteAccounts::default();
        for account in [one, other] {
            complete.mark_complete(account, ModSeq(7), complete.losses());
        }
        assert!(complete.has(one, ModSeq(7)) && !complete.has(one, ModSeq(8)));
        let before = complete.losses();
        complete.lost(GroupId(1));
        assert!(!complete.has(one, ModSeq(7)) && complete.has(other, ModSeq(7)));
        complete.mark_complete(one, ModSeq(7), before);
        assert!(!complete.has(one, ModSeq(7)));
    }

    #[test]
    fn truncated_list_is_read_up_to_last_full_id() {
        let directory = tempfile::tempdir().expect("a directory");
        let list = directory.path().join("accounts");
        assert_eq!(read(&list), BTreeSet::new());
        let accounts = BTreeSet::from([AccountId([1; 16]), AccountId([2; 16])]);
        write(&list, &accounts).expect("written");
        assert_eq!(read(&list), accounts);
        fs::write(&list, [1; 20]).expect("truncated");
        assert_eq!(read(&list), BTreeSet::from([AccountId([1; 16])]));
    }
}
