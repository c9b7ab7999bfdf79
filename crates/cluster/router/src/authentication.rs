//! Routes a login to the leader of the user's group.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::address::{Address, AddressState};
use mailstore::backend::{BackendServer, passthrough_account_id};
use mailstore::ids::Slot;
use mailstore::ports::{
    Authentication, BoxStream, Caller, LoginFailure, LoginRequest, SaslExchange, SaslOutcome, SessionNotice,
    SessionSubscription, StorageNode,
};
use mailstore::{AccountId, Rejection, StoreError};
use tokio::time::Instant;

use crate::destination::Destination;
use crate::group_gate::Subscription;
use crate::request_limiter::LoginStep;
use crate::retry::{Attempts, should_retry};
use crate::router::Router;

/// Maximum redirects of one login: to the master user's account, then to the target account.
const LOGIN_REDIRECTS_MAX: usize = 2;

impl Router {
    /// Returns the account that has this address. Unlike [`Authentication::account_at`], which serves a guest, it waits through an outage.
    pub async fn account_of_address(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        self.account_named(&mut self.attempts(), address.as_str()).await
    }

    async fn account_named(
        &self,
        attempts: &mut Attempts,
        user: &str,
    ) -> Result<Option<AccountId>, StoreError> {
        let record = self.record_named_within(attempts, user).await?;
        Ok(record.filter(|record| record.state == AddressState::Active).map(|record| record.account))
    }

    /// Returns the default backend of a user who has no address record here.
    async fn default_backend_of(
        &self,
        attempts: &mut Attempts,
        user: &str,
    ) -> Result<Option<BackendServer>, StoreError> {
        let backend =
            Address::prepared(user).and_then(|user| self.backends().default_backends.of(&user).cloned());
        if backend.is_some() {
            for address in Address::candidates(user) {
                if self.address_record_within(attempts, &address).await?.is_some() {
                    return Ok(None);
                }
            }
        }
        Ok(backend)
    }

    /// Picks the group that runs the SASL exchange. An unknown user always maps to the same group, so routing does not
    /// reveal whether the user exists. For a user on a default backend it is the group that will list the session.
    fn login_destination(account: Option<AccountId>, request: &LoginRequest) -> Destination {
        let user = request.user.as_str();
        match (account, Address::prepared(user)) {
            (Some(account), _) => account.into(),
            (None, Some(user)) if request.default_backend.is_some() => {
                passthrough_account_id(user.as_str()).into()
            }
            (None, Some(user)) => user.slot().into(),
            (None, None) => Slot::of(user.as_bytes()).into(),
        }
    }
}

#[async_trait]
impl Authentication for Router {
    async fn begin_login(&self, request: LoginRequest) -> Result<Box<dyn SaslExchange>, StoreError> {
        let begun = RetryingExchange::begin(self, request).await;
        Ok(Box::new(self.log_refusal(None, begun)?))
    }

    async fn session_notices(&self, caller: &Caller) -> Result<BoxStream<SessionNotice>, StoreError> {
        self.subscribe(
            Subscription::Registration,
            caller.actor,
            |node| async move { node.notices(caller).await },
        )
        .await
    }

    async fn logout(&self, caller: &Caller) {
        let mut attempts = self.attempts().without_quorum();
        let ended =
            self.at_leader_within(&mut attempts, caller.actor, |node| async move {
                node.end_session(caller).await
            })
            .await;
        if let Err(error) = ended {
            tracing::debug!(%error, "failed to end session; it is unregistered when its notice stream closes");
        }
    }

    async fn account_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        self.account_named(&mut self.attempts().of_guest(), address.as_str()).await
    }

    async fn owner_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        let mut attempts = self.attempts().of_guest();
        for spelling in Address::candidates(address.as_str()) {
            let record = self.address_record_within(&mut attempts, &spelling).await?;
            if let Some(record) = record.filter(|record| record.state != AddressState::Reserved) {
                return Ok(Some(record.account));
            }
        }
        Ok(None)
    }
}

/// The parameters needed to restart an exchange.
struct ExchangeParams {
    router: Router,
    account: Option<AccountId>,
    request: LoginRequest,
}

impl ExchangeParams {
    /// Starts the exchange without a lookup, if the user has logged in before and still has that account.
    async fn resume(
        router: &Router,
        request: &LoginRequest,
        attempts: &mut Attempts,
    ) -> Result<Option<(AccountId, Box<dyn SaslExchange>)>, StoreError> {
        let users = router.returning_users();
        let Some(account) = users.account_of(request) else {
            return Ok(None);
        };
        attempts.login_step = Some(LoginStep::BeginExchange);
        let resume =
            |node: Arc<dyn StorageNode>| async move { node.resume_login(account, request.clone()).await };
        match router.at_leader_within(attempts, account, resume).await {
            Ok(exchange) => Ok(Some((account, exchange))),
            Err(StoreError::Overloaded) => Err(StoreError::Overloaded),
            Err(error) => {
                users.forget(request);
                match error {
                    StoreError::Rejected(Rejection::NoSuchAccount) => Ok(None),
                    error => Err(error),
                }
            }
        }
    }

