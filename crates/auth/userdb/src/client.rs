//! Wraps a source with a timeout, a concurrency limit and a cache for outages.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use mailstore::subaddress::Delimiters;
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use sasl::{IdSearch, IdentityQuery, Secret};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::Instrument;

use crate::cache::{IdResult, LookupCache, LookupResult};
use crate::entry::{Entry, StoredPassword};
use crate::error::IdentityError;
use crate::instruments::Instruments;
use crate::source::{Absence, IdAnswer, Source};

/// Maximum number of unknown fields that are logged.
const WARNED_FIELDS_MAX: usize = 100;

/// Limits that apply to each source.
#[derive(Debug, Clone)]
pub struct SourceLimits {
    /// Request timeout.
    pub timeout: Duration,
    /// Maximum number of pending requests.
    pub pending_lookups_max: usize,
    /// How long a delivery lookup is served from the cache.
    pub mail_ttl: Duration,
    /// How long a cached result is used while the source is failing.
    pub outage_ttl: Duration,
    /// Maximum number of cached results.
    pub cache_entries_max: NonZeroUsize,
    /// The delimiters of subaddresses, whose cached absence is used while the source is failing.
    pub delimiters: Delimiters,
}

/// A source with its limits, cache and metrics.
pub(crate) struct SourceClient {
    name: &'static str,
    source: Box<dyn Source>,
    options: SourceLimits,
    permits: Semaphore,
    cache: LookupCache,
    /// When the last request timed out. Requests fail fast for one timeout period after that.
    last_timeout: Mutex<Option<Instant>>,
    is_failing: AtomicBool,
    /// The unknown fields that have been logged.
    warned_fields: Mutex<BTreeSet<String>>,
    instruments: Instruments,
}

