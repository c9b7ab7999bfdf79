//! Compacts indexes and scrubs them for corruption.

use std::collections::BTreeMap;
use std::time::Duration;

use fts::{ContentKey, Error};
use mailstore::{AccountId, GroupId};
use tokio::time::Instant;

use super::TextIndexes;

/// Interval between scrubs, which read all files of an index.
const CHECK_INTERVAL: Duration = Duration::from_secs(7 * 24 * 3600);

/// Bytes scrubbed per round over all groups; the index that exceeds the limit is still finished. After a start all
/// indexes are due, possibly hundreds of GiB, on the disk that also serves mail.
const CHECK_BYTES_MAX: u64 = 8 * 1024 * 1024 * 1024;
/// Duration of a round.
const ROUND: Duration = Duration::from_secs(50 * 60);

/// Minimum interval between compactions that drop few messages, since everything stored with them is rewritten. It is
/// less than a day, so that a group's daily turn does not miss it.
pub(super) const FORGET_INTERVAL: Duration = Duration::from_secs(20 * 3600);

/// An index is compacted immediately if at least one in this many of its messages can be dropped.
const GONE_SHARE: usize = 4;

/// When each index was last scrubbed and compacted.
#[derive(Default)]
pub(super) struct CompactionState {
    checked: BTreeMap<GroupId, Instant>,
    compacted: BTreeMap<GroupId, Instant>,
    /// When the current scrub round began, and the bytes read since.
    round: Option<(Instant, u64)>,
}

/// Returns whether the interval has passed.
fn is_due(last: Option<&Instant>, interval: Duration) -> bool {
    last.is_none_or(|last| last.elapsed() >= interval)
}

impl CompactionState {
    /// Returns whether an index of this size should be scrubbed now, and if so charges it to the round.
    fn begin_check(&mut self, group: GroupId, bytes: u64) -> bool {
        if !is_due(self.checked.get(&group), CHECK_INTERVAL) {
            return false;
        }
        let round = self.round.filter(|(began, _)| began.elapsed() < ROUND);
        let (began, read) = round.unwrap_or_else(|| (Instant::now(), 0));
        if read >= CHECK_BYTES_MAX {
            return false;
        }
        self.round = Some((began, read.saturating_add(bytes)));
        self.checked.insert(group, Instant::now());
        true
    }

    /// Clears the state of a discarded index.
    pub(super) fn forget(&mut self, group: GroupId) {
        self.checked.remove(&group);
        self.compacted.remove(&group);
    }
}

impl TextIndexes {
    /// Drops accounts that have left the group, and those whose indexed messages are mostly deleted; their remaining
    /// messages are indexed again. Periodically also scrubs the whole index. `count_live` returns how many of these
    /// messages an account still has. Blocks.
    pub(crate) fn compact(
        &self,
        group: GroupId,
        count_live: impl Fn(AccountId, &[ContentKey]) -> usize,
    ) -> Result<(), Error> {
        let bytes = self.stats.lock().size_of(group);
        let is_checked = self.compactions.lock().begin_check(group, bytes);
        let forgets_few = is_due(self.compactions.lock().compacted.get(&group), FORGET_INTERVAL);
        let has_forgotten = self.with(group, |index| {
            if is_checked {
                index.check()?;
            }
            let mut gone = Vec::new();
            let mut gone_messages = 0;
            let mut messages = 0;
            for owner in index.owners()? {
                let indexed: Vec<_> = index.lookup(owner, &[])?.messages().collect();
                let known = indexed.len();
                messages += known;
                // A dropped account stays listed for as long as its data is stored with that of others.
                if known > 0 && count_live(AccountId(owner.0), &indexed) * 2 < known {
                    gone_messages += known;
                    gone.push(owner);
                }
            }
            let are_many = gone_messages * GONE_SHARE >= messages;
            if gone.is_empty() || !are_many && !forgets_few {
                return Ok(false);
            }
            let mut change = index.change()?;
            gone.into_iter().for_each(|owner| change.forget(owner));
            change.commit()?;
            Ok(true)
        })?;
        if has_forgotten {
            self.compactions.lock().compacted.insert(group, Instant::now());
            self.complete_accounts.lock().lost(group);
        }
        self.measure(group);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scrubbing must not keep the disk busy for hours after a start.
    #[tokio::test(start_paused = true)]
    async fn scrubbing_is_spread_over_rounds() {
        let mut compactions = CompactionState::default();
        let mut checked = |bytes| {
            let due = (1..=4).filter(|group| compactions.begin_check(GroupId(*group), bytes));
            due.collect::<Vec<_>>()
        };
        assert_eq!(checked(CHECK_BYTES_MAX / 2 + 1), [1, 2]);
        assert!(checked(1).is_empty());
        tokio::time::advance(ROUND).await;
        assert_eq!(checked(1), [3, 4]);
        tokio::time::advance(ROUND).await;
        assert!(checked(1).is_empty(), "all were scrubbed");
        tokio::time::advance(CHECK_INTERVAL - ROUND).await;
        assert_eq!(checked(1), [1, 2, 3, 4]);
    }
}
