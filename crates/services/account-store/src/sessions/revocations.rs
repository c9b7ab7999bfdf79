//! The recent changes of accounts that ended their sessions. A session that is between two leaders is in no registry, and may
//! send commands before it registers again.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use mailstore::AccountId;
use sasl::TOKEN_LIFETIME;
use tokio::time::Instant;

/// Maximum number of changes remembered. Beyond it the oldest are evicted.
const REVOCATIONS_MAX: usize = 200_000;

/// The changes that may still concern a valid token.
#[derive(Default)]
pub(super) struct Revocations {
    /// The moment of each account's last change, and the version of its credentials since then.
    last: BTreeMap<AccountId, (Instant, u64)>,
    /// Every change, oldest first.
    order: VecDeque<(Instant, AccountId)>,
}

impl Revocations {
    pub(super) fn insert(&mut self, account: AccountId, credentials_version: u64) {
        let now = Instant::now();
        while let Some(&(moment, oldest)) = self.order.front() {
            if now - moment < TOKEN_LIFETIME && self.order.len() < REVOCATIONS_MAX {
                break;
            }
            self.order.pop_front();
            if self.last.get(&oldest).is_some_and(|(last, _)| *last == moment) {
                self.last.remove(&oldest);
            }
        }
        self.last.insert(account, (now, credentials_version));
        self.order.push_back((now, account));
    }

    /// Returns whether a change concerns a token with this version and age. A later login is not concerned, because a restore may
    /// have brought back an earlier version.
    pub(super) fn concern(&self, account: AccountId, credentials_version: u64, age: Duration) -> bool {
        self.last
            .get(&account)
            .is_some_and(|(moment, version)| credentials_version < *version && age > moment.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn change_concerns_earlier_tokens_for_as_long_as_they_last() {
        let [anna, bob, carl] = [1, 2, 3].map(|number| AccountId([number; 16]));
        let mut revocations = Revocations::default();
        revocations.insert(anna, 2);
        revocations.insert(bob, 2);
        tokio::time::advance(TOKEN_LIFETIME / 2).await;
        assert!(revocations.concern(anna, 1, TOKEN_LIFETIME));
        assert!(!revocations.concern(anna, 2, TOKEN_LIFETIME));
        assert!(!revocations.concern(anna, 1, TOKEN_LIFETIME / 4));
        assert!(!revocations.concern(carl, 1, TOKEN_LIFETIME));
        revocations.insert(anna, 3);
        tokio::time::advance(TOKEN_LIFETIME / 2).await;
        revocations.insert(carl, 2);
        assert_eq!(Vec::from_iter(revocations.last.into_keys()), [anna, carl]);
    }
}
