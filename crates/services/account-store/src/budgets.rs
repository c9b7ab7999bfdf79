//! Per-account budgets for uploads, script CPU time and the recipients of scripts, and the record of reached limits.
//!
//! Each budget is a token bucket in the memory of the account's leader, so it is full again after a change of leader. Users
//! cannot cause one, and replicating the buckets would add a log entry to work that commits nothing, such as an abandoned upload.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use mailstore::AccountId;
use parking_lot::Mutex;
use throttle::{Cost, TokenBucket};

use crate::store::AccountStore;

const HOUR: Duration = Duration::from_secs(3600);
/// The rate of log lines about one limit of one account, and for how many of those it is kept.
const LOG_RATE: LogRate = LogRate::once_per(Duration::from_secs(600));
const LOGGED_MAX: usize = 10_000;
/// Number of buckets below which full ones are not pruned.
const PRUNED_FROM: usize = 1024;

/// The budgets of an account. Zero disables one.
#[derive(Clone, Copy, Debug, Default)]
pub struct BudgetOptions {
    /// The upload budget, as a multiple of the storage quota.
    pub upload_factor: u32,
    /// The upload budget of accounts with a small quota.
    pub upload_bytes_min: u64,
    /// CPU time of scripts per hour.
    pub script_cpu: Duration,
    /// Recipients of mail from scripts per hour.
    pub script_recipients: u32,
    /// Recipients of the mail that its users send, per hour.
    pub sent_recipients: u32,
    /// Memory for the counts of all accounts' logins and refusals, in bytes.
    pub tallies_bytes: u64,
}

/// A limit on what one account makes the cluster hold or do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum AccountLimit {
    /// The upload budget.
    StoredBytes,
    /// The message limit that the storage quota implies.
    Messages,
    /// The size of annotations.
    Annotations,
    /// The CPU budget of scripts.
    ScriptCpu,
    /// The budget of recipients.
    ScriptRecipients,
    /// The budget of recipients of its users' mail.
    SentRecipients,
}

impl AccountLimit {
    /// All limits.
    pub const ALL: [Self; 6] = [
        Self::StoredBytes,
        Self::Messages,
        Self::Annotations,
        Self::ScriptCpu,
        Self::ScriptRecipients,
        Self::SentRecipients,
    ];

    /// Returns the name in logs and metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::StoredBytes => "stored_bytes",
            Self::Messages => "messages",
            Self::Annotations => "annotations",
            Self::ScriptCpu => "script_cpu",
            Self::ScriptRecipients => "script_recipients",
            Self::SentRecipients => "sent_recipients",
        }
    }

    fn consequence(self) -> &'static str {
        match self {
            Self::StoredBytes => {
                "uploads are refused until earlier ones can be collected (`quota.upload_factor`, or the node is short of disk space)"
            }
            Self::Messages => "its users cannot add messages; deliveries continue",
            Self::Annotations => "annotations are refused",
            Self::SentRecipients => "its users cannot send (`jmap.recipients_per_hour_max`)",
            Self::ScriptCpu => {
                "its scripts pause, and incoming mail is kept unfiltered (`sieve.cpu_per_hour_max`)"
            }
            Self::ScriptRecipients => {
                "its scripts send nothing and the messages are kept, or the external copies of a team address wait (`sieve.recipients_per_hour_max`)"
            }
        }
    }
}

/// What scripts run on. Each kind has its own CPU budget, so that refiltering a mailbox does not disable delivery filters.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ScriptWork {
    /// Incoming mail.
    Delivery,
    /// Stored messages: FILTER and IMAPSIEVE.
    Stored,
}

/// One of an account's buckets.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Bucket {
    Uploads,
    /// Uploads of all other users together, who must not be able to use up the owner's.
    GuestUploads,
    ScriptCpu(ScriptWork),
    Recipients,
    SentRecipients,
}

/// The state of all budgets on a node.
pub(crate) struct Budgets {
    pub(crate) buckets: Mutex<Buckets>,
    reached: [AtomicU64; AccountLimit::ALL.len()],
    logged: LogThrottle<(AccountId, AccountLimit)>,
}

impl Default for Budgets {
    fn default() -> Self {
        Self { buckets: Mutex::default(), reached: Default::default(), logged: LogThrottle::new(LOGGED_MAX) }
    }
}

/// Token buckets on the clock of the uptime. A full one needs no entry.
#[derive(Default)]
pub(crate) struct Buckets {
    used: HashMap<(AccountId, Bucket), TokenBucket>,
    kept_by_pruning: usize,
}

impl Buckets {
    /// Returns the time until the bucket holds this much; zero if it does now.
    pub(crate) fn wait(&self, key: (AccountId, Bucket), cost: Cost, now: Duration) -> Duration {
        self.used.get(&key).copied().unwrap_or_default().wait(cost, now)
    }

    /// Takes from the bucket if it holds enough, and returns whether it did.
    pub(crate) fn try_take(&mut self, key: (AccountId, Bucket), cost: Cost, now: Duration) -> bool {
        let is_available = self.wait(key, cost, now).is_zero();
        if is_available {
            self.take(key, cost, now);
        }
        is_available
    }

    pub(crate) fn refill(&mut self, key: (AccountId, Bucket)) {
        self.used.remove(&key);
    }

