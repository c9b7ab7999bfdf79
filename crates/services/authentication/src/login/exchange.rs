//! One SASL exchange, run on the node that holds the account's secrets.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::backend::BackendServer;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::last_use::RECORD_INTERVAL;
use mailstore::login::{AppPassword, AppPasswordNumber, LoginChange};
use mailstore::ports::{LoginFailure, LoginLimit, LoginRequest, SaslExchange, SaslOutcome, SecretChange};
use mailstore::time::Timestamp;
use mailstore::{AccountId, SourceOutage, StoreError};
use parking_lot::Mutex;
use sasl::{
    AppVerifier, Authenticated, Exchange, Failure, Mechanism, PassClaims, PasswordLocation, Secret,
    SourceCheck, Step, UserProfile,
};
use tokio::time::Instant;

use super::admission::{PendingLogin, account_at};
use super::attempt::{Attempt, Findings};
use super::source_check::{check_profile, identity_query, is_temporary};
use crate::authenticator::{Authenticator, scram_of};
use crate::guard::{CheckOutcome, Claimant};
use crate::login_account::LoginAccount;
use crate::provisioning::has_address;

/// An authenticated user whom their source admits, and their account if this node leads it.
pub(super) type AdmittedUser = Result<(Address, Option<LoginAccount>), LoginFailure>;

/// One exchange in progress.
pub(super) struct LoginExchange {
    pub(super) authenticator: Arc<Authenticator>,
    pub(super) request: LoginRequest,
    pub(super) account: Option<AccountId>,
    pub(super) claimant: Claimant,
    pub(super) exchange: Exchange,
    /// Minimum time from a client message to a failure response.
    delay: Duration,
    /// The account as it was looked up.
    pub(super) found: Option<LoginAccount>,
    /// The user's profile from an external identity source.
    profile: Option<UserProfile>,
    /// The name that the client gave, if failures are counted under another.
    alias: Option<Claimant>,
    /// Whether the source has accepted the password.
    has_bound: bool,
    /// When the user logged in at the issuer of their token.
    pub(super) authenticated: Option<Timestamp>,
    /// The backend that verifies the password, for a passthrough user.
    backend: Option<BackendServer>,
    /// The user's backend, while its verdict is pending.
    pub(super) referred: Option<BackendServer>,
    pub(super) progress: Progress,
    findings: Arc<Mutex<Findings>>,
}

/// The state of an exchange.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing was sent to the client yet.
    Begun,
    /// The client was given a challenge.
    Challenged,
    /// The outcome is decided and, if a failure, counted.
    Decided,
}

/// A client that abandons the exchange after a challenge is charged for an attempt.
impl Drop for LoginExchange {
    fn drop(&mut self) {
        if self.progress == Progress::Challenged {
            self.authenticator.guard.aborted(&self.claimant);
        }
    }
}

/// An exchange that was refused before it began.
pub(super) struct Refused(pub(super) LoginFailure);

#[async_trait]
impl SaslExchange for Refused {
    async fn respond(&mut self, _: Bytes) -> Result<SaslOutcome, StoreError> {
        Ok(SaslOutcome::Failure(self.0))
    }
}

#[async_trait]
impl SaslExchange for LoginExchange {
    async fn respond(&mut self, message: Bytes) -> Result<SaslOutcome, StoreError> {
        let outcome = self.advance(&message).await;
        match outcome {
            // Not the client's fault, and an error would make the router retry.
            Err(error) if is_temporary(&error) => Ok(self.fail_temporarily()),
            Err(StoreError::Overloaded) => {
                // The client has not abandoned the exchange.
                self.progress = Progress::Decided;
                Err(StoreError::Overloaded)
            }
            outcome => outcome,
        }
    }
}

