//! How many messages recent searches have scanned instead of querying the index.
//!
//! A search of one small mailbox is cheaper without the index. A search of all mailboxes arrives as many such searches
//! with the same queries, and only their sum shows that the index pays off.

use std::collections::VecDeque;
use std::time::Duration;

use fts::IndexQuery;
use mailstore::AccountId;
use tokio::time::Instant;

/// Maximum number of searches that are counted at once.
const SEARCHES_MAX: usize = 64;

/// After a pause of this length, the same queries count as a new search.
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The counts of the most recent searches, oldest first.
#[derive(Default)]
pub(super) struct ScanCounts(VecDeque<ScanCount>);

struct ScanCount {
    account: AccountId,
    queries: Vec<IndexQuery>,
    messages: u64,
    updated: Instant,
}

impl ScanCounts {
    /// Adds messages to the count of a search, and returns the sum.
    pub(super) fn add(&mut self, account: AccountId, queries: &[IndexQuery], messages: u64) -> u64 {
        self.0.retain(|count| count.updated.elapsed() < PAUSE_MAX);
        let position =
            self.0.iter().position(|count| count.account == account && count.queries.as_slice() == queries);
        let earlier = position.and_then(|position| self.0.remove(position));
        let messages = messages + earlier.map_or(0, |count| count.messages);
        if self.0.len() == SEARCHES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(ScanCount { account, queries: queries.to_vec(), messages, updated: Instant::now() });
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn scans_add_up_per_account_and_query_until_a_pause() {
        let (anna, bert) = (AccountId([1; 16]), AccountId([2; 16]));
        let (asked, other) = ([IndexQuery::body(b"HELLO")], [IndexQuery::body(b"GOOD DAY")]);
        let mut counts = ScanCounts::default();
        for sum in [5, 10, 15, 20] {
            tokio::time::advance(PAUSE_MAX / 2).await;
            assert_eq!(counts.add(anna, &asked, 5), sum);
        }
        assert_eq!([counts.add(anna, &other, 1), counts.add(bert, &asked, 1)], [1, 1]);
        tokio::time::advance(PAUSE_MAX).await;
        assert_eq!(counts.add(anna, &asked, 5), 5);
        for number in 0..=u8::MAX {
            counts.add(AccountId([number; 16]), &asked, 1);
        }
        assert_eq!(counts.0.len(), SEARCHES_MAX);
    }
}
