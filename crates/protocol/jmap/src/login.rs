//! Finds out who sends a request. Each carries its credentials, and those from one address share a login for a short time.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::header::AUTHORIZATION;
use axum::http::header::USER_AGENT;
use axum::http::request::Parts;
use http_server::Origin;
use listener::{AdmissionPermit, Client, Environment};
use logins::{Admitted, Logins, StorageSession};
use mailstore::ports::{AccessTokenFault, Caller, LoginFailure};
use mailstore::support::clipped;
use mailstore::{AccountId, StoreError};
use managesieve::AccountScripts;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::credentials::Credentials;
use crate::error::{Failure, MethodError, Problem, SetError};
use crate::limits::{CONCURRENT_REQUESTS_MAX, EVENT_SOURCES_MAX, OPEN_REQUESTS_MAX, WAIT_MAX};
use crate::memory::{Budget, Reservation, SPARED_SHARES};
use crate::server::Service;
use crate::sharing::Owner;

/// One account has at most this share of the memory of requests, but enough for so many copies of the largest message.
const ACCOUNT_SHARES: usize = 2;
const MESSAGE_COPIES: usize = 5;

/// Requests with the same credentials take turns here, so that they cause one login.
type Slot = Arc<tokio::sync::Mutex<LastLogin>>;

#[derive(Default)]
struct LastLogin {
    session: Option<Arc<Session>>,
    /// A refusal and its time. It also holds for the requests that were waiting then.
    refusal: Option<(Instant, LoginFailure)>,
}

pub(crate) struct SessionCache {
    key: [u8; 32],
    slots: Mutex<HashMap<blake3::Hash, Slot>>,
    shares: Mutex<HashMap<AccountId, Weak<AccountShare>>>,
}

impl SessionCache {
    pub(crate) fn new(environment: &dyn Environment) -> Self {
        let mut key = [0; 32];
        environment.fill_random(&mut key);
        Self { key, slots: Mutex::default(), shares: Mutex::default() }
    }
}

/// What all sessions of an account may use of this process.
pub(crate) struct AccountShare {
    pub(crate) requests: Arc<Semaphore>,
    pub(crate) uploads: Arc<Semaphore>,
    pub(crate) event_sources: Arc<Semaphore>,
    /// Only one of the account's requests at a time works on large messages, or waits for their memory.
    pub(crate) large_messages: Arc<Semaphore>,
    /// The accounts that were last found to share mailboxes with it, which stay listed while they cannot be asked.
    pub(crate) owners: Mutex<Vec<Owner>>,
    memory: Arc<Budget>,
    open: Arc<Semaphore>,
}

/// A login. It is logged out when the cache and the last request have dropped it.
pub(crate) struct Session {
    pub(crate) storage: Arc<StorageSession>,
    /// Cancelled when the storage ends it, as after a change of the password.
    pub(crate) ended: CancellationToken,
    pub(crate) share: Arc<AccountShare>,
    _permit: AdmissionPermit,
    _in_use: DropGuard,
}

impl Session {
    /// Stops a transfer that has outlasted its login.
    pub(crate) fn check_open(&self) -> Result<(), StoreError> {
        if self.ended.is_cancelled() { Err(StoreError::Unauthorized) } else { Ok(()) }
    }
}

/// The sender of a request, in one of the accounts that they can use.
#[derive(Clone)]
pub(crate) struct User {
    /// The user's own account, or one that shares mailboxes with them.
    pub(crate) owner: AccountId,
    pub(crate) service: Arc<Service>,
    pub(crate) session: Arc<Session>,
    pub(crate) client: Client,
    credentials: Arc<Credentials>,
    _open: Arc<OwnedSemaphorePermit>,
}

/// Refuses a request before its login, with a span that counts it as a failed answer.
fn unavailable(reason: &'static str) -> Problem {
    let span = trace_context::command_span!("jmap.command", command = "request");
    span.record("error.type", "unavailable").record("outcome", "unavailable");
    Problem::unavailable(reason)
}

