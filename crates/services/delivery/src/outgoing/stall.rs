//! Measures for how long the smarthost has failed to take mail.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::AccountId;
use mailstore::outgoing::OutgoingNumber;
use mailstore::time::Timestamp;
use smarthost::{RecipientResult, RefusalStage};

/// If the mail of fewer accounts fails, the cause is more likely what they send.
const ACCOUNTS_MIN: usize = 3;
/// While mail is due, connections are tried more often than this.
const RETRY_INTERVAL_MAX: Duration = Duration::from_mins(5);
/// How long a permanent refusal counts. Its mail is not retried, so nothing else may show that the smarthost works again.
const REFUSAL_LIFETIME: Duration = Duration::from_hours(1);

/// What has failed since mail last left.
#[derive(Default)]
pub(super) struct Stall {
    /// The first and the last of the connections that have failed in a row.
    unreachable: Option<(Timestamp, Timestamp)>,
    accounts: BTreeMap<AccountId, FailingAccount>,
}

struct FailingAccount {
    since: Timestamp,
    last: Failure,
}

/// A result for which the smarthost is probably to blame.
#[derive(Clone, Copy)]
enum Failure {
    /// This entry is still queued.
    Deferred(OutgoingNumber),
    RefusedAt(Timestamp),
}

impl Failure {
    fn of(result: &RecipientResult, number: OutgoingNumber, now: Timestamp) -> Option<Self> {
        match result {
            RecipientResult::Accepted { .. } => None,
            RecipientResult::Deferred(refusal) => {
                (!refusal.blames_address()).then_some(Self::Deferred(number))
            }
            // A later refusal is about the content, such as forwarded spam.
            RecipientResult::Refused(refusal) => (refusal.stage == RefusalStage::Envelope
                && !refusal.blames_address())
            .then_some(Self::RefusedAt(now)),
        }
    }

    fn counts(self, now: Timestamp) -> bool {
        match self {
            Self::Deferred(_) => true,
            Self::RefusedAt(time) => now < time.after(REFUSAL_LIFETIME),
        }
    }
}

impl Stall {
    pub(super) fn record_connection(&mut self, has_failed: bool, now: Timestamp) {
        let since = self.unreachable_since(now).unwrap_or(now);
        self.unreachable = has_failed.then_some((since, now));
    }

    pub(super) fn record_attempt(
        &mut self,
        account: AccountId,
        number: OutgoingNumber,
        results: &[RecipientResult],
        now: Timestamp,
    ) {
        if results.iter().any(|result| matches!(result, RecipientResult::Accepted { .. })) {
            *self = Self::default();
        } else if let Some(last) = results.iter().find_map(|result| Failure::of(result, number, now)) {
            let earlier = self.accounts.get(&account).filter(|earlier| earlier.last.counts(now));
            let since = earlier.map_or(now, |earlier| earlier.since);
            self.accounts.insert(account, FailingAccount { since, last });
        } else {
            self.forget(account, Some(number));
        }
    }

    /// Discounts deferred mail that no longer waits to leave: one entry of an account, or all.
    pub(super) fn forget(&mut self, account: AccountId, number: Option<OutgoingNumber>) {
        if let Some(Failure::Deferred(deferred)) = self.accounts.get(&account).map(|failing| failing.last)
            && number.is_none_or(|number| number == deferred)
        {
            self.accounts.remove(&account);
        }
    }

    /// Discounts all but the permanent refusals, because no mail waits to leave.
    pub(super) fn forget_queued(&mut self) {
        self.unreachable = None;
        self.accounts.retain(|_, failing| matches!(failing.last, Failure::RefusedAt(_)));
    }

    pub(super) fn duration(&self, now: Timestamp) -> Duration {
        let failing = self.accounts.values().filter(|failing| failing.last.counts(now));
        let is_widespread = failing.clone().count() >= ACCOUNTS_MIN;
        let failing_since = if is_widespread { failing.map(|failing| failing.since).min() } else { None };
        let since = failing_since.into_iter().chain(self.unreachable_since(now)).min();
        Duration::from_millis(since.map_or(0, |since| now.0.saturating_sub(since.0)))
    }

