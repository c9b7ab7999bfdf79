//! Measures for how long no due mail has left.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::AccountId;
use mailstore::outgoing::OutgoingNumber;
use mailstore::time::Timestamp;

/// Fewer deferred messages are more likely the fault of their recipients.
const DEFERRED_MIN: usize = 3;
/// While mail is due, connections are tried more often than this.
const RETRY_INTERVAL_MAX: Duration = Duration::from_mins(5);

/// What has failed since mail last left.
#[derive(Default)]
pub(super) struct Stall {
    /// The first and the last of the connections that have failed in a row.
    unreachable: Option<(Timestamp, Timestamp)>,
    deferred_since: Option<Timestamp>,
    deferred: BTreeSet<(AccountId, OutgoingNumber)>,
}

impl Stall {
    pub(super) fn record_connection(&mut self, has_failed: bool, now: Timestamp) {
        let since = self.unreachable_since(now).unwrap_or(now);
        self.unreachable = has_failed.then_some((since, now));
    }

    pub(super) fn record_attempt(
        &mut self,
        entry: (AccountId, OutgoingNumber),
        is_deferred: bool,
        now: Timestamp,
    ) {
        if !is_deferred {
            *self = Self::default();
        } else if self.deferred.len() < DEFERRED_MIN {
            self.deferred.insert(entry);
            self.deferred_since.get_or_insert(now);
        }
    }

    /// Discounts mail that no longer waits to leave: one entry of an account, or all.
    pub(super) fn forget(&mut self, account: AccountId, number: Option<OutgoingNumber>) {
        self.deferred
            .retain(|entry| *entry != (account, number.unwrap_or(entry.1)));
        self.deferred_since.take_if(|_| self.deferred.is_empty());
    }

    pub(super) fn duration(&self, now: Timestamp) -> Duration {
        let deferred = self
            .deferred_since
            .filter(|_| self.deferred.len() >= DEFERRED_MIN);
        let since = deferred.into_iter().chain(self.unreachable_since(now)).min();
        Duration::from_millis(since.map_or(0, |since| now.0.saturating_sub(since.0)))
    }

    fn unreachable_since(&self, now: Timestamp) -> Option<Timestamp> {
        let (first, last) = self.unreachable?;
        (now < last.after(RETRY_INTERVAL_MAX)).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(number: u64) -> Timestamp {
        Timestamp(number * 60_000)
    }

    #[test]
    fn an_unreachable_smarthost_stalls_while_mail_is_due() {
        let mut stall = Stall::default();
        (0..=15).for_each(|now| stall.record_connection(true, minute(now)));
        assert_eq!(stall.duration(minute(15)), Duration::from_mins(15));
        assert_eq!(stall.duration(minute(20)), Duration::ZERO);
        stall.record_connection(true, minute(30));
        assert_eq!(stall.duration(minute(31)), Duration::from_mins(1));
        stall.record_connection(false, minute(31));
        assert_eq!(stall.duration(minute(32)), Duration::ZERO);
    }

    #[test]
    fn one_deferred_message_is_no_stall() {
        let mut stall = Stall::default();
        let mut defer = |number, is_deferred, now| {
            stall.record_attempt(
                (AccountId([1; 16]), OutgoingNumber(number)),
                is_deferred,
                minute(now),
            );
            stall.duration(minute(now)).as_secs() / 60
        };
        assert_eq!([0, 10, 20].map(|now| defer(1, true, now)), [0; 3]);
        assert_eq!(
            [defer(2, true, 21), defer(3, true, 22), defer(4, false, 23)],
            [0, 22, 0]
        );
    }

    #[test]
    fn removed_mail_is_no_stall() {
        let (mut stall, account) = (Stall::default(), AccountId([1; 16]));
        let defer_three = |stall: &mut Stall, now| {
            (1..=3).for_each(|number| {
                stall.record_attempt((account, OutgoingNumber(number)), true, minute(now))
            });
        };
        defer_three(&mut stall, 0);
        stall.forget(AccountId([2; 16]), None);
        assert_eq!(stall.duration(minute(20)), Duration::from_mins(20));
        stall.forget(account, Some(OutgoingNumber(2)));
        assert_eq!(stall.duration(minute(20)), Duration::ZERO);
        stall.forget(account, None);
        defer_three(&mut stall, 30);
        assert_eq!(stall.duration(minute(31)), Duration::from_mins(1));
    }
}
