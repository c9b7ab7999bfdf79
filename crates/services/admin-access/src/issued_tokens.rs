//! The tokens that the holder of a token issues, lists and revokes. The topology decides which it may issue.

use async_trait::async_trait;
use mailstore::StoreError;
use mailstore::domain::DomainName;
use topology::{AdminRole, ApiToken, Command, Rejection, Topology};

use crate::calls::{logged, quiet};
use crate::guard::Guard;
use crate::policy::{Need, Target};

/// Changes the topology, which holds the tokens.
#[async_trait]
pub trait TokenStore: Send + Sync {
    /// Commits a command, and returns once this node knows its effect.
    async fn submit(&self, command: Command) -> Result<Result<(), Rejection>, StoreError>;
}

/// Why a token was not issued or revoked.
#[derive(Debug)]
pub enum TokenError {
    /// The caller may not, or the storage has failed.
    Store(StoreError),
    /// The topology has refused it.
    Refused(Rejection),
}

impl From<StoreError> for TokenError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl Guard {
    /// Adds a token that descends from the caller's. Its domains must exist, or their first customer would inherit it.
    pub async fn token_issue(
        &self,
        store: &dyn TokenStore,
        caller: &ApiToken,
        token: ApiToken,
    ) -> Result<(), TokenError> {
        let mut words = vec![token.name.as_str(), token.role.as_str()];
        words.extend(token.domains.iter().map(DomainName::as_str));
        let call = |target| logged(Need::Provision, target).with(words.join(" "));
        for name in &token.domains {
            let check = quiet(Need::Provision, Target::Domain(name)).with(words.join(" "));
            self.admit("token_add", check).await?.finish(Ok(()))?;
            self.administration.domain_show(name).await?;
        }
        let permit = self.admit("token_add", call(Target::OwnDomains)).await?;
        permit.finish_token(store.submit(Command::IssueApiToken(caller.hash, token.clone())).await)
    }

    /// Revokes a token that the caller [sees](visible_tokens), and all that descend from it.
    ///
    /// # Errors
    /// If there is no such token, as far as the caller may know.
    pub async fn token_revoke(
        &self,
        store: &dyn TokenStore,
        caller: &ApiToken,
        name: &str,
    ) -> Result<(), TokenError> {
        // Any token may revoke itself.
        let permit = self.admit("token_revoke", logged(Need::View, Target::OwnDomains).with(name)).await?;
        let is_own = name == caller.name || name.starts_with(&caller.name_for_issued(""));
        permit.finish_token(if is_own || caller.role == AdminRole::SiteAdmin {
            store.submit(Command::RevokeApiToken(name.to_owned())).await
        } else {
            Ok(Err(Rejection::NoSuchToken))
        })
    }
}

/// Returns the caller's token and those that descend from it. A site administrator sees all.
pub fn visible_tokens<'a>(
    topology: &'a Topology,
    caller: &'a ApiToken,
) -> impl Iterator<Item = &'a ApiToken> {
    let tokens = topology.api_tokens.values();
    tokens.filter(|token| caller.role == AdminRole::SiteAdmin || token.stems_from(&caller.name))
}
