//! Compares a session's token with its account. A token stays valid for minutes after a kick, a suspension or a new password, and
//! the session's proxy may not have heard of that yet.

use mailstore::account::{Account, AccountState};
use mailstore::login::{AppPassword, AppPasswordNumber};
use mailstore::ports::Caller;
use mailstore::{AccountId, StoreError};
use sasl::SessionClaims;

use super::lookup::User;
use crate::store::AccountStore;
use crate::tables;

/// The part of an account that decides which of its sessions may go on.
#[derive(Clone, Debug)]
pub struct Standing {
    is_active: bool,
    credentials_version: u64,
    app_passwords: Vec<AppPasswordNumber>,
}

impl Standing {
    /// Returns the standing of an account with these app passwords.
    #[must_use]
    pub fn of(account: &Account, app_passwords: &[AppPassword]) -> Self {
        Self {
            is_active: account.state == AccountState::Active,
            credentials_version: account.credentials_version,
            app_passwords: app_passwords.iter().map(|password| password.number).collect(),
        }
    }

    /// Returns whether the session of a token may go on. The token's version is the newer one after a restore.
    #[must_use]
    pub fn admits(&self, claims: &SessionClaims) -> bool {
        self.is_active
            && claims.credentials_version >= self.credentials_version
            && claims
                .app_password
                .is_none_or(|number| self.app_passwords.contains(&number))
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
        let is_admitted = match caller.owner == caller.actor {
            true => Box::pin(self.admits_owner(claims)).await?,
            false => Box::pin(self.admits_visitor(caller.owner, claims)).await?,
        };
        if !is_admitted {
            tracing::debug!(account = %caller.actor, "refusing a call of a session that has ended");
            return Err(StoreError::Unauthorized);
        }
        Ok(())
    }

    async fn admits_owner(&self, claims: &SessionClaims) -> Result<bool, StoreError> {
        let standing = self.read_account(claims.account, |rows| {
            Ok(Standing::of(
                &tables::account(rows)?,
                &tables::app_passwords(rows)?,
            ))
        });
        let (standing, sessions) = (standing.await?, self.sessions());
        // A kick has looked at every registered session, so one that is left has logged in later.
        let is_kicked = sessions.was_kicked(claims.account, claims.session, claims.issued)
            && !sessions.contains(claims.session);
        Ok(standing.admits(claims) && !is_kicked)
    }

    async fn admits_visitor(&self, owner: AccountId, claims: &SessionClaims) -> Result<bool, StoreError> {
        let sessions = self.sessions();
        if sessions.was_kicked_alone(claims.account, claims.session) {
            return Ok(false);
        }
        // The token's time is that of another node's clock, so a kick only makes the cached account suspect. Nor does that account
        // decide a refusal, because it may be older than the token.
        let is_suspect = sessions.was_kicked(claims.account, claims.session, claims.issued);
        let admits = |user: &User| user.standing.admits(claims);
        let user = self.look_up(claims.account, |cached| !is_suspect && admits(cached));
        Ok(self
            .while_leading(owner, user)
            .await?
            .is_some_and(|user| admits(&user)))
    }
}
