//! The ports for users who manage their own accounts.

use std::net::IpAddr;
use std::sync::Arc;

use audit::{Actor, Via};
use mailstore::ports::Login;

use crate::guard::{Guard, Ports};
use crate::policy::Authority;

impl Ports {
    /// Returns the ports for a user who has logged in.
    #[must_use]
    pub fn guard_for_login(self: &Arc<Self>, login: &Login, client: IpAddr) -> Guard {
        let actor = Actor {
            name: login.address.to_string(),
            via: Via::Login,
            address: Some(client),
        };
        self.guard_until_secured(
            actor,
            Authority::Owner(login.account),
            Some(login.credentials_version),
        )
    }
}
