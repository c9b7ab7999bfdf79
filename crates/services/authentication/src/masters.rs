//! Ends the sessions of a master user who may no longer hold them. The master's account is usually in another group than
//! those sessions, so it is polled, but only while there are any.

use std::collections::BTreeMap;
use std::time::Duration;

use account_store::{Master, master_standing};
use accounts::AccountRouter;
use futures::future::BoxFuture;
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::standing::{HeldLogin, Standing};
use sasl::TOKEN_LIFETIME;
use tokio::time::Instant;

use crate::authenticator::Authenticator;

/// Interval between two checks of the master users.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What the polls remember.
#[derive(Default)]
struct Watch {
    /// For the sessions without a version, the one that this node saw first.
    assumed: BTreeMap<Master, u64>,
    /// Since when the lookups of a master user have failed.
    failing: BTreeMap<Address, Instant>,
}

impl Authenticator {
    /// Ends the sessions of master users who are suspended, removed or kicked, or whose password has changed. Never returns.
    pub fn watch_masters<'a>(&'a self, router: &'a AccountRouter) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut watch = Watch::default();
            loop {
                let masters = self.store.sessions().masters();
                watch.assumed.retain(|master, _| masters.contains(master));
                watch.failing.retain(|address, _| masters.iter().any(|master| master.address == *address));
                if masters.is_empty() {
                    self.master_admitted.notified().await;
                    continue;
                }
                for logins in masters.chunk_by(|one, other| one.address == other.address) {
                    self.check_master(router, logins, &mut watch).await;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Ends the outdated ones of a master user's logins.
    async fn check_master(&self, router: &AccountRouter, logins: &[Master], watch: &mut Watch) {
        let Some(Master { address, .. }) = logins.first() else {
            return;
        };
        let found = if self.options.masters.contains(address) {
            master_standing(router, address).await
        } else {
            Ok(None)
        };
        let standing = match found {
            Ok(standing) => {
                watch.failing.remove(address);
                standing
            }
            Err(error) if watch.tolerates(address, &error) => return,
            Err(_) => None,
        };
        for master in logins {
            if !standing.as_ref().is_some_and(|standing| watch.admits(master, standing)) {
                let sessions = self.store.sessions().kick_master(master);
                tracing::info!(master = %address, sessions, "ended the sessions of a master user whose account has changed or cannot be read");
                watch.assumed.remove(master);
            }
        }
    }
}

impl Watch {
    fn admits(&mut self, master: &Master, standing: &Standing) -> bool {
        let assume = || *self.assumed.entry(master.clone()).or_insert(standing.credentials_version());
        let credentials_version = Some(master.version.unwrap_or_else(assume));
        standing.check(HeldLogin::Master { credentials_version }).is_ok()
    }

    /// Notes a failed lookup, and returns whether the sessions may go on. This node may be cut off from a change that others see,
    /// so they last only as long as a token would.
    fn tolerates(&mut self, master: &Address, error: &StoreError) -> bool {
        let since = self.failing.entry(master.clone()).or_insert_with(|| {
            tracing::warn!(%master, %error, "failed to look up a master user; their sessions end if that lasts as long as a token");
            Instant::now()
        });
        since.elapsed() < TOKEN_LIFETIME
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A short outage of the lookup must not disconnect the sessions of a master user.
    #[tokio::test(start_paused = true)]
    async fn failed_lookups_are_tolerated_as_long_as_a_token_lasts() {
        let (mut watch, master) =
            (Watch::default(), Address::parse("admin@example.org").expect("an address"));
        for (wait, is_tolerated) in
            [(Duration::ZERO, true), (TOKEN_LIFETIME - POLL_INTERVAL, true), (POLL_INTERVAL, false)]
        {
            tokio::time::advance(wait).await;
            assert_eq!(watch.tolerates(&master, &StoreError::Overloaded), is_tolerated);
        }
    }
}
