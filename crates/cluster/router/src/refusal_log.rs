//! Throttled logging of why mail or commands are rejected: one line per reason and time window.

use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use mailstore::{AccountId, ReachedLimit, Rejection, StoreError};

/// Maximum distinct reasons tracked. Further accounts share one.
const REASONS_MAX: usize = 1024;

/// A transient reason for a rejection.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Reason {
    /// No eligible storage node has free disk space.
    DiskReserve,
    /// The storage is overloaded.
    Busy,
    /// The account is over quota; `None` stands for all accounts beyond the tracking limit.
    AccountFull(Option<AccountId>),
    /// A limit of this process, identified by its setting.
    Limit(ReachedLimit),
}

impl Reason {
    fn of(account: Option<AccountId>, error: &StoreError) -> Option<Self> {
        match error {
            StoreError::NoSpace => Some(Self::DiskReserve),
            StoreError::Overloaded => Some(Self::Busy),
            StoreError::Rejected(Rejection::OverQuota) => Some(Self::AccountFull(account)),
            StoreError::Limit(limit) => Some(Self::Limit(limit.clone())),
            StoreError::Rejected(_)
            | StoreError::Unauthorized
            | StoreError::Unavailable(_)
            | StoreError::NotLeader { .. }
            | StoreError::WrongGroup { .. }
            | StoreError::OutcomeUnknown
            | StoreError::ContentUnavailable
            | StoreError::OffloadUnavailable
            | StoreError::Refused(_)
            | StoreError::SourceUnavailable(_)
            | StoreError::Internal(_) => None,
        }
    }

    fn rate(&self) -> LogRate {
        let window = match self {
            Self::DiskReserve | Self::Busy | Self::Limit(_) => Duration::from_secs(60),
            // The condition lasts for days, and each of the account's clients retries every few minutes.
            Self::AccountFull(_) => Duration::from_secs(3600),
        };
        LogRate::once_per(window)
    }
}

/// Logs refusals.
pub(crate) struct RefusalLog {
    lines: LogThrottle<Reason>,
}

impl Default for RefusalLog {
    fn default() -> Self {
        Self { lines: LogThrottle::new(REASONS_MAX) }
    }
}

impl RefusalLog {
    /// Logs why a call failed, if the operator can act on it and it was not logged recently. The line includes the
    /// enclosing spans, and so the delivery id.
    pub(crate) fn note(&self, account: Option<AccountId>, error: &StoreError) {
        let Some((reason, suppressed)) = Reason::of(account, error).and_then(|reason| self.due(reason))
        else {
            return;
        };
        let account = account.map(tracing::field::display);
        match reason {
            Reason::DiskReserve => {
                tracing::warn!(
                    account,
                    suppressed,
                    "rejecting mail: the storage has reached its disk reserve"
                );
            }
            Reason::Busy => {
                tracing::warn!(account, suppressed, "rejecting commands: the storage is overloaded")
            }
            Reason::AccountFull(_) => {
                tracing::info!(account, suppressed, "rejecting mail: the account is over quota")
            }
            Reason::Limit(limit) => {
                tracing::warn!(
                    account,
                    limit = limit.to_string(),
                    suppressed,
                    "rejecting request: a limit was reached"
                )
            }
        }
    }

    /// Returns the reason and the number of suppressed occurrences, if a line is due.
    fn due(&self, reason: Reason) -> Option<(Reason, u64)> {
        let reason = match reason {
            Reason::AccountFull(_) if !self.lines.has_capacity_for(&reason) => Reason::AccountFull(None),
            known => known,
        };
        let line = self.lines.record(reason.clone(), reason.rate())?;
        Some((reason, line.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(number: u32) -> Option<AccountId> {
        let mut id = [0; 16];
        id[..4].copy_from_slice(&number.to_be_bytes());
        Some(AccountId(id))
    }

    #[tokio::test(start_paused = true)]
    async fn reason_is_logged_once_per_window_with_suppressed_count() {
        let log = RefusalLog::default();
        let due = |reason| log.due(reason).map(|(_, suppressed)| suppressed);
        assert_eq!(due(Reason::DiskReserve), Some(0));
        assert_eq!(due(Reason::DiskReserve), None);
        assert_eq!(due(Reason::Busy), Some(0), "another reason");
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!(due(Reason::DiskReserve), Some(1));
        assert_eq!(due(Reason::AccountFull(account(1))), Some(0));
        assert_eq!(due(Reason::AccountFull(account(2))), Some(0));
        assert_eq!(due(Reason::AccountFull(account(1))), None);
    }

    #[tokio::test(start_paused = true)]
    async fn log_lines_are_bounded_for_many_accounts() {
        let log = RefusalLog::default();
        let count = u32::try_from(REASONS_MAX).expect("a small number") * 2;
        let logged = (0..count).filter(|number| log.due(Reason::AccountFull(account(*number))).is_some());
        assert_eq!(logged.count(), REASONS_MAX + 1);
    }

    #[test]
    fn only_actionable_errors_are_logged() {
        let reason = |error: StoreError| Reason::of(account(1), &error);
        assert_eq!(reason(StoreError::NoSpace), Some(Reason::DiskReserve));
        assert_eq!(reason(StoreError::Overloaded), Some(Reason::Busy));
        let full = reason(Rejection::OverQuota.into());
        assert_eq!(full, Some(Reason::AccountFull(account(1))));
        assert_eq!(reason(ReachedLimit::SearchTime.into()), Some(Reason::Limit(ReachedLimit::SearchTime)));
        assert_eq!(reason(Rejection::NoSuchMailbox.into()), None);
    }
}
