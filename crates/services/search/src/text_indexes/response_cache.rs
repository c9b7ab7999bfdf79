//! Cache of recent index responses.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use fts::{IndexLookup, IndexQuery};
use mailstore::{AccountId, GroupId};
use tokio::time::Instant;

/// Maximum number of cached responses. Each takes at most 40 bytes per message of the account.
const RESPONSES_MAX: usize = 8;

/// How long a response is reused. It never becomes wrong, but messages indexed since then have to be scanned.
const RESPONSE_TTL: Duration = Duration::from_secs(15);

/// How long a response's message list is reused for other queries, since one search is often followed by another.
const LIST_TTL: Duration = Duration::from_secs(10 * 60);

/// The most recent responses, oldest first.
#[derive(Default)]
pub(super) struct ResponseCache(VecDeque<CachedResponse>);

struct CachedResponse {
    of: (GroupId, AccountId),
    queries: Vec<IndexQuery>,
    lookup: Arc<IndexLookup>,
    since: Instant,
}

impl ResponseCache {
    pub(super) fn insert(
        &mut self,
        of: (GroupId, AccountId),
        queries: &[IndexQuery],
        lookup: &Arc<IndexLookup>,
    ) {
        self.0.retain(|cached| cached.since.elapsed() < LIST_TTL);
        if self.0.len() == RESPONSES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(CachedResponse {
            of,
            queries: queries.to_vec(),
            lookup: Arc::clone(lookup),
            since: Instant::now(),
        });
    }

    /// Returns the cached response to the same queries.
    pub(super) fn find(&self, of: (GroupId, AccountId), queries: &[IndexQuery]) -> Option<Arc<IndexLookup>> {
        let is_meant = |cached: &&CachedResponse| {
            cached.of == of && cached.since.elapsed() < RESPONSE_TTL && cached.queries.as_slice() == queries
        };
        self.0.iter().rev().find(is_meant).map(|cached| Arc::clone(&cached.lookup))
    }

    /// Returns the last response for an account, regardless of its queries.
    pub(super) fn last(&self, of: (GroupId, AccountId)) -> Option<Arc<IndexLookup>> {
        let last = self.0.iter().rev().find(|cached| cached.of == of);
        last.map(|cached| Arc::clone(&cached.lookup))
    }

    /// Invalidates the responses for a group whose index has grown.
    pub(super) fn invalidate(&mut self, group: GroupId) {
        self.0.retain(|cached| cached.of.0 != group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn response_is_cached_per_account_and_query_until_ttl() {
        let (anna, bert) = (AccountId([1; 16]), AccountId([2; 16]));
        let (asked, other) = ([IndexQuery::body(b"HELLO")], [IndexQuery::body(b"GOOD DAY")]);
        let (group, mut cache) = (GroupId(1), ResponseCache::default());
        cache.insert((group, anna), &asked, &Arc::default());
        assert!(cache.find((group, anna), &asked).is_some());
        assert!(cache.find((group, anna), &other).is_none());
        assert!(cache.find((group, bert), &asked).is_none());
        cache.invalidate(GroupId(2));
        tokio::time::advance(RESPONSE_TTL).await;
        assert!(cache.find((group, anna), &asked).is_none());
        assert!(cache.last((group, anna)).is_some() && cache.last((group, bert)).is_none());
        for _ in 0..=RESPONSES_MAX {
            cache.insert((group, anna), &asked, &Arc::default());
        }
        assert_eq!(cache.0.len(), RESPONSES_MAX);
        cache.invalidate(group);
        assert!(cache.find((group, anna), &asked).is_none());
    }
}