    /// Takes from the bucket, even if that overdraws it.
    fn take(&mut self, key: (AccountId, Bucket), cost: Cost, now: Duration) {
        self.used.entry(key).or_default().take(cost, now);
        if self.used.len() > PRUNED_FROM.max(2 * self.kept_by_pruning) {
            self.used.retain(|_, bucket| !bucket.refill_time(now).is_zero());
            self.kept_by_pruning = self.used.len();
        }
    }
}

impl AccountStore {
    /// Counts the CPU time of scripts that have run.
    pub fn charge_scripts(&self, account: AccountId, work: ScriptWork, spent: Duration) {
        if let Some(cost) = self.script_cost(spent) {
            let key = (account, Bucket::ScriptCpu(work));
            let now = self.environment().uptime();
            self.budgets().buckets.lock().take(key, cost, now);
        }
    }

    /// Returns how long the account's scripts have to pause, if they have used up their budget, and reports that limit.
    pub fn script_pause(&self, account: AccountId, work: ScriptWork) -> Option<Duration> {
        let cost = self.script_cost(Duration::ZERO)?;
        let key = (account, Bucket::ScriptCpu(work));
        let now = self.environment().uptime();
        let pause = self.budgets().buckets.lock().wait(key, cost, now);
        (!pause.is_zero()).then(|| {
            self.report_limit(account, AccountLimit::ScriptCpu);
            pause
        })
    }

    fn script_cost(&self, spent: Duration) -> Option<Cost> {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let capacity = micros(self.options().budgets.script_cpu);
        (capacity > 0).then(|| Cost::of(micros(spent), capacity, HOUR))
    }

    /// Counts the recipients of mail that scripts are about to queue. Returns `false`, and reports the limit, if there are too
    /// many.
    pub fn admit_recipients(&self, account: AccountId, recipients: usize) -> bool {
        let key = (account, Bucket::Recipients);
        let now = self.environment().uptime();
        let cost = self.recipients_cost(recipients);
        let is_admitted = cost.is_none_or(|cost| self.budgets().buckets.lock().try_take(key, cost, now));
        if !is_admitted {
            self.report_limit(account, AccountLimit::ScriptRecipients);
        }
        is_admitted
    }

    /// Returns how long the external copies of a team address have to wait, because earlier ones have overdrawn its budget.
    #[must_use]
    pub fn copies_pause(&self, team: AccountId) -> Duration {
        let key = (team, Bucket::Recipients);
        let now = self.environment().uptime();
        self.recipients_cost(0)
            .map_or(Duration::ZERO, |cost| self.budgets().buckets.lock().wait(key, cost, now))
    }

    /// Counts external copies of a team address that are about to be sent, and reports the limit if the next ones have to wait.
    pub fn charge_copies(&self, team: AccountId, recipients: usize) {
        if let Some(cost) = self.recipients_cost(recipients) {
            let key = (team, Bucket::Recipients);
            let now = self.environment().uptime();
            self.budgets().buckets.lock().take(key, cost, now);
        }
        if !self.copies_pause(team).is_zero() {
            self.report_limit(team, AccountLimit::ScriptRecipients);
        }
    }

    fn recipients_cost(&self, recipients: usize) -> Option<Cost> {
        let capacity = self.options().budgets.script_recipients;
        (capacity > 0).then(|| Cost::of(recipients as u64, capacity.into(), HOUR))
    }

    /// Counts and logs that an account has reached a limit. Returns whether it was logged.
    pub(crate) fn report_limit(&self, account: AccountId, limit: AccountLimit) -> bool {
        self.budgets().reached[limit as usize].fetch_add(1, Ordering::Relaxed);
        let is_logged = self.budgets().logged.record((account, limit), LOG_RATE).is_some();
        if is_logged {
            tracing::warn!(%account, limit = limit.label(), "an account has reached a limit: {}", limit.consequence());
        }
        is_logged
    }

    /// Returns how often accounts have reached a limit on this node.
    pub fn times_reached(&self, limit: AccountLimit) -> u64 {
        self.budgets().reached[limit as usize].load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u128) -> (AccountId, Bucket) {
        (AccountId(number.to_be_bytes()), Bucket::Recipients)
    }

    #[test]
    fn bucket_holds_its_capacity_and_refills_evenly() {
        let (mut buckets, one) = (Buckets::default(), Cost::of(1, 7, HOUR));
        let mut taken = |account, now| (0..99).filter(|_| buckets.try_take(key(account), one, now)).count();
        assert_eq!(taken(1, HOUR), 7);
        assert_eq!(taken(2, HOUR), 7, "another account");
        assert_eq!(taken(1, HOUR + HOUR / 2), 3);
        assert_eq!(taken(1, 100 * HOUR), 7, "unused budget does not accumulate");
    }

    #[test]
    fn overdrawn_bucket_is_repaid_first() {
        let mut buckets = Buckets::default();
        buckets.take(key(1), Cost::of(3, 1, HOUR), HOUR);
        assert_eq!(buckets.wait(key(1), Cost::of(0, 1, HOUR), HOUR), 2 * HOUR);
    }

    #[test]
    fn full_buckets_take_no_memory() {
        let mut buckets = Buckets::default();
        for number in 0..100_000 {
            buckets.take(key(number.into()), Cost::of(1, 3600, HOUR), Duration::from_secs(number));
        }
        assert!(buckets.used.len() <= PRUNED_FROM);
    }
}
