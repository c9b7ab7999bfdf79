//! State shared by all logins of a node: its options, the hashing pool and the brute-force protection.

use std::collections::BTreeSet;
use std::sync::Arc;

use account_store::{AccountStore, tables};
use futures::future::BoxFuture;
use mailstore::StoreError;
use mailstore::account::Credentials;
use mailstore::address::Address;
use mailstore::login::AppPassword;
use mailstore::ports::{SecretChange, SecretOwner};
use parking_lot::RwLock;
use replicas::{Pool, random};
use sasl::{
    AppVerifier, DecoyCredentials, ExternalVerifiers, IdentitySource, LimiterOptions, Limits,
    LoginCacheOptions, NameRules, PasswordCheck, PasswordHash, PasswordLocation, Salts, ScramVerifier,
    Verifiers,
};
use throttle::{AdmissionQueue, WaitLog};
use tokio::sync::Notify;

use crate::guard::{CheckOutcome, Claimant, LoginGuard};
use crate::provisioning::Provisioner;

/// Limits and policies of logins.
#[derive(Clone, Debug)]
pub struct LoginOptions {
    /// Maximum number of concurrent password checks.
    pub hashers: usize,
    /// Maximum number of queued password checks.
    pub hashers_waiting: usize,
    /// Limits of SASL exchanges.
    pub exchange: Limits,
    /// Brute-force protection.
    pub limiter: LimiterOptions,
    /// Cache of successful password checks. With `None`, every password is verified in full.
    pub cache: Option<LoginCacheOptions>,
    /// Master users, who may log in to other accounts.
    pub masters: BTreeSet<Address>,
    /// Users of submission servers (RFC 4468), who may fetch URLAUTH URLs issued for submission.
    pub submission_users: BTreeSet<Address>,
    /// Rules for parsing user names.
    pub names: NameRules,
    /// Whether to create an account for a user who presents an access token and has none.
    pub accounts_by_token: bool,
}

/// Authenticates the users of a store, and renews the tokens of their sessions.
pub struct Authenticator {
    pub(crate) store: AccountStore,
    pub(crate) options: LoginOptions,
    pub(crate) provisioner: Provisioner,
    pub(crate) verifiers: ExternalVerifiers,
    pub(crate) decoy: RwLock<DecoyCredentials>,
    pub(crate) guard: Arc<LoginGuard>,
    pub(crate) hashers: Pool,
    /// Where logins wait for the hashers. New passwords do not, because they are never shed.
    logins: AdmissionQueue,
    missing_scram: Notify,
    /// Signals that a master user's session was registered.
    pub(crate) master_admitted: Notify,
}

impl Authenticator {
    /// Creates the service. `decoy` salts the responses to unknown users, and must be the same on all nodes.
    #[must_use]
    pub fn new(
        store: AccountStore,
        options: LoginOptions,
        identities: Arc<dyn IdentitySource>,
        verifiers: ExternalVerifiers,
        decoy: DecoyCredentials,
    ) -> Self {
        let environment = store.environment();
        Self {
            guard: Arc::new(LoginGuard::new(&options.limiter, options.cache, environment)),
            hashers: Pool::new(environment.blocking_work(), options.hashers, options.hashers_waiting),
            logins: AdmissionQueue::fixed(options.hashers, options.hashers_waiting),
            provisioner: Provisioner::new(store.clone(), identities),
            decoy: RwLock::new(decoy),
            missing_scram: Notify::new(),
            master_admitted: Notify::new(),
            verifiers,
            options,
            store,
        }
    }

    /// Returns the access to the identity sources.
    #[must_use]
    pub fn provisioner(&self) -> &Provisioner {
        &self.provisioner
    }

    /// Returns the log of the logins that were refused because password hashing is overloaded.
    #[must_use]
    pub fn hashing_waits(&self) -> &WaitLog {
        self.logins.waits()
    }

    /// Replaces the decoy credentials used for unknown users.
    pub fn replace_decoy(&self, decoy: DecoyCredentials) {
        *self.decoy.write() = decoy;
    }

    /// Returns when a password without a SCRAM verifier has been stored or asked for since the last call.
    pub async fn wait_for_missing_scram(&self) {
        self.missing_scram.notified().await;
    }

    pub(crate) fn note_scram_support(&self, location: &PasswordLocation) {
        let is_missing = match location {
            PasswordLocation::Source => true,
            PasswordLocation::Local(Verifiers { password, scram }) => {
                scram.is_none() && password.as_ref().is_some_and(|hash| !hash.is_locked())
            }
        };
        if is_missing {
            self.missing_scram.notify_one();
        }
    }

