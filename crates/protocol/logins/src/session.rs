//! The caller identity for a session's storage calls.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use audit::{Actor, Entry, Via};
use bytes::Bytes;
use mailstore::address::Address;
use mailstore::ports::{Caller, Login, SessionSubscription};
use mailstore::time::Timestamp;
use mailstore::{ErrorKind, RequestId, StoreError};
use parking_lot::Mutex;
use trace_context::{end_call, storage_span};
use tracing::Instrument;

/// A session's identity towards the storage: its periodically renewed token and its request id counter.
pub struct StorageSession {
    caller: ArcSwap<Caller>,
    requests: AtomicU64,
    address: Address,
    pub(crate) master: Option<Address>,
    pub(crate) protocol: &'static str,
    pub(crate) client: IpAddr,
    /// The subscription that came with the login, while it lasts.
    pub(crate) subscription: Mutex<Option<Box<dyn SessionSubscription>>>,
}

impl StorageSession {
    /// Creates the session for a successful login.
    #[must_use]
    pub fn new(login: &Login, protocol: &'static str, client: IpAddr) -> Self {
        Self {
            caller: ArcSwap::from_pointee(login.caller()),
            requests: AtomicU64::new(0),
            address: login.address.clone(),
            master: login.master.clone(),
            protocol,
            client,
            subscription: Mutex::default(),
        }
    }

    /// Takes over the subscription of its login, if there is one.
    #[must_use]
    pub fn with_subscription(self, subscription: Option<Box<dyn SessionSubscription>>) -> Self {
        Self { subscription: Mutex::new(subscription), ..self }
    }

    pub(crate) fn take_subscription(&self) -> Option<Box<dyn SessionSubscription>> {
        self.subscription.lock().take()
    }

    /// Begins an entry of the audit log, for an administrative change that this session makes to its account.
    pub fn audit(&self, action: &'static str) -> Entry {
        let actor = Actor {
            name: self.master.as_ref().unwrap_or(&self.address).to_string(),
            via: Via::Login,
            address: Some(self.client),
        };
        Entry::new(&actor, action).on_account(&self.address)
    }

    /// Returns the address of the account that the user logged in to.
    #[must_use]
    pub fn address(&self) -> &str {
        self.address.as_str()
    }

    /// Names the account in the span of a command.
    pub fn record_account(&self, command: &tracing::Span) {
        command.record("account", tracing::field::display(self.caller.load().actor));
        command.record("user.name", self.address());
    }

    /// Names the client program in the mail log and the history. The caller bounds its length.
    pub fn set_program(&self, program: Option<Arc<String>>) {
        self.caller.rcu(|caller| Caller { program: program.clone(), ..Caller::clone(caller) });
    }

    /// Returns the current caller identity, for the account that the user logged in to.
    #[must_use]
    pub fn caller(&self) -> Arc<Caller> {
        self.caller.load_full()
    }

    /// Returns the request id for the session's next write.
    #[must_use]
    pub fn next_request(&self, now: Timestamp) -> RequestId {
        RequestId {
            session: self.caller.load().session,
            sequence: self.requests.fetch_add(1, Ordering::Relaxed) + 1,
            created: now,
        }
    }

    /// Makes a call on behalf of the session. Retries once if the token expired in flight and has been renewed.
    pub async fn call<T, F, Fut>(&self, name: &'static str, call: F) -> Result<T, StoreError>
    where
        F: Fn(Arc<Caller>) -> Fut,
        Fut: Future<Output = Result<T, StoreError>>,
    {
        let span = storage_span!(name);
        let caller = self.caller();
        let result = match call(Arc::clone(&caller)).instrument(span.clone()).await {
            Err(StoreError::Unauthorized) if self.has_renewed(&caller) => {
                call(self.caller()).instrument(span.clone()).await
            }
            result => result,
        };
        end_call(&span, result.as_ref().err().and_then(error_type));
        result
    }

    /// Returns whether the session's token has been renewed since `caller` was obtained.
    #[must_use]
    pub fn has_renewed(&self, caller: &Caller) -> bool {
        self.caller.load().token != caller.token
    }

    /// Uses a renewed token for subsequent calls.
    pub(crate) fn renew_token(&self, token: Bytes) {
        self.caller.rcu(move |caller| Caller { token: token.clone(), ..Caller::clone(caller) });
    }
}

/// Returns the `error.type` of a span that ends with this error, unless the client has caused it.
pub fn error_type(error: &StoreError) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::Client => None,
        ErrorKind::Transient => Some("unavailable"),
        ErrorKind::Internal => Some("internal"),
    }
}

/// Logs a storage error once, where it is handled: in the command that encountered it.
pub fn log_error(error: &StoreError) {
    if matches!(error, StoreError::NoSpace | StoreError::Overloaded) {
        // All clients hit these at the same time. The router logs them, with throttling.
        return tracing::debug!(%error, "command refused temporarily");
    }
    match error.kind() {
        ErrorKind::Client => tracing::debug!(%error, "command refused"),
        ErrorKind::Transient => tracing::warn!(%error, "command failed with a transient error"),
        ErrorKind::Internal => tracing::error!(%error, "command failed"),
    }
}
