//! Cache of the issuer's keys. Stale keys stay in use while the issuer is unreachable.

use std::sync::Arc;
use std::time::Duration;

use http_client::Endpoint;
use jsonwebtoken::Header;
use parking_lot::RwLock;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use crate::client::{IssuerClient, IssuerRequest};
use crate::error::OAuthError;
use crate::key_set::{KeySet, PublicKey};

/// Minimum interval between refreshes triggered by an unknown key, since anyone can craft such a token.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Delay before retrying a failed refresh.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum number of logins waiting for a refresh. Each holds a request permit of its proxy.
pub(crate) const WAITING_MAX: usize = 256;

/// The time and outcome of the last refresh.
#[derive(Clone, Copy)]
struct RefreshAttempt {
    at: Instant,
    has_failed: bool,
}

/// The keys of one issuer.
pub(crate) struct KeyCache {
    endpoint: Endpoint,
    client: IssuerClient,
    keys: RwLock<Arc<KeySet>>,
    /// Held during a refresh, so that concurrent logins fetch only once.
    last: Mutex<Option<RefreshAttempt>>,
    waiting: Semaphore,
}

impl KeyCache {
    pub(crate) fn new(endpoint: Endpoint, client: IssuerClient) -> Self {
        Self {
            endpoint,
            client,
            keys: RwLock::default(),
            last: Mutex::new(None),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    /// Returns the keys that may have signed a token with this header, refreshing the cache if there are none.
    ///
    /// # Errors
    /// Fails if a refresh is needed and the issuer is unavailable.
    pub(crate) async fn matching(&self, header: &Header) -> Result<Vec<PublicKey>, OAuthError> {
        let known = self.keys();
        let matching = known.matching(header);
        if !matching.is_empty() {
            return Ok(matching);
        }
        self.refresh_if_due(&known).await?;
        Ok(self.keys().matching(header))
    }

    /// Refreshes the cache and returns the matching keys, for a token that no cached key verifies: a key without an id
    /// can be replaced unnoticed.
    pub(crate) async fn refresh_matching(&self, header: &Header) -> Result<Vec<PublicKey>, OAuthError> {
        self.refresh_if_due(&self.keys()).await?;
        Ok(self.keys().matching(header))
    }

    /// Refreshes the keys periodically. Never returns.
    pub(crate) async fn run_refresh(&self, interval: Duration) {
        loop {
            let outcome = {
                let mut last = self.last.lock().await;
                self.refresh(&mut last).await
            };
            let pause = match outcome {
                Ok(()) => interval,
                Err(_) => RETRY_INTERVAL.min(interval),
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Fetches the keys now.
    pub(crate) async fn probe(&self) -> Result<(), OAuthError> {
        self.refresh(&mut *self.last.lock().await).await
    }

    fn keys(&self) -> Arc<KeySet> {
        Arc::clone(&self.keys.read())
    }

    /// Refreshes the keys unless that happened recently.
    async fn refresh_if_due(&self, known: &Arc<KeySet>) -> Result<(), OAuthError> {
        let _waiting = self.waiting.try_acquire().map_err(|_| OAuthError::Busy)?;
        let mut last = self.last.lock().await;
        if !Arc::ptr_eq(known, &self.keys()) {
            return Ok(());
        }
        match *last {
            Some(refresh) if refresh.at.elapsed() < REFRESH_INTERVAL_MIN && refresh.has_failed => {
                Err(OAuthError::BackingOff)
            }
            Some(refresh) if refresh.at.elapsed() < REFRESH_INTERVAL_MIN => Ok(()),
            _ => self.refresh(&mut last).await,
        }
    }

    async fn refresh(&self, last: &mut Option<RefreshAttempt>) -> Result<(), OAuthError> {
        // Record a failure first, in case this future is cancelled. Otherwise a client could disconnect and immediately
        // trigger another refresh.
        *last = Some(RefreshAttempt { at: Instant::now(), has_failed: true });
        let issuer_request =
            IssuerRequest { endpoint: self.endpoint.clone(), form: None, authorization: None };
        let response = self.client.fetch(issuer_request).await;
        let keys = response.and_then(|response| KeySet::parse(&response));
        self.client.log_transition(&self.endpoint, &keys);
        *last = Some(RefreshAttempt { at: Instant::now(), has_failed: keys.is_err() });
        *self.keys.write() = Arc::new(keys?);
        Ok(())
    }
}
