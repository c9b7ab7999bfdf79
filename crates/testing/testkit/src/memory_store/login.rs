//! The authentication port: real SASL exchanges with cheap hashes.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::address::Address;
use mailstore::backend::{BackendLoginResult, BackendServer};
use mailstore::ports::{
    AccessTokenFault, Authentication, BoxStream, Caller, Login, LoginFailure, LoginLimit, LoginRequest,
    SaslExchange, SaslOutcome, SessionNotice,
};
use mailstore::{AccountId, SessionId, StoreError};
use sasl::{
    Credential, DecoyCredentials, Exchange, ExchangeOptions, ExternalCredential, Failure, HashParameters,
    Limits, Mechanism, NameRules, PasswordLocation, Salts, ServerNonce, Step, TokenHint,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::MemoryStore;

/// Number of notices that a session may lag behind.
const NOTICES_MAX: usize = 4;

/// Returns minimal-cost hash parameters.
pub(super) fn parameters() -> HashParameters {
    HashParameters { argon2_kib: 8, argon2_passes: 1, argon2_lanes: 1, scram_iterations: 64 }
}

pub(super) fn salts() -> Salts {
    Salts { password: [1; 16], scram: [2; 16] }
}

struct MemoryExchange {
    store: MemoryStore,
    exchange: Exchange,
    request: LoginRequest,
    /// The user who was looked up and the backend that verifies their password.
    backend: Option<(Address, BackendServer)>,
    /// The user whose password the backend is verifying.
    referred: Option<Address>,
}

#[async_trait]
impl Authentication for MemoryStore {
    async fn begin_login(&self, request: LoginRequest) -> Result<Box<dyn SaslExchange>, StoreError> {
        if let Some(fault) = self.state.lock().faults.pop() {
            return Err(fault);
        }
        let internal = |error: &dyn std::fmt::Display| StoreError::Internal(error.to_string());
        let mechanism: Mechanism = request.mechanism.parse().map_err(|error| internal(&error))?;
        let decoy = DecoyCredentials::new([7; 32].into(), parameters()).map_err(|error| internal(&error))?;
        let exchange = Exchange::new(ExchangeOptions {
            mechanism,
            binding: request.binding.clone(),
            nonce: ServerNonce::new([3; 18]),
            decoy,
            limits: Limits::default(),
            names: NameRules::default(),
        });
        Ok(Box::new(MemoryExchange { store: self.clone(), exchange, request, backend: None, referred: None }))
    }

    async fn session_notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError> {
        let (sender, notices) = mpsc::channel(NOTICES_MAX);
        let mut state = self.state.lock();
        let session = state.sessions.get_mut(&caller.session).ok_or(StoreError::Unauthorized)?;
        *session = Some(sender);
        Ok(ReceiverStream::new(notices).boxed())
    }

    async fn logout(&self, caller: &Caller) {
        self.state.lock().sessions.remove(&caller.session);
    }

    async fn account_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        Ok(self.account_of(address))
    }
}

#[async_trait]
impl SaslExchange for MemoryExchange {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        if let Some(user) = self.referred.take() {
            return Ok(match BackendLoginResult::read(&message) {
                Some(BackendLoginResult::Accepted) => self.succeed(sasl::Authenticated {
                    authcid: user,
                    authzid: None,
                    additional: None,
                    upgrade: None,
                    app_password: None,
                }),
                Some(BackendLoginResult::Refused) => SaslOutcome::Failure(LoginFailure::Credentials),
                Some(BackendLoginResult::NoResponse) | None => {
                    SaslOutcome::Failure(LoginFailure::Unavailable)
                }
            });
        }
        let mut step = self.exchange.message(&message);
        loop {
            if matches!(step, Step::Verify(_))
                && let Some((user, backend)) = self.backend.take()
            {
                self.referred = Some(user);
                return Ok(SaslOutcome::Passthrough(backend));
            }
            step = match step {
                Step::LookUp(name) => {
                    let state = self.store.state.lock();
                    let backend = state.backends.get(&name).cloned();
                    self.backend = backend.map(|backend| (name.clone(), backend));
                    let found = state.logins.get(&name);
                    let found = found.map(|(_, verifiers)| PasswordLocation::Local(verifiers.clone()));
                    drop(state);
                    self.exchange.lookup_result(found.as_ref())
                }
                Step::Verify(check) => {
                    let verdict = check.run();
                    self.exchange.verdict(verdict)
                }
                // This store has no external user sources.
                Step::AskSource(check) => self.exchange.verdict(check.answered(false)),
                Step::VerifyExternal(proof) => self.verify_external(&proof),
                Step::Challenge(challenge) => return Ok(SaslOutcome::Challenge(challenge)),
                Step::Done(authenticated) => return Ok(self.succeed(authenticated)),
                Step::Failed(failure) => return Ok(SaslOutcome::Failure(login_failure(failure))),
            };
        }
    }
}

fn login_failure(failure: Failure) -> LoginFailure {
    match failure {
        Failure::Malformed | Failure::TooLong => LoginFailure::Malformed,
        Failure::Credentials | Failure::ChannelBinding => LoginFailure::Credentials,
        Failure::AccessToken(fault) => LoginFailure::AccessToken(fault),
        Failure::Certificate => LoginFailure::Certificate,
    }
}

impl MemoryExchange {
    /// Accepts registered access tokens and rejects all certificates.
    fn verify_external(&mut self, proof: &ExternalCredential) -> Step {
        let Credential::AccessToken(token) = &proof.credential else {
            return self.exchange.credential_rejected(Failure::Certificate, None);
        };
        let user = self.store.state.lock().tokens.get(token.expose()).cloned();
        let is_named = |user: &Address| proof.named.as_ref().is_none_or(|named| named == user);
        if let Some(user) = user.filter(is_named) {
            return self.exchange.credential_accepted(user);
        }
        let fault = AccessTokenFault::Malformed;
        // As in the examples of RFC 7628 §4.3.
        let hint = TokenHint {
            scope: Some("example_scope".to_owned()),
            discovery_url: Some("https://example.com/.well-known/openid-configuration".to_owned()),
        };
        let reason = hint.error_challenge(self.exchange.mechanism(), fault);
        self.exchange.credential_rejected(Failure::AccessToken(fault), Some(reason))
    }

    fn succeed(&self, authenticated: sasl::Authenticated) -> SaslOutcome {
        let mut state = self.store.state.lock();
        let Some((account, _)) = state.logins.get(&authenticated.authcid) else {
            return SaslOutcome::Failure(LoginFailure::Credentials);
        };
        let account = *account;
        if state.sessions.len() >= state.sessions_max {
            return SaslOutcome::Failure(LoginFailure::TooManySessions(LoginLimit::SessionsPerUser));
        }
        let number = state.next_session;
        state.next_session += 1;
        let mut session = [0; 16];
        session[..8].copy_from_slice(&number.to_be_bytes());
        let session = SessionId(session);
        state.sessions.insert(session, None);
        SaslOutcome::Success {
            login: Login {
                credentials_version: 1,
                account,
                backend: state.backends.get(&authenticated.authcid).cloned(),
                address: authenticated.authcid,
                session,
                token: Bytes::from_static(b"token"),
                proxy: self.request.proxy.clone(),
                master: None,
            },
            additional: authenticated.additional,
        }
    }
}
