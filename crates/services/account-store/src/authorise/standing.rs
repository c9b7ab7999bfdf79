//! Compares a session's token with its account. A token stays valid for minutes after a kick, a suspension or a new password, and
//! the session's proxy may not have heard of that yet.

use std::time::Duration;

use accounts::AccountRouter;
use mailstore::address::Address;
use mailstore::ports::{AccountSelector, Caller};
use mailstore::standing::{HeldLogin, Standing};
use mailstore::{AccountId, Rejection, StoreError};
use sasl::SessionClaims;

use super::lookup::User;
use crate::store::AccountStore;
use crate::tables;

/// How long the account of a master user may take to answer. It is usually in another group than their sessions.
const MASTER_LOOKUP_MAX: Duration = Duration::from_secs(2);

/// Returns the standing of a master user, or `None` if they have no account.
///
/// # Errors
/// If their group does not answer in time.
pub async fn master_standing(
    router: &AccountRouter,
    master: &Address,
) -> Result<Option<Standing>, StoreError> {
    let selector = AccountSelector::Address(master.clone());
    match tokio::time::timeout(MASTER_LOOKUP_MAX, Box::pin(router.stored_account(&selector))).await {
        Ok(Ok(info)) => Ok(Some(Standing::from(&info))),
        Ok(Err(StoreError::Rejected(Rejection::NoSuchAccount))) => Ok(None),
        Ok(Err(error)) => Err(error),
        Err(_) => Err(StoreError::unavailable("the account's group does not respond")),
    }
}

impl AccountStore {
    /// Checks that the account of a valid token has not ended its session. This needs no read if the session receives its
    /// notices from this node, because the registry then follows the account.
    pub(super) async fn check_standing(
        &self,
        caller: &Caller,
        claims: &SessionClaims,
    ) -> Result<(), StoreError> {
        if self.sessions().is_subscribed(caller.session) {
            return Ok(());
        }
        let is_admitted = if caller.owner == caller.actor {
            Box::pin(self.admits_owner(claims)).await?
        } else {
            Box::pin(self.admits_visitor(caller.owner, claims)).await?
        };
        if !is_admitted || !Box::pin(self.admits_master(claims)).await {
            tracing::debug!(account = %caller.actor, "refusing a call of a session that has ended");
            return Err(StoreError::Unauthorized);
        }
        Ok(())
    }

    async fn admits_owner(&self, claims: &SessionClaims) -> Result<bool, StoreError> {
        let standing = self.read_account(claims.account, tables::standing).await?;
        let sessions = self.sessions();
        // A kick has looked at every registered session, so one that is left has logged in later.
        let is_kicked = sessions.was_kicked(claims.account, claims.session, claims.issued)
            && !sessions.contains(claims.session);
        Ok(standing.check(claims.held()).is_ok() && !is_kicked)
    }

    /// If the master user cannot be looked up, the session lasts as long as its token.
    async fn admits_master(&self, claims: &SessionClaims) -> bool {
        let Some(master) = &claims.master else {
            return true;
        };
        let login = HeldLogin::Master { credentials_version: claims.master_version };
        match async { master_standing(&self.router()?, master).await }.await {
            Ok(standing) => standing.is_some_and(|standing| standing.check(login).is_ok()),
            Err(error) => {
                tracing::info!(%master, account = %claims.account, %error, "failed to look up the master user of a session; it goes on");
                true
            }
        }
    }

    async fn admits_visitor(&self, owner: AccountId, claims: &SessionClaims) -> Result<bool, StoreError> {
        let sessions = self.sessions();
        if sessions.was_kicked_alone(claims.account, claims.session) {
            return Ok(false);
        }
        // The token's time is that of another node's clock, so a kick only makes the cached account suspect. Nor does that account
        // decide a refusal, because it may be older than the token.
        let is_suspect = sessions.was_kicked(claims.account, claims.session, claims.issued);
        let admits = |user: &User| user.standing.check(claims.held()).is_ok();
        let user = self.look_up(claims.account, |cached| !is_suspect && admits(cached));
        Ok(self.while_leading(owner, user).await?.is_some_and(|user| admits(&user)))
    }
}
