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
use mailstore::{AccountId, Rejection, StoreError};

use crate::guard::{Guard, Ports};
use crate::policy::Authority;

impl Ports {
    /// Returns the ports for a user who has logged in.
    #[must_use]
    pub fn guard_for_login(self: &Arc<Self>, login: &Login, client: IpAddr) -> Guard {
        self.guard_for_owner(login.account, &login.address, login.credentials_version, client)
    }

    /// Returns the ports for a user who logged in earlier, with this version of their credentials. Returns `None` if the credentials
    /// have changed since, or the account no longer admits this client.
    ///
    /// # Errors
    /// If the account's group is unavailable.
    pub async fn guard_for_ticket(
        self: &Arc<Self>,
        account: AccountId,
        credentials_version: u64,
        client: IpAddr,
    ) -> Result<Option<Guard>, StoreError> {
        let site = (self.administration)(Agent::Site, Attribution::default());
        let info = match site.account_show(&AccountSelector::Id(account)).await {
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => return Ok(None),
            info => info?,
        };
        let is_valid = info.account.credentials_version == credentials_version
            && info.account.state == AccountState::Active
            && !info.is_suspended_by_domain
            && info.login_rules.check(Protocols::SELF_SERVICE, client).is_ok();
        Ok(is_valid
            .then(|| self.guard_for_owner(account, &info.account.address, credentials_version, client)))
    }

    fn guard_for_owner(
        self: &Arc<Self>,
        account: AccountId,
        address: &Address,
        credentials_version: u64,
        client: IpAddr,
    ) -> Guard {
        let actor = Actor {
            name: address.to_string(),
            via: Via::Login,
            address: Some(client),
        };
        self.guard_until_secured(actor, Authority::Owner(account), Some(credentials_version))
    }
}
