//! Rate limiting of failed logins that slows down password guessing without locking out legitimate users.
//!
//! Failures are counted by origin. In a known network, one from which the user has logged in before, only that user's
//! failures from that network count, so neither outsiders nor others mistyping behind the same address can lock them
//! out. From unknown networks, all failures against a user count together, and a single address can consume only part
//! of that budget. An address's failures against all users also count together. A shared address, such as a webmail
//! server, gets a higher limit, either by configuration or once enough users have logged in from it. At a configured
//! one, each name counts once per window, so that a few users cannot use up the limit of all.

use std::hash::Hash;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use mailstore::address::Address;
use mailstore::network::{subscriber, subscriber_network};
use mailstore::ports::LoginLimit;

/// Number of users who must have logged in from an address before it counts as shared. Few households are this large.
const SHARED_ADDRESS_USERS_MIN: u32 = 20;

/// How many failures are tolerated, and how fast they decay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimit {
    /// Failures within one `window` before attempts are refused.
    pub failures_max: u32,
    /// Time over which that many failures decay, linearly.
    pub window: Duration,
}

/// Configuration of a [`FailureLimiter`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimiterOptions {
    /// Per user: for all unknown networks together, and for each known network.
    pub per_user: RateLimit,
    /// Per address, against users who have not logged in from its network; an IPv6 /64 counts as one address.
    pub per_address: RateLimit,
    /// Per address, against users who have logged in from its network, and against all users if the address is shared.
    pub per_shared_address: RateLimit,
    /// Initial delay of the response to a failed attempt, doubled with each further failure.
    pub delay_base: Duration,
    /// Maximum delay of the response to a failed attempt.
    pub delay_max: Duration,
    /// Maximum number of entries in each table (users, addresses, known networks), with LRU eviction.
    pub entries_max: NonZeroUsize,
}

impl Default for LimiterOptions {
    /// Ten failures per minute per user. An address gets more, because several people may be behind it, and a shared
    /// address enough for the morning after all passwords have expired.
    fn default() -> Self {
        let a_minute = |failures_max| RateLimit { failures_max, window: Duration::from_secs(60) };
        Self {
            per_user: a_minute(10),
            per_address: a_minute(60),
            per_shared_address: a_minute(1000),
            delay_base: Duration::from_millis(250),
            delay_max: Duration::from_secs(4),
            entries_max: NonZeroUsize::new(100_000).unwrap_or(NonZeroUsize::MIN),
        }
    }
}

/// Where an attempt comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The client's address.
    pub address: IpAddr,
    /// Whether the address is configured as shared by many users, such as a webmail server.
    pub is_shared: bool,
}

/// Whether an attempt may be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The attempt is allowed.
    Allowed {
        /// How long to delay the response if the attempt fails.
        failure_delay: Duration,
    },
    /// The attempt is rate-limited. Respond immediately, without checking anything.
    Refused {
        /// Time until the next attempt is allowed.
        retry_after: Duration,
        /// The limit that was reached.
        limit: LoginLimit,
    },
}

/// Counts failed logins. `now` is always monotonic time since any fixed point.
#[derive(Debug)]
pub struct FailureLimiter {
    options: LimiterOptions,
    /// Failures per user from all unknown networks.
    users: LruCache<Address, Score>,
    /// Failures per user and address, for unknown networks.
    user_addresses: LruCache<(Address, IpAddr), Score>,
    /// Failures per user and known network. Only a successful login creates an entry.
    known_networks: LruCache<(Address, IpAddr), Score>,
    /// Failures per address, kept separately for the shared limit (`true`) and the ordinary one.
    addresses: LruCache<(IpAddr, bool), Score>,
    /// Number of users who have logged in from each address.
    users_by_address: LruCache<IpAddr, u32>,
    /// When a user's failure was last counted for an address that is configured as shared.
    counted: LruCache<(Address, IpAddr), Duration>,
}

