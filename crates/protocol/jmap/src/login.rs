//! Finds out who sends a request. Each carries its credentials, and those from one address share a login for a few minutes.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use axum::extract::FromRequestParts;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use http_server::Origin;
use listener::{AdmissionPermit, Client, Environment, Protection};
use logins::{Admitted, Logins, SaslPrompter, StorageSession, Verdict};
use mailstore::ports::LoginFailure;
use mailstore::{AccountId, StoreError};
use parking_lot::Mutex;
use sasl::Mechanism;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::{CancellationToken, DropGuard};
use zeroize::Zeroizing;

use crate::error::{Failure, MethodError, Problem, SetError};
use crate::limits::{CONCURRENT_REQUESTS_MAX, EVENT_SOURCES_MAX, OPEN_REQUESTS_MAX, WAIT_MAX};
use crate::memory::{Budget, Reservation, SPARED_SHARES};
use crate::server::{Service, StorageSupport};

/// How long new requests use a login.
const SESSION_AGE_MAX: Duration = Duration::from_mins(5);
/// One account has at most this share of the memory of requests, but enough for so many copies of the largest message.
const ACCOUNT_SHARES: usize = 2;
const MESSAGE_COPIES: usize = 5;

/// Requests with the same credentials take turns here, so that they cause one login.
type Slot = Arc<tokio::sync::Mutex<Option<Arc<Session>>>>;

pub(crate) struct SessionCache {
    key: [u8; 32],
    slots: Mutex<HashMap<blake3::Hash, Slot>>,
    shares: Mutex<HashMap<AccountId, Weak<AccountShare>>>,
}

impl SessionCache {
    pub(crate) fn new(environment: &dyn Environment) -> Self {
        let mut key = [0; 32];
        environment.fill_random(&mut key);
        Self {
            key,
            slots: Mutex::default(),
            shares: Mutex::default(),
        }
    }
}

/// What all sessions of an account may use of this process.
pub(crate) struct AccountShare {
    pub(crate) requests: Arc<Semaphore>,
    pub(crate) uploads: Arc<Semaphore>,
    pub(crate) event_sources: Arc<Semaphore>,
    /// Only one of its requests at a time works on large messages, or waits for their memory.
    pub(crate) large_messages: Arc<Semaphore>,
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

/// The sender of a request.
pub(crate) struct User {
    pub(crate) service: Arc<Service>,
    pub(crate) session: Arc<Session>,
    pub(crate) client: Client,
    credentials: Credentials,
    _open: OwnedSemaphorePermit,
}

enum Credentials {
    /// The name and the password, separated by a colon (RFC 7617).
    Basic(Zeroizing<Vec<u8>>),
    /// An OAuth access token (RFC 6750).
    Bearer(Zeroizing<String>),
}

impl Credentials {
    fn of(headers: &HeaderMap) -> Option<Self> {
        let (scheme, text) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        match scheme.to_ascii_lowercase().as_str() {
            "basic" => BASE64_STANDARD
                .decode(text.trim())
                .ok()
                .map(Zeroizing::new)
                .map(Self::Basic),
            "bearer" => Some(Self::Bearer(Zeroizing::new(text.trim().to_owned()))),
            _ => None,
        }
    }

    async fn log_in(
        &self,
        service: &Service,
        logins: &Logins,
        client: Client,
    ) -> Result<Verdict, StoreError> {
        // Plain HTTP is accepted only from this machine, and from proxies that have ended TLS.
        let protection = Protection {
            encrypted: true,
            ..Protection::default()
        };
        let begin = |mechanism| {
            logins.begin(
                &service.connections,
                (logins.protocol, client),
                &protection,
                mechanism,
            )
        };
        match self {
            Self::Basic(pair) => {
                let mut halves = pair.splitn(2, |byte| *byte == b':');
                let (user, password) = (
                    halves.next().unwrap_or_default(),
                    halves.next().unwrap_or_default(),
                );
                begin(Mechanism::Plain).password(user, password, None).await
            }
            Self::Bearer(token) => {
                let message = Zeroizing::new(format!("n,,\x01auth=Bearer {}\x01\x01", **token).into_bytes());
                begin(Mechanism::OAuthBearer)
                    .run(Some(Bytes::from_owner(message)), &mut Acknowledging)
                    .await
            }
        }
    }
}

/// Acknowledges the refusal of a token (RFC 7628 §3.2.3).
struct Acknowledging;

#[async_trait]
impl SaslPrompter for Acknowledging {
    type Failure = StoreError;

