//! The ports for users who manage their own accounts.

use std::net::IpAddr;
use std::sync::Arc;

use audit::{Actor, Via};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::login::Protocols;
use mailstore::ports::{AccountSelector, Login};
use mailstore::support::Attribution;
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};

use crate::guard::{Guard, Ports};
use crate::policy::Authority;

impl Ports {
    /// Returns the ports for a user who has logged in with their password.
    #[must_use]
    pub fn guard_for_login(self: &Arc<Self>, login: &Login, client: IpAddr) -> Guard {
        self.guard_until_secured(
            actor(&login.address, client),
            Authority::Owner(login.account),
            Some(login.credentials_version),
        )
    }

    /// Returns the ports and the account of a user whom the site's identity provider has authenticated at some time, or `None` if they
    /// could not log in now, or the account was secured since.
    ///
    /// # Errors
    /// If the storage is unavailable.
    pub async fn guard_for_identity(
        self: &Arc<Self>,
        user: &Address,
        authenticated: Timestamp,
        client: IpAddr,
    ) -> Result<Option<(Guard, AccountId)>, StoreError> {
        let site = (self.administration)(Agent::Site, Attribution::default());
        let info = match site.account_show(&AccountSelector::Address(user.clone())).await {
            Err(StoreError::Rejected(_)) => return Ok(None),
            info => info?,
        };
        let account = &info.account;
        let secured = site
            .account_inventory(&AccountSelector::Id(account.id))
            .await?
            .secured;
        let is_admitted = account.state == AccountState::Active
            && !account.is_team()
            && Address::candidates(user.as_str()).contains(&account.address)
            && info.login_rules.check(Protocols::SELF_SERVICE, client).is_ok()
            && secured.is_none_or(|secured| secured < authenticated.0);
        let guard = || {
            self.guard_until_secured(
                actor(&account.address, client),
                Authority::Owner(account.id),
                Some(account.credentials_version),
            )
        };
        Ok(is_admitted.then(|| (guard(), account.id)))
    }
}

fn actor(address: &Address, client: IpAddr) -> Actor {
    Actor {
        name: address.to_string(),
        via: Via::Login,
        address: Some(client),
    }
}