impl FromRequestParts<Arc<Service>> for User {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<Service>) -> Result<Self, Problem> {
        let origin = parts.extensions.get::<Origin>();
        let origin = origin.ok_or_else(|| Problem::unavailable("the connection is unknown"))?;
        let client = origin.client;
        if !(origin.is_proxied || origin.protection.encrypted || client.is_local) {
            return Err(Problem::new(StatusCode::FORBIDDEN, "use HTTPS"));
        }
        let credentials = Credentials::of(&parts.headers);
        let credentials = credentials.ok_or_else(|| {
            Problem::new(
                StatusCode::UNAUTHORIZED,
                "send a password with Basic, or an access token with Bearer",
            )
        })?;
        if !(service.parts.has_reached_storage)() {
            return Err(unavailable("no storage node reached yet"));
        }
        let authorization = parts.headers.get(AUTHORIZATION).map_or(&[][..], |value| value.as_bytes());
        let mut key = blake3::Hasher::new_keyed(&service.sessions.key);
        let key = key.update(format!("{} ", client.address).as_bytes()).update(authorization).finalize();
        let program = parts
            .headers
            .get(USER_AGENT)
            .and_then(|value| value.to_str().ok())
            .map(|name| Arc::new(clipped(name)));
        let session = Box::pin(service.session(key, &credentials, client, program)).await?;
        let open = Arc::clone(&session.share.open).try_acquire_owned();
        let open = open.map_err(|_| {
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "the account has too many open requests")
        })?;
        origin.mark_authenticated();
        Ok(Self {
            _open: Arc::new(open),
            owner: session.storage.caller().actor,
            service: Arc::clone(service),
            session,
            client,
            credentials: Arc::new(credentials),
        })
    }
}

/// A request's use of a slot. The last to leave an empty one removes it.
struct Turn<'a> {
    cache: &'a SessionCache,
    key: blake3::Hash,
    slot: Slot,
}

impl<'a> Turn<'a> {
    fn at(cache: &'a SessionCache, key: blake3::Hash) -> Self {
        let slot = Arc::clone(cache.slots.lock().entry(key).or_default());
        Self { cache, key, slot }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut slots = self.cache.slots.lock();
        let slot = std::mem::take(&mut self.slot);
        if Arc::strong_count(&slot) == 2 && slot.try_lock().is_ok_and(|last| last.session.is_none()) {
            slots.remove(&self.key);
        }
    }
}

impl Service {
    async fn session(
        self: &Arc<Self>,
        key: blake3::Hash,
        credentials: &Credentials,
        client: Client,
        program: Option<Arc<String>>,
    ) -> Result<Arc<Session>, Problem> {
        let turn = Turn::at(&self.sessions, key);
        let asked = Instant::now();
        let cached = tokio::time::timeout(WAIT_MAX, turn.slot.lock()).await;
        let mut cached = cached.map_err(|_| unavailable("the login takes too long"))?;
        cached.session.take_if(|session| session.ended.is_cancelled());
        if let Some(session) = &cached.session {
            return Ok(Arc::clone(session));
        }
        if let Some((_, failure)) = cached.refusal.filter(|(at, _)| *at > asked) {
            return Err(credentials.refusal(failure));
        }
        let admitted =
            credentials.log_in(self, &self.logins, client, program.clone()).await?.map_err(|failure| {
                cached.refusal = Some((Instant::now(), failure));
                credentials.refusal(failure)
            })?;
        let session = self.begin_session(key, admitted, client, credentials.reuse_time(self.now()));
        session.storage.set_program(program);
        Ok(Arc::clone(cached.session.insert(session)))
    }

    fn begin_session(
        self: &Arc<Self>,
        key: blake3::Hash,
        admitted: Admitted,
        client: Client,
        reuse_time: Duration,
    ) -> Arc<Session> {
        let storage = StorageSession::new(&admitted.login, self.logins.protocol, client.address);
        let storage = Arc::new(storage.with_subscription(admitted.subscription));
        let unused = CancellationToken::new();
        let session = Arc::new(Session {
            storage: Arc::clone(&storage),
            ended: CancellationToken::new(),
            share: self.share(admitted.login.account),
            _permit: admitted.permit,
            _in_use: unused.clone().drop_guard(),
        });
        let service = Arc::clone(self);
        let ended = session.ended.clone();
        let cached = Arc::downgrade(&session);
        self.connections.tasks.spawn(async move {
            let registration = async {
                let end =
                    logins::session_end(Arc::clone(&service.parts.authentication), Arc::clone(&storage));
                unused.run_until_cancelled(end).await;
                ended.cancel();
            };
            let eviction = async {
                let _ = tokio::time::timeout(
                    reuse_time,
                    ended.run_until_cancelled(service.connections.drain.begun()),
                )
                .await;
                let turn = Turn::at(&service.sessions, key);
                turn.slot.lock().await.session.take_if(|session| Arc::as_ptr(session) == cached.as_ptr());
            };
            tokio::join!(registration, eviction);
            service.logins.end_session(&service.connections, &storage);
        });
        session
    }

