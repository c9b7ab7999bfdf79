//! Builds the external user sources.

use std::sync::Arc;

use async_trait::async_trait;
use host::exit::{Exit, Failure, OrExit};
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use replicas::Replicas;
use rpc::SettingDigest;
use sasl::{AuthError, IdSearch, IdentityQuery, IdentitySource, KnownUser, Secret, StoredAccounts};
use settings::{Settings, USER_LOOKUP_KEYS};
use userdb::IdentitySources;

use crate::options::user_sources as options;

/// The name under which storage nodes compare their passwd-files.
const PASSWD_FILE: &str = "the content of identity.passwd_file";

/// Returns the user sources, or `None` if only local accounts are used. Must be called on a runtime.
///
/// # Errors
///
/// Fails if their settings, or a file that they name, are invalid.
pub fn sources(settings: &Settings) -> Result<Option<Arc<IdentitySources>>, Failure> {
    let Some(ranked) = options::sources(settings)? else {
        return Ok(None);
    };
    let key = Secret::new(host::random());
    let scheme = &settings.identity.default_scheme;
    let sources = IdentitySources::new(ranked, &options::lookup_limits(settings), scheme, &key);
    let sources = sources.or_exit(Exit::Config, "settings: `identity.sources`")?;
    Ok(Some(Arc::new(sources)))
}

/// Returns what the node's peers compare with their own passwd-file.
pub fn passwd_file_digest(sources: &IdentitySources) -> Option<SettingDigest> {
    let digest = sources.passwd_file_digest()?;
    Some(SettingDigest { name: PASSWD_FILE.to_owned(), digest: digest.to_vec().into() })
}

/// Returns the sources as the storage node's port.
pub fn port(sources: Option<&Arc<IdentitySources>>, replicas: &Replicas) -> Arc<dyn IdentitySource> {
    let local: Arc<dyn IdentitySource> = match sources {
        Some(sources) => Arc::clone(sources) as _,
        None => Arc::new(StoredAccounts),
    };
    let replicas = replicas.clone();
    Arc::new(ClusterSources { local, replicas })
}

/// This node's sources, which report a user as unknown only if its peers look users up in the same way. Otherwise the
/// lookup fails temporarily, so that mail is deferred instead of bounced and clients keep their passwords.
struct ClusterSources {
    local: Arc<dyn IdentitySource>,
    replicas: Replicas,
}

impl ClusterSources {
    async fn check_peers_agree(&self) -> Result<(), AuthError> {
        let keys = [&USER_LOOKUP_KEYS[..], &[PASSWD_FILE][..]].concat();
        match self.replicas.differing_setting(&keys).await {
            Some(key) => {
                Err(AuthError::SourceUnavailable { detail: format!("`{key}` differs between storage nodes") })
            }
            None => Ok(()),
        }
    }
}

#[async_trait]
impl IdentitySource for ClusterSources {
    async fn look_up(
        &self,
        query: &IdentityQuery,
        account: Option<&Account>,
    ) -> Result<Option<KnownUser>, AuthError> {
        let user = self.local.look_up(query, account).await?;
        let is_external = account.is_some_and(|account| account.credentials.source_link().is_some());
        let is_known = user.as_ref().is_some_and(|user| !is_external || user.profile.is_some());
        if !is_known {
            self.check_peers_agree().await?;
        }
        Ok(user)
    }

    async fn find_by_id(&self, id: &SourceId, former: &Address) -> Result<IdSearch, AuthError> {
        let found = self.local.find_by_id(id, former).await?;
        if matches!(found, IdSearch::Absent | IdSearch::Excluded) {
            self.check_peers_agree().await?;
        }
        Ok(found)
    }

    async fn login_names(&self, address: &Address) -> Result<Vec<Address>, AuthError> {
        self.local.login_names(address).await
    }

    async fn check(&self, query: &IdentityQuery, password: &Secret<String>) -> Result<bool, AuthError> {
        self.local.check(query, password).await
    }

    fn is_external(&self) -> bool {
        self.local.is_external()
    }
}
