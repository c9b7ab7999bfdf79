//! Brute-force protection: the failure limiter and the caches of password checks.

use std::time::Duration;

use mailstore::address::Address;
use mailstore::ports::{LoginLimit, LoginRequest};
use parking_lot::Mutex;
use replicas::{Environment, random};
use sasl::{
    Admission, FailureLimiter, LimiterOptions, LoginCache, LoginCacheOptions, Origin, PasswordCheck, Secret,
    Verdict, WrongPasswords,
};
use tokio::time::Instant;

/// Rate-limits login attempts and caches their results.
pub(crate) struct LoginGuard {
    limiter: Mutex<FailureLimiter>,
    right: Option<Mutex<LoginCache>>,
    wrong: Mutex<WrongPasswords>,
    /// The epoch of the times passed to the limiter and the cache.
    origin: Instant,
}

/// The user and origin of a login attempt.
#[derive(Clone, Debug)]
pub(crate) struct Claimant {
    /// The name that failures are counted under.
    pub(crate) user: Address,
    pub(crate) origin: Origin,
}

/// The result of a password check.
pub(crate) enum CheckOutcome {
    /// The password was checked. A failure has been counted.
    Decided(Verdict),
    /// Not checked: a failure limit was reached after the exchange began.
    Refused(LoginLimit),
}

impl Claimant {
    pub(crate) fn new(user: Address, request: &LoginRequest) -> Self {
        let origin = Origin { address: request.peer, is_shared: request.peer_is_shared };
        Self { user, origin }
    }
}

impl LoginGuard {
    pub(crate) fn new(
        limiter: &LimiterOptions,
        cache: Option<LoginCacheOptions>,
        environment: &dyn Environment,
    ) -> Self {
        let right = cache.map(|options| {
            let key = Secret::new(random(environment));
            Mutex::new(LoginCache::new(key, options))
        });
        let wrong = WrongPasswords::new(Secret::new(random(environment)), limiter.entries_max);
        Self {
            limiter: Mutex::new(FailureLimiter::new(limiter.clone())),
            right,
            wrong: Mutex::new(wrong),
            origin: Instant::now(),
        }
    }

    /// Returns the delay for a failure response, or the limit that forbids the attempt.
    pub(crate) fn admit(&self, claimant: &Claimant) -> Result<Duration, LoginLimit> {
        let mut limiter = self.limiter.lock();
        match limiter.admit(&claimant.user, claimant.origin, self.origin.elapsed()) {
            Admission::Allowed { failure_delay } => Ok(failure_delay),
            Admission::Refused { limit, .. } => Err(limit),
        }
    }

    pub(crate) fn failed(&self, claimant: &Claimant) {
        self.limiter.lock().record_failure(&claimant.user, claimant.origin, self.origin.elapsed());
    }

    /// Counts a rejected access token. As with passwords, repeating the same token counts once.
    pub(crate) fn refused(&self, claimant: &Claimant, token: &Secret<String>) {
        if self.wrong.lock().is_new(token) {
            self.failed(claimant);
        }
    }

    pub(crate) fn aborted(&self, claimant: &Claimant) {
        self.limiter.lock().record_abort(&claimant.user, claimant.origin, self.origin.elapsed());
    }

    pub(crate) fn succeeded(&self, claimant: &Claimant) {
        self.limiter.lock().record_success(&claimant.user, claimant.origin, self.origin.elapsed());
    }

    /// Records the client address of a session that another leader admitted.
    pub(crate) fn record_known_address(&self, user: &Address, peer: &str) {
        if let Ok(address) = peer.parse() {
            self.limiter.lock().record_known_network(user, address, self.origin.elapsed());
        }
    }

    /// Returns the cached verdict of an identical check.
    pub(crate) fn recall(&self, check: &PasswordCheck) -> Option<Verdict> {
        self.right
            .as_ref()
            .and_then(|right| right.lock().get(check, self.origin.elapsed()))
            .or_else(|| self.wrong.lock().get(check))
    }

    /// Runs a queued check. Concurrent attempts are decided sequentially, so that earlier results count for later
    /// attempts. A failure counts even if the caller has gone.
    pub(crate) fn run(&self, claimant: &Claimant, check: &PasswordCheck) -> CheckOutcome {
        if let Some(verdict) = self.recall(check) {
            return CheckOutcome::Decided(verdict);
        }
        if let Err(limit) = self.admit(claimant) {
            return CheckOutcome::Refused(limit);
        }
        let verdict = check.run();
        if let Some(right) = &self.right {
            right.lock().insert(check, verdict, self.origin.elapsed());
        }
        self.wrong.lock().insert(check, verdict);
        if !verdict.is_match() {
            self.failed(claimant);
        }
        CheckOutcome::Decided(verdict)
    }
}