impl FailureLimiter {
    /// Creates a limiter with no history.
    pub fn new(options: LimiterOptions) -> Self {
        let entries_max = options.entries_max;
        Self {
            options,
            users: LruCache::new(entries_max),
            user_addresses: LruCache::new(entries_max),
            known_networks: LruCache::new(entries_max),
            addresses: LruCache::new(entries_max),
            users_by_address: LruCache::new(entries_max),
            counted: LruCache::new(entries_max),
        }
    }

    /// Returns whether `user` may attempt a login from `origin`.
    pub fn admit(&mut self, user: &Address, origin: Origin, now: Duration) -> Admission {
        let per_user = self.options.per_user;
        let known = self.known_networks.get(&(user.clone(), subscriber_network(origin.address)));
        let known = known.map(|score| score.decayed(per_user, now));
        let (user_failures, user_wait) = match known {
            Some(failures) => (failures, per_user.wait(failures)),
            None => {
                let user_address = (user.clone(), subscriber(origin.address));
                let alone =
                    failures(&mut self.user_addresses, &user_address, per_user.per_address_share(), now);
                let together = failures(&mut self.users, user, per_user, now);
                let wait = per_user.wait(together).max(per_user.per_address_share().wait(alone));
                (together, wait)
            }
        };
        let uses_shared_limit = known.is_some() || self.is_shared_address(origin);
        let per_address = self.per_address(uses_shared_limit);
        let address = (subscriber(origin.address), uses_shared_limit);
        let address_failures = failures(&mut self.addresses, &address, per_address, now);
        let address_wait = per_address.wait(address_failures);
        let refused = |retry_after, limit| Admission::Refused { retry_after, limit };
        if user_wait > Duration::ZERO {
            return refused(user_wait.max(address_wait), LoginLimit::FailuresPerUser);
        }
        // Whatever others do behind the same webmail server, a user who has not mistyped gets in again.
        let is_exempt = origin.is_shared && known.is_some() && !self.is_counted(user, origin, now);
        if address_wait > Duration::ZERO && !is_exempt {
            let limit = if uses_shared_limit {
                LoginLimit::FailuresPerSharedAddress
            } else {
                LoginLimit::FailuresPerAddress
            };
            return refused(address_wait, limit);
        }
        // Behind a shared address, a user is not delayed by other users' failures.
        let slowed_by = if uses_shared_limit { user_failures } else { user_failures.max(address_failures) };
        Admission::Allowed { failure_delay: self.delay(slowed_by) }
    }

    /// Counts a failed attempt.
    pub fn record_failure(&mut self, user: &Address, origin: Origin, now: Duration) {
        let per_user = self.options.per_user;
        let key = (user.clone(), subscriber_network(origin.address));
        let known = self.known_networks.contains(&key);
        if known {
            add(&mut self.known_networks, key, per_user, now);
        } else {
            let user_address = (user.clone(), subscriber(origin.address));
            add(&mut self.user_addresses, user_address, per_user.per_address_share(), now);
            add(&mut self.users, user.clone(), per_user, now);
        }
        if origin.is_shared {
            if self.is_counted(user, origin, now) {
                return;
            }
            self.counted.put((user.clone(), subscriber(origin.address)), now);
        }
        self.count_address(origin, known, now);
    }

    fn is_counted(&self, user: &Address, origin: Origin, now: Duration) -> bool {
        let counted = self.counted.peek(&(user.clone(), subscriber(origin.address)));
        counted.is_some_and(|at| now.saturating_sub(*at) < self.options.per_shared_address.window)
    }

    /// Counts an exchange that was aborted before a verdict. It reveals nothing about the password, but it cost
    /// lookups.
    pub fn record_abort(&mut self, user: &Address, origin: Origin, now: Duration) {
        let known = self.known_networks.contains(&(user.clone(), subscriber_network(origin.address)));
        self.count_address(origin, known, now);
    }

