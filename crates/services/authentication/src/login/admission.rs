//! The last steps of a login: admits an authenticated user to an account, on this node or on the account's leader.

use std::sync::Arc;

use account_store::{Entitlement, Master};
use async_trait::async_trait;
use bytes::Bytes;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::backend::BackendServer;
use mailstore::login::{AppPasswordNumber, Protocols};
use mailstore::ports::{
    AccessTokenFault, Login, LoginFailure, LoginRequest, SaslExchange, SaslOutcome, SessionInfo,
};
use mailstore::{AccountId, SessionId, StoreError};
use mailstore_engine::read;
use replicas::random;
use sasl::{Mechanism, PassClaims};

use super::backend::without_passthrough;
use super::source_check::{check_account, is_temporary};
use crate::authenticator::Authenticator;
use crate::guard::Claimant;
use crate::login_account::LoginAccount;
use crate::provisioning::has_address;

/// Returns the account that a login request names, if it exists. For logins, a team address does not.
pub(super) async fn account_at(
    authenticator: &Authenticator,
    account: Option<AccountId>,
) -> Result<Option<LoginAccount>, StoreError> {
    let Some(account) = account else {
        return Ok(None);
    };
    match authenticator.store.read_account(account, LoginAccount::read).await {
        Ok(found) => Ok(Some(found).filter(|found| !found.account.is_team())),
        Err(StoreError::Rejected(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// An authenticated login that is being admitted to an account.
pub(super) struct PendingLogin<'a> {
    pub(super) authenticator: &'a Authenticator,
    pub(super) request: &'a LoginRequest,
    pub(super) claims: PassClaims,
    /// The app password that the user authenticated with.
    pub(super) app_password: Option<AppPasswordNumber>,
}

impl PendingLogin<'_> {
    /// Continues with the account that the claims currently target, which the request names by id. A relay could name a
    /// different account, so its address must match the authenticated one, in any spelling of its domain.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] during the account's cutover.
    pub(super) async fn enter(
        self,
        found: &LoginAccount,
        additional: Option<Bytes>,
    ) -> Result<SaslOutcome, StoreError> {
        let account = &found.account;
        if account.state != AccountState::Active || !has_address(account, self.claims.next_account()) {
            return Ok(refused(self.request));
        }
        // A master user is subject to the login rules of their own account.
        if !self.claims.is_entitled
            && let Err(rule) = found.check(self.request, self.app_password)
        {
            return Ok(SaslOutcome::Failure(LoginFailure::Forbidden(rule)));
        }
        if !self.claims.is_entitled && self.predates_securing(account.id).await? {
            return Ok(SaslOutcome::Failure(LoginFailure::AccessToken(AccessTokenFault::Inactive)));
        }
        if !self.claims.is_entitled
            && let Some(name) = &self.claims.login_name
        {
            let provisioner = &self.authenticator.provisioner;
            if Box::pin(provisioner.is_secured_against_source(account)).await? {
                tracing::info!(account = %account.id, login_name = %name, "refused a source's password for a secured account that has its own");
                return Ok(refused(self.request));
            }
            provisioner.learn_login_name(account, name).await;
        }
        if self.claims.acts_for.is_some() && !self.claims.is_entitled {
            self.authenticator.store.note_use(account.id);
            return Ok(self.act_for_another(account.credentials_version, additional));
        }
        let backend = account.active_backend(self.authenticator.store.steady_now())?.cloned();
        if backend.is_some() && !self.request.supports_passthrough {
            return Ok(SaslOutcome::Failure(without_passthrough(self.request)));
        }
        if account.is_being_restored() {
            // The user would see a partial copy of their mail and take it for complete.
            return Ok(SaslOutcome::Failure(LoginFailure::Unavailable));
        }
        let member = SessionIdentity {
            account: account.id,
            address: account.address.clone(),
            credentials_version: account.credentials_version,
            master: self.claims.acts_for.as_ref().map(|_| Master {
                address: self.claims.user.clone(),
                version: self.claims.credentials_version,
            }),
            app_password: self.app_password,
            backend,
        };
        Ok(member.register(self.authenticator, self.request, additional))
    }

    /// Returns whether the login uses an access token from before the last `account secure`. Other logins read nothing.
    async fn predates_securing(&self, account: AccountId) -> Result<bool, StoreError> {
        let Some(authenticated) = self.claims.authenticated else {
            return Ok(false);
        };
        let store = &self.authenticator.store;
        let secured = store.read_account(account, |rows| Ok(read::safeguards(rows)?.secured));
        Ok(Some(authenticated) <= secured.await?)
    }

    /// Hands a master user off to the requested account. Refuses all other users.
    fn act_for_another(mut self, credentials_version: u64, additional: Option<Bytes>) -> SaslOutcome {
        let is_master = self.authenticator.options.masters.contains(&self.claims.user);
        if !is_master || Protocols::manages_credentials(self.request.protocol) {
            return refused(self.request);
        }
        self.claims.is_entitled = true;
        self.claims.credentials_version = Some(credentials_version);
        self.hand_off(additional)
    }

    /// Hands the login off to the leader of the next account to check.
    pub(super) fn hand_off(self, additional: Option<Bytes>) -> SaslOutcome {
        SaslOutcome::Handoff {
            user: self.claims.next_account().clone(),
            handoff_token: self.authenticator.store.tokens().mint_pass(&self.claims),
            additional,
        }
    }
}

/// The identity that a new session is registered with.
pub(super) struct SessionIdentity {
    pub(super) account: AccountId,
    pub(super) address: Address,
    /// The version of the credentials that were verified.
    pub(super) credentials_version: u64,
    /// The master user who logged in, if it was not the owner.
    pub(super) master: Option<Master>,
    /// The app password that was used.
    pub(super) app_password: Option<AppPasswordNumber>,
    /// The user's backend, for a passthrough session.
    pub(super) backend: Option<BackendServer>,
}

impl SessionIdentity {
    /// Registers a session, unless a session limit is reached.
    pub(super) fn register(
        self,
        authenticator: &Authenticator,
        request: &LoginRequest,
        additional: Option<Bytes>,
    ) -> SaslOutcome {
        let session = SessionId(random(authenticator.store.environment()));
        let master = self.master.as_ref().map(|master| master.address.clone());
        let info = SessionInfo {
            session,
            account: self.account,
            address: self.address.clone(),
            protocol: request.protocol.to_owned(),
            peer: request.peer.to_string(),
            proxy: request.proxy.to_string(),
            since: authenticator.store.steady_now(),
            backend: self.backend.clone(),
            master: master.clone(),
        };
        let entitlement = Entitlement {
            credentials_version: self.credentials_version,
            master: self.master,
            app_password: self.app_password,
        };
        let token = authenticator.mint_token(&info, &entitlement);
        let registered = authenticator.store.sessions().register(info, entitlement, request.peer_is_shared);
        if let Err(limit) = registered {
            return SaslOutcome::Failure(LoginFailure::TooManySessions(limit));
        }
        if master.is_some() {
            authenticator.master_admitted.notify_one();
        }
        let login = Login {
            credentials_version: self.credentials_version,
            account: self.account,
            address: self.address,
            session,
            token,
            proxy: request.proxy.clone(),
            master,
            backend: self.backend,
        };
        SaslOutcome::Success { login, additional }
    }
}

/// A login that was handed off to this node with a pass.
pub(super) struct HandedOffLogin {
    pub(super) authenticator: Arc<Authenticator>,
    pub(super) account: Option<AccountId>,
    pub(super) request: LoginRequest,
    pub(super) claims: PassClaims,
}

#[async_trait]
impl SaslExchange for HandedOffLogin {
    async fn respond(&mut self, _: Bytes) -> Result<SaslOutcome, StoreError> {
        let Some(found) = account_at(&self.authenticator, self.account).await? else {
            return Ok(refused(&self.request));
        };
        let provisioner = &self.authenticator.provisioner;
        let mechanism = self.request.mechanism.parse();
        if self.claims.is_entitled || mechanism.is_ok_and(Mechanism::credential_identifies_user) {
            match check_account(provisioner, &self.request, &found.account).await {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => return Ok(SaslOutcome::Failure(failure)),
                Err(error) if is_temporary(&error) => {
                    return Ok(SaslOutcome::Failure(LoginFailure::Unavailable));
                }
                Err(error) => return Err(error),
            }
        } else {
            // The node that verified the password has checked this user's restrictions.
            provisioner.refresh(&found.account).await;
        }
        let entry = PendingLogin {
            authenticator: &self.authenticator,
            request: &self.request,
            claims: self.claims.clone(),
            app_password: None,
        };
        let outcome = entry.enter(&found, None).await?;
        if self.claims.acts_for.is_none() && matches!(outcome, SaslOutcome::Success { .. }) {
            let own = Claimant::new(found.account.address, &self.request);
            self.authenticator.guard.succeeded(&own);
        }
        Ok(outcome)
    }
}

/// Refuses an authenticated user who has no usable account. The failure tells the log which kind of credential named
/// them.
fn refused(request: &LoginRequest) -> SaslOutcome {
    SaslOutcome::Failure(refusal(request))
}

pub(super) fn refusal(request: &LoginRequest) -> LoginFailure {
    match request.mechanism.parse() {
        Ok(Mechanism::OAuthBearer | Mechanism::XOAuth2) => LoginFailure::AccessToken(AccessTokenFault::User),
        Ok(Mechanism::External) => LoginFailure::Certificate,
        _ => LoginFailure::Credentials,
    }
}

/// Prefix of the names under which unnamed clients are counted by IP address. No user name contains it (RFC 4013 §2.3).
const UNNAMED: char = char::REPLACEMENT_CHARACTER;

/// Returns the name that failures are counted under. A client that is identified only by its credential is counted by
/// IP address.
pub(super) fn counted_as(request: &LoginRequest, may_be_unnamed: bool) -> Option<Address> {
    if request.user.is_empty() && may_be_unnamed {
        Address::parse(&format!("{UNNAMED}{}", request.peer))
    } else {
        sasl::login_name(&request.user).ok()
    }
}
