//! The time of an account's last use, and the accounts that are unused.
//!
//! A use is a login, also that of a master user, an open session, an access by another user, or a message that its script redirects.

use std::time::Duration;

use crate::account::AccountState;
use crate::backend::BackendState;
use crate::query::AccountInfo;
use crate::time::Timestamp;

/// A use is recorded if the last record is this old.
pub const RECORD_INTERVAL: Duration = Duration::from_hours(24);
/// The pause between two records of the accounts that have open sessions.
pub const SESSION_CHECK_INTERVAL: Duration = Duration::from_hours(4);
/// How much later than its record an account may have been used.
const RECORD_LAG: Duration = RECORD_INTERVAL.saturating_add(SESSION_CHECK_INTERVAL);
/// The longest period for which unused accounts are listed.
pub const UNUSED_DAYS_MAX: u16 = 36_500;

/// The period in which a cluster has recorded the use of its accounts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UseWatch {
    /// The period's beginning.
    pub since: Timestamp,
    /// The cluster's present time.
    pub now: Timestamp,
}

/// A period that ends now, and in all of which the cluster has recorded every use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WatchedPeriod {
    start: Timestamp,
}

/// A period begins before the cluster recorded uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the use of accounts has been recorded for only {days} days, since the upgrade was finalized; ask for a shorter period"
)]
pub struct Unwatched {
    days: u64,
}

impl UseWatch {
    /// Returns the period of the last days.
    ///
    /// # Errors
    /// If the cluster has not watched all of them.
    pub fn last_days(self, days: u16) -> Result<WatchedPeriod, Unwatched> {
        let start = self.now.before(Duration::from_hours(24) * u32::from(days));
        if start < self.since {
            let watched = Duration::from_millis(self.now.0.saturating_sub(self.since.0));
            return Err(Unwatched { days: watched.as_secs() / Duration::from_hours(24).as_secs() });
        }
        Ok(WatchedPeriod { start })
    }
}

impl WatchedPeriod {
    /// Returns whether an account was served here for the whole period, and certainly not used. One that forwards is in use.
    #[must_use]
    pub fn is_unused(self, info: &AccountInfo) -> bool {
        let account = &info.account;
        // A backend's users may log in there directly.
        let was_served_here = account.backend.as_ref().is_none_or(|backend| {
            backend.state == BackendState::Local && backend.cut_over_at.is_none_or(|time| time <= self.start)
        });
        let may_be_used = info.last_use.is_some_and(|time| time.after(RECORD_LAG) > self.start);
        let is_removed = matches!(account.state, AccountState::Removed { .. });
        let is_usable = !is_removed && !account.is_team() && !account.is_being_restored();
        let forwards = info.forwarding.forward.targets.iter().any(|target| !target.binding.is_inactive());
        account.created <= self.start && was_served_here && is_usable && !may_be_used && !forwards
    }
}