    /// Finds the account or the default backend of the user.
    async fn look_up(
        router: &Router,
        request: LoginRequest,
        attempts: &mut Attempts,
    ) -> Result<Self, StoreError> {
        attempts.login_step = Some(LoginStep::LookUp);
        let account = router.account_named(attempts, &request.user).await?;
        let default_backend = match account {
            Some(_) => None,
            None => router.default_backend_of(attempts, &request.user).await?,
        };
        Ok(Self { router: router.clone(), account, request: LoginRequest { default_backend, ..request } })
    }

    async fn exchange(&self, attempts: &mut Attempts) -> Result<Box<dyn SaslExchange>, StoreError> {
        attempts.login_step = Some(LoginStep::BeginExchange);
        let destination = Router::login_destination(self.account, &self.request);
        let begin = |node: Arc<dyn StorageNode>| {
            let request = self.request.clone();
            async move { node.begin_login_at(self.account, request).await }
        };
        self.router.at_leader_within(attempts, destination, begin).await
    }
}

/// A SASL exchange that restarts on the next leader. That is impossible once the client has received a challenge,
/// because only the node that issued it can verify the response.
struct RetryingExchange {
    params: ExchangeParams,
    attempts: Attempts,
    exchange: Box<dyn SaslExchange>,
    /// Time spent waiting for the client does not count against the deadline.
    waits_since: Instant,
    challenged: bool,
}

#[async_trait]
impl SaslExchange for RetryingExchange {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        let mut outcome = self.answer(message).await?;
        let mut final_data = None;
        for _ in 0..LOGIN_REDIRECTS_MAX {
            let SaslOutcome::Handoff { user, handoff_token: pass, additional } = outcome else {
                break;
            };
            final_data = final_data.or(additional);
            let request = LoginRequest {
                user: user.to_string(),
                handoff_token: Some(pass),
                ..self.params.request.clone()
            };
            *self = Self::begin(&self.params.router.clone(), request).await?;
            outcome = self.answer(Bytes::new()).await?;
        }
        match outcome {
            SaslOutcome::Success { login, additional } => {
                if self.params.account == Some(login.account) {
                    self.params.router.returning_users().remember(&self.params.request, &login);
                }
                Ok(SaslOutcome::Success { login, additional: additional.or(final_data) })
            }
            SaslOutcome::Handoff { .. } => Err(StoreError::Internal("too many login redirects".into())),
            SaslOutcome::Failure(failure @ LoginFailure::Credentials) if self.params.account.is_none() => {
                if let Some(user) = Address::prepared(&self.params.request.user) {
                    self.params.router.check_not_awaited(&user).await?;
                }
                Ok(SaslOutcome::Failure(failure))
            }
            other => Ok(other),
        }
    }

    fn take_subscription(&mut self) -> Option<Box<dyn SessionSubscription>> {
        self.exchange.take_subscription()
    }
}

impl RetryingExchange {
    async fn begin(router: &Router, request: LoginRequest) -> Result<Self, StoreError> {
        let mut attempts = router.attempts();
        let (params, exchange) = match ExchangeParams::resume(router, &request, &mut attempts).await? {
            Some((account, exchange)) => {
                let router = router.clone();
                let account = Some(account);
                (ExchangeParams { router, account, request }, exchange)
            }
            None => {
                let params = ExchangeParams::look_up(router, request, &mut attempts).await?;
                let exchange = params.exchange(&mut attempts).await?;
                (params, exchange)
            }
        };
        Ok(Self { exchange, params, attempts, waits_since: Instant::now(), challenged: false })
    }

    async fn answer(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        if self.challenged {
            return self.exchange.respond(message).await;
        }
        self.attempts.extend(self.waits_since.elapsed());
        loop {
            let answer = self.exchange.respond(message.clone());
            let answer = tokio::time::timeout_at(self.attempts.deadline(), answer).await;
            let late = Err(StoreError::unavailable("timed out waiting for the storage node"));
            match answer.unwrap_or(late) {
                Ok(outcome) => {
                    self.challenged = true;
                    return Ok(outcome);
                }
                Err(error) if should_retry(&error) && error != StoreError::Overloaded => {
                    self.attempts.pause(self.params.router.jitter()).await?;
                    self.exchange = self.params.exchange(&mut self.attempts).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }
}
