//! Logins of passthrough users. Their backend holds the passwords: the proxy tries the password there, and the result
//! is counted here like any other attempt.
//!
//! A proxy could falsely claim that a password was accepted, so the resulting session grants no local access: see
//! [`sasl::PassthroughClaims`].

use mailstore::StoreError;
use mailstore::account::AccountState;
use mailstore::backend::{BackendLoginResult, BackendServer, passthrough_account_id};
use mailstore::login::{LoginRule, Protocols};
use mailstore::ports::{LoginFailure, LoginRequest, SaslOutcome};
use sasl::Failure;
use tokio::time::Instant;

use super::admission::SessionIdentity;
use super::exchange::{LoginExchange, Progress};
use crate::login_account::LoginAccount;

/// Returns why a proxy that passes nobody through cannot serve an account on a backend. Except for JMAP, it lacks only a setting.
pub(super) fn without_passthrough(request: &LoginRequest) -> LoginFailure {
    if request.protocol == Protocols::JMAP {
        LoginFailure::Forbidden(LoginRule::Backend)
    } else {
        LoginFailure::Unavailable
    }
}

impl LoginExchange {
    /// Returns the backend of the user who was looked up, if they have one.
    ///
    /// # Errors
    /// A temporary error during the account's cutover.
    pub(super) fn find_backend(&self) -> Result<Option<BackendServer>, StoreError> {
        match &self.found {
            Some(found) if found.account.state == AccountState::Active => {
                Ok(found.account.active_backend(self.authenticator.store.steady_now())?.cloned())
            }
            Some(_) => Ok(None),
            None => Ok(self.request.default_backend.clone()),
        }
    }

    /// Asks the proxy to try the password on the user's backend.
    pub(super) fn refer(&mut self, backend: BackendServer) -> SaslOutcome {
        if !self.request.supports_passthrough {
            self.progress = Progress::Decided;
            return SaslOutcome::Failure(without_passthrough(&self.request));
        }
        // A client that leaves now is charged for an attempt.
        self.progress = Progress::Challenged;
        self.referred = Some(backend.clone());
        SaslOutcome::Passthrough(backend)
    }

    /// Completes the login according to the backend's verdict.
    pub(super) async fn finish_backend_login(
        &mut self,
        backend: BackendServer,
        verdict: &[u8],
        begun: Instant,
    ) -> SaslOutcome {
        match BackendLoginResult::read(verdict) {
            Some(BackendLoginResult::Accepted) => {
                self.progress = Progress::Decided;
                let allowed = self.found.as_ref().map(|found| found.check(&self.request, None));
                if let Some(Err(rule)) = allowed {
                    return SaslOutcome::Failure(LoginFailure::Forbidden(rule));
                }
                self.authenticator.guard.succeeded(&self.claimant);
                self.session_identity(backend).register(&self.authenticator, &self.request, None)
            }
            Some(BackendLoginResult::Refused) => self.fail(Failure::Credentials, begun).await,
            Some(BackendLoginResult::NoResponse) | None => self.fail_temporarily(),
        }
    }

    fn session_identity(&mut self, backend: BackendServer) -> SessionIdentity {
        let name = &self.claimant.user;
        match self.found.take() {
            Some(LoginAccount { account, .. }) => SessionIdentity {
                account: account.id,
                address: account.address,
                credentials_version: account.credentials_version,
                master: None,
                app_password: None,
                backend: Some(backend),
            },
            None => SessionIdentity {
                account: passthrough_account_id(name.as_str()),
                address: name.clone(),
                credentials_version: 0,
                master: None,
                app_password: None,
                backend: Some(backend),
            },
        }
    }
}
