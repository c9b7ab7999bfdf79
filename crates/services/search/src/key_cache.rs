//! LRU cache of the sort and threading keys of mailboxes.

use std::sync::Arc;

use lru::LruCache;
use mailstore::{AccountId, MailboxId, UidValidity};
use parking_lot::Mutex;

use crate::message_keys::MessageKeys;

/// Approximate overhead of an entry, which matters because most mailboxes are small.
const ENTRY_BYTES: usize = 1024;

/// A size-bounded LRU cache of message keys. Clients sort the same mailbox on every click, and extracting the keys
/// takes longer than comparing them.
pub(crate) struct MessageKeyCache<N: MessageKeys> {
    state: Mutex<CacheState<N>>,
    bytes_max: usize,
}

struct CacheState<N: MessageKeys> {
    keys: LruCache<MailboxCacheKey<N::Form>, Arc<N>>,
    bytes: usize,
}

/// Identifies a mailbox and the form of its keys.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct MailboxCacheKey<F> {
    pub(crate) account: AccountId,
    pub(crate) mailbox: MailboxId,
    /// Changes when UIDs may be reused after data loss.
    pub(crate) uid_validity: UidValidity,
    pub(crate) form: F,
}

impl<N: MessageKeys> MessageKeyCache<N> {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { state: Mutex::new(CacheState { keys: LruCache::unbounded(), bytes: 0 }), bytes_max }
    }

    /// Returns the cached keys of a mailbox, which may lack new messages and include expunged ones.
    pub(crate) fn find(&self, key: &MailboxCacheKey<N::Form>) -> Option<Arc<N>> {
        self.state.lock().keys.get(key).cloned()
    }

    /// Inserts or replaces the keys of a mailbox, unless they are larger than the whole cache.
    pub(crate) fn insert(&self, key: MailboxCacheKey<N::Form>, keys: &Arc<N>) {
        let bytes = Self::bytes(keys);
        if bytes > self.bytes_max {
            return;
        }
        let mut state = self.state.lock();
        state.bytes += bytes;
        if let Some(before) = state.keys.put(key, Arc::clone(keys)) {
            state.bytes -= Self::bytes(&before);
        }
        while state.bytes > self.bytes_max
            && let Some((_, oldest)) = state.keys.pop_lru()
        {
            state.bytes -= Self::bytes(&oldest);
        }
    }

    fn bytes(keys: &N) -> usize {
        ENTRY_BYTES + keys.bytes()
    }
}

#[cfg(test)]
mod tests {
    use account_store::ContentReader;
    use bytes::Bytes;
    use mail_message::search::Casemap;
    use mailstore::message::{EmailId, MessageRecord};
    use mailstore::time::{InternalDate, Timestamp};
    use mailstore::{BlobId, StoreError, Uid};

    use super::*;
    use crate::candidate::Content;
    use crate::message_keys::joined;
    use crate::order::{SortForm, SortKeyTable};

    /// A reader that has no content.
    struct NoContent;

    impl ContentReader for NoContent {
        fn summary(&self, _: BlobId) -> Result<Bytes, StoreError> {
            Err(StoreError::ContentUnavailable)
        }

        fn read(&self, _: BlobId, _: u32, _: u32) -> Result<Bytes, StoreError> {
            Err(StoreError::ContentUnavailable)
        }
    }

    fn form() -> SortForm {
        SortForm::new(&[], Casemap::Unicode, 0)
    }

    /// Builds keys from message records only.
    fn keys(uids: &[u32]) -> SortKeyTable {
        let mut keys = SortKeyTable::new(&form());
        for uid in uids {
            let record = MessageRecord {
                joined_thread: None,
                uid: Uid::new(*uid).expect("not zero"),
                blob: BlobId([0; 32]),
                size: *uid,
                internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
                saved: Timestamp(0),
                email_id: EmailId([0; 12]),
            };
            let taken = keys.push_message(&record, &mut Content::new(record.blob, &NoContent));
            assert_eq!(taken, Ok(()));
        }
        keys
    }

    fn known(keys: &SortKeyTable) -> Vec<u32> {
        keys.uids().iter().map(|uid| uid.get()).collect()
    }

    #[test]
    fn keys_are_merged_by_uid() {
        let check = |one: &[u32], other: &[u32], expected: &[u32]| {
            assert_eq!(known(&joined(&keys(one), keys(other))), expected);
        };
        check(&[], &[3, 5], &[3, 5]);
        check(&[3, 5], &[8, 9], &[3, 5, 8, 9]);
        check(&[3, 5, 8], &[1, 4, 9], &[1, 3, 4, 5, 8, 9]);
    }

    #[test]
    fn least_recently_used_entry_is_evicted() {
        let cache = MessageKeyCache::new(2 * MessageKeyCache::bytes(&keys(&[1, 2, 3])));
        let key = |mailbox| MailboxCacheKey {
            account: AccountId([1; 16]),
            mailbox: MailboxId(mailbox),
            uid_validity: UidValidity::MIN,
            form: form(),
        };
        let found = |mailbox| cache.find(&key(mailbox)).map(|keys| known(&keys));
        cache.insert(key(1), &Arc::new(keys(&[1, 2])));
        cache.insert(key(1), &Arc::new(keys(&[1, 2, 3])));
        cache.insert(key(2), &Arc::new(keys(&[4, 5, 6])));
        assert_eq!(found(1), Some(vec![1, 2, 3]));
        cache.insert(key(3), &Arc::new(keys(&[7])));
        assert_eq!(found(2), None, "least recently used");
        assert_eq!(found(1), Some(vec![1, 2, 3]));
        cache.insert(key(4), &Arc::new(keys(&Vec::from_iter(1..=100))));
        assert_eq!(found(4), None, "too large");
        assert_eq!(found(3), Some(vec![7]));
    }
}