    async fn send_challenge(&mut self, _: &[u8]) -> Result<Bytes, StoreError> {
        Ok(Bytes::from_static(b"\x01"))
    }
}

impl FromRequestParts<Arc<Service>> for User {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<Service>) -> Result<Self, Problem> {
        let origin = parts.extensions.get::<Origin>();
        let origin = origin.ok_or_else(|| Problem::unavailable("the connection is unknown"))?;
        let client = service.client(origin, &parts.headers)?;
        let credentials = Credentials::of(&parts.headers);
        let credentials = credentials.ok_or_else(|| {
            Problem::new(
                StatusCode::UNAUTHORIZED,
                "send a password with Basic, or an access token with Bearer",
            )
        })?;
        if (service.parts.support)() == StorageSupport::None {
            return Err(Problem::unavailable(
                "JMAP needs `facteur cluster finalize-upgrade`",
            ));
        }
        let authorization = parts
            .headers
            .get(AUTHORIZATION)
            .map_or(&[][..], |value| value.as_bytes());
        let mut key = blake3::Hasher::new_keyed(&service.sessions.key);
        let key = key
            .update(format!("{} ", client.address).as_bytes())
            .update(authorization)
            .finalize();
        let session = Box::pin(service.session(key, &credentials, client)).await?;
        let open = Arc::clone(&session.share.open).try_acquire_owned();
        let open = open.map_err(|_| {
            Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "the account has too many open requests",
            )
        })?;
        origin.mark_authenticated();
        Ok(Self {
            _open: open,
            service: Arc::clone(service),
            session,
            client,
            credentials,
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
        if Arc::strong_count(&slot) == 2 && slot.try_lock().is_ok_and(|session| session.is_none()) {
            slots.remove(&self.key);
        }
    }
}

impl Service {
    /// Returns the client behind the trusted proxies.
    fn client(&self, origin: &Origin, headers: &HeaderMap) -> Result<Client, Problem> {
        let is_trusted = |address: &IpAddr| {
            self.options
                .trusted_proxies
                .iter()
                .any(|network| network.contains(&address.to_canonical()))
        };
        let peer = origin.client.address;
        if !is_trusted(&peer) {
            let is_private = origin.protection.encrypted || origin.client.is_local;
            return is_private
                .then_some(origin.client)
                .ok_or_else(|| Problem::new(StatusCode::FORBIDDEN, "use HTTPS"));
        }
        let forwarded = headers.get_all("x-forwarded-for").into_iter().rev();
        let forwarded = forwarded.flat_map(|value| value.to_str().unwrap_or_default().rsplit(','));
        // Whatever precedes the first address that is not a proxy's is the client's own claim.
        let mut address = peer;
        for hop in forwarded.map_while(|hop| hop.trim().parse().ok()) {
            address = hop;
            if !is_trusted(&address) {
                break;
            }
        }
        Ok(self.connections.admission.networks().client_behind(peer, address))
    }

    async fn session(
        self: &Arc<Self>,
        key: blake3::Hash,
        credentials: &Credentials,
        client: Client,
    ) -> Result<Arc<Session>, Problem> {
        let turn = Turn::at(&self.sessions, key);
        let cached = tokio::time::timeout(WAIT_MAX, turn.slot.lock()).await;
        let mut cached = cached.map_err(|_| Problem::unavailable("the login takes too long"))?;
        cached.take_if(|session| session.ended.is_cancelled());
        if let Some(session) = &*cached {
            return Ok(Arc::clone(session));
        }
        let admitted = credentials
            .log_in(self, &self.logins, client)
            .await?
            .map_err(refusal)?;
        Ok(Arc::clone(
            cached.insert(self.begin_session(key, admitted, client)),
        ))
    }

    fn begin_session(
        self: &Arc<Self>,
        key: blake3::Hash,
        admitted: Admitted,
        client: Client,
    ) -> Arc<Session> {
        let storage = StorageSession::new(&admitted.login, self.logins.protocol, client.address);
        let (storage, unused) = (
            Arc::new(storage.with_subscription(admitted.subscription)),
            CancellationToken::new(),
        );
        let session = Arc::new(Session {
            storage: Arc::clone(&storage),
            ended: CancellationToken::new(),
            share: self.share(admitted.login.account),
            _permit: admitted.permit,
            _in_use: unused.clone().drop_guard(),
        });
        let (service, ended, cached) = (Arc::clone(self), session.ended.clone(), Arc::downgrade(&session));
        self.connections.tasks.spawn(async move {
            let registration = async {
                let end =
                    logins::session_end(Arc::clone(&service.parts.authentication), Arc::clone(&storage));
                unused.run_until_cancelled(end).await;
                ended.cancel();
            };
            let eviction = async {
                let _ = tokio::time::timeout(
                    SESSION_AGE_MAX,
                    ended.run_until_cancelled(service.connections.drain.begun()),
                )
                .await;
                let turn = Turn::at(&service.sessions, key);
                turn.slot
                    .lock()
                    .await
                    .take_if(|session| Arc::as_ptr(session) == cached.as_ptr());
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
            memory: Budget::new(bytes_max.min(self.memory.bytes_max - self.memory.bytes_max / SPARED_SHARES)),
            open: Arc::new(Semaphore::new(OPEN_REQUESTS_MAX)),
        });
        shares.insert(account, Arc::downgrade(&share));
        share
    }
}

impl User {
    pub(crate) fn account(&self) -> AccountId {
        self.session.storage.caller().owner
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
        call: impl Fn(Arc<mailstore::ports::Caller>) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let result = self.session.storage.call(name, call).await;
        if matches!(result, Err(StoreError::Unauthorized)) {
            self.session.ended.cancel();
        }
        result
    }

    /// Returns whether a submission server would accept the request's credentials, which may be an app password only for reading.
    pub(crate) async fn may_submit(&self) -> Result<bool, Failure> {
        let logins = &self.service.submission_logins;
        match self
            .credentials
            .log_in(&self.service, logins, self.client)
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
                Err(StoreError::unavailable("the login for sending cannot be decided").into())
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
    permit
        .ok()
        .and_then(Result::ok)
        .ok_or_else(|| Problem::limit(limit))
}

fn refusal(failure: LoginFailure) -> Problem {
    let status = match failure {
        LoginFailure::Limited(_) | LoginFailure::TooManySessions(_) => StatusCode::TOO_MANY_REQUESTS,
        LoginFailure::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        LoginFailure::Forbidden(_) => StatusCode::FORBIDDEN,
        LoginFailure::Credentials
        | LoginFailure::Malformed
        | LoginFailure::Mechanism
        | LoginFailure::Cancelled
        | LoginFailure::AccessToken(_)
        | LoginFailure::Certificate => StatusCode::UNAUTHORIZED,
    };
    Problem::new(status, logins::explain(failure))
}