    /// Checks a password on the hashing pool, unless the verdict is cached.
    #[tracing::instrument(name = "password.check", level = "debug", skip_all)]
    pub(crate) async fn check(
        &self,
        claimant: &Claimant,
        check: PasswordCheck,
    ) -> Result<CheckOutcome, StoreError> {
        if let Some(verdict) = self.guard.recall(&check) {
            return Ok(CheckOutcome::Decided(verdict));
        }
        let place = self.logins.enter().await.map_err(|_| StoreError::Overloaded)?;
        let guard = Arc::clone(&self.guard);
        let claimant = claimant.clone();
        // The hash goes on if the login is cancelled, so it holds the place itself.
        let hash = move || {
            let _place = place;
            guard.run(&claimant, &check)
        };
        self.hashers.run(hash).await
    }

    /// Returns the stored form of a new password or an imported hash.
    pub fn derive_credentials(
        &self,
        owner: SecretOwner,
        secret: SecretChange,
    ) -> BoxFuture<'_, Result<Credentials, StoreError>> {
        Box::pin(async move {
            let is_refused = match &secret {
                SecretChange::Password(password) => sasl::is_marker_or_hash(password),
                SecretChange::Hash(hash) => {
                    !hash.starts_with(sasl::FROM_SOURCE) && PasswordHash::parse_new(hash).is_err()
                }
            };
            if is_refused {
                return Err(mailstore::Rejection::Secret.into());
            }
            if let (SecretChange::Hash(hash), SecretOwner::Account(account)) = (&secret, owner)
                && let Some(name) = hash.strip_prefix(sasl::FROM_SOURCE)
            {
                let name = match name {
                    "" => None,
                    name => Some(sasl::login_name(name).or(Err(mailstore::Rejection::Secret))?),
                };
                let name = name.map(|name| self.options.names.qualified(name));
                let own = self.store.read_account(account, tables::account).await?;
                return Box::pin(self.provisioner.link_again(own, name)).await;
            }
            self.check_replacement(owner, &secret).await?;
            let other = match owner {
                // Securing ends the app passwords, so their salt is not needed.
                SecretOwner::NewAccount | SecretOwner::Secured(_) => None,
                SecretOwner::Account(account) | SecretOwner::Reset(account) => {
                    scram_of(&self.store.read_account(account, tables::app_passwords).await?)?
                }
                SecretOwner::AppPassword(account) => {
                    let own = self.store.read_account(account, tables::account).await?;
                    match scram_of(&self.store.read_account(account, tables::app_passwords).await?)? {
                        Some(other) => Some(other),
                        None => {
                            Verifiers::decode(&own.credentials)
                                .map_err(|error| StoreError::Internal(error.to_string()))?
                                .scram
                        }
                    }
                }
            };
            let verifiers = self.derive(secret, other).await?;
            self.note_scram_support(&PasswordLocation::Local(verifiers.clone()));
            Ok(match owner {
                SecretOwner::NewAccount
                | SecretOwner::Account(_)
                | SecretOwner::Reset(_)
                | SecretOwner::Secured(_) => verifiers.encode(),
                // The SCRAM verifier is sufficient for a long random password.
                SecretOwner::AppPassword(_) => Verifiers { password: None, ..verifiers }.encode(),
            })
        })
    }

    /// Derives the verifiers of a new password, or imports a hash. SCRAM needs the verifier of another password of the
    /// account, if there is one.
    pub(crate) async fn derive(
        &self,
        secret: SecretChange,
        other: Option<ScramVerifier>,
    ) -> Result<Verifiers, StoreError> {
        let environment = self.store.environment();
        let parameters = *self.decoy.read().parameters();
        let salts = Salts { password: random(environment), scram: random(environment) };
        let verifiers = match secret {
            SecretChange::Hash(hash) => match Verifiers::import(&hash) {
                Ok(imported) if imported.is_plaintext() => {
                    self.hashers.run(move || imported.hashed(&parameters, &salts, other.as_ref())).await?
                }
                imported => imported,
            },
            SecretChange::Password(password) => {
                self.hashers
                    .run(move || {
                        Verifiers::derive_with_shared_salt(&password, &parameters, &salts, other.as_ref())
                    })
                    .await?
            }
        };
        Ok(verifiers.map_err(|_| mailstore::Rejection::Secret)?)
    }
}

/// Returns the SCRAM verifier of one of an account's app passwords. They all share one salt.
pub(crate) fn scram_of(app_passwords: &[AppPassword]) -> Result<Option<ScramVerifier>, StoreError> {
    let first = app_passwords.get(..1).unwrap_or_default();
    let verifiers = AppVerifier::all(first).map_err(|error| StoreError::Internal(error.to_string()))?;
    Ok(verifiers.into_iter().next().map(|verifier| verifier.scram))
}
