//! Accounts whose owner has another name in the identity source than their address, such as `web12p1`.
//!
//! The account stores that name, so that it follows its source without its owner's password: in tickets, app passwords and deliveries.

use mailstore::StoreError;
use mailstore::account::{Account, Credentials};
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore_engine::read;
use sasl::{IdentityQuery, KnownUser};
use topology::FeatureLevel;

use crate::provisioning::{Provisioner, has_address};

impl Provisioner {
    /// Repeats a query for an account's address under its login name. The source may have given that name to somebody else, so
    /// only a user with this address counts.
    pub(crate) async fn ask_by_login_name(
        &self,
        query: &IdentityQuery,
        account: &Account,
    ) -> Result<Option<KnownUser>, StoreError> {
        let Some(query) = under_login_name(query, account) else {
            return Ok(None);
        };
        let known = self.ask_by_name(&query, Some(account)).await?;
        Ok(known.filter(|known| is_owner(known, account)))
    }

    /// Stores the name with which the owner of a locally led account has given the source's password, if the source would not find them
    /// otherwise. A failure does not fail the login.
    pub(crate) async fn learn_login_name(&self, account: &Account, name: &Address) {
        let credentials = &account.credentials;
        let has_no_password = *credentials == Credentials::default() || sasl::are_at_source(credentials);
        let is_new = !has_address(account, name) && credentials.login_name().as_ref() != Some(name);
        if has_no_password
            && is_new
            && self.store.feature_level() >= FeatureLevel::LOGIN_NAMES
            && let Err(error) = Box::pin(self.link(account, name)).await
        {
            tracing::debug!(account = %account.id, %error, "failed to store a login name; the next login tries again");
        }
    }

    /// Returns whether the source's password no longer opens an account, because that was secured and its own password takes precedence.
    /// Under the account's address, the source would not have been asked.
    pub(crate) async fn is_secured_against_source(&self, account: &Account) -> Result<bool, StoreError> {
        if account.credentials == Credentials::default() || sasl::are_at_source(&account.credentials) {
            return Ok(false);
        }
        let secured = self
            .store
            .read_account(account.id, |rows| Ok(read::safeguards(rows)?.secured));
        if secured.await?.is_none() {
            return Ok(false);
        }
        let known = self
            .ask_by_name(&self_service_query(account), Some(account))
            .await?;
        Ok(known.is_some_and(|known| known.profile.is_none()))
    }

    async fn link(&self, account: &Account, name: &Address) -> Result<(), StoreError> {
        // A user with several names would otherwise replace the stored one at each login.
        let known = self
            .ask_sources(&self_service_query(account), Some(account))
            .await?;
        if known.is_some_and(|known| is_owner(&known, account)) {
            return Ok(());
        }
        let linked = Account {
            credentials: account.credentials.with_login_name(Some(name)),
            ..account.clone()
        };
        // All mail of a linked account would be rejected.
        if self
            .find_recipient(&account.address, Some(&linked))
            .await?
            .is_none()
        {
            tracing::warn!(
                account = %account.id, login_name = %name,
                "an account does not follow its identity source, whose query for mail finds the user neither by address nor by login name"
            );
            return Ok(());
        }
        self.replace_credentials(account, linked.credentials).await?;
        tracing::info!(account = %account.id, login_name = %name, "an account follows its identity source under a login name");
        Ok(())
    }
}

/// Returns the query for the owner of an account who uses self-service.
pub(crate) fn self_service_query(account: &Account) -> IdentityQuery {
    IdentityQuery {
        name: account.address.clone(),
        protocol: Protocols::SELF_SERVICE,
        secure: true,
    }
}

/// Returns the same query under the account's login name, if it has one and the query is for its address.
pub(crate) fn under_login_name(query: &IdentityQuery, account: &Account) -> Option<IdentityQuery> {
    let name = account.credentials.login_name()?;
    has_address(account, &query.name).then(|| IdentityQuery {
        name,
        ..query.clone()
    })
}

fn is_owner(known: &KnownUser, account: &Account) -> bool {
    let profile = known.profile.as_ref();
    profile.is_some_and(|profile| has_address(account, &profile.address))
}
