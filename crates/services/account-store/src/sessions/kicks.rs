//! The recent kicks of administrators. A session that is between two leaders is in no registry, so a kick finds it only when it
//! calls or registers again.

use std::collections::{BTreeMap, VecDeque};

use mailstore::time::Timestamp;
use mailstore::{AccountId, SessionId};
use sasl::TOKEN_LIFETIME;
use tokio::time::Instant;

/// One session of an account, or all.
type Target = (AccountId, Option<SessionId>);

/// The kicks that may still concern a valid token.
#[derive(Default)]
pub(super) struct Kicks {
    /// The time of the last kick of each target.
    last: BTreeMap<Target, Timestamp>,
    /// Every kick, with the moment from which it is forgotten; oldest first.
    order: VecDeque<(Instant, Target, Timestamp)>,
}

impl Kicks {
    pub(super) fn insert(&mut self, account: AccountId, only: Option<SessionId>, time: Timestamp) {
        let now = Instant::now();
        while let Some((_, target, time)) = self.order.pop_front_if(|(until, ..)| *until <= now) {
            if self.last.get(&target) == Some(&time) {
                self.last.remove(&target);
            }
        }
        self.last.insert((account, only), time);
        self.order.push_back((now + TOKEN_LIFETIME, (account, only), time));
    }

    /// Returns whether a kick concerns the session with a token of this time. A later login is not concerned.
    pub(super) fn concern(&self, account: AccountId, session: SessionId, issued: Timestamp) -> bool {
        self.names(account, session) || self.last.get(&(account, None)) >= Some(&issued)
    }

    /// Returns whether a kick names this very session.
    pub(super) fn names(&self, account: AccountId, session: SessionId) -> bool {
        self.last.contains_key(&(account, Some(session)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn kick_concerns_earlier_tokens_for_as_long_as_they_last() {
        let [anna, bob] = [1, 2].map(|number| AccountId([number; 16]));
        let [phone, laptop] = [1, 2].map(|number| SessionId([number; 16]));
        let mut kicks = Kicks::default();
        kicks.insert(anna, None, Timestamp(100));
        kicks.insert(bob, Some(phone), Timestamp(100));
        assert!(kicks.concern(anna, laptop, Timestamp(100)));
        assert!(!kicks.concern(anna, laptop, Timestamp(101)));
        assert!(kicks.concern(bob, phone, Timestamp(101)));
        assert!(!kicks.concern(bob, laptop, Timestamp(99)));
        tokio::time::advance(TOKEN_LIFETIME / 2).await;
        kicks.insert(anna, None, Timestamp(200));
        tokio::time::advance(TOKEN_LIFETIME / 2).await;
        kicks.insert(bob, Some(laptop), Timestamp(300));
        assert_eq!(Vec::from_iter(kicks.last.into_keys()), [(anna, None), (bob, Some(laptop))]);
    }
}
