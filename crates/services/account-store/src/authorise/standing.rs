//! Compares a session's token with its account. A token stays valid for minutes after a kick, a suspension or a new password, and
//! the session's proxy may not have heard of that yet.

use mailstore::StoreError;
use mailstore::account::{Account, AccountState};
use mailstore::login::{AppPassword, AppPasswordNumber};
use mailstore::ports::Caller;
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
        let is_admitted = Box::pin(self.is_admitted(caller, claims)).await?;
        // A kick has looked at every registered session, so one that is left has logged in later.
        let is_kicked = self
            .sessions()
            .was_kicked(caller.actor, caller.session, claims.issued)
            && !self.sessions().contains(caller.session);
        if is_admitted && !is_kicked {
            return Ok(());
        }
        tracing::debug!(account = %caller.actor, "refusing a call of a session that has ended");
        Err(StoreError::Unauthorized)
    }

    async fn is_admitted(&self, caller: &Caller, claims: &SessionClaims) -> Result<bool, StoreError> {
        if caller.owner == caller.actor {
            let standing = self.read_account(caller.actor, |rows| {
                Ok(Standing::of(
                    &tables::account(rows)?,
                    &tables::app_passwords(rows)?,
                ))
            });
            return Ok(standing.await?.admits(claims));
        }
        let admits = |user: &User| user.standing.admits(claims);
        // A cached account may be older than the token, so it never decides a refusal.
        let user = self.while_leading(caller.owner, self.look_up(caller.actor, admits));
        Ok(user.await?.is_some_and(|user| admits(&user)))
    }
}