impl SourceClient {
    /// Wraps a source. `key` must be random.
    pub(crate) fn new(
        name: &'static str,
        source: Box<dyn Source>,
        options: SourceLimits,
        key: Secret<[u8; 32]>,
    ) -> Self {
        Self {
            name,
            source,
            permits: Semaphore::new(options.pending_lookups_max),
            cache: LookupCache::new(options.cache_entries_max, key),
            last_timeout: Mutex::new(None),
            is_failing: AtomicBool::new(false),
            warned_fields: Mutex::default(),
            instruments: Instruments::default(),
            options,
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn measure(&self, meter: &Meter) {
        self.instruments.record_into(meter, self.name);
    }

    pub(crate) fn digest(&self) -> Option<[u8; 32]> {
        self.source.digest()
    }

    pub(crate) async fn reload(&self) {
        drop(tokio::time::timeout(self.options.timeout, self.source.reload()).await);
    }

    pub(crate) async fn keep_alive(&self) {
        // Client libraries may panic on a malformed response, which closes the connection.
        drop(AssertUnwindSafe(self.source.keep_alive()).catch_unwind().await);
    }

    /// Looks a user up. While the source is failing, returns the [last result](Self::last_result) of the same query.
    ///
    /// # Errors
    /// Fails if the source fails and no result is cached.
    pub(crate) async fn find(&self, query: &IdentityQuery) -> Result<LookupResult, IdentityError> {
        if query.is_for_mail()
            && !query.bypasses_cache
            && let Some(result) = self.cache.get(query, self.options.mail_ttl)
        {
            return Ok(result);
        }
        match self.find_uncached(query).await {
            Ok(result) => {
                self.cache.insert(query, result.clone());
                Ok(result)
            }
            Err(error) => self.last_result(query).ok_or(error),
        }
    }

    /// Like [`find`](Self::find), for mail to an account whose owner has this ID. If they are known to be absent, the same request renews
    /// that answer, so a leaver costs no more requests than anybody else.
    pub(crate) async fn find_with_owner(
        &self,
        query: &IdentityQuery,
        id: &SourceId,
    ) -> Result<LookupResult, IdentityError> {
        let search = (id.clone(), query.name.clone());
        let Some(last) = self.cache.expired_absence(&search, self.options.mail_ttl) else {
            return self.find(query).await;
        };
        let Some(request) = self.source.recheck_absence(query, id, last.excluded.as_deref()) else {
            return self.find(query).await;
        };
        let outcome =
            |absence: &Absence| if matches!(absence, Absence::Lasts(None)) { "unknown" } else { "known" };
        let absence = self.request(request, outcome).await;
        match absence {
            Ok(Absence::Lasts(result)) => {
                self.cache.insert(query, result.clone());
                self.cache.insert_search(search, last.clone());
                Ok(result)
            }
            Ok(Absence::Doubtful) => {
                self.cache.remove_search(&search);
                self.find(query).await
            }
            Err(error) => self.last_result(query).ok_or(error),
        }
    }

    /// Returns the result that stands in for a failing source. An outdated "no such user" is no reason to refuse mail, or to give it
    /// to a catch-all. For a subaddress it does neither, because the caller goes on to the shorter user.
    fn last_result(&self, query: &IdentityQuery) -> Option<LookupResult> {
        let is_subaddress =
            self.options.delimiters.splits(query.name.local_part()).iter().any(|(user, _)| !user.is_empty());
        match self.cache.get(query, self.options.outage_ttl)? {
            Some(entry) => Some(Some(Arc::new(Entry { is_stale: true, ..Entry::clone(&entry) }))),
            None if query.is_for_mail() && !is_subaddress => None,
            None => Some(None),
        }
    }

    /// Searches for the [user with a stable ID](sasl::IdentitySource::find_by_id). No earlier result stands in during an outage.
    pub(crate) async fn find_by_id(
        &self,
        id: &SourceId,
        former: &Address,
    ) -> Result<IdResult, IdentityError> {
        let Some(request) = self.source.find_by_id(id, former) else {
            return Ok(IdSearch::Unsupported);
        };
        let search = (id.clone(), former.clone());
        if let Some(result) = self.cache.get_search(&search, self.options.mail_ttl) {
            return Ok(result);
        }
        let outcome =
            |answer: &IdAnswer| if matches!(answer.result, IdSearch::Found(_)) { "known" } else { "unknown" };
        let answer = self.request(request, outcome).await?;
        self.cache.insert_search(search, answer.clone());
        Ok(answer.result)
    }

    /// Looks a user up in the source itself.
    pub(crate) async fn find_uncached(&self, query: &IdentityQuery) -> Result<LookupResult, IdentityError> {
        let found = self.request(self.source.find(query), |found| match found {
            Some(_) => "known",
            None => "unknown",
        });
        let found = found.await?;
        for field in found.iter().flat_map(|entry| &entry.restrictions.ignored) {
            self.warn_of_field(field);
        }
        Ok(found.map(Arc::new))
    }

    /// Returns the [login names](sasl::IdentitySource::login_names) of an address. They are not cached.
    pub(crate) async fn login_names(&self, address: &Address) -> Result<Vec<Address>, IdentityError> {
        let Some(listing) = self.source.login_names(address) else {
            return Ok(Vec::new());
        };
        let listed =
            self.request(listing, |names: &Vec<Address>| if names.is_empty() { "unknown" } else { "known" });
        listed.await
    }

    /// Checks the password of a user who was just looked up; `None` if the source does not have the user. While the
    /// source is failing, accepts a password that it last accepted.
    ///
    /// # Errors
    /// Fails if the source fails and the password is not cached.
    pub(crate) async fn check(
        &self,
        query: &IdentityQuery,
        password: &Secret<String>,
    ) -> Result<Option<bool>, IdentityError> {
        let result = match self.cache.get(query, self.options.timeout) {
            Some(result) => result,
            None => self.find(query).await?,
        };
        let Some(entry) = result else {
            return Ok(None);
        };
        let StoredPassword::BindDn(dn) = &entry.password else {
            return Ok(Some(false));
        };
        let checked = self.request(self.source.check(dn, password), |_| "known");
        match checked.await {
            Ok(is_right) => {
                self.cache.record_verdict(query, password, is_right);
                Ok(Some(is_right))
            }
            Err(error) => {
                let was_accepted = self.cache.was_accepted(query, password, self.options.outage_ttl);
                was_accepted.then_some(Some(true)).ok_or(error)
            }
        }
    }

    /// Runs a request within the timeout and concurrency limit, and records its outcome.
    async fn request<T>(
        &self,
        operation: impl Future<Output = Result<T, IdentityError>>,
        outcome: fn(&T) -> &'static str,
    ) -> Result<T, IdentityError> {
        let _permit = self.permits.try_acquire().map_err(|_| IdentityError::Busy)?;
        let timeout = self.options.timeout;
        let timed_out = self.last_timeout.lock().is_some_and(|since| since.elapsed() < timeout);
        if timed_out {
            return Err(IdentityError::BackingOff);
        }
        let asked = Instant::now();
        let span =
            tracing::debug_span!("user.lookup", source = self.name, "error.type" = tracing::field::Empty);
        // Client libraries may panic on a malformed response.
        let result = AssertUnwindSafe(operation).catch_unwind().instrument(span.clone());
        let result = match tokio::time::timeout(timeout, result).await {
            Ok(result) => result.unwrap_or(Err(IdentityError::Malformed)),
            Err(_) => Err(IdentityError::Timeout(timeout)),
        };
        span.record("error.type", result.is_err().then_some("unavailable"));
        let timed_out = matches!(result, Err(IdentityError::Timeout(_)));
        *self.last_timeout.lock() = timed_out.then(Instant::now);
        self.instruments.record_request(
            self.name,
            result.as_ref().map_or("failed", outcome),
            asked.elapsed(),
        );
        self.log_transition(result.as_ref().err());
        result
    }

    fn warn_of_field(&self, field: &str) {
        let mut warned = self.warned_fields.lock();
        if warned.len() < WARNED_FIELDS_MAX && warned.insert(field.to_owned()) {
            tracing::warn!(source = self.name, field, "ignoring an unknown field of an identity source");
        }
    }

    /// Logs once when the source starts failing, and once when it recovers.
    fn log_transition(&self, error: Option<&IdentityError>) {
        let source = self.name;
        let was_failing = self.is_failing.swap(error.is_some(), Ordering::Relaxed);
        match error {
            None if was_failing => tracing::info!(source, "identity source recovered"),
            Some(error) if !was_failing => {
                let reason = error.detail();
                tracing::warn!(
                    source,
                    reason,
                    "identity source request failed; falling back to cached results"
                );
            }
            None | Some(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Act, Script, imap, options};

    fn line(script: &Script) -> SourceClient {
        let key = Secret::new([7; 32]);
        SourceClient::new("ldap", Box::new(script.clone()), options(), key)
    }

    /// Looks a user up and returns their address.
    async fn found(line: &SourceClient, query: &IdentityQuery) -> Result<Option<String>, IdentityError> {
        let result = line.find(query).await?;
        Ok(result.map(|entry| entry.address.clone()))
    }

    #[tokio::test(start_paused = true)]
    async fn cached_result_is_used_during_outage() {
        let script = Script::default();
        script.then(Act::Know("a@example.org")).then(Act::Fail).then(Act::Panic);
        let (line, known) = (line(&script), Some("a@example.org".to_owned()));
        for _ in 0..3 {
            assert_eq!(found(&line, &imap("a")).await.expect("an answer"), known);
        }
        assert_eq!(script.lookups(), 3);
        script.then(Act::Fail).then(Act::Fail);
        let insecure = IdentityQuery { secure: false, ..imap("a") };
        assert!(found(&line, &insecure).await.is_err(), "this query was never cached");
        tokio::time::advance(options().outage_ttl).await;
        assert!(found(&line, &imap("a")).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn delivery_lookups_are_cached_but_logins_are_not() {
        let script = Script::default();
        script.then(Act::Know("a@example.org"));
        let (line, mail) = (line(&script), IdentityQuery::for_mail(imap("a@example.org").name));
        for _ in 0..3 {
            assert!(found(&line, &mail).await.expect("an answer").is_some());
        }
        assert_eq!(script.lookups(), 1);
        tokio::time::advance(options().mail_ttl).await;
        assert!(found(&line, &mail).await.expect("an answer").is_none(), "the user was removed");
        for _ in 0..3 {
            assert!(found(&line, &imap("a")).await.expect("an answer").is_none());
        }
        assert_eq!(script.lookups(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn lookup_that_bypasses_the_cache_leaves_no_result_for_deliveries() {
        let script = Script::default();
        let (line, mail) = (line(&script), IdentityQuery::for_mail(imap("a@example.org").name));
        let current = IdentityQuery { bypasses_cache: true, ..mail.clone() };
        assert!(found(&line, &current).await.expect("an answer").is_none());
        script.then(Act::Know("a@example.org"));
        assert!(found(&line, &mail).await.expect("an answer").is_some());
        assert!(found(&line, &current).await.expect("an answer").is_none());
        assert_eq!(script.lookups(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn outdated_absence_counts_only_for_a_subaddress_during_outage() {
        for (name, counts) in
            [("a@example.org", false), ("+a@example.org", false), ("a+news@example.org", true)]
        {
            let script = Script::default();
            script.then(Act::Unknown).then(Act::Fail);
            let (line, mail) = (line(&script), IdentityQuery::for_mail(imap(name).name));
            assert!(found(&line, &mail).await.expect("an answer").is_none());
            tokio::time::advance(options().mail_ttl).await;
            assert_eq!(found(&line, &mail).await.is_ok(), counts, "{name}");
        }
    }

    /// Only a few requests wait, and only up to the timeout.
    #[tokio::test(start_paused = true)]
    async fn hanging_source_fails_fast() {
        let script = Script::default();
        script.then(Act::Hang).then(Act::Hang);
        let line = line(&script);
        let (one, two, three) = (imap("a"), imap("b"), imap("c"));
        let (first, second, third) = tokio::join!(line.find(&one), line.find(&two), line.find(&three));
        assert!(matches!(first, Err(IdentityError::Timeout(_))));
        assert!(matches!(second, Err(IdentityError::Timeout(_))));
        assert!(matches!(third, Err(IdentityError::Busy)));
        assert!(matches!(line.find(&one).await, Err(IdentityError::BackingOff)));
        assert_eq!(script.lookups(), 2);
        tokio::time::advance(options().timeout).await;
        assert!(line.find(&one).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn accepted_password_stays_valid_during_outage() {
        let script = Script::default();
        script.then(Act::Know("a@example.org")).then(Act::Unknown);
        let (line, query) = (line(&script), imap("a"));
        let (right, wrong) = (Secret::new("right".to_owned()), Secret::new("wrong".to_owned()));
        let checked = line.check(&query, &right).await;
        assert_eq!(checked.expect("an answer"), Some(true));
        script.then(Act::Fail).then(Act::Fail);
        let checked = line.check(&query, &right).await;
        assert_eq!(checked.expect("a cached verdict"), Some(true));
        assert!(line.check(&query, &wrong).await.is_err(), "an outage is not a wrong password");
        let checked = line.check(&query, &wrong).await;
        assert_eq!(checked.expect("an answer"), Some(false));
        let checked = line.check(&imap("b"), &right).await;
        assert_eq!(checked.expect("an answer"), None);
    }
}
