//! Ends the sessions of users who have left their identity source.

use std::time::Duration;

use account_store::tables;
use accounts::AccountRouter;
use futures::future::BoxFuture;
use mailstore::account::Account;
use mailstore::login::Protocols;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{AccountId, StoreError};
use sasl::IdentityQuery;

use crate::login_name::self_service_query;
use crate::owners::{Owner, owns};
use crate::provisioning::Provisioner;

/// The accounts with sessions take turns in this many shares, so each is checked every 20 minutes. That leaves room for a missed turn
/// within an hour.
const SHARES: u8 = 20;
const SHARE_INTERVAL: Duration = Duration::from_mins(1);

impl Provisioner {
    /// Ends the sessions of leavers, and keeps the [conflicts](Self::address_conflicts) current. Never returns.
    pub fn watch_sources<'a>(&'a self, router: &'a AccountRouter) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            tokio::join!(Box::pin(self.watch_leavers(router)), Box::pin(self.recheck_conflicts(router)));
        })
    }

    async fn watch_leavers(&self, router: &AccountRouter) {
        let mut turns = tokio::time::interval(SHARE_INTERVAL);
        turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // The first tick is immediate.
        turns.tick().await;
        for share in (0..SHARES).cycle() {
            turns.tick().await;
            let mut accounts = self.store.sessions().accounts();
            accounts.retain(|account| account.0[0] % SHARES == share);
            for account in accounts {
                if let Err(error) = self.end_sessions_if_left(router, account).await {
                    tracing::debug!(%account, %error, "failed to check whether a user with sessions has left; will retry");
                }
            }
        }
    }

    async fn end_sessions_if_left(
        &self,
        router: &AccountRouter,
        account: AccountId,
    ) -> Result<(), StoreError> {
        let account = self.store.read_account(account, tables::account).await?;
        let Some(link) = account.credentials.source_link() else { return Ok(()) };
        let query = IdentityQuery::for_mail(account.address.clone());
        match self.find_owner(&query, &account, &link).await?.owner {
            Owner::Present(_) | Owner::Unknown => return Ok(()),
            Owner::Missing | Owner::Gone => {}
        }
        // A source may deny a user only their mail.
        if self.has_owner_for_logins(&account).await? {
            return Ok(());
        }
        let sessions = router.session_kick(&AccountSelector::Id(account.id), None).await?;
        tracing::info!(account = %account.id, sessions, "ended the sessions of a user whom the identity source no longer has");
        Ok(())
    }

    /// Returns whether the source has the owner of an account for a login with any protocol. These lookups are not cached.
    async fn has_owner_for_logins(&self, account: &Account) -> Result<bool, StoreError> {
        for protocol in Protocols::NAMES {
            let login = IdentityQuery { protocol, ..self_service_query(account) };
            let known = Box::pin(self.ask_sources(&login, Some(account))).await?;
            if known.and_then(|known| known.profile).is_some_and(|user| owns(account, &user)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