    /// Records a successful login: the network becomes known for the user, and their failures from there are cleared.
    ///
    /// Failures from other networks are kept, or each login would give an attacker more attempts. So are the address's
    /// failures, or an attacker with one valid account could keep guessing at all others.
    pub fn record_success(&mut self, user: &Address, origin: Origin, now: Duration) {
        let per_user = self.options.per_user;
        let user_address = (user.clone(), subscriber(origin.address));
        if let Some(own) = self.user_addresses.pop(&user_address) {
            let own = own.decayed(per_user.per_address_share(), now);
            if let Some(together) = self.users.get_mut(user) {
                let failures = (together.decayed(per_user, now) - own).max(0.0);
                *together = Score { failures, at: now };
            }
        }
        self.mark_known(user, origin.address, now);
    }

    /// Records a network from which the user has logged in before, on any node.
    pub fn record_known_network(&mut self, user: &Address, address: IpAddr, now: Duration) {
        if self.known_networks.get(&(user.clone(), subscriber_network(address))).is_none() {
            self.mark_known(user, address, now);
        }
    }

    /// Marks the address's network as known for the user, with no failures.
    fn mark_known(&mut self, user: &Address, address: IpAddr, now: Duration) {
        let before = self.known_networks.put((user.clone(), subscriber_network(address)), Score::none(now));
        if before.is_none() {
            let users_by_address = self.users_by_address.get_or_insert_mut(subscriber(address), || 0);
            *users_by_address = users_by_address.saturating_add(1);
        }
    }

    fn is_shared_address(&mut self, origin: Origin) -> bool {
        let users_by_address = self.users_by_address.get(&subscriber(origin.address));
        origin.is_shared
            || users_by_address.is_some_and(|users_by_address| *users_by_address >= SHARED_ADDRESS_USERS_MIN)
    }

    fn count_address(&mut self, origin: Origin, known: bool, now: Duration) {
        let uses_shared_limit = known || self.is_shared_address(origin);
        let limit = self.per_address(uses_shared_limit);
        add(&mut self.addresses, (subscriber(origin.address), uses_shared_limit), limit, now);
    }

    fn per_address(&self, uses_shared_limit: bool) -> RateLimit {
        if uses_shared_limit { self.options.per_shared_address } else { self.options.per_address }
    }

    fn delay(&self, failures: f64) -> Duration {
        let doublings = failures.clamp(0.0, 30.0);
        self.options.delay_base.mul_f64(doublings.exp2()).min(self.options.delay_max)
    }
}

/// A failure count that decays over time.
#[derive(Debug, Clone, Copy)]
struct Score {
    failures: f64,
    at: Duration,
}

impl Score {
    fn none(now: Duration) -> Self {
        Self { failures: 0.0, at: now }
    }

    fn decayed(self, limit: RateLimit, now: Duration) -> f64 {
        let decay = now.saturating_sub(self.at).as_secs_f64() * limit.decay_per_second();
        (self.failures - decay).max(0.0)
    }
}

impl RateLimit {
    /// Returns the share of this limit that one address may consume, leaving some for the others.
    fn per_address_share(self) -> Self {
        Self { failures_max: self.failures_max - self.failures_max / 3, ..self }
    }

    fn decay_per_second(self) -> f64 {
        let window = self.window.as_secs_f64();
        if window > 0.0 { f64::from(self.failures_max) / window } else { f64::MAX }
    }

    /// Returns the time until another failure is tolerated.
    fn wait(self, failures: f64) -> Duration {
        let excess = failures + 1.0 - f64::from(self.failures_max.max(1));
        // A rounding error must not refuse the last allowed attempt.
        if excess <= 1e-9 {
            return Duration::ZERO;
        }
        Duration::try_from_secs_f64(excess / self.decay_per_second()).unwrap_or(self.window)
    }
}

fn failures<K: Hash + Eq>(scores: &mut LruCache<K, Score>, key: &K, limit: RateLimit, now: Duration) -> f64 {
    scores.get(key).map_or(0.0, |score| score.decayed(limit, now))
}

fn add<K: Hash + Eq>(scores: &mut LruCache<K, Score>, key: K, limit: RateLimit, now: Duration) {
    let before = scores.get(&key).map_or(0.0, |score| score.decayed(limit, now));
    scores.put(key, Score { failures: before + 1.0, at: now });
}

#[cfg(test)]
mod tests;