    fn share(&self, account: AccountId) -> Arc<AccountShare> {
        let mut shares = self.sessions.shares.lock();
        if let Some(share) = shares.get(&account).and_then(Weak::upgrade) {
            return share;
        }
        if shares.len() == shares.capacity() {
            shares.retain(|_, share| share.strong_count() > 0);
            let used = shares.len();
            shares.reserve(used);
        }
        let bytes_max =
            (self.memory.bytes_max / ACCOUNT_SHARES).max(MESSAGE_COPIES * self.options.message_bytes_max);
        let share = Arc::new(AccountShare {
            requests: Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX)),
            uploads: Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX)),
            event_sources: Arc::new(Semaphore::new(EVENT_SOURCES_MAX)),
            large_messages: Arc::new(Semaphore::new(1)),
            owners: Mutex::default(),
            memory: Budget::new(bytes_max.min(self.memory.bytes_max - self.memory.bytes_max / SPARED_SHARES)),
            open: Arc::new(Semaphore::new(OPEN_REQUESTS_MAX)),
        });
        shares.insert(account, Arc::downgrade(&share));
        share
    }
}

impl User {
    pub(crate) fn account(&self) -> AccountId {
        self.owner
    }

    /// Returns the same user in another account.
    pub(crate) fn in_account(&self, owner: AccountId) -> Self {
        Self { owner, ..self.clone() }
    }

    /// Returns the same user in their own account.
    pub(crate) fn at_home(&self) -> Self {
        self.in_account(self.session.storage.caller().actor)
    }

    pub(crate) fn is_guest(&self) -> bool {
        self.owner != self.session.storage.caller().actor
    }

    /// Returns the account's JMAP ID.
    pub(crate) fn account_id(&self) -> String {
        crate::ids::account(self.account())
    }

    pub(crate) fn reservation(&self) -> Reservation {
        Reservation::new(&self.session.share.memory, &self.service.memory)
    }

    /// Makes a storage call for the session.
    pub(crate) async fn call<T, F>(
        &self,
        name: &'static str,
        call: impl Fn(Arc<Caller>) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let in_account = |caller: Arc<Caller>| {
            if caller.owner == self.owner {
                call(caller)
            } else {
                call(Arc::new(Caller { owner: self.owner, ..Caller::clone(&caller) }))
            }
        };
        let result = self.session.storage.call(name, in_account).await;
        // What another account refuses says nothing about the login.
        if matches!(result, Err(StoreError::Unauthorized)) && !self.is_guest() {
            self.session.ended.cancel();
        }
        result
    }

    /// Returns whether a submission server would accept the request's credentials, which may be an app password only for reading.
    pub(crate) async fn may_submit(&self) -> Result<bool, Failure> {
        self.may_use(&self.service.submission_logins).await
    }

    /// Returns the account's Sieve scripts, if ManageSieve would accept the request's credentials.
    pub(crate) async fn scripts(&self) -> Result<AccountScripts, MethodError> {
        match Box::pin(self.may_use(&self.service.sieve_logins)).await {
            Ok(true) => Ok(AccountScripts {
                storage: Arc::clone(&self.service.parts.scripts),
                environment: Arc::clone(&self.service.parts.environment),
                session: Arc::clone(&self.session.storage),
            }),
            Ok(false) => {
                Err(MethodError::new("forbidden", "filters are switched off for this account or password"))
            }
            Err(Failure::Call(error)) => Err(error),
            Err(Failure::Record(_) | Failure::Conflict) => {
                Err(MethodError::unavailable("too many logins have failed; try again later"))
            }
        }
    }

    async fn may_use(&self, logins: &Logins) -> Result<bool, Failure> {
        match self
            .credentials
            .log_in(&self.service, logins, self.client, self.session.storage.caller().program.clone())
            .await
            .map_err(MethodError::from)?
        {
            Ok(admitted) => {
                logins.authentication.logout(&admitted.login.caller()).await;
                Ok(admitted.login.account == self.account())
            }
            // Sessions are counted last, after the credentials and the login rules have passed.
            Err(LoginFailure::TooManySessions(_)) => Ok(true),
            Err(failure @ LoginFailure::Limited(_)) => {
                Err(SetError::new("rateLimit", logins::explain(failure)).into())
            }
            Err(LoginFailure::Unavailable) => {
                Err(StoreError::unavailable("the login cannot be decided").into())
            }
            Err(
                failure @ LoginFailure::AccessToken(AccessTokenFault::Expired | AccessTokenFault::Inactive),
            ) => {
                // The next request gets status 401.
                self.session.ended.cancel();
                Err(MethodError::unavailable(logins::explain(failure)).into())
            }
            Err(_) => Ok(false),
        }
    }
}

/// Waits for one of an account's turns.
pub(crate) async fn turn(
    turns: &Arc<Semaphore>,
    limit: &'static str,
) -> Result<OwnedSemaphorePermit, Problem> {
    let permit = tokio::time::timeout(WAIT_MAX, Arc::clone(turns).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(|| Problem::limit(limit))
}