    fn unreachable_since(&self, now: Timestamp) -> Option<Timestamp> {
        let (first, last) = self.unreachable?;
        (now < last.after(RETRY_INTERVAL_MAX)).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use smarthost::Refusal;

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

    fn result(status: &str, stage: RefusalStage) -> RecipientResult {
        let refusal = Refusal { stage, ..Refusal::local(status) };
        if status.starts_with('4') {
            RecipientResult::Deferred(refusal)
        } else {
            RecipientResult::Refused(refusal)
        }
    }

    /// Records the result for three messages, of these accounts.
    fn attempt(stall: &mut Stall, accounts: [u8; 3], result: &RecipientResult, now: u64) {
        for (account, number) in accounts.into_iter().zip(1..) {
            let results = std::slice::from_ref(result);
            stall.record_attempt(AccountId([account; 16]), OutgoingNumber(number), results, minute(now));
        }
    }

    /// RFC 3463 §3.
    #[test]
    fn only_failures_of_several_accounts_that_blame_no_address_or_content_stall() {
        for (accounts, status, stage, is_stalled) in [
            ([1, 2, 3], "4.3.0", RefusalStage::Envelope, true),
            ([1, 2, 3], "4.7.1", RefusalStage::Data, true),
            ([1, 2, 3], "4.4.2", RefusalStage::Local, true),
            ([1, 2, 3], "5.7.1", RefusalStage::Envelope, true),
            ([1, 2, 3], "5.0.0", RefusalStage::Envelope, true),
            ([1, 1, 2], "4.3.0", RefusalStage::Envelope, false),
            ([1, 1, 2], "5.7.1", RefusalStage::Envelope, false),
            ([1, 2, 3], "4.1.2", RefusalStage::Envelope, false),
            ([1, 2, 3], "4.2.2", RefusalStage::Envelope, false),
            ([1, 2, 3], "5.1.1", RefusalStage::Envelope, false),
            ([1, 2, 3], "5.7.1", RefusalStage::Data, false),
            ([1, 2, 3], "5.3.4", RefusalStage::Local, false),
        ] {
            let mut stall = Stall::default();
            attempt(&mut stall, accounts, &result(status, stage), 0);
            let minutes = if is_stalled { 15 } else { 0 };
            assert_eq!(
                stall.duration(minute(15)),
                Duration::from_mins(minutes),
                "{accounts:?} {status} {stage:?}"
            );
            attempt(&mut stall, [4; 3], &RecipientResult::Accepted { reports: false }, 16);
            assert_eq!(stall.duration(minute(17)), Duration::ZERO);
        }
    }

    #[test]
    fn permanent_refusals_count_for_an_hour() {
        let mut stall = Stall::default();
        let refused = result("5.7.1", RefusalStage::Envelope);
        attempt(&mut stall, [1, 2, 3], &refused, 0);
        attempt(&mut stall, [1, 2, 3], &refused, 30);
        stall.forget(AccountId([1; 16]), None);
        stall.forget_queued();
        assert_eq!(stall.duration(minute(89)), Duration::from_mins(89));
        assert_eq!(stall.duration(minute(90)), Duration::ZERO);
        attempt(&mut stall, [1, 2, 3], &refused, 100);
        assert_eq!(stall.duration(minute(101)), Duration::from_mins(1));
    }

    #[test]
    fn deferred_mail_counts_while_it_is_queued() {
        let ends: [fn(&mut Stall); 4] = [
            |stall| stall.forget(AccountId([2; 16]), Some(OutgoingNumber(2))),
            |stall| stall.forget(AccountId([2; 16]), None),
            |stall| attempt(stall, [1, 2, 3], &result("5.1.1", RefusalStage::Envelope), 90),
            Stall::forget_queued,
        ];
        for end in ends {
            let mut stall = Stall::default();
            attempt(&mut stall, [1, 2, 3], &result("4.3.0", RefusalStage::Data), 0);
            stall.forget(AccountId([2; 16]), Some(OutgoingNumber(7)));
            stall.forget(AccountId([4; 16]), None);
            assert_eq!(stall.duration(minute(90)), Duration::from_mins(90));
            end(&mut stall);
            assert_eq!(stall.duration(minute(90)), Duration::ZERO);
        }
    }
}