impl LoginExchange {
    async fn advance(&mut self, message: &[u8]) -> Result<SaslOutcome, StoreError> {
        let begun = Instant::now();
        if self.progress == Progress::Challenged
            && let Err(limit) = self.authenticator.guard.admit(&self.claimant)
        {
            // Many exchanges may have started before the first of them failed.
            return Ok(self.refuse(limit));
        }
        if let Some(backend) = self.referred.take() {
            return Ok(self.finish_backend_login(backend, message, begun).await);
        }
        let mut step = self.exchange.message(message);
        loop {
            step = match step {
                Step::LookUp(name) => {
                    let password_at = self.look_up(&name).await?;
                    if let Err(limit) = self.count_under_account() {
                        return Ok(self.refuse(limit));
                    }
                    self.exchange.lookup_result(password_at.as_ref())
                }
                Step::AskSource(check) => match self.backend.take() {
                    Some(backend) => return Ok(self.refer(backend)),
                    None => self.ask_source(check).await?,
                },
                Step::Verify(check) => {
                    let checked = self.authenticator.check(&self.claimant, check);
                    match checked.await? {
                        CheckOutcome::Decided(verdict) => {
                            if !verdict.is_match() {
                                // The check has already counted it; a repeated wrong password counts only once.
                                self.progress = Progress::Decided;
                            }
                            self.exchange.verdict(verdict)
                        }
                        CheckOutcome::Refused(limit) => return Ok(self.refuse(limit)),
                    }
                }
                Step::VerifyExternal(credential) => match self.prove(&credential).await {
                    Some(step) => step,
                    None => return Ok(self.fail_temporarily()),
                },
                Step::Challenge(challenge) => {
                    if self.progress == Progress::Begun {
                        self.progress = Progress::Challenged;
                    }
                    return Ok(SaslOutcome::Challenge(challenge));
                }
                Step::Done(authenticated) => return self.succeed(authenticated, begun).await,
                Step::Failed(failure) => return Ok(self.fail(failure, begun).await),
            };
        }
    }

    pub(super) fn new(
        authenticator: &Arc<Authenticator>,
        account: Option<AccountId>,
        request: LoginRequest,
        claimant: Claimant,
        delay: Duration,
        exchange: Exchange,
        attempt: &Attempt,
    ) -> Self {
        Self {
            authenticator: Arc::clone(authenticator),
            request,
            account,
            claimant,
            exchange,
            delay,
            found: None,
            profile: None,
            alias: None,
            has_bound: false,
            authenticated: None,
            backend: None,
            referred: None,
            progress: Progress::Begun,
            findings: Arc::clone(&attempt.findings),
        }
    }

    /// Looks the user up in the identity sources. The name in the SASL messages must be the one that the exchange was
    /// started for, since failures are counted under it.
    async fn look_up(&mut self, name: &Address) -> Result<Option<PasswordLocation>, StoreError> {
        if *name != self.claimant.user {
            return Ok(None);
        }
        self.found = account_at(&self.authenticator, self.account).await?;
        self.backend = self.find_backend()?;
        let sends_password = matches!(self.exchange.mechanism(), Mechanism::Plain | Mechanism::Login);
        if self.backend.is_some() && sends_password {
            // Only the backend verifies it.
            return Ok(Some(PasswordLocation::Source));
        }
        let account = self.found.as_ref().map(|found| &found.account);
        let query = identity_query(&self.request, name);
        let Some(known) = self.authenticator.provisioner.look_up_in_sources(&query, account).await? else {
            return Ok(None);
        };
        let is_same_user = |found: &&LoginAccount| {
            let profile = known.profile.as_ref();
            profile.is_none_or(|profile| belongs_to(found, profile))
        };
        // The source may map the name to a different account than the one that has this address.
        let own = self.found.as_ref().filter(is_same_user);
        if self.backend.is_none()
            && let Some(own) = own
        {
            let apps = AppVerifier::all(&own.app_passwords);
            self.exchange.allow_app_passwords(apps.map_err(|error| StoreError::Internal(error.to_string()))?);
        }
        if own.is_none() {
            self.findings.lock().owner = known.profile.as_ref().map(|profile| profile.address.clone());
        }
        self.profile = known.profile;
        if !sends_password {
            self.authenticator.note_scram_support(&known.password_at);
        }
        Ok(Some(known.password_at))
    }

