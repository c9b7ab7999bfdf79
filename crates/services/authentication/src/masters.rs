//! Ends the sessions of a master user who may no longer hold them. The master's account is usually in another group than
//! those sessions, so it is polled, but only while there are any.

use std::collections::BTreeMap;
use std::time::Duration;

use account_store::Master;
use futures::future::BoxFuture;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{Rejection, StoreError};

use crate::authenticator::Authenticator;

/// Interval between two checks of the master users.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Authenticator {
    /// Ends the sessions of master users who are suspended, removed or kicked, or whose password has changed. Never returns.
    pub fn watch_masters<'a>(&'a self, accounts: &'a dyn Administration) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // For the sessions without a version, the one that this node saw first.
            let mut assumed = BTreeMap::new();
            loop {
                let masters = self.store.sessions().masters();
                assumed.retain(|master, _| masters.contains(master));
                if masters.is_empty() {
                    self.master_admitted.notified().await;
                    continue;
                }
                for logins in masters.chunk_by(|one, other| one.address == other.address) {
                    self.check_master(accounts, logins, &mut assumed).await;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Ends the outdated ones of a master user's logins.
    async fn check_master(
        &self,
        accounts: &dyn Administration,
        logins: &[Master],
        assumed: &mut BTreeMap<Master, u64>,
    ) {
        let Some(first) = logins.first() else { return };
        // While the account is unavailable, nobody can suspend it either.
        let Ok(current) = self.master_version(accounts, &first.address).await else {
            return;
        };
        for master in logins {
            let may_stay = current.is_some_and(|current| {
                let assume = || *assumed.entry(master.clone()).or_insert(current);
                master.version.unwrap_or_else(assume) >= current
            });
            if !may_stay {
                let sessions = self.store.sessions().kick_master(master);
                tracing::info!(
                    sessions,
                    "ended the sessions of a master user whose account has changed"
                );
                assumed.remove(master);
            }
        }
    }

    /// Returns the version of a master user's credentials, or `None` if they may not log in.
    async fn master_version(
        &self,
        accounts: &dyn Administration,
        master: &Address,
    ) -> Result<Option<u64>, StoreError> {
        if !self.options.masters.contains(master) {
            return Ok(None);
        }
        match accounts
            .account_show(&AccountSelector::Address(master.clone()))
            .await
        {
            Ok(info) => {
                let is_active = info.account.state == AccountState::Active && !info.is_suspended_by_domain;
                Ok(is_active.then_some(info.account.credentials_version))
            }
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
