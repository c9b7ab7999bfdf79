//! Logins. SASL exchanges run on the node that holds the account's secrets.

mod admission;
mod attempt;
mod backend;
mod exchange;
mod external_credential;
mod last_login;
mod source_check;

use std::sync::Arc;

use futures::future::BoxFuture;
use mailstore::account::{Account, AccountState};
use mailstore::address::Address;
use mailstore::ports::{LoginFailure, LoginRequest, SaslExchange};
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;
use replicas::random;
use sasl::{Exchange, ExchangeOptions, Mechanism, ServerNonce};

use crate::authenticator::Authenticator;
use crate::guard::Claimant;
use admission::{HandedOffLogin, counted_as};
use attempt::Attempt;
pub use attempt::count_failed_login;
use exchange::{LoginExchange, Refused};

impl Authenticator {
    /// Begins a SASL exchange. `account` is the one that has the login name, if there is one.
    pub fn begin_login(
        self: &Arc<Self>,
        account: Option<AccountId>,
        request: LoginRequest,
    ) -> BoxFuture<'_, Result<Box<dyn SaslExchange>, StoreError>> {
        Box::pin(async move {
            let attempt = Attempt::new(account, &request);
            let exchange = self.new_exchange(account, request, &attempt).await?;
            Ok(Box::new(last_login::Recorded { store: self.store.clone(), exchange, attempt }) as _)
        })
    }

    /// Like [`begin_login`](Self::begin_login), for an account that a proxy remembers. It is refused unless a lookup would find it.
    pub fn resume_login(
        self: &Arc<Self>,
        account: AccountId,
        request: LoginRequest,
    ) -> BoxFuture<'_, Result<Box<dyn SaslExchange>, StoreError>> {
        Box::pin(async move {
            let found = self.store.read_account(account, |rows| Ok(read::account(rows)?));
            // The name as it was written is the first that a lookup tries.
            let has_name = |found: Account| {
                found.state == AccountState::Active && Some(found.address) == Address::parse(&request.user)
            };
            if found.await?.is_some_and(has_name) {
                self.begin_login(Some(account), request).await
            } else {
                Err(Rejection::NoSuchAccount.into())
            }
        })
    }

    async fn new_exchange(
        self: &Arc<Self>,
        account: Option<AccountId>,
        request: LoginRequest,
        attempt: &Attempt,
    ) -> Result<Box<dyn SaslExchange>, StoreError> {
        if let Some(account) = account {
            self.store.replication().read_barrier(self.store.group_of(account)).await?;
        }
        self.store.mark_user();
        // A proxy admits logins at the pace of this response, so it must wait for the disk as reads do.
        self.store.content_pool().wait_for_turn().await;
        if let Some(pass) = &request.handoff_token {
            let claims = self.store.tokens().pass(pass, &request.proxy, self.store.steady_now());
            let Some(claims) = claims else {
                return Ok(Box::new(Refused(LoginFailure::Credentials)));
            };
            return Ok(Box::new(HandedOffLogin {
                authenticator: Arc::clone(self),
                account,
                request,
                claims,
            }));
        }
        let mechanism = request.mechanism.parse::<Mechanism>().ok();
        let Some(mechanism) = mechanism.filter(|one| self.has_mechanism(*one)) else {
            return Ok(Box::new(Refused(LoginFailure::Mechanism)));
        };
        let Some(user) = counted_as(&request, mechanism.credential_identifies_user()) else {
            return Ok(Box::new(Refused(LoginFailure::Credentials)));
        };
        let claimant = Claimant::new(user, &request);
        let delay = match self.guard.admit(&claimant) {
            Ok(delay) => delay,
            Err(limit) => return Ok(Box::new(Refused(LoginFailure::Limited(limit)))),
        };
        let exchange = Exchange::new(ExchangeOptions {
            mechanism,
            binding: request.binding.clone(),
            nonce: ServerNonce::new(random(self.store.environment())),
            decoy: self.decoy.read().clone(),
            limits: self.options.exchange,
            names: self.options.names.clone(),
        });
        let exchange = LoginExchange::new(self, account, request, claimant, delay, exchange, attempt);
        Ok(Box::new(exchange))
    }
}