    /// Counts failures under the account that the name resolves to: a source may accept any number of names for it.
    fn count_under_account(&mut self) -> Result<(), LoginLimit> {
        let stored = self.found.as_ref().map(|found| &found.account.address);
        let address = self.profile.as_ref().map(|profile| &profile.address).or(stored);
        if let Some(address) = address.filter(|address| **address != self.claimant.user) {
            let own = Claimant::new(address.clone(), &self.request);
            self.delay = self.authenticator.guard.admit(&own)?;
            self.alias = Some(std::mem::replace(&mut self.claimant, own));
        }
        Ok(())
    }

    /// Verifies a password against a source that exposes no hash. As with hashes, a repeated wrong password counts
    /// once.
    async fn ask_source(&mut self, check: SourceCheck) -> Result<Step, StoreError> {
        let provisioner = &self.authenticator.provisioner;
        let mut query = identity_query(&self.request, &check.name);
        // The password must be checked under the name by which the user was found.
        if let Some(LoginAccount { account, .. }) = &self.found
            && account.credentials.source_link().is_some_and(|link| link.address().is_some())
            && provisioner.ask_by_name(&query, Some(account)).await?.is_none()
            && let Some((named, _)) = Box::pin(provisioner.ask_by_login_name(&query, account)).await?
        {
            query = named;
        }
        let matches = provisioner.identities.check(&query, &check.password).await;
        let matches = matches.map_err(|error| {
            tracing::debug!(user = %check.name, %error, "failed to verify password against the identity source");
            StoreError::SourceUnavailable(SourceOutage::Timeout)
        })?;
        self.has_bound = matches;
        // Already counted if it was also checked as an app password.
        if !matches && self.progress != Progress::Decided {
            self.progress = Progress::Decided;
            let attempt = Secret::new(format!("{}\0{}", check.name, check.password.expose()));
            self.authenticator.guard.refused(&self.claimant, &attempt);
        }
        Ok(self.exchange.verdict(check.answered(matches)))
    }

    async fn succeed(
        &mut self,
        authenticated: Authenticated,
        begun: Instant,
    ) -> Result<SaslOutcome, StoreError> {
        let Authenticated { authcid, authzid, additional, upgrade, app_password } = authenticated;
        let has_source_password = self.profile.is_some() && app_password.is_none();
        let login_name = has_source_password.then(|| authcid.clone());
        let admitted = if self.exchange.mechanism().credential_identifies_user() {
            self.proven_by_external_credential(authcid).await?
        } else {
            self.proven_by_password(upgrade).await?
        };
        let (user, own) = match admitted {
            Ok(admitted) => admitted,
            Err(LoginFailure::Credentials) => return Ok(self.fail(Failure::Credentials, begun).await),
            Err(failure) => {
                self.progress = Progress::Decided;
                return Ok(SaslOutcome::Failure(failure));
            }
        };
        let entry = PendingLogin {
            authenticator: &self.authenticator,
            request: &self.request,
            claims: PassClaims {
                authenticated: self.authenticated,
                login_name,
                ..PassClaims::new(user, authzid, &self.request.proxy, self.authenticator.store.steady_now())
            },
            app_password,
        };
        let outcome = match &own {
            Some(own) => entry.enter(own, additional).await?,
            None => entry.hand_off(additional),
        };
        if outcome == SaslOutcome::Failure(LoginFailure::Credentials) {
            return Ok(self.fail(Failure::Credentials, begun).await);
        }
        self.progress = Progress::Decided;
        if matches!(outcome, SaslOutcome::Failure(LoginFailure::Forbidden(_) | LoginFailure::AccessToken(_)))
        {
            // A refused address must not be recorded as one of the user's known addresses.
            return Ok(outcome);
        }
        for claimant in self.alias.iter().chain([&self.claimant]) {
            self.authenticator.guard.succeeded(claimant);
        }
        if let Some((own, number)) = own.as_ref().zip(app_password) {
            self.record_app_password_use(own, number).await;
        }
        Ok(outcome)
    }

