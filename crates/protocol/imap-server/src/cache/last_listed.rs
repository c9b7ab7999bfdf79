//! The mailboxes that each shared account had when a member last listed them. While the account's group is down, they stand in for the
//! members' subscriptions, which are derived from its mailboxes.

use std::sync::Arc;

use lru::LruCache;
use mailstore::name::MailboxName;
use mailstore::{AccountId, MailboxId};
use parking_lot::Mutex;

/// Maximum memory of all lists.
const BYTES_MAX: usize = 16 << 20;
/// The memory of a mailbox, besides the text of its name.
const MAILBOX_BYTES: usize = 64;

/// The mailboxes of one account, named as its members see them.
pub(crate) type Listing = Arc<[(MailboxId, MailboxName)]>;

/// The most recently used lists.
pub(crate) struct LastListed(Mutex<Lists>);

struct Lists {
    by_account: LruCache<AccountId, Listing>,
    bytes: usize,
}

impl Default for LastListed {
    fn default() -> Self {
        Self(Mutex::new(Lists { by_account: LruCache::unbounded(), bytes: 0 }))
    }
}

impl LastListed {
    pub(crate) fn get(&self, account: AccountId) -> Option<Listing> {
        self.0.lock().by_account.get(&account).cloned()
    }

    pub(crate) fn put(&self, account: AccountId, listing: Listing) {
        let mut lists = self.0.lock();
        lists.bytes += bytes(&listing);
        if let Some(replaced) = lists.by_account.put(account, listing) {
            lists.bytes -= bytes(&replaced);
        }
        while lists.bytes > BYTES_MAX
            && let Some((_, evicted)) = lists.by_account.pop_lru()
        {
            lists.bytes -= bytes(&evicted);
        }
    }
}

fn bytes(listing: &Listing) -> usize {
    listing.iter().map(|(_, name)| MAILBOX_BYTES + name.as_str().len()).sum()
}
