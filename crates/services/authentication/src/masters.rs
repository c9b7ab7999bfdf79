//! Ends the sessions of a master user who may no longer hold them. The master's account is usually in another group than
//! those sessions, so it is polled, but only while there are any.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{Rejection, StoreError};

use crate::authenticator::Authenticator;

/// Interval between two checks of the master users.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Authenticator {
    /// Ends the sessions of master users who are suspended or removed, or whose password has changed. Never returns.
    pub fn watch_masters<'a>(&'a self, accounts: &'a dyn Administration) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut versions = BTreeMap::new();
            loop {
                let masters = self.store.sessions().masters();
                versions.retain(|master, _| masters.contains(master));
                if masters.is_empty() {
                    self.master_admitted.notified().await;
                    continue;
                }
                for master in masters {
                    // While the account is unavailable, nobody can suspend it either.
                    let Ok(version) = self.master_version(accounts, &master).await else {
                        continue;
                    };
                    let before = versions.insert(master.clone(), version);
                    if version.is_none() || before.is_some_and(|before| before != version) {
                        let sessions = self.store.sessions().kick_master(&master);
                        tracing::info!(
                            sessions,
                            "ended the sessions of a master user whose account has changed"
                        );
                        versions.remove(&master);
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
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