    /// Returns the user whose password matched, and their account if this node leads it. Upgrades locally stored
    /// hashes.
    async fn proven_by_password(
        &mut self,
        upgrade: Option<Secret<String>>,
    ) -> Result<AdmittedUser, StoreError> {
        let found = self.found.take();
        let Some(profile) = self.profile.take() else {
            // The password authenticates the account that it was checked against, by whichever name that was found.
            let own = found
                .ok_or(StoreError::unavailable("the account disappeared during password verification"))?;
            if own.account.state == AccountState::Active
                && let Some(password) = upgrade
            {
                self.upgrade(&own, password).await;
            }
            return Ok(Ok((own.account.address.clone(), Some(own))));
        };
        if let Err(failure) = check_profile(&self.request, &profile, self.has_bound) {
            self.findings.lock().is_locked = failure == LoginFailure::Credentials;
            return Ok(Err(failure));
        }
        // The source determines the account, even if another account has the login name.
        let provisioner = &self.authenticator.provisioner;
        let Some(own) = found.filter(|found| belongs_to(found, &profile)) else {
            return Ok(Ok((provisioner.provision(profile).await?.address, None)));
        };
        provisioner.sync(&own.account, &profile).await?;
        Ok(Ok((own.account.address.clone(), Some(own))))
    }

    /// Records the use of an app password, unless that was done recently. A failure does not fail the login.
    async fn record_app_password_use(&self, own: &LoginAccount, number: AppPasswordNumber) {
        let now = self.authenticator.store.steady_now();
        let is_due = |password: &AppPassword| {
            let since_recorded =
                password.used.map(|used| Duration::from_millis(now.0.saturating_sub(used.0)));
            password.number == number
                && since_recorded.is_none_or(|since_recorded| since_recorded >= RECORD_INTERVAL)
        };
        if !own.app_passwords.iter().any(is_due) {
            return;
        }
        let account = own.account.id;
        let command = AccountCommand::ChangeLogin(LoginChange::RecordAppPasswordUse(number));
        let recorded =
            self.authenticator.store.propose_for(Subject::Account(account), None, Command::Account(command));
        if let Err(error) = recorded.await {
            tracing::warn!(%account, %error, "failed to record the use of an app password");
        }
    }

    /// Replaces an imported or outdated hash, now that the password is known. A failure is no reason to
    /// refuse the login: the next one tries again.
    async fn upgrade(&self, own: &LoginAccount, password: Secret<String>) {
        let account = &own.account;
        let app_passwords = &own.app_passwords;
        let secret = SecretChange::password(password.expose().as_str());
        let upgraded = async {
            let derived = self.authenticator.derive(secret, scram_of(app_passwords)?);
            let credentials = derived.await?.encode();
            let version = account.credentials_version;
            let command = AccountCommand::UpgradeCredentials { credentials, version };
            self.authenticator
                .store
                .propose_for(Subject::Account(account.id), None, Command::Account(command))
                .await
        };
        if let Err(error) = upgraded.await {
            tracing::warn!(account = %account.id, %error, "failed to upgrade password hash; will retry at the next login");
        }
    }

    /// Ends the exchange with a temporary failure.
    pub(super) fn fail_temporarily(&mut self) -> SaslOutcome {
        self.progress = Progress::Decided;
        SaslOutcome::Failure(LoginFailure::Unavailable)
    }

    /// Refuses a rate-limited attempt without evaluating it.
    fn refuse(&mut self, limit: LoginLimit) -> SaslOutcome {
        self.progress = Progress::Decided;
        SaslOutcome::Failure(LoginFailure::Limited(limit))
    }

    /// Counts the failure unless already counted, and delays the response as if a hash had been computed.
    pub(super) async fn fail(&mut self, failure: Failure, begun: Instant) -> SaslOutcome {
        if self.progress != Progress::Decided {
            self.progress = Progress::Decided;
            self.authenticator.guard.failed(&self.claimant);
        }
        if !matches!(failure, Failure::AccessToken(mailstore::ports::AccessTokenFault::Expired)) {
            tokio::time::sleep_until(begun + self.delay).await;
        }
        SaslOutcome::Failure(match failure {
            Failure::Credentials | Failure::ChannelBinding => LoginFailure::Credentials,
            Failure::Malformed | Failure::TooLong => LoginFailure::Malformed,
            Failure::AccessToken(fault) => LoginFailure::AccessToken(fault),
            Failure::Certificate => LoginFailure::Certificate,
        })
    }
}

fn belongs_to(found: &LoginAccount, profile: &UserProfile) -> bool {
    has_address(&found.account, &profile.address) && !profile.conflicts_with(&found.account)
}
